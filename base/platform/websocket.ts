/** The `ws` package. Import this file on demand: a mesh that serves nothing does not need it. */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type ServerOptions, WebSocket, WebSocketServer } from "ws";
import { MeshError } from "../api/actor/errors.ts";

export { WebSocket, WebSocketServer };

/** Time that a peer gets to read why it was closed, ms. */
const CLOSE_MS = 30_000;
/** Time that it gets to answer when the server closes, ms. */
export const SHUTDOWN_MS = 500;
/** Messages or KiB that are read from a closed peer, to find its answer, before reading pauses. */
const MAX_DISCARDED = 2000;

/** A server's text message with its WebSocket header. `ws` would make a header, and a second write, for each receiver. */
export function framed(text: string): Buffer {
  const length = Buffer.byteLength(text);
  const start = length < 126 ? 2 : length < 65_536 ? 4 : 10;
  const bytes = Buffer.allocUnsafe(start + length);
  bytes[0] = 0x81;
  bytes[1] = start === 2 ? length : start === 4 ? 126 : 127;
  if (start === 4) bytes.writeUInt16BE(length, 2);
  if (start === 10) bytes.writeBigUInt64BE(BigInt(length), 2);
  bytes.write(text, start);
  return bytes;
}

/** A server's socket that is its own transport, and whose listeners are shared: there may be 100,000 of them. */
export abstract class ServedSocket extends WebSocket {
  /** Without compression `ws` queues nothing, so writing here keeps the order. */
  stream!: Duplex;
  #discarded = 0;

  /** Handles a message, or without one a ping or pong. */
  protected abstract handle(bytes?: Buffer): void;

  /** Called with the close code, or with an error, after which `ws` closes the socket with the fitting code. */
  abstract ended(code: unknown): void;

  /** Called when reading has paused, because a closed peer keeps sending. */
  protected flooded(): void {}

  receive(bytes?: Buffer): void {
    if (this.readyState === WebSocket.OPEN) {
      this.handle(bytes);
      return;
    }
    this.#discarded += 1 + ((bytes?.length ?? 0) >> 10);
    if (this.#discarded < MAX_DISCARDED || this.isPaused) return;
    // Cutting a flood off would discard the reason before the peer has read it.
    this.#discarded = 0;
    this.pause();
    this.flooded();
  }
}

function onMessage(this: WebSocket, data: unknown): void {
  (this as ServedSocket).receive(Array.isArray(data) ? take(data) : (data as Buffer));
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

function onControlFrame(this: WebSocket): void {
  (this as ServedSocket).receive();
}

function onEnd(this: WebSocket, code: unknown): void {
  (this as ServedSocket).ended(code);
}

/** Turns upgrade requests into sockets of one class. */
export class SocketServer<Socket extends ServedSocket> {
  readonly #server: WebSocketServer;

  /** `limits` should bound the pieces in which a message arrives: each costs memory, however small it is. */
  constructor(
    socketClass: new (...args: never[]) => Socket,
    limits: ServerOptions & { readonly maxPendingAutoPongs?: number },
  ) {
    // Bun replaces `ws` with its own, whose earlier versions do not run on the application's socket.
    if (!("setSocket" in WebSocket.prototype))
      throw new MeshError(
        "MESH_UNSUPPORTED",
        "this runtime's ws cannot serve a mesh; upgrade to Bun 1.4.5 or later",
      );
    this.#server = new WebSocketServer({
      noServer: true,
      WebSocket: socketClass as unknown as typeof WebSocket,
      perMessageDeflate: false,
      // The types of `ws` do not have this option yet.
      ...({ closeTimeout: CLOSE_MS } as object),
      ...limits,
    });
  }

  get sockets(): ReadonlySet<Socket> {
    return this.#server.clients as Set<Socket>;
  }

  /** Completes an upgrade request. */
  accept(
    request: IncomingMessage,
    stream: Duplex,
    head: Buffer,
    opened: (socket: Socket) => void,
  ): void {
    this.#server.handleUpgrade(request, stream, head, (socket) => {
      (socket as Socket).stream = stream;
      socket.binaryType = "fragments";
      socket.on("message", onMessage).on("ping", onControlFrame).on("pong", onControlFrame);
      opened(socket.on("error", onEnd).on("close", onEnd) as Socket);
    });
  }

  /** Waits for the sockets, which the caller has closed, and cuts off those that do not answer. */
  async close(): Promise<void> {
    const timer = setTimeout(() => {
      for (const socket of this.sockets) socket.terminate();
    }, SHUTDOWN_MS);
    await new Promise((resolve) => this.#server.close(resolve));
    clearTimeout(timer);
  }
}
