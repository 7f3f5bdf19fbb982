// Runs the plant in this program, and changes the speed of all pumps at one moment.
// While it runs, `npx mesh-30k attach` opens a prompt on it.
import { readFileSync } from "node:fs";
import { createMesh } from "mesh-30k";
import { parse } from "yaml";
import type * as plant from "./plant.ts";

const { MESH_DATA = ".mesh-30k", DATABASE_URL } = process.env;
const { agent, tree, treeChanges, schedules } = parse(readFileSync("mesh.yaml", "utf8"));
const mesh = await createMesh<typeof plant>({
  agent,
  tree,
  treeChanges,
  schedules,
  dataDir: MESH_DATA,
  log: "warn",
  // With a PostgreSQL database, this process is one of several nodes that share the plant.
  ...(DATABASE_URL !== undefined && { store: DATABASE_URL, nodes: {} }),
});
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => mesh.stop());

// The type of the module checks the role, and the payload against that role.
const result = await mesh.cascade(
  { payload: { type: "set-speed", speed: 5 }, at: "in 1s", aheadMs: 200 },
  { select: "pump" },
);
console.log(`${result.ready} of ${result.selected} pumps have changed their speed at T`);
console.log("line-1/pump-1:", await mesh.ask("line-1/pump-1", { type: "status" }));
console.log("The plant keeps running; Ctrl-C stops it.");
