import { expect, test } from "vitest";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { defineAgent } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { frozenCellsOf } from "./frozen-cells.ts";

test("a frozen member's cell is that of its place", async () => {
  const sensor = defineAgent({ init: () => ({}), receive() {} });
  const mesh = await testMesh({
    agent: { sensor },
    tree: { cab: { agents: { sensor: { max: 2 } } } },
  });
  for (const key of ["a", "b"]) await mesh.add("cab/sensor", key);
  await mesh.freeze("sensor-b");
  expect(frozenCellsOf(mesh, mesh.status())).toEqual([indexOfAddress(mesh.topology, "sensor-b")]);
});
