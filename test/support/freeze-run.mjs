// Repeatedly freezes a mesh into one file and thaws it, and prints the time of each acknowledged freeze.
//
//   node test/support/freeze-run.mjs FOLDER
import { join } from "node:path";
import { createMesh } from "../../dist/index.js";
import { printNow } from "./print-now.mjs";

const mesh = await createMesh({
  agent: new URL("../agents/forward-and-die-agent.mjs", import.meta.url),
  topology: { sectors: 2, clustersPerSector: 2, agentsPerCluster: 5 },
  workers: 1,
  log: "silent",
});
const file = join(process.argv[2], "cut.mesh");
for (let number = 1; ; number++) {
  const agent = mesh.ref("sector-1/cluster-1/agent-1");
  mesh.tell(agent, {
    do: "passed",
    from: "main",
    number,
    pad: String(number).repeat(1 + (number % 40)),
  });
  const { sinceMs } = await mesh.freeze("all", { file });
  printNow(`${sinceMs}\n`);
  await mesh.thaw();
}
