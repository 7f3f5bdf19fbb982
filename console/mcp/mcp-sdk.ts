/** Loads the optional MCP SDK. Only this file imports it, and only when MCP is served. */
import { ConsoleError, codeOf } from "../terminal/exit.ts";

export type {
  CompleteRequest,
  ElicitRequestFormParams,
  ProtocolEra,
  Server,
  ServerContext,
  Tool,
} from "@modelcontextprotocol/server";

/** The loaded SDK. */
export type McpSdk = typeof import("@modelcontextprotocol/server") &
  Pick<typeof import("@modelcontextprotocol/server/stdio"), "serveStdio" | "StdioServerTransport">;

/** Loads the SDK. If it is missing, throws a ConsoleError that names the install command. */
export async function loadMcpSdk(load: () => Promise<McpSdk> = importSdk): Promise<McpSdk> {
  try {
    return await load();
  } catch (error) {
    if (codeOf(error) !== "ERR_MODULE_NOT_FOUND") throw error;
    throw new ConsoleError(
      "CONSOLE_NO_MCP",
      "mcp needs a package that is not installed: npm install @modelcontextprotocol/server@2.6.0",
    );
  }
}

async function importSdk(): Promise<McpSdk> {
  const [server, { serveStdio, StdioServerTransport }] = await Promise.all([
    import("@modelcontextprotocol/server"),
    import("@modelcontextprotocol/server/stdio"),
  ]);
  return { ...server, serveStdio, StdioServerTransport };
}
