import { expect, test } from "vitest";
import { ready } from "../../base/api/actor/result.ts";
import { isUncertain } from "./task-outcomes.ts";

test("a service's result that quotes the error of a lost node is not that error", () => {
  const error = JSON.stringify({ name: "MeshError", message: "lost", code: "MESH_CALL_UNCERTAIN" });
  expect(isUncertain(ready({ error, isNodeLost: true }))).toBe(true);
  expect(isUncertain(ready({ error }))).toBe(false);
  expect(isUncertain(ready(null))).toBe(false);
});
