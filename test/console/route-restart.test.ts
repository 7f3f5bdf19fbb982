import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule } from "../support/mesh.ts";

test("a route around a fixed agent outlasts a restart, also if its name looks like a child's", async () => {
  const agent = join(newDirectory(), "agents.mjs");
  const inspected = JSON.stringify(agentModule("inspected"));
  writeFileSync(agent, `export { sensor as spawned } from ${inspected};`);
  const tree = { shop: { clusters: 2, agents: { spawned: 2 } } };
  const options = { agent, tree, dataDir: newDirectory() };
  const first = await openMesh(options);
  first.route.avoid("shop-1/spawned-1");
  await first.stop();
  expect((await openMesh(options)).route.list()).toMatchObject([{ target: "shop-1/spawned-1" }]);
});
