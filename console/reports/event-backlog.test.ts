import { expect, test } from "vitest";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { EventBacklog } from "../../base/api/services/backlog-api.ts";
import { eventHealthLines, replayRefusalOf } from "./event-backlog.ts";

function backlog(ageMs: number, more: Partial<EventBacklog> = {}): EventBacklog {
  const oldest = { agent: "depot/freezer-1", name: "alarm", ageMs };
  const counts = { waiting: 3, agents: 1, bytes: 300, failing: 0, failures: 0 };
  return { ...counts, oldest, hasListener: true, isFull: false, ...more };
}

function linesOf(status: Partial<MeshStatus>) {
  const mesh = { status: () => status, deadLetters: { list: () => [] } };
  return eventHealthLines(mesh as unknown as Mesh);
}

test.for([
  ["no backlog", undefined, []],
  ["a listener at work", backlog(29_000), []],
  ["a listener that has recovered", backlog(10, { failures: 9 }), []],
  ["no listener", backlog(3_600_000, { hasListener: false, isFull: true }), []],
  ["an old backlog", backlog(30_000), ["attention"]],
  ["a failing listener", backlog(10, { failing: 1, error: "down" }), ["attention"]],
  ["a full backlog", backlog(10, { isFull: true }), ["critical"]],
] as const)("health grades %s", ([, events, grades]) => {
  expect(linesOf({ ...(events && { events }) }).map(({ grade }) => grade)).toEqual(grades);
});

test("a node without a listener neither causes nor hides a finding", () => {
  const unheard = { ...backlog(50_000, { hasListener: false }), node: "one" };
  expect(linesOf({ eventsByNode: [unheard, { ...backlog(10), node: "two" }] })).toEqual([]);
  expect(linesOf({ eventsByNode: [unheard, { ...backlog(40_000), node: "two" }] })).toMatchObject([
    { grade: "attention", found: expect.stringContaining("3 events wait on node two") },
  ]);
});

test("a refused replay is explained by the state of the letter's node", () => {
  const why = (status: object, node?: string) => replayRefusalOf(status as MeshStatus, node);
  const full = backlog(10, { isFull: true });
  expect(why({})).toBe('the app has no listener of "emit"');
  expect(why({ events: full })).toBe("the backlog of events is full");
  expect(why({ state: "stopping", events: full })).toBe("the mesh is stopping");
  const several = { events: full, eventsByNode: [{ ...full, node: "two" }] };
  expect(why(several, "two")).toBe("the backlog of events on node two is full");
  expect(why(several, "one")).toBe('the app has no listener of "emit" on node one');
  const nodes = { nodes: [{ name: "two", state: "draining" }] };
  expect(why({ nodes }, "two")).toBe("node two is stopping");
});
