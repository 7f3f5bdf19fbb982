/**
 * Adapter for the optional MCP SDK, up to revision 2025-11-25. Only this file imports it, and only when MCP is served. The SDK handles the
 * protocol; mcp-session.ts supplies the content.
 */
import { randomUUID } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server } from "@modelcontextprotocol/sdk/server/index.js";
import type { RequestHandlerExtra } from "@modelcontextprotocol/sdk/shared/protocol.js";
import type { Transport } from "@modelcontextprotocol/sdk/shared/transport.js";
import type {
  CompleteRequest,
  ElicitRequestFormParams,
  ServerNotification,
  ServerRequest,
} from "@modelcontextprotocol/sdk/types.js";
import { packageVersion } from "../../platform/version.ts";
import { MAX_BODY_BYTES } from "../http/http-arguments.ts";
import { ConsoleError, codeOf, errorMessageOf } from "../terminal/exit.ts";
import type { Input, Output } from "../terminal/streams.ts";
import { CONFIRM_WITHIN_MS } from "./mcp-confirmations.ts";
import { completions, listResources, PAGE, TEMPLATES } from "./mcp-resources.ts";
import type { McpCaller, McpSession } from "./mcp-session.ts";
import { toolsOf } from "./mcp-tools.ts";

/** Maximum size of a request over stdio, bytes. */
export const MAX_REQUEST_BYTES: number = 10 * 1_048_576;
/** MCP error code for an unknown resource. */
const RESOURCE_NOT_FOUND = -32_002;

const INSTRUCTIONS =
  "Manages a running mesh of agents. Start with status; agents have addresses such as " +
  "sector-7/cluster-4/agent-12, and why and inspect describe one. Commands that change the mesh are previewed " +
  "first and run only after confirmation.";

/** The form on which a user confirms a change. */
export const ANSWER_SCHEMA: ElicitRequestFormParams["requestedSchema"] = {
  type: "object",
  properties: { yes: { type: "boolean", title: "Run the command", default: false } },
  required: ["yes"],
};

/** The loaded SDK. */
export type McpSdk = typeof import("@modelcontextprotocol/sdk/types.js") &
  Pick<typeof import("@modelcontextprotocol/sdk/server/index.js"), "Server"> &
  Pick<typeof import("@modelcontextprotocol/sdk/server/stdio.js"), "StdioServerTransport">;
type Extra = RequestHandlerExtra<ServerRequest, ServerNotification>;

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

/** Loads the SDK. If it is missing, throws a ConsoleError that names the install command. */
export async function loadMcpSdk(load: () => Promise<McpSdk> = importSdk): Promise<McpSdk> {
  try {
    return await load();
  } catch (error) {
    if (codeOf(error) !== "ERR_MODULE_NOT_FOUND") throw error;
    throw new ConsoleError(
      "CONSOLE_NO_MCP",
      "mcp needs a package that is not installed: npm install @modelcontextprotocol/sdk@1.32.3",
    );
  }
}

/** Serves a client over stdio. `onError` receives protocol errors. */
export function serveStreams(
  sdk: McpSdk,
  session: McpSession,
  stdin: Input,
  stdout: Output,
  onError: (sentence: string) => void,
): Promise<McpServer> {
  const options = { maxBufferSize: MAX_REQUEST_BYTES };
  const transport = new sdk.StdioServerTransport(stdin, stdout, options);
  return serve(sdk, session, transport, onError);
}

/** Serves a client over HTTP. `onBegun` is called when the first request initializes the session. */
export async function serveHttp(
  sdk: McpSdk,
  session: McpSession,
  onBegun: () => void,
): Promise<McpHttpEnd> {
  // Imported lazily, so that stdio clients do not load the HTTP transport.
  const { StreamableHTTPServerTransport } = await import(
    "@modelcontextprotocol/sdk/server/streamableHttp.js"
  );
  const transport = new StreamableHTTPServerTransport({
    sessionIdGenerator: randomUUID,
    onsessioninitialized: onBegun,
    maxRequestBodySize: MAX_BODY_BYTES,
  });
  // Ignore transport errors: the response already reports them, or the client has disconnected.
  const server = await serve(sdk, session, transport as Transport, () => {});
  return {
    ...server,
    get id() {
      return transport.sessionId;
    },
    answer: (request, response) => transport.handleRequest(request, response),
  };
}

/** Serves a client over any transport. */
export async function serve(
  sdk: McpSdk,
  session: McpSession,
  transport: Transport,
  onError: (sentence: string) => void,
): Promise<McpServer> {
  const server = new sdk.Server(...serverOptions());
  addTools(sdk, server, session);
  addResources(sdk, server, session);
  server.onerror = (error) => onError(errorMessageOf(error));
  const closed = new Promise<void>((resolve) => {
    server.onclose = resolve;
  });
  await server.connect(transport);
  return { closed, close: () => server.close() };
}

