import "./env.ts";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { attachMesh, createMesh, isReady, meshMetrics, notifyReady } from "mesh-30k";
// The workers load the kinds. This import lets `node --watch` see their changes.
import "./kinds.ts";
import type * as kinds from "./kinds.ts";

const { HOST = "127.0.0.1", PORT = 3000, METRICS_PORT, MESH_DATA = ".mesh-30k" } = process.env;
const { DATABASE_URL } = process.env;
const mesh = await createMesh<typeof kinds>({
  // A build has dist/kinds.js in place of kinds.ts.
  kinds: new URL(import.meta.url.endsWith(".ts") ? "kinds.ts" : "kinds.js", import.meta.url),
  dataDir: MESH_DATA,
  log: "warn",
  // With a PostgreSQL database, the agents are stored there: the disk need not last, and instances may overlap.
  ...(DATABASE_URL !== undefined && { store: DATABASE_URL, nodes: {} }),
});
// A call creates an agent, and a watch does not.
for (const key of ["porch", "hall", "attic"]) await mesh.get("lamp", key).status();
const server = createServer(async (request, response) => {
  if (request.url === "/readyz") return response.writeHead(isReady(mesh) ? 200 : 503).end();
  response.setHeader("content-type", "text/html; charset=utf-8");
  response.end(await readFile("index.html"));
});
// Every visitor may do what a kind's `allow` admits. Add `authenticate` before you serve other machines.
await attachMesh(mesh, server);
await once(server.listen(Number(PORT), HOST), "listening");

// On a separate port, so that visitors cannot read them.
if (METRICS_PORT)
  createServer(async (_request, response) => {
    response.setHeader("content-type", "text/plain; version=0.0.4");
    response.end(await meshMetrics(mesh));
  }).listen(Number(METRICS_PORT), HOST);

// Not `once`: npm and `node --watch` repeat a Ctrl-C, and the second signal would cut the stop short.
for (const signal of ["SIGINT", "SIGTERM"])
  process.on(signal, () => mesh.stop().then(() => process.exit()));
// After a restore of the database, the supervisor has to start this process again.
mesh.on("outage", (outage) => outage?.needsRestart && process.exit(1));
await notifyReady();
const { port } = server.address() as AddressInfo;
console.log(`Open http://127.0.0.1:${port}/ in two windows`);
