// An HTTP service whose answers a test controls, and which records what it gets.
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/** A request that has arrived. */
export interface Received {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  /** Ms since the epoch. */
  readonly atMs: number;
}

type Handler = (response: ServerResponse, request: Received) => unknown;

/** Answers with a status, and with a body as JSON. */
export function answer(status: number, body?: unknown): Handler {
  return (response) =>
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}

/** By default it is healthy, and echoes each POST's JSON. */
export class MockService {
  readonly probes: Received[] = [];
  readonly posts: Received[] = [];
  onProbe: Handler = answer(200);
  onPost: Handler = (response, { body }) =>
    response.writeHead(200, { "content-type": "application/json" }).end(body);
  #port = 0;
  readonly #server = createServer(async (request, response) => {
    const atMs = Date.now();
    const body = Buffer.concat(await request.toArray().catch(() => [])).toString();
    const { method = "", url = "", headers } = request;
    const received = { method, url, headers, body, atMs };
    (method === "GET" ? this.probes : this.posts).push(received);
    (method === "GET" ? this.onProbe : this.onPost)(response, received);
  });

  get url(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  /** Listens on the port that it had before, if any. */
  async start(): Promise<this> {
    await new Promise<void>((resolve) => this.#server.listen(this.#port, "127.0.0.1", resolve));
    this.#port = (this.#server.address() as AddressInfo).port;
    return this;
  }

  /** Closes its port and its connections. */
  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }
}
