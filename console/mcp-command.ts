/** The `mcp` command: serves a running mesh to Model Context Protocol clients. */
import { systemClock } from "../platform/clock.ts";
import { ATTACH_PARAMETERS } from "./attach.ts";
import { type FrontEndCommand, frontEndCommand } from "./command/command.ts";
import { dataFolder, type FrontEnd, say } from "./command/front-end.ts";
import type { MeshConnection } from "./command/mesh-connection.ts";
import { ControlClient } from "./control/control-client.ts";
import { loadMcpSdk, type McpSdk, type McpServer, serveStreams } from "./mcp/mcp-sdk.ts";
import { McpSession } from "./mcp/mcp-session.ts";
import {
  loadStatelessSdk,
  NO_STATELESS_SDK,
  REVISION_KEY,
  serveStatelessStreams,
} from "./mcp/mcp-stateless.ts";
import { ConsoleError } from "./terminal/exit.ts";
import type { Input } from "./terminal/streams.ts";

/** `mcp [--data DIR]`. */
export const mcpCommand: FrontEndCommand = frontEndCommand({
  name: "mcp",
  help: "Serve a running mesh to an MCP client over stdin and stdout: commands as tools, agents as resources.",
  details:
    "Put this command in the MCP client's configuration; the client starts it. Commands that change the mesh " +
    "need confirmation: from the user if the client can ask, otherwise by a second call with a token. Exits when " +
    "stdin ends, or with code 69 when the mesh stops. Needs @modelcontextprotocol/sdk installed, and for " +
    "clients of revision 2026-07-28 also @modelcontextprotocol/server. So does the " +
    "/mcp endpoint, where a running mesh serves MCP clients directly over HTTP.",
  parameters: ATTACH_PARAMETERS,
  examples: ["mcp", "mcp --data /srv/mesh", "mcp --role operate"],
  run: async (frontEnd, { data, role }) => {
    const sdk = await loadMcpSdk();
    const line = await ControlClient.connect(dataFolder(frontEnd, data), frontEnd.env);
    try {
      line.narrow("mcp", role);
      await serveLine(frontEnd, line, sdk);
    } finally {
      line.close();
    }
  },
  render: () => "",
  toJson: () => undefined,
});

async function serveLine(frontEnd: FrontEnd, line: MeshConnection, sdk: McpSdk): Promise<void> {
  const { stdin } = frontEnd;
  say(frontEnd, `mcp: serving the mesh of process ${line.pid}`);
  const server = await serveClient(frontEnd, line, sdk);
  // The client, the mesh or the protocol layer can end the session; the other two must not be left waiting.
  let isEnded = false;
  const end = (): void => {
    isEnded = true;
    void server.close();
  };
  stdin.once("end", end);
  line.gone.addEventListener("abort", end, { once: true });
  if (line.gone.aborted || stdin.readableEnded) end();
  try {
    await server.closed;
    line.gone.throwIfAborted();
    // The protocol error has already been printed.
    if (!isEnded) throw new ConsoleError("CONSOLE_MCP", "mcp: the connection to the client failed");
  } finally {
    stdin.off("end", end);
    line.gone.removeEventListener("abort", end);
  }
}

/** Serves the revision that the client's first request has. */
async function serveClient(
  frontEnd: FrontEnd,
  line: MeshConnection,
  sdk: McpSdk,
): Promise<McpServer> {
  const { commands, stdin, stdout } = frontEnd;
  const session = new McpSession({ line, commands, nowMs: () => systemClock.nowMs() });
  const report = (trouble: string): void => say(frontEnd, `mcp: ${trouble.split("\n")[0]}`);
  const isStateless = (await peek(stdin, line.gone)).includes(REVISION_KEY);
  const stateless = isStateless ? await loadStatelessSdk() : undefined;
  if (isStateless && stateless === undefined) report(NO_STATELESS_SDK);
  const server =
    stateless === undefined
      ? await serveStreams(sdk, session, stdin, stdout, report)
      : serveStatelessStreams(stateless, session, stdin, stdout, report);
  stdin.resume();
  return server;
}

/** The first input, which stays in the paused stream; "" if the stream ends or the signal aborts before any. */
function peek(stdin: Input, signal: AbortSignal): Promise<string> {
  if (signal.aborted || stdin.readableEnded) return Promise.resolve("");
  return new Promise((resolve) => {
    const finish = (text: string): void => {
      stdin.off("data", onData).off("end", onEnd).pause();
      signal.removeEventListener("abort", onEnd);
      resolve(text);
    };
    const onData = (chunk: Buffer | string): void => {
      finish(String(chunk));
      stdin.unshift(chunk);
    };
    const onEnd = (): void => finish("");
    stdin.on("data", onData).on("end", onEnd);
    signal.addEventListener("abort", onEnd);
  });
}
