import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { attachMesh, createMesh } from "mesh-30k";
// The workers load the kinds. This import lets `node --watch` see their changes.
import "./kinds.js";

const mesh = await createMesh({
  kinds: new URL("./kinds.js", import.meta.url),
  dataDir: ".mesh-30k",
  log: "warn",
});
// A call creates an agent, and a watch does not.
for (const key of ["porch", "hall", "attic"]) await mesh.get("lamp", key).status();
const server = createServer(async (_request, response) => {
  response.setHeader("content-type", "text/html; charset=utf-8");
  response.end(await readFile(new URL("./index.html", import.meta.url)));
});
// Every visitor may do what a kind's `allow` admits. Add `authenticate` before you serve other machines.
await attachMesh(mesh, server, { errors: "refusals" });
await once(server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1"), "listening");

for (const signal of ["SIGINT", "SIGTERM"])
  process.once(signal, () => mesh.stop().then(() => process.exit()));
console.log(`Open http://127.0.0.1:${server.address().port}/ in two windows`);
