/** The WebSocket at `/join`, through which devices reach the mesh's join endpoint. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type {
  DeviceConnection,
  DeviceEndpoint,
  DeviceTransport,
} from "../../base/api/named/device-access.ts";
import { CLOSE_CODES, MAX_FRAME_BYTES } from "../../base/api/protocol/frames.ts";
import { framed, ServedSocket, SocketServer, WebSocket } from "../../base/platform/websocket.ts";
import { clientAddress } from "../operator/client-address.ts";
import { isLoopback } from "../process/listen-address.ts";

/** The code with which `ws` ends a connection whose frame is too large (RFC 6455). */
const TOO_BIG = 1009;
/** Time for which reading pauses when a closed device floods, ms. */
const FLOOD_PAUSE_MS = 100;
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

/** An empty batch, so that WebSocket pings and pongs count toward the rate limit. */
const NO_FRAMES = Buffer.from("[]");

class DeviceSocket extends ServedSocket implements DeviceTransport {
  connection: DeviceConnection | undefined;

  get receivedBytes(): number {
    return (this.stream as Socket).bytesRead;
  }

  get bufferedBytes(): number {
    return this.bufferedAmount;
  }

  override send(text: string): void {
    if (this.readyState === WebSocket.OPEN) this.stream.write(framed(text));
  }

  override close(code?: number, reason?: string | Buffer): void {
    // `ws` gives no reason of its own. Its code stays, because WebSocket clients know it.
    if (code === TOO_BIG && reason === undefined)
      this.connection?.close("frame-too-large", `frame: expected at most ${MAX_FRAME_BYTES} bytes`);
    super.close(code === CLOSE_CODES["frame-too-large"] ? TOO_BIG : code, reason);
  }

  protected handle(bytes: Buffer = NO_FRAMES): void {
    this.connection?.receive(bytes);
  }

  protected override flooded(): void {
    setTimeout(() => this.resume(), FLOOD_PAUSE_MS).unref();
  }

  ended(): void {
    this.connection?.closed();
  }
}

/** Accepts devices from any origin: they prove a key, and no cookie or address grants them anything. */
export class JoinRoute {
  readonly #endpoint: DeviceEndpoint;
  readonly #server = new SocketServer(DeviceSocket, {
    maxPayload: MAX_FRAME_BYTES,
    maxFragments: 256,
    maxBufferedChunks: 4096,
    maxPendingAutoPongs: MAX_UNSENT_PONGS,
    // The parser checks it.
    skipUTF8Validation: true,
  });

  constructor(endpoint: DeviceEndpoint) {
    this.#endpoint = endpoint;
  }

  /** Completes an upgrade request. */
  accept(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const isAllowed = isPrivate(request);
    this.#server.accept(request, socket, head, (device) => {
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
    for (const device of this.#server.sockets)
      device.connection?.close("shutting-down", "the server is closing");
    void this.#server.close();
  }
}
