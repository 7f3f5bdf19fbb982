/** `dashboard`: serves the dashboard of a running mesh for as long as the command runs. */

import { once } from "node:events";
import { type MeshCommand, meshCommand } from "./command/command.ts";
import { STANDARD_STREAM } from "./command/file-streams.ts";
import { countOption } from "./command/parameters.ts";
import { ConsoleError, codeOf } from "./terminal/exit.ts";

const DEFAULT_PORT = 7300;

/** `dashboard [--port N]`. */
export const dashboardCommand: MeshCommand = meshCommand({
  name: "dashboard",
  help: "Serve the dashboard on this machine until you interrupt it, and print its URL.",
  details:
    "For a mesh that is embedded in a program, or was started with --no-http. The mesh's process listens on " +
    "127.0.0.1, with a new token each time. The HTTP API, MCP and /metrics are served too. To reach it from " +
    "another machine, forward the port: ssh -L 7300:127.0.0.1:7300 HOST.",
  parameters: {
    port: countOption(0, 65_535, `port to listen on (default: ${DEFAULT_PORT}, or a free one)`),
  },
  examples: ["dashboard", "dashboard --port 8080"],
  changes: false,
  // The token in the URL can have this role.
  leastRole: "admin",
  isEndless: true,
  streams: () => ({ output: STANDARD_STREAM }),
  run: async ({ mesh, commands, watch, streams, signal }, { port }) => {
    const { openHttpFrontEnd } = await import("./http-front-end.ts");
    const plan = {
      address: { host: "127.0.0.1", port: port ?? DEFAULT_PORT },
      tokenFile: undefined,
      isNamed: port !== undefined,
    };
    const started = Promise.resolve(mesh);
    const { server, announce } = await openHttpFrontEnd(
      plan,
      commands,
      started,
      watch?.authorizer,
    ).catch((error) => {
      if (codeOf(error) !== "CONSOLE_PORT_TAKEN") throw error;
      throw new ConsoleError(
        "CONSOLE_PORT_TAKEN",
        `dashboard: port ${port} is in use: choose another with --port`,
      );
    });
    try {
      await streams?.write(`${announce()}\n`);
      if (!signal.aborted) await once(signal, "abort");
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      await server.close();
    }
  },
  render: () => "",
});
