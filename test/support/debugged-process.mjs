// Run with --inspect: holds an agent at a breakpoint for longer than the watchdog and its ask allow, then lets it hang.
import { Session } from "node:inspector";
import { createMesh } from "../../dist/index.js";
import { printNow } from "./print-now.mjs";

const session = new Session();
session.connect();
const send = (sessionId, method) =>
  session.post("NodeWorker.sendMessageToWorker", {
    sessionId,
    message: JSON.stringify({ id: 1, method }),
  });
const attached = new Promise((resolve) =>
  session.on("NodeWorker.receivedMessageFromWorker", ({ params }) => {
    const { id, method } = JSON.parse(params.message);
    if (id === 1) resolve();
    if (method === "Debugger.paused")
      setTimeout(() => send(params.sessionId, "Debugger.resume"), 4_000);
  }),
);
session.on("NodeWorker.attachedToWorker", ({ params }) =>
  send(params.sessionId, "Debugger.enable"),
);

const mesh = await createMesh({
  agent: new URL("../agents/busy-agent.mjs", import.meta.url),
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
  workers: 1,
  log: "silent",
});
session.post("NodeWorker.enable", { waitForDebuggerOnStart: false });
await attached;
const [one, two] = mesh.select("all");
const answers = await Promise.all([
  mesh.ask(one, { do: "breakpoint" }, { timeoutMs: 3_000 }),
  mesh.ask(two, {}, { timeoutMs: 3_000 }),
]);
const { restarts } = mesh.status();
const lost = new Promise((resolve) => mesh.on("workerLost", ({ reason }) => resolve(reason)));
mesh.tell(one, { do: "spin" });
printNow(JSON.stringify({ answers, restarts, hang: await lost }));
// An orderly exit would wait for the debugger to disconnect.
process.kill(process.pid, "SIGKILL");
