import { expect, test } from "vitest";
import { readTree } from "../../../runtime/config/tree-option.ts";
import { ChangingTree } from "../../../test/support/changing-tree.ts";
import { printedSeed, randomOf } from "../../../test/support/mesh.ts";
import { addressOf, indexOfAddress } from "./address.ts";
import { createTopology, topologySize } from "./topology.ts";
import { shapeOfTree } from "./tree.ts";
import { isRemoved, needsMove, planMove, refsAfter, removalsOf } from "./tree-move.ts";
import { fromUserRef, toUserRef } from "./tree-refs.ts";

function topologyOf(tree, named = 0) {
  const layout = readTree(tree);
  return createTopology({ ...shapeOfTree(layout), tree: layout, named });
}

test("through random changes, a ref reaches its own agent or none", () => {
  const model = new ChangingTree(randomOf(printedSeed()));
  let from = topologyOf(model.tree, 40);
  const refs = new Map([...model.agents].map(([id, name]) => [id, indexOfAddress(from, name)]));
  const retired = new Set();
  for (let round = 0; round < 300; round++) {
    const { renamed, removed } = model.change();
    const move = planMove(from, topologyOf(model.tree, model.pick([0, 10, 200])), renamed);
    expect(move.gone.map((row) => addressOf(from, row)).sort()).toEqual(removed.sort());
    const entries = new Set(removalsOf(move, move.gone));
    expect(move.gone.filter((row) => !isRemoved(move, row, entries))).toEqual([]);

    const to = createTopology({ ...topologySize(move.to), refs: refsAfter(move) });
    const { agents } = model;
    for (const [id, ref] of refs) if (!agents.has(id) && refs.delete(id)) retired.add(ref);
    for (const [id, name] of agents) {
      if (!refs.has(id)) refs.set(id, toUserRef(to, indexOfAddress(to, name)));
      expect(addressOf(to, fromUserRef(to, refs.get(id)))).toBe(name);
    }
    expect([...retired].filter((ref) => fromUserRef(to, ref) !== -1)).toEqual([]);
    expect(fromUserRef(to, toUserRef(to, to.coordinatorBase))).toBe(to.coordinatorBase);
    expect(needsMove(to, move.to, renamed)).toBe(false);
    from = to;
  }
  expect(retired.size).toBeGreaterThan(100);
});

/** Changes a tree whose agents store nothing. */
function changed(from, tree, renamed) {
  const move = planMove(from, topologyOf(tree), renamed);
  return createTopology({ ...topologySize(move.to), refs: refsAfter(move, [], move.gone) });
}

const refOf = (topology, name) => toUserRef(topology, indexOfAddress(topology, name));

test("through random changes, an agent without data that returns has its ref again", () => {
  const model = new ChangingTree(randomOf(printedSeed()));
  let topology = topologyOf(model.tree);
  const refs = new Map([...model.agents].map(([id, name]) => [id, refOf(topology, name)]));
  let returns = 0;
  for (let round = 0; round < 300; round++) {
    const before = model.agents;
    const { renamed } = model.change();
    topology = changed(topology, model.tree, renamed);
    for (const [id, name] of model.agents) {
      if (!refs.has(id)) refs.set(id, refOf(topology, name));
      else if (!before.has(id)) returns++;
      expect(refOf(topology, name), name).toBe(refs.get(id));
    }
  }
  expect(returns).toBeGreaterThan(20);
});

test("a group and a role that return have their refs, but not a role that is renamed to theirs", () => {
  const tree = { line: { agents: { meter: 2, gauge: 3 } }, lobby: { agents: { door: 1 } } };
  const first = topologyOf(tree);
  const small = changed(first, { line: { agents: { meter: 2 } } });
  const back = changed(small, tree);
  for (const name of ["line/gauge-3", "lobby/door"])
    expect(refOf(back, name)).toBe(refOf(first, name));
  expect(back.refs.table).not.toHaveProperty("reserved");
  const renamed = changed(small, { line: { agents: { gauge: 3 } } }, { meter: "gauge" });
  expect(fromUserRef(renamed, refOf(first, "line/gauge-3"))).toBe(-1);
});

test.each([
  [
    "an entry that was carried out",
    ["meter", "gauge"],
    ["gauge", "meter"],
    { meter: "gauge" },
    "meter gauge",
  ],
  ["a name that is used again", ["meter"], ["meter", "gauge"], { meter: "gauge" }, "gauge"],
  ["two renames since a backup", ["meter"], ["dial"], { meter: "gauge", gauge: "dial" }, "dial"],
  [
    "names that shift",
    ["meter", "gauge"],
    ["gauge", "dial"],
    { meter: "gauge", gauge: "dial" },
    "gauge dial",
  ],
  ["a merge", ["meter", "gauge"], ["gauge"], { meter: "gauge" }, "gone gauge"],
  ["one name for two", ["meter", "gauge"], ["dial"], { meter: "dial", gauge: "dial" }, "dial gone"],
  ["the name of a member of objects", ["constructor"], ["dial", "constructor"], {}, "constructor"],
])("renames: %s", (_, stored, current, renamed, expected) => {
  const [from, to] = [stored, current].map((roles) =>
    topologyOf({ line: { agents: Object.fromEntries(roles.map((role) => [role, 1])) } }),
  );
  const { rows } = planMove(from, to, renamed);
  const roles = stored.map((_, row) => (rows.has(row) ? current[rows.get(row)] : "gone"));
  expect(roles.join(" ")).toBe(expected);
});

test("`line-1` removes one cluster, and many entries give way to their role", () => {
  const from = topologyOf({ line: { clusters: 20, agents: { meter: 2 } } });
  const covers = (entry, name) =>
    isRemoved(planMove(from, from), indexOfAddress(from, name), new Set([entry]));
  expect([covers("line-1", "line-1/meter-2"), covers("line-1", "line-2/meter-2")]).toEqual([
    true,
    false,
  ]);
  const move = planMove(from, topologyOf({ line: { clusters: 20, agents: { meter: 1 } } }));
  expect(removalsOf(move, move.gone.slice(0, 1))).toEqual(["line-1/meter-2"]);
  expect(removalsOf(move, move.gone)).toEqual(["meter"]);
});

test("the table of another tree is refused", () => {
  const size = topologySize(topologyOf({ line: { agents: { meter: 2 } } }));
  for (const runs of [
    [0, 1],
    [0, 3],
    [0, 1, 0, 1],
    [8, 2],
  ])
    expect(() => createTopology({ ...size, refs: { next: 9, runs, senders: [] } })).toThrow("refs");
});
