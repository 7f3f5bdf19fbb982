// Run with `node --test`. For vitest, only the import of `test` changes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";

const MINUTE_MS = 60_000;

test("the building has the mean of its rooms", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  await mesh.get("device", "t-1").report("kitchen", 22);
  await mesh.get("device", "t-2").report("kitchen", 24);
  await mesh.get("device", "t-3").report("cellar", 11);
  await assert.rejects(mesh.get("device", "t-3").report("cellar", 900), /implausible/);
  const summary = await mesh.get("building", "main").summary();
  assert.deepEqual(summary, { rooms: { kitchen: 23, cellar: 11 }, mean: 17 });
  await mesh.stop();
});

test("a device that is silent for an hour no longer counts, even across a crash", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  const building = mesh.get("building", "main");
  await mesh.get("device", "t-1").report("kitchen", 22);
  await mesh.advance(30 * MINUTE_MS);
  await mesh.get("device", "t-2").report("kitchen", 24);
  await mesh.crash();
  await mesh.advance(30 * MINUTE_MS - 1);
  assert.equal((await building.summary()).mean, 23);
  await mesh.advance(1);
  assert.equal((await building.summary()).mean, 24);
  await mesh.stop();
});
