// A mesh of two HTTP agents and joined lamps, for a test to kill. It runs the operation that it is sent, and answers any
// other message with the counts of its operations.
import { createMesh, serveMesh } from "../../dist/index.js";

const [dataDir, port, url, joinToken] = process.argv.slice(2);
const mesh = await createMesh({
  agent: { http: { url: `${url}/{agent}` } },
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2, classes: { CLASS_A_EDGE: 1 } },
  remoteKinds: { lamp: { joinToken, all: true } },
  maxActive: 64,
  workers: 1,
  dataDir,
  log: "silent",
});
const server = await serveMesh(mesh, { port: Number(port) });
process.on("disconnect", () => process.exit());
process.on("message", async ({ call, atMs }) => {
  const [at, windowMs] = [new Date(atMs), 30_000];
  if (call === "all") return mesh.all("lamp", { at, windowMs }).flash();
  if (call === "cascade") {
    for (let i = 0; i < 3; i++) await mesh.ask({ select: "CLASS_A_EDGE" }, "measure the clocks");
    return mesh.cascade({ payload: "flash", at }, { windowMs });
  }
  await mesh.journal.flushed();
  const countsOf = (operations) => operations.map(({ agents }) => agents);
  process.send({
    running: countsOf(mesh.live.operations()),
    ended: countsOf(mesh.live.endedOperations()),
  });
});
process.send(server.origin);
