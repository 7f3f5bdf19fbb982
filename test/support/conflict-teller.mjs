// A process for tests to kill. It causes conflicts endlessly, and prints each id once the conflict is acknowledged as
// recorded.
import { createMesh } from "../../dist/index.js";
import { printNow } from "./print-now.mjs";

const mesh = await createMesh({
  agent: new URL("../agents/conflict-reporting-agent.mjs", import.meta.url),
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
  workers: 1,
  log: "silent",
  dataDir: process.argv[2],
});
mesh.conflicts.on("recorded", ({ conflictId }) => printNow(`${conflictId}\n`));
const detail = { type: "DATA_CONTRADICTION", expected: 1, received: 2 };
for (;;) {
  for (let i = 0; i < 20; i++) mesh.tell("sector-1/cluster-1/agent-1", { do: "conflict", detail });
  await new Promise((resolve) => setTimeout(resolve, 1));
}
