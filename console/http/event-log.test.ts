import { expect, test } from "vitest";
import { MeshListeners } from "../../api/mesh/mesh-listeners.ts";
import { BY_OPERATOR } from "../../api/services/incident-api.ts";
import { KEPT_PER_KIND } from "../dashboard/wire.ts";
import { EventLog } from "./event-log.ts";

function open() {
  const live = { endedOperations: () => [], watchEnds: () => () => {} };
  const mesh = Object.assign(new MeshListeners(), { live });
  const clock = { nowMs: 0 };
  const log = new EventLog(mesh, () => clock.nowMs);
  const fail = (subject, error) => mesh.emit("incident", { subject, error, decision: "restart" });
  const breaker = (action) => mesh.emit("circuit", { action, targetId: "sector-1", reason: "" });
  return { clock, log, fail, breaker };
}

test("a burst of one failure is one event with a count, without its stack", () => {
  const { clock, log, fail } = open();
  for (let agent = 1; agent <= 1_000; agent++) fail(`spawned-${agent}`, "Error: x\n  at a.js:1");
  expect(log.since(0)).toMatchObject([
    { subject: "spawned-1", detail: "Error: x", count: 1_000, isWidespread: true },
  ]);
  const { version } = log;
  clock.nowMs = 5_000;
  fail("spawned-1", "Error: x");
  expect(log.since(version)).toMatchObject([{ count: 1, isWidespread: false }]);
  expect(log.failures).toBe(1_001);
});

test("many different failures do not push out a breaker's events, which stay in order", () => {
  const { log, fail, breaker } = open();
  for (const action of ["OPEN", "CLOSE", "OPEN"]) breaker(action);
  for (let index = 0; index < 500; index++) fail("spawned-1", `${index} ${"x".repeat(9_000)}`);
  const events = log.since(0);
  expect(events).toHaveLength(KEPT_PER_KIND + 3);
  expect(events.filter(({ kind }) => kind === "breaker").map(({ title }) => title)).toEqual([
    "breaker opened",
    "breaker closed",
    "breaker opened",
  ]);
  expect(events.at(-1).detail).toMatch(/^499 x{296}…$/);
});

test("a kill by an operator is not a failure, and a closed log records nothing", () => {
  const { log, fail } = open();
  fail("spawned-1", BY_OPERATOR);
  log.close();
  fail("spawned-1", "Error: late");
  expect(log.since(0)).toMatchObject([{ severity: "warning" }]);
  expect(log.failures).toBe(0);
});
