/** Connects the MCP server to stdio, to an HTTP session, or to one HTTP request without a session. */
import { randomUUID } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { consoleBody, MAX_BODY_BYTES } from "../http/http-arguments.ts";
import { errorMessageOf } from "../terminal/exit.ts";
import type { Input, Output } from "../terminal/streams.ts";
import type { McpSdk } from "./mcp-sdk.ts";
import { serverOf } from "./mcp-server.ts";
import type { McpSession } from "./mcp-session.ts";

/** Maximum size of a request over stdio, bytes. */
const MAX_REQUEST_BYTES = 10 * 1_048_576;

/** A connected MCP server endpoint. */
export interface McpServer {
  /** Resolves when it has closed. */
  readonly closed: Promise<void>;
  close(): Promise<void>;
}

/** An MCP server endpoint over HTTP. */
export interface McpHttpEnd extends McpServer {
  /** The session id; undefined until a client has initialized the session. */
  readonly id: string | undefined;
  /** Handles a request. Resolves when the response or its stream has ended. */
  answer(request: IncomingMessage, response: ServerResponse): Promise<void>;
}

/** Serves a client over stdio, in the revision of its first request. `onError` receives protocol errors. */
export function serveStreams(
  sdk: McpSdk,
  session: McpSession,
  stdin: Input,
  stdout: Output,
  onError: (sentence: string) => void,
): McpServer {
  const transport = new sdk.StdioServerTransport(stdin, stdout, {
    maxBufferSize: MAX_REQUEST_BYTES,
  });
  const served = sdk.serveStdio(({ era }) => serverOf(sdk, session, era), {
    transport,
    onerror: (error) => onError(errorMessageOf(error)),
  });
  const closed = new Promise<void>((resolve) => {
    const { onclose } = transport;
    transport.onclose = () => {
      onclose?.();
      resolve();
    };
  });
  return { closed, close: () => served.close() };
}

/** Serves a client with a session over HTTP. `onBegun` is called when the first request initializes the session. */
export async function serveHttp(
  sdk: McpSdk,
  session: McpSession,
  onBegun: () => void,
): Promise<McpHttpEnd> {
  const transport = new sdk.WebStandardStreamableHTTPServerTransport({
    sessionIdGenerator: randomUUID,
    onsessioninitialized: onBegun,
    maxRequestBodySize: MAX_BODY_BYTES,
  });
  const server = serverOf(sdk, session, "legacy");
  const closed = new Promise<void>((resolve) => {
    server.onclose = resolve;
  });
  await server.connect(transport);
  return {
    closed,
    close: () => server.close(),
    get id() {
      return transport.sessionId;
    },
    answer: (request, response) => relay(request, response, (web) => transport.handleRequest(web)),
  };
}

/** Answers one HTTP request without a session. A client cancels it by closing the connection. */
export async function answerStateless(
  sdk: McpSdk,
  session: McpSession,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const options = { legacy: "reject", maxRequestBodySize: MAX_BODY_BYTES } as const;
  const handler = sdk.createMcpHandler(({ era }) => serverOf(sdk, session, era), options);
  try {
    await relay(request, response, (web) => handler.fetch(web));
  } finally {
    await handler.close();
  }
}

/** Has a handler of the Fetch API answer Node's request. Resolves when the response has ended. */
async function relay(
  request: IncomingMessage,
  response: ServerResponse,
  handle: (request: Request) => Promise<Response>,
): Promise<void> {
  const { method = "POST" } = request;
  const gone = new AbortController();
  response.once("close", () => gone.abort());
  const body = method === "POST" ? new Uint8Array(await consoleBody(request)) : null;
  const headers = Object.entries(request.headers).map(([name, value]): [string, string] => [
    name,
    String(value),
  ]);
  const init = { method, headers, body, signal: gone.signal };
  const answer = await handle(new Request("http://localhost/mcp", init));
  // A stream of events may stay silent for long, and the client waits for its headers.
  response.writeHead(answer.status, Object.fromEntries(answer.headers)).flushHeaders();
  const chunks = answer.body === null ? [] : Readable.fromWeb(answer.body);
  // Ignore failures: the client has disconnected.
  await pipeline(chunks, response).catch(() => {});
}
