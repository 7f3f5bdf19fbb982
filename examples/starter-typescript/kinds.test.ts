import assert from "node:assert/strict";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import * as kinds from "./kinds.ts";

test("a lamp keeps its color through a crash", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  await mesh.get("lamp", "porch").set("gold");
  await mesh.crash();
  assert.deepEqual(await mesh.get("lamp", "porch").status(), { color: "gold", changes: 1 });
  await mesh.stop();
});

test("a browser can use only the three lamps, and only their colors", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  const browser = await mesh.connect();
  await assert.rejects(browser.get("lamp", "cellar").set("gold"), { code: "MESH_FORBIDDEN" });
  // @ts-expect-error: the compiler rejects this color too.
  await assert.rejects(browser.get("lamp", "porch").set("pink"), { code: "NO_COLOR" });
  await mesh.stop();
});

test("all lamps change at T, and not before", async () => {
  const mesh = await testMesh({ kinds, strict: true });
  for (const key of ["porch", "hall"]) await mesh.get("lamp", key).set("gold");
  const porch = await mesh.watch("lamp", "porch").status();
  const result = mesh.all("lamp", { at: "in 1s" }).set("green");
  await mesh.advance(990);
  assert.equal(porch.value.color, "gold");
  await mesh.advance(20);
  assert.equal(porch.value.color, "green");
  assert.equal((await result).ready, 2);
  await mesh.stop();
});
