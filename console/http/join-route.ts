/** The WebSocket at `/join`, through which devices reach the mesh's join endpoint. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type {
  DeviceConnection,
  DeviceEndpoint,
  DeviceTransport,
} from "../../api/named/device-access.ts";
import { CLOSE_CODES, MAX_FRAME_BYTES } from "../../api/protocol/frames.ts";
import { framed, WebSocket, WebSocketServer } from "../../platform/websocket.ts";
import { clientAddress } from "../operator/client-address.ts";
import { isLoopback } from "../process/listen-address.ts";

/** The code with which `ws` ends a connection whose frame is too large (RFC 6455). */
const TOO_BIG = 1009;
/** Time that a device gets to read its close reason, and (when the server closes) to answer it, ms. */
const CLOSE_MS = 30_000;
const SHUTDOWN_MS = 500;
/** While a socket closes, reading pauses for this many ms after that many frames or KiB. */
const [CLOSING_PAUSE_MS, CLOSING_FRAMES] = [100, 2000];
/** Pieces in which one frame may arrive. Each costs memory, however small it is. */
const [MAX_FRAGMENTS, MAX_CHUNKS] = [256, 4096];
/** Beyond this, `ws` cuts a device off without a reason. It is high, so that the rate limit comes first. */
const MAX_UNSENT_PONGS = 16_384;

/**
 * Whether nobody on the network can read the request: it came over TLS, from this machine, or from a proxy that says
 * that it terminated TLS. The header could be forged, but only by a client that exposes its own token.
 */
export function isPrivate({
  socket,
  headers,
}: Pick<IncomingMessage, "socket" | "headers">): boolean {
  const forwarded = headers["x-forwarded-proto"];
  if (typeof forwarded === "string") return /^(https|wss)\b/i.test(forwarded);
  return "encrypted" in socket || isLoopback(clientAddress(socket.remoteAddress ?? "") ?? "");
}

/** A socket that is its own transport, and whose listeners are shared: there may be 100,000 of them. */
class DeviceSocket extends WebSocket implements DeviceTransport {
  connection: DeviceConnection | undefined;
  stream: Socket | undefined;
  #discarded = 0;

  get receivedBytes(): number {
    return this.stream?.bytesRead ?? 0;
  }

  get bufferedBytes(): number {
    return this.bufferedAmount;
  }

  /** Without compression `ws` queues nothing, so writing to the stream keeps the order. */
  override send(text: string): void {
    if (this.readyState === WebSocket.OPEN) this.stream?.write(framed(text));
  }

  override close(code?: number, reason?: string | Buffer): void {
    // `ws` gives no reason of its own. Its code stays, because WebSocket clients know it.
    if (code === TOO_BIG && reason === undefined)
      this.connection?.close("frame-too-large", `frame: expected at most ${MAX_FRAME_BYTES} bytes`);
    super.close(code === CLOSE_CODES["frame-too-large"] ? TOO_BIG : code, reason);
  }

  receive(bytes: Buffer): void {
    if (this.readyState === WebSocket.OPEN) {
      this.connection?.receive(bytes);
      return;
    }
    // A flood is slowed down, because cutting it off would discard the reason before the device has read it.
    this.#discarded += 1 + (bytes.length >> 10);
    if (this.#discarded < CLOSING_FRAMES || this.isPaused) return;
    this.pause();
    setTimeout(() => {
      this.#discarded = 0;
      this.resume();
    }, CLOSING_PAUSE_MS).unref();
  }
}

function onMessage(this: WebSocket, data: unknown, isBinary: boolean): void {
  (this as DeviceSocket).receive(isBinary ? take(data as Buffer[]) : (data as Buffer));
}

/**
 * Joins the fragments of a message and empties their array. `ws` made that array at the previous message, so it is in
 * the old generation by now, and would keep each heartbeat's buffer alive until a full collection.
 */
function take(fragments: Buffer[]): Buffer {
  const bytes = fragments.length === 1 ? fragments[0] : Buffer.concat(fragments);
  fragments.length = 0;
  return bytes;
}

/** An empty batch, so that WebSocket pings and pongs count toward the rate limit. */
const NO_FRAMES = Buffer.from("[]");

function onControlFrame(this: WebSocket): void {
  (this as DeviceSocket).receive(NO_FRAMES);
}

/** After an error, `ws` closes the socket with the fitting code. */
function onEnd(this: WebSocket): void {
  (this as DeviceSocket).connection?.closed();
}

/** Accepts devices from any origin: they prove a key, and no cookie or address grants them anything. */
export class JoinRoute {
  readonly #endpoint: DeviceEndpoint;
  readonly #server = new WebSocketServer<typeof DeviceSocket>({
    noServer: true,
    WebSocket: DeviceSocket,
    maxPayload: MAX_FRAME_BYTES,
    maxFragments: MAX_FRAGMENTS,
    maxBufferedChunks: MAX_CHUNKS,
    // The parser checks it.
    skipUTF8Validation: true,
    perMessageDeflate: false,
    ...{ closeTimeout: CLOSE_MS, maxPendingAutoPongs: MAX_UNSENT_PONGS },
  });

  constructor(endpoint: DeviceEndpoint) {
    this.#endpoint = endpoint;
  }

  /** Completes an upgrade request. */
  accept(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const isAllowed = isPrivate(request);
    this.#server.handleUpgrade(request, socket, head, (device) => {
      device.stream = request.socket;
      device.binaryType = "fragments";
      device.on("message", onMessage).on("ping", onControlFrame).on("pong", onControlFrame);
      device.on("error", onEnd).on("close", onEnd);
      device.connection = this.#endpoint.open(device);
      if (!isAllowed)
        device.connection.close(
          "tls-required",
          "beyond loopback, connect with wss://, or through a proxy that terminates TLS and sets X-Forwarded-Proto",
        );
    });
  }

  /** Closes the devices of this server, and cuts off those that do not answer. */
  close(): void {
    const { clients } = this.#server;
    for (const device of clients)
      device.connection?.close("shutting-down", "the server is closing");
    this.#server.close();
    setTimeout(() => {
      for (const device of clients) device.terminate();
    }, SHUTDOWN_MS).unref();
  }
}
