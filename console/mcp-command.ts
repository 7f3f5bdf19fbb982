/** The `mcp` command: serves a running mesh to Model Context Protocol clients. */
import { systemClock } from "../base/platform/clock.ts";
import { ATTACH_PARAMETERS } from "./attach.ts";
import { type FrontEndCommand, frontEndCommand } from "./command/command.ts";
import { dataFolder, type FrontEnd, say } from "./command/front-end.ts";
import type { MeshConnection } from "./command/mesh-connection.ts";
import { ControlClient } from "./control/control-client.ts";
import { loadMcpSdk, type McpSdk } from "./mcp/mcp-sdk.ts";
import { McpSession } from "./mcp/mcp-session.ts";
import { serveStreams } from "./mcp/mcp-transports.ts";
import { ConsoleError } from "./terminal/exit.ts";

/** `mcp [--data DIR]`. */
export const mcpCommand: FrontEndCommand = frontEndCommand({
  name: "mcp",
  help: "Serve a running mesh to an MCP client over stdin and stdout: commands as tools, agents as resources.",
  details:
    "Put this command in the MCP client's configuration; the client starts it. Commands that change the mesh " +
    "need confirmation: from the user if the client can ask, otherwise by a second call with a token. Exits when " +
    "stdin ends, or with code 69 when the mesh stops. Needs @modelcontextprotocol/server installed. So does the " +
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
  const { commands, stdin, stdout } = frontEnd;
  say(frontEnd, `mcp: serving the mesh of process ${line.pid}`);
  const session = new McpSession({ line, commands, nowMs: () => systemClock.nowMs() });
  const report = (trouble: string): void => say(frontEnd, `mcp: ${trouble.split("\n")[0]}`);
  const server = serveStreams(sdk, session, stdin, stdout, report);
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
