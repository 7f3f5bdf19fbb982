import { beforeEach, expect, test } from "vitest";
import { createTopology } from "../topology/topology.ts";
import {
  CIRCUIT_MARKS,
  isSealed,
  RouteMark,
  RouteMarks,
  RouteTable,
  routesBytes,
} from "./routes.ts";

const topology = createTopology({ sectors: 2, clustersPerSector: 2, agentsPerCluster: 3 });
const classes = new Uint8Array(topology.rows);
let marks: RouteMarks;
let elsewhere: RouteMarks;
let table: RouteTable;

beforeEach(() => {
  classes.fill(0).fill(5, 6, 9);
  const buffer = new SharedArrayBuffer(routesBytes(topology));
  marks = new RouteMarks(buffer, topology, classes);
  elsewhere = new RouteMarks(buffer, topology, classes);
  table = new RouteTable(marks, topology);
});

const avoided = (bit?: number): number[] =>
  Array.from({ length: topology.agents }, (_, row) => row).filter(
    (row) => !elsewhere.isRoutable(row, bit),
  );

test.each([
  ["sector-1/cluster-1/agent-2", [1]],
  ["sector-1/cluster-2", [3, 4, 5]],
  ["sector-2", [6, 7, 8, 9, 10, 11]],
  ["CLASS_F_HUMAN", [6, 7, 8]],
])("avoiding %s keeps other threads from its agents, until it is allowed", (target, rows) => {
  table.avoid(target, 1);
  expect(avoided()).toEqual(rows);
  expect(avoided(40)).toEqual(rows);
  expect(table.allow(target)).toBe(true);
  expect(avoided()).toEqual([]);
  expect(table.allow(target)).toBe(false);
});

test("a target that is allowed again stays avoided if another rule covers it", () => {
  for (const target of ["sector-1", "sector-1/cluster-1", "sector-1/cluster-1/agent-1"])
    table.avoid(target, 1);
  table.allow("sector-1");
  expect(avoided()).toEqual([0, 1, 2]);
  table.allow("sector-1/cluster-1");
  expect(avoided()).toEqual([0]);
});

test.each([0, 31, 32, 63])("a class is avoided for capability %s alone", (bit) => {
  table.avoid("CLASS_F_HUMAN", 1, { capabilityBit: bit });
  expect(avoided(bit)).toEqual([6, 7, 8]);
  expect(avoided((bit + 1) % 64)).toEqual([]);
  expect(avoided()).toEqual([]);
  expect(table.allow("CLASS_F_HUMAN")).toBe(false);
  expect(table.allow("CLASS_F_HUMAN", bit)).toBe(true);
  expect(avoided(bit)).toEqual([]);
});

test("lists what is avoided, why and since when", () => {
  table.avoid("sector-1", 5, { reason: "repairs" });
  table.avoid("CLASS_D_GPU", 6, { capabilityBit: 2 });
  table.avoid("sector-1", 7, { reason: "more repairs" });
  expect(table.list()).toEqual([
    { target: "sector-1", capabilityBit: undefined, reason: "more repairs", sinceMs: 5 },
    { target: "CLASS_D_GPU", capabilityBit: 2, reason: undefined, sinceMs: 6 },
  ]);
});

test("a target held by a conflict is released only by that conflict", () => {
  const agent = "sector-1/cluster-1/agent-1";
  table.hold(agent, "one", 1, "torn");
  table.hold(agent, "two", 2, "torn again");
  table.avoid(agent, 3);
  expect(table.list().map(({ conflictId }) => conflictId)).toEqual(["one", "two", undefined]);
  expect(table.release(agent, "one")).toBe(true);
  expect(table.release(agent, "one")).toBe(false);
  expect(table.allow(agent)).toBe(true);
  expect(table.allow(agent)).toBe(false);
  expect(avoided()).toEqual([0]);
  expect(table.release(agent, "two")).toBe(true);
  expect(avoided()).toEqual([]);
});

test("an open circuit is respected, and outlasts manual avoidance", () => {
  marks.marks[4] |= RouteMark.CLUSTER_CIRCUIT;
  table.avoid("sector-1", 1);
  table.allow("sector-1");
  expect(avoided()).toEqual([4]);
});

test.each(["orchestrator", "sector-9", "nobody", ""])("%o cannot be avoided", (target) => {
  expect(() => table.avoid(target, 1)).toThrow(`or a class, got ${target}`);
  expect(table.list()).toEqual([]);
});

test("a capability can be avoided only for a class, and needs a valid bit", () => {
  expect(() => table.avoid("sector-1", 1, { capabilityBit: 1 })).toThrow("an impedance class");
  for (const capabilityBit of [-1, 64, 0.5])
    expect(() => table.avoid("CLASS_D_GPU", 1, { capabilityBit })).toThrow("expected 0 to 63");
  expect(avoided()).toEqual([]);
});

test("a buffer that is too small is refused", () => {
  const buffer = new ArrayBuffer(8);
  expect(() => new RouteMarks(buffer, topology, classes)).toThrow("buffer: expected at least");
});

