import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.js";

test("a lamp keeps its color through a crash", async () => {
  const mesh = await testMesh({ kinds });
  await mesh.get("lamp", "porch").set("gold");
  await mesh.crash();
  assert.deepEqual(await mesh.get("lamp", "porch").status(), { color: "gold", changes: 1 });
});

test("all lamps change at T, and not before", async () => {
  const mesh = await testMesh({ kinds });
  const colors = [];
  for (const key of ["porch", "hall"])
    await mesh.subscribe("lamp", key, { changed: ({ color }) => colors.push(color) });
  const result = mesh.all("lamp", { at: "in 1s" }).set("green");
  await mesh.advance(990);
  assert.deepEqual(colors, []);
  await mesh.advance(20);
  assert.deepEqual(colors, ["green", "green"]);
  assert.equal((await result).ready, 2);
});