function addTools(sdk: McpSdk, server: Server, session: McpSession): void {
  const { ListToolsRequestSchema, CallToolRequestSchema, McpError, ErrorCode } = sdk;
  server.setRequestHandler(ListToolsRequestSchema, () => ({
    tools: toolsOf(session.commands, canAsk(server)),
  }));
  server.setRequestHandler(CallToolRequestSchema, async ({ params }, extra) => {
    const { name, arguments: args = {} } = params;
    const why = session.whyNoTool(name);
    if (why !== undefined) throw new McpError(ErrorCode.InvalidParams, why);
    const { text, data, isError } = await session.call(name, args, callerOf(server, extra));
    return { content: [{ type: "text", text }], structuredContent: data, isError };
  });
}

function addResources(sdk: McpSdk, server: Server, session: McpSession): void {
  server.setRequestHandler(sdk.ListResourcesRequestSchema, ({ params }) =>
    orProtocolError(sdk, async () => listResources(session.line.size, params?.cursor)),
  );
  server.setRequestHandler(sdk.ListResourceTemplatesRequestSchema, () => ({
    resourceTemplates: [...TEMPLATES],
  }));
  server.setRequestHandler(sdk.ReadResourceRequestSchema, ({ params }, { signal }) =>
    orProtocolError(sdk, async () => {
      const text = await session.read(params.uri, signal);
      return { contents: [{ uri: params.uri, mimeType: "application/json", text }] };
    }),
  );
  server.setRequestHandler(sdk.CompleteRequestSchema, ({ params }) =>
    completionOf(session, params),
  );
}

/** What the server says about itself, as the arguments of an SDK's `Server`. */
export function serverOptions(): [
  { name: string; version: string },
  {
    capabilities: Record<"tools" | "resources" | "completions", Record<string, never>>;
    instructions: string;
  },
] {
  return [
    { name: "mesh-30k", version: packageVersion() },
    { capabilities: { tools: {}, resources: {}, completions: {} }, instructions: INSTRUCTIONS },
  ];
}

/** Completes the address in a resource's URI. */
export function completionOf(
  session: McpSession,
  { ref, argument }: Pick<CompleteRequest["params"], "ref" | "argument">,
): { completion: { values: string[]; total: number; hasMore: boolean } } {
  const all =
    ref.type === "ref/resource" && argument.name === "address"
      ? completions(ref.uri, argument.value, session.line.size)
      : [];
  const values = all.slice(0, PAGE);
  return { completion: { values, total: all.length, hasMore: values.length < all.length } };
}

/** Converts errors to protocol errors, because only tool results can carry an error. */
async function orProtocolError<T>(sdk: McpSdk, task: () => Promise<T>): Promise<T> {
  const { McpError, ErrorCode } = sdk;
  try {
    return await task();
  } catch (error) {
    const code = codeOf(error);
    const general = code === "CONSOLE_CURSOR" ? ErrorCode.InvalidParams : ErrorCode.InternalError;
    const number = code === "CONSOLE_NO_RESOURCE" ? RESOURCE_NOT_FOUND : general;
    throw new McpError(number, errorMessageOf(error), { code });
  }
}

/** Whether the client supports form elicitation. URL elicitation alone cannot show a confirmation. */
function canAsk(server: Server): boolean {
  return server.getClientCapabilities()?.elicitation?.form !== undefined;
}

function callerOf(server: Server, extra: Extra): McpCaller {
  const { signal } = extra;
  const progressToken = extra._meta?.progressToken;
  let progress = 0;
  return {
    signal,
    ask: canAsk(server) ? (question) => ask(server, question, extra) : undefined,
    onProgress:
      progressToken === undefined
        ? undefined
        : (message) => {
            const params = { progressToken, progress: ++progress, message };
            // Ignore failures: the client has disconnected.
            extra.sendNotification({ method: "notifications/progress", params }).catch(() => {});
          },
  };
}

async function ask(server: Server, message: string, extra: Extra): Promise<boolean> {
  const { action, content } = await server.elicitInput(
    { message, requestedSchema: ANSWER_SCHEMA },
    { signal: extra.signal, timeout: CONFIRM_WITHIN_MS, relatedRequestId: extra.requestId },
  );
  return action === "accept" && content?.yes === true;
}

async function importSdk(): Promise<McpSdk> {
  const [server, stdio, types] = await Promise.all([
    import("@modelcontextprotocol/sdk/server/index.js"),
    import("@modelcontextprotocol/sdk/server/stdio.js"),
    import("@modelcontextprotocol/sdk/types.js"),
  ]);
  return { ...types, Server: server.Server, StdioServerTransport: stdio.StdioServerTransport };
}
