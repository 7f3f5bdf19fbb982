/**
 * MCP from revision 2026-07-28 on, which has no `initialize` and no sessions: each request names its revision and
 * its client's capabilities. Only this file imports the optional SDK for it; mcp-sdk.ts serves earlier revisions.
 *
 *   change, client can ask the user ──▶ `input_required`: the question, and a token as the request's state
 *   the same call with the answer   ──▶ command, if it is a yes and the token is for this call
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Server, ServerContext, Tool } from "@modelcontextprotocol/server";
import { isRecord } from "../../coordination/primitives/values.ts";
import { consoleBody, MAX_BODY_BYTES } from "../http/http-arguments.ts";
import { codeOf, errorMessageOf } from "../terminal/exit.ts";
import type { Input, Output } from "../terminal/streams.ts";
import { listResources, TEMPLATES } from "./mcp-resources.ts";
import {
  ANSWER_SCHEMA,
  completionOf,
  MAX_REQUEST_BYTES,
  type McpServer,
  serverOptions,
} from "./mcp-sdk.ts";
import type { McpCaller, McpResult, McpSession } from "./mcp-session.ts";
import { CONFIRM, toolsOf } from "./mcp-tools.ts";

/** The first revision without sessions. Revisions are dates, so they sort as text. */
export const FIRST_STATELESS_REVISION = "2026-07-28";
/** Every request of such a revision has this key in its `_meta`. */
export const REVISION_KEY = "io.modelcontextprotocol/protocolVersion";
/** What to say if {@link loadStatelessSdk} finds nothing. */
export const NO_STATELESS_SDK: string = `clients of MCP ${FIRST_STATELESS_REVISION} need a package that is not installed: npm install @modelcontextprotocol/server@2.6.0`;

/** The name of the question among a result's input requests. */
const QUESTION = "confirmation";

/** The loaded SDK. */
export type StatelessSdk = typeof import("@modelcontextprotocol/server") &
  Pick<typeof import("@modelcontextprotocol/server/stdio"), "serveStdio" | "StdioServerTransport">;

/** Loads the SDK; undefined if it is not installed. */
export async function loadStatelessSdk(): Promise<StatelessSdk | undefined> {
  try {
    const [server, { serveStdio, StdioServerTransport }] = await Promise.all([
      import("@modelcontextprotocol/server"),
      import("@modelcontextprotocol/server/stdio"),
    ]);
    return { ...server, serveStdio, StdioServerTransport };
  } catch (error) {
    if (codeOf(error) === "ERR_MODULE_NOT_FOUND") return undefined;
    throw error;
  }
}

