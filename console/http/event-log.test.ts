import { expect, test } from "vitest";
import { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import { BY_OPERATOR } from "../../base/api/services/incident-api.ts";
import { LiveEventHistory } from "../../operations/history/live-event-history.ts";
import { KEPT_PER_KIND } from "../dashboard/wire.ts";
import { EventLog } from "./event-log.ts";

function open() {
  const clock = { nowMs: 0 };
  const recent = new LiveEventHistory({ nowMs: () => clock.nowMs });
  const live = {
    scheduleCounts: () => [],
    recentEvents: () => recent.list(),
    watchEvents: (listener) => recent.watchers.on("event", listener),
  };
  const mesh = Object.assign(new MeshListeners(), { live, incidents: () => [] });
  recent.follow(mesh);
  const log = new EventLog(mesh, () => clock.nowMs);
  const fail = (subject, error) => mesh.emit("incident", { subject, error, decision: "restart" });
  const breaker = (action) => mesh.emit("circuit", { action, targetId: "sector-1", reason: "" });
  return { mesh, clock, log, fail, breaker };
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

test("a log that begins later has the last events of each name, in order", () => {
  const { mesh, breaker } = open();
  mesh.emit("frozen", { scope: "all" });
  for (let index = 0; index < 500; index++) breaker(index % 2 === 0 ? "OPEN" : "CLOSE");
  expect(mesh.live.recentEvents()).toHaveLength(KEPT_PER_KIND + 1);
  const titles = new EventLog(mesh, () => 0).since(0).map(({ title }) => title);
  expect([titles[0], titles.at(-1)]).toEqual(["frozen", "breaker closed"]);
});

test("a kill by an operator is not a failure, and a closed log records nothing", () => {
  const { log, fail } = open();
  fail("spawned-1", BY_OPERATOR);
  log.close();
  fail("spawned-1", "Error: late");
  expect(log.since(0)).toMatchObject([{ severity: "warning" }]);
  expect(log.failures).toBe(0);
});
