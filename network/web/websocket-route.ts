/** Carries the client protocol over WebSockets. */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { framed, WebSocket, WebSocketServer } from "../../platform/websocket.ts";
import type { ClientConnection, ClientTransport } from "./connection.ts";
import type { ClientEndpoint } from "./endpoint.ts";
import { credentialHeaders, originError, type Trust } from "./origins.ts";
import type { OutgoingMessage } from "./outbox.ts";

/** Close codes of a client that has called `close`, and of a page that is unloaded (RFC 6455). */
const LEAVING = [1000, 1001];
/** The server's close codes, in the ranges of the join protocol. */
const [FINAL, RETRY] = [4000, 4100];
/** Time that a client gets to read why it was closed, and (when the server closes) to answer, ms. */
const [CLOSE_MS, SHUTDOWN_MS] = [30_000, 500];
/** Messages or KiB that are read from a closed client, to find its answer. */
const MAX_DISCARDED = 2000;
/** Pieces in which one message may arrive. Each costs memory, however small it is. */
const [MAX_FRAGMENTS, MAX_CHUNKS] = [1024, 16_384];

/** A socket that is its own transport, and whose listeners are shared, to save memory. */
class ClientSocket extends WebSocket implements ClientTransport {
  connection!: ClientConnection;
  /** Without compression `ws` queues nothing, so writing here keeps the order. */
  stream!: Duplex;
  #discarded = 0;

  get bufferedBytes(): number {
    return this.stream.writableLength;
  }

  write(message: OutgoingMessage): void {
    message.bytes ??= framed(message.text);
    if (this.readyState === WebSocket.OPEN) this.stream.write(message.bytes);
  }

  end(mayRetry: boolean): void {
    this.close(mayRetry ? RETRY : FINAL);
  }

  /** Handles a message, or without one a ping or pong. */
  receive(bytes?: Buffer): void {
    if (this.readyState !== WebSocket.OPEN) {
      this.#discarded += 1 + ((bytes?.length ?? 0) >> 10);
      // Cutting a flood off would discard the reason before the client has read it.
      if (this.#discarded > MAX_DISCARDED) this.pause();
    } else if (bytes === undefined) this.connection.receiveControl();
    else this.connection.receive(bytes.toString());
  }
}

function onMessage(this: WebSocket, data: unknown): void {
  (this as ClientSocket).receive(data as Buffer);
}

function onControlFrame(this: WebSocket): void {
  (this as ClientSocket).receive();
}

/** After an error, `ws` closes the socket with the fitting code. */
function onEnd(this: WebSocket, code: unknown): void {
  (this as ClientSocket).connection.closed(LEAVING.includes(code as number));
}

/** Accepts WebSockets for an endpoint. */
export class WebSocketRoute {
  readonly #endpoint: ClientEndpoint;
  readonly #server: InstanceType<typeof WebSocketServer<typeof ClientSocket>>;

  constructor(endpoint: ClientEndpoint) {
    this.#endpoint = endpoint;
    this.#server = new WebSocketServer<typeof ClientSocket>({
      noServer: true,
      WebSocket: ClientSocket,
      maxPayload: endpoint.access.limits.maxMessageBytes,
      maxFragments: MAX_FRAGMENTS,
      maxBufferedChunks: MAX_CHUNKS,
      perMessageDeflate: false,
      ...{ closeTimeout: CLOSE_MS },
    });
  }

  /** Completes or refuses an upgrade request. */
  accept(request: IncomingMessage, stream: Duplex, head: Buffer, trust: Trust): void {
    if (trust === "none") {
      const { message } = originError(request.headers);
      const lines = "HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-type: text/plain";
      stream.on("error", () => {}).end(`${lines}\r\n\r\n${message}\n`, () => stream.destroy());
      return;
    }
    this.#server.handleUpgrade(request, stream, head, (socket) => {
      socket.stream = stream;
      socket.on("message", onMessage).on("ping", onControlFrame).on("pong", onControlFrame);
      socket.on("error", onEnd).on("close", onEnd);
      socket.connection = this.#endpoint.open(socket, credentialHeaders(request.headers, trust));
    });
  }

  /** Stops the endpoint, and cuts off the clients that do not answer. */
  async close(): Promise<void> {
    this.#endpoint.stop();
    const timer = setTimeout(() => {
      for (const socket of this.#server.clients) socket.terminate();
    }, SHUTDOWN_MS);
    await new Promise((resolve) => this.#server.close(resolve));
    clearTimeout(timer);
  }
}
