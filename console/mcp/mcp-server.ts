/**
 * The MCP server's tools and resources, for clients of two eras. The SDK handles the protocol, and mcp-session.ts
 * supplies the content.
 *
 * A `legacy` client, up to revision 2025-11-25, has a session, and the server asks its user during the call. A `modern`
 * client has none, and each request names its capabilities:
 *
 *   change, client can ask the user ──▶ `input_required`: the question, and a token as the request's state
 *   the same call with the answer   ──▶ command, if it is a yes and the token is for this call
 */
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { packageVersion } from "../../base/platform/version.ts";
import { codeOf, errorMessageOf } from "../terminal/exit.ts";
import { CONFIRM_WITHIN_MS } from "./mcp-confirmations.ts";
import { completions, listResources, PAGE, TEMPLATES } from "./mcp-resources.ts";
import type {
  CompleteRequest,
  ElicitRequestFormParams,
  McpSdk,
  ProtocolEra,
  Server,
  ServerContext,
  Tool,
} from "./mcp-sdk.ts";
import type { McpCaller, McpResult, McpSession } from "./mcp-session.ts";
import { CONFIRM, toolsOf } from "./mcp-tools.ts";

/** The name of the question among a result's input requests. */
const QUESTION = "confirmation";

const INSTRUCTIONS =
  "Manages a running mesh of agents. Start with status; agents have addresses such as " +
  "sector-7/cluster-4/agent-12, and why and inspect describe one. Commands that change the mesh are previewed " +
  "first and run only after confirmation.";

/** The form on which a user confirms a change. */
const ANSWER_SCHEMA: ElicitRequestFormParams["requestedSchema"] = {
  type: "object",
  properties: { yes: { type: "boolean", title: "Run the command", default: false } },
  required: ["yes"],
};

/** A server for one client. It is not connected yet. */
export function serverOf(sdk: McpSdk, session: McpSession, era: ProtocolEra): Server {
  const server = new sdk.Server(
    { name: "mesh-30k", version: packageVersion() },
    { capabilities: { tools: {}, resources: {}, completions: {} }, instructions: INSTRUCTIONS },
  );
  addTools(sdk, server, session, era);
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

function addTools(sdk: McpSdk, server: Server, session: McpSession, era: ProtocolEra): void {
  const canAsk = (context: ServerContext): boolean =>
    showsForms(era === "legacy" ? server.getClientCapabilities() : capabilitiesIn(sdk, context));
  server.setRequestHandler("tools/list", (_request, context) => ({
    tools: toolsOf(session.commands, canAsk(context)) as Tool[],
  }));
  server.setRequestHandler("tools/call", async ({ params }, context) => {
    const { name, arguments: given = {} } = params;
    const why = session.whyNoTool(name);
    if (why !== undefined) throw new sdk.ProtocolError(sdk.ProtocolErrorCode.InvalidParams, why);
    const caller = callerOf(context);
    if (!canAsk(context)) return toolResult(await session.call(name, given, caller));
    if (era === "legacy") {
      const ask = (question: string): Promise<boolean> => askUser(server, question, context);
      return toolResult(await session.call(name, given, { ...caller, ask }));
    }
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

function capabilitiesIn(sdk: McpSdk, { mcpReq }: ServerContext): unknown {
  const envelope: Readonly<Record<string, unknown>> = mcpReq.envelope ?? {};
  return envelope[sdk.CLIENT_CAPABILITIES_META_KEY];
}

/** Whether the client supports form elicitation, which is also what an empty capability means. */
function showsForms(capabilities: unknown): boolean {
  const modes = isRecord(capabilities) ? capabilities.elicitation : undefined;
  return isRecord(modes) && (modes.form !== undefined || modes.url === undefined);
}

async function askUser(
  server: Server,
  message: string,
  { mcpReq }: ServerContext,
): Promise<boolean> {
  const { action, content } = await server.elicitInput(
    { message, requestedSchema: ANSWER_SCHEMA },
    { signal: mcpReq.signal, timeout: CONFIRM_WITHIN_MS, relatedRequestId: mcpReq.id },
  );
  return action === "accept" && content?.yes === true;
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

/** Completes the address in a resource's URI. */
async function completionOf(
  session: McpSession,
  { ref, argument }: Pick<CompleteRequest["params"], "ref" | "argument">,
): Promise<{ completion: { values: string[]; total: number; hasMore: boolean } }> {
  await session.line.updateMembers();
  const all =
    ref.type === "ref/resource" && argument.name === "address"
      ? completions(ref.uri, argument.value, session.line.size)
      : [];
  const values = all.slice(0, PAGE);
  return { completion: { values, total: all.length, hasMore: values.length < all.length } };
}

/** Converts errors to protocol errors, because only tool results can carry an error. */
async function orProtocolError<T>(sdk: McpSdk, task: () => Promise<T>): Promise<T> {
  const { InvalidParams, InternalError } = sdk.ProtocolErrorCode;
  try {
    return await task();
  } catch (error) {
    const code = codeOf(error);
    const isInvalid = code === "CONSOLE_CURSOR" || code === "CONSOLE_NO_RESOURCE";
    const number = isInvalid ? InvalidParams : InternalError;
    throw new sdk.ProtocolError(number, errorMessageOf(error), { code });
  }
}
