/** Carries the client protocol over WebSockets. */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  framed,
  ServedSocket,
  SHUTDOWN_MS,
  SocketServer,
  WebSocket,
} from "../../../base/platform/websocket.ts";
import type { ClientConnection, ClientTransport } from "./connection.ts";
import type { ClientEndpoint } from "./endpoint.ts";
import { credentialHeaders, originError, type Trust } from "./origins.ts";
import type { OutgoingMessage } from "./outbox.ts";

/** Close codes of a client that has called `close`, and of a page that is unloaded (RFC 6455). */
const LEAVING = [1000, 1001];
/** The server's close codes, in the ranges of the join protocol. */
const [FINAL, RETRY] = [4000, 4100];

class ClientSocket extends ServedSocket implements ClientTransport {
  connection!: ClientConnection;

  get bufferedBytes(): number {
    return this.stream.writableLength;
  }

  write(message: OutgoingMessage): void {
    message.bytes ??= framed(message.text);
    if (this.readyState === WebSocket.OPEN) this.stream.write(message.bytes);
  }

  whenSent(then: () => void): void {
    if (this.readyState === WebSocket.OPEN) this.stream.write("", () => setImmediate(then));
  }

  end(mayRetry: boolean): void {
    this.close(mayRetry ? RETRY : FINAL);
  }

  protected handle(bytes?: Buffer): void {
    if (bytes === undefined) this.connection.receiveControl();
    else this.connection.receive(bytes.toString());
  }

  ended(code: unknown): void {
    this.connection.closed(LEAVING.includes(code as number));
  }
}

/** Accepts WebSockets for an endpoint. */
export class WebSocketRoute {
  readonly #endpoint: ClientEndpoint;
  readonly #server: SocketServer<ClientSocket>;

  constructor(endpoint: ClientEndpoint) {
    this.#endpoint = endpoint;
    this.#server = new SocketServer(ClientSocket, {
      maxPayload: endpoint.access.limits.maxMessageBytes,
      maxFragments: 1024,
      maxBufferedChunks: 16_384,
    });
  }

  /** Completes or refuses an upgrade request. With a `refusal`, the client is told to try again. */
  accept(
    request: IncomingMessage,
    stream: Duplex,
    head: Buffer,
    trust: Trust,
    refusal?: MeshError,
  ): void {
    if (trust === "none" || refusal !== undefined) {
      const { message } = refusal ?? originError(request.headers);
      const status = refusal ? "503 Service Unavailable" : "403 Forbidden";
      const lines = `HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-type: text/plain`;
      stream.on("error", () => {}).end(`${lines}\r\n\r\n${message}\n`, () => stream.destroy());
      return;
    }
    this.#server.accept(request, stream, head, (socket) => {
      socket.connection = this.#endpoint.open(socket, credentialHeaders(request.headers, trust));
    });
  }

  /** Sends the clients away, and cuts off those that do not answer. */
  dismiss(): void {
    this.#endpoint.closeConnections(new MeshError("MESH_STOPPED", "the server is closing"));
    const sockets = [...this.#server.sockets];
    setTimeout(() => {
      for (const socket of sockets) socket.terminate();
    }, SHUTDOWN_MS).unref();
  }

  /** Stops the endpoint, and cuts off the clients that do not answer. */
  async close(): Promise<void> {
    this.#endpoint.stop();
    await this.#server.close();
  }
}
