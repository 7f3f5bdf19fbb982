/** `stop`: shuts the mesh down gracefully. */
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { requestStop } from "../process/stop-requests.ts";

/** `stop`. */
export const stopCommand: MeshCommand = meshCommand({
  name: "stop",
  help: "Shut the mesh down gracefully, as SIGTERM does.",
  details:
    "Work in progress gets the time set by start --drain, and stored state is kept. On the command line and in " +
    "attach, stop returns when the mesh has stopped; over HTTP and MCP, when shutdown begins. With several " +
    "nodes, only this one stops. In the REPL, stop asks first. To pause agents instead, use freeze. A mesh " +
    "that is embedded in a program refuses: stop that program.",
  parameters: {},
  examples: ["stop", "stop --dry-run"],
  changes: true,
  destroys: true,
  asksFirst: true,
  endsMesh: () => true,
  // Nothing is left to undo, and the nodes that stay keep their last change.
  changed: false,
  run: ({ mesh }) => {
    requestStop(mesh);
    return { stopping: true, pid: process.pid };
  },
  render: ({ pid }) => `stopping the mesh of process ${pid}`,
});
