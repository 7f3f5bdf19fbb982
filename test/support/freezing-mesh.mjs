// A mesh under load that is repeatedly frozen and thawed until its process is killed. Each line gives the time of a
// snapshot that is guaranteed to be in the file.
//
//     node freezing-mesh.mjs FILE
import { createMesh } from "../../dist/index.js";

const [, , file] = process.argv;
const mesh = await createMesh({
  agent: new URL("../agents/ledger-agent.mjs", import.meta.url),
  // Many rows, so that the file is large and slow to write.
  topology: { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, spawnCapacity: 100_000 },
  workers: 2,
  log: "silent",
});
for (let agent = 0; agent < 40; agent += 4)
  mesh.tell(agent, {
    do: "drive",
    targets: [(agent + 1) % 40, (agent + 21) % 40],
    each: 1,
    on: true,
  });
for (;;) {
  const { sinceMs } = await mesh.freeze("all", { file });
  process.stdout.write(`${sinceMs}\n`);
  await mesh.thaw();
}
