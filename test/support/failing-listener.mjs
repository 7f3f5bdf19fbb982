// node failing-listener.mjs DATA AGENTS EVENTS: each agent emits EVENTS numbers to a listener that fails. Then the process kills itself.
import { createMesh } from "../../dist/index.js";

const [dataDir, agents, events] = process.argv.slice(2);
const mesh = await createMesh({
  agent: new URL("../agents/counting-emitters.mjs", import.meta.url),
  tree: { site: { clusters: agents / 30, agents: { counter: 30 } } },
  dataDir,
  log: "silent",
});
mesh.on("emit", () => Promise.reject(new Error("the webhook is down")));
for (let round = 0; round < events; round++)
  await Promise.all(
    mesh.select("counter").map((agent) => mesh.ask(agent, { count: 1 }, { timeoutMs: 120_000 })),
  );
process.kill(process.pid, "SIGKILL");