test.each([
  ["cluster", 1, [3, 4, 5]],
  ["sector", 1, [6, 7, 8, 9, 10, 11]],
  ["global", 0, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]],
] as const)(
  "an open %s circuit keeps all its agents out, a closed one none",
  (level, index, rows) => {
    table.setCircuit({ level, index }, "OPEN", 0, 10);
    expect(avoided()).toEqual(rows);
    expect(elsewhere.isClear).toBe(false);
    table.setCircuit({ level, index }, "CLOSED", 0, 10);
    expect(avoided()).toEqual([]);
  },
);

test("a half-open circuit admits one in every N agents of each cluster, rotating at each attempt", () => {
  table.setCircuit({ level: "global", index: 0 }, "HALF_OPEN", 0, 3);
  expect(avoided()).toEqual([1, 2, 4, 5, 7, 8, 10, 11]);
  table.setCircuit({ level: "global", index: 0 }, "HALF_OPEN", 1, 3);
  expect(avoided()).toEqual([0, 1, 3, 4, 6, 7, 9, 10]);
});

test("a cluster with fewer agents than the stride lets one in", () => {
  for (let attempt = 0; attempt < 7; attempt++) {
    table.setCircuit({ level: "cluster", index: 0 }, "HALF_OPEN", attempt, 10);
    expect(avoided()).toHaveLength(2);
  }
});

test("circuits at different levels are independent of each other and of manual avoidance", () => {
  table.avoid("sector-1/cluster-1", 1);
  table.setCircuit({ level: "cluster", index: 0 }, "OPEN", 0, 10);
  table.setCircuit({ level: "sector", index: 0 }, "OPEN", 0, 10);
  expect(elsewhere.marks[0] & CIRCUIT_MARKS).toBe(
    RouteMark.CLUSTER_CIRCUIT | RouteMark.SECTOR_CIRCUIT,
  );
  table.setCircuit({ level: "sector", index: 0 }, "CLOSED", 0, 10);
  table.setCircuit({ level: "cluster", index: 0 }, "CLOSED", 0, 10);
  expect(avoided()).toEqual([0, 1, 2]);
  expect(elsewhere.marks[0]).toBe(RouteMark.CLUSTER);
});

test("every thread reads the mode", () => {
  expect(elsewhere.mode).toBe(0);
  table.setMode(3);
  expect(elsewhere.mode).toBe(3);
});

test("children share the circuits of the agent they descend from", () => {
  const [child, grandchild, stranger] = [0, 1, 2].map((place) => topology.spawnBase + place);
  marks.setParent(child, 4);
  marks.setParent(grandchild, child);
  marks.setParent(stranger, 7);
  table.setCircuit({ level: "cluster", index: 1 }, "OPEN", 0, 10);
  const routable = (): boolean[] =>
    [child, grandchild, stranger].map((row) => elsewhere.isRoutable(row));
  expect(routable()).toEqual([false, false, true]);
  table.setCircuit({ level: "sector", index: 0 }, "OPEN", 0, 10);
  table.setCircuit({ level: "cluster", index: 1 }, "CLOSED", 0, 10);
  expect(routable()).toEqual([false, false, true]);
  table.setCircuit({ level: "sector", index: 0 }, "CLOSED", 0, 10);
  expect(routable()).toEqual([true, true, true]);
});

test("a sealed scope exchanges nothing with outside agents; main reaches it only at priority 3", () => {
  const child = topology.spawnBase;
  marks.setParent(child, 0);
  const { orchestrator } = topology;
  const between = (inside: number): boolean[] =>
    [1, 3, 6, orchestrator].flatMap((other) => [
      isSealed(elsewhere, topology, inside, other, 3),
      isSealed(elsewhere, topology, other, inside, 3),
    ]);
  expect(between(0)).not.toContain(true);
  table.seal({ level: "cluster", index: 0 }, true);
  for (const inside of [0, child])
    expect(between(inside)).toEqual([false, false, true, true, true, true, true, false]);
  table.seal({ level: "sector", index: 0 }, true);
  table.seal({ level: "cluster", index: 0 }, false);
  expect(between(0)).toEqual([false, false, false, false, true, true, true, false]);
  expect(isSealed(elsewhere, topology, 6, 7, 1)).toBe(false);
  const fromMain = (target: number): boolean =>
    isSealed(elsewhere, topology, orchestrator, target, 2);
  expect([0, child, 6].map(fromMain)).toEqual([true, true, false]);
  table.seal({ level: "sector", index: 0 }, false);
  expect(between(child)).not.toContain(true);
});

test("every mark has its own bit", () => {
  const marks = Object.values(RouteMark);
  expect(new Set(marks).size).toBe(marks.length);
  for (const mark of marks) expect(mark & (mark - 1)).toBe(0);
});

// Only users of `mesh-30k/coordination` call it.
test("isAvoided reports routes around an agent or its class, but not breakers or revoked keys", () => {
  marks.marks[1] = RouteMark.AGENT;
  marks.marks[2] = RouteMark.CLUSTER_CIRCUIT;
  marks.setRevoked(3, true);
  marks.words[0] = 1 << 5;
  const rows = Array.from({ length: topology.agents }, (_, row) => row);
  expect(rows.filter((row) => elsewhere.isAvoided(row))).toEqual([1, 6, 7, 8]);
});