/** Serves a client over stdio. `onError` receives protocol errors. */
export function serveStatelessStreams(
  sdk: StatelessSdk,
  session: McpSession,
  stdin: Input,
  stdout: Output,
  onError: (sentence: string) => void,
): McpServer {
  const transport = new sdk.StdioServerTransport(stdin, stdout, {
    maxBufferSize: MAX_REQUEST_BYTES,
  });
  const served = sdk.serveStdio(() => serverOf(sdk, session), {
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

/** Answers one request over HTTP. A client cancels it by closing the connection. */
export async function answerStateless(
  sdk: StatelessSdk,
  session: McpSession,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { method = "POST" } = request;
  const body = method === "POST" ? new Uint8Array(await consoleBody(request)) : null;
  const headers = Object.entries(request.headers).map(([name, value]): [string, string] => [
    name,
    String(value),
  ]);
  const options = { legacy: "reject", maxRequestBodySize: MAX_BODY_BYTES } as const;
  const handler = sdk.createMcpHandler(() => serverOf(sdk, session), options);
  const gone = new AbortController();
  response.once("close", () => gone.abort());
  try {
    const init = { method, headers, body, signal: gone.signal };
    const answer = await handler.fetch(new Request("http://localhost/mcp", init));
    response.writeHead(answer.status, Object.fromEntries(answer.headers));
    // Ignore failures: the client has disconnected.
    await pipeline(answer.body === null ? [] : Readable.fromWeb(answer.body), response).catch(
      () => {},
    );
  } finally {
    await handler.close();
  }
}

function serverOf(sdk: StatelessSdk, session: McpSession): Server {
  const server = new sdk.Server(...serverOptions());
  addTools(sdk, server, session);
  server.setRequestHandler("resources/list", ({ params }) =>
    orProtocolError(sdk, async () => listResources(session.line.size, params?.cursor)),
  );
  server.setRequestHandler("resources/templates/list", () => ({
    resourceTemplates: [...TEMPLATES],
  }));
  server.setRequestHandler("resources/read", ({ params: { uri } }, { mcpReq }) =>
    orProtocolError(sdk, async () => {
      const text = await session.read(uri, mcpReq.signal);
      return { contents: [{ uri, mimeType: "application/json", text }] };
    }),
  );
  server.setRequestHandler("completion/complete", ({ params }) => completionOf(session, params));
  return server;
}

function addTools(sdk: StatelessSdk, server: Server, session: McpSession): void {
  server.setRequestHandler("tools/list", (_request, context) => ({
    tools: toolsOf(session.commands, canAsk(sdk, context)) as Tool[],
  }));
  server.setRequestHandler("tools/call", async ({ params }, context) => {
    const { name, arguments: given = {} } = params;
    const why = session.whyNoTool(name);
    if (why !== undefined) throw new sdk.ProtocolError(sdk.ProtocolErrorCode.InvalidParams, why);
    const caller = callerOf(context);
    if (!canAsk(sdk, context)) return toolResult(await session.call(name, given, caller));
    // If the user can be asked, a token among the arguments must not replace their confirmation.
    const { [CONFIRM]: _ignored, ...args } = given;
    const token = context.mcpReq.requestState<string>();
    if (token !== undefined) {
      const isYes = sdk.acceptedContent(context.mcpReq.inputResponses, QUESTION)?.yes === true;
      if (!isYes) return toolResult(session.decline(name, token));
      return toolResult(await session.call(name, { ...args, [CONFIRM]: token }, caller));
    }
    const result = await session.call(name, args, caller);
    if (result.offer === undefined) return toolResult(result);
    const question = sdk.inputRequired.elicit({
      message: result.offer.question,
      requestedSchema: ANSWER_SCHEMA,
    });
    return sdk.inputRequired({
      inputRequests: { [QUESTION]: question },
      requestState: result.offer.token,
    });
  });
}

function toolResult({ text, data, isError }: McpResult) {
  return { content: [{ type: "text" as const, text }], structuredContent: data, isError };
}

/** Whether the client supports form elicitation, which is also what an empty capability means. */
function canAsk(sdk: StatelessSdk, { mcpReq }: ServerContext): boolean {
  const envelope: Readonly<Record<string, unknown>> = mcpReq.envelope ?? {};
  const capabilities = envelope[sdk.CLIENT_CAPABILITIES_META_KEY];
  const modes = isRecord(capabilities) ? capabilities.elicitation : undefined;
  return isRecord(modes) && (modes.form !== undefined || modes.url === undefined);
}

function callerOf({ mcpReq }: ServerContext): McpCaller {
  const { signal } = mcpReq;
  const progressToken = mcpReq._meta?.progressToken;
  if (progressToken === undefined) return { signal };
  let progress = 0;
  const onProgress = (message: string): void => {
    const params = { progressToken, progress: ++progress, message };
    // Ignore failures: the client has disconnected.
    mcpReq.notify({ method: "notifications/progress", params }).catch(() => {});
  };
  return { signal, onProgress };
}

/** Converts errors to protocol errors. In these revisions, an unknown resource is an invalid parameter. */
async function orProtocolError<T>(sdk: StatelessSdk, task: () => Promise<T>): Promise<T> {
  const { InvalidParams, InternalError } = sdk.ProtocolErrorCode;
  try {
    return await task();
  } catch (error) {
    const code = codeOf(error);
    const isInvalid = code === "CONSOLE_CURSOR" || code === "CONSOLE_NO_RESOURCE";
    throw new sdk.ProtocolError(isInvalid ? InvalidParams : InternalError, errorMessageOf(error), {
      code,
    });
  }
}
