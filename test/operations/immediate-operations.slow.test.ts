// An operation without a T takes a short path, which must give the same results as the general one.
import { afterEach, expect, test } from "vitest";
import type { Mesh } from "../../index.ts";
import { call, startMesh } from "../support/mesh.ts";

let mesh: Mesh;
afterEach(() => mesh?.stop());

const PATIENT = { timeoutMs: 20_000 };
const seenBy = (agent) => call(mesh, agent, { id: "seen" });

// Asking for answers selects the general path.
test.each([false, true])("counts each outcome once (answers: %s)", async (answers) => {
  mesh = await startMesh("scripted");
  const payload = { id: "op", script: { 3: "throw", 4: "conflict", 25: "sleep" }, ms: 5 };
  const result = await mesh.cascade({ payload, at: "now" }, { ...PATIENT, answers });
  expect(result).toMatchObject({ addressed: 40, ready: 38, conflict: 1, failed: 1 });
  expect(result.clusters.reached).toBe(8);
  expect(mesh.live.endedOperations().at(-1).clusters).toEqual({ expected: 8, reached: 8 });
  expect(await seenBy(5)).toEqual(["op"]);
  expect(await seenBy(25)).toEqual(["op", "woke"]);
});

test("waits behind an agent's open turn and earlier messages", async () => {
  mesh = await startMesh("scripted");
  mesh.tell(7, { id: "first", script: { 7: "sleep" }, ms: 100 });
  mesh.tell(7, { id: "second" });
  const result = await mesh.cascade({ payload: { id: "op" }, at: "now" }, PATIENT);
  expect(result.ready).toBe(40);
  expect(await seenBy(7)).toEqual(["first", "woke", "second", "op"]);
});

test("starts no turn after the deadline, although all earlier turns were brief", async () => {
  mesh = await startMesh("scripted");
  for (let i = 0; i < 50; i++) await mesh.cascade({ payload: { id: "brief" }, at: "now" }, PATIENT);
  const payload = { id: "late", script: { 1: "spin" }, ms: 600 };
  await mesh.cascade({ payload, at: "now", ttlMs: 500 }, { ...PATIENT, strategy: "parallel" });
  expect(await seenBy(2)).not.toContain("late");
});
