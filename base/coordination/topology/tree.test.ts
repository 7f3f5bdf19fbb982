import { expect, test } from "vitest";
import { seededRandom } from "../../platform/clock.ts";
import { addressOf, indexOfAddress, isAtOrBelow, numericAddressOf } from "./address.ts";
import { placeSectors } from "./placement.ts";
import { createTopology, isOccupiedAtStart } from "./topology.ts";
import { rowsOfPart, shapeOfTree } from "./tree.ts";

const group = (name, clusters, agents) => ({
  name,
  clusters,
  roles: Object.entries(agents).map(([role, count]) => ({ name: role, count })),
});
const topologyOf = (tree, more = {}) => createTopology({ ...shapeOfTree(tree), tree, ...more });

const PLANT = [
  group("line", 1000, { gateway: 1, pump: 9, meter: 20 }),
  group("office", 1, { reader: 1, publisher: 1 }),
  group("pool", 4, { crunch: 1 }),
];

test("the placement never changes, because stored data depends on it", () => {
  const topology = topologyOf(PLANT);
  const numeric = (name) => numericAddressOf(topology, indexOfAddress(topology, name));
  expect(shapeOfTree(PLANT)).toEqual({ sectors: 100, clustersPerSector: 11, agentsPerCluster: 30 });
  expect(
    ["line-1/gateway", "line-17/pump-2", "office/publisher", "pool-1", "pool-4/crunch"].map(
      numeric,
    ),
  ).toEqual([
    "sector-1/cluster-1/agent-1",
    "sector-2/cluster-7/agent-3",
    "sector-62/cluster-11/agent-2",
    "sector-6/cluster-11",
    "sector-81/cluster-11/agent-1",
  ]);
  expect(isAtOrBelow(topology, "office/reader", "sector-62")).toBe(true);
  expect(isAtOrBelow(topology, "line-10/gateway", "line-1")).toBe(false);
});

test("in random trees each agent has one place and one name, no sector is empty, and a pool reaches its workers", () => {
  const random = seededRandom(Number(process.env.SEED ?? 1));
  const upTo = (most) => 1 + Math.floor(random.next() ** 3 * most);
  for (let round = 0; round < 200; round++) {
    const layout = Array.from({ length: upTo(12) }, (_, i) =>
      group(`g${i}`, upTo(round % 2 ? 9 : 250), { a: upTo(3), [`r${i}`]: upTo(2) }),
    );
    const topology = topologyOf(layout, { named: round % 3 });
    const rows = [...Array(topology.agents).keys()].filter((row) =>
      isOccupiedAtStart(topology, row),
    );
    const declared = layout.map(
      ({ clusters, roles }) => clusters * (roles[0].count + roles[1].count),
    );
    expect(rows).toHaveLength(declared.reduce((sum, count) => sum + count));
    expect(rows.map((row) => indexOfAddress(topology, addressOf(topology, row)))).toEqual(rows);
    const sectorOf = (row) => Math.floor(row / topology.agentsPerSector);
    expect(new Set(rows.map(sectorOf)).size).toBe(topology.sectors);
    for (const { name, clusters } of layout.filter((each) => each.clusters <= topology.sectors)) {
      const workerOf = placeSectors(topology.sectors, clusters);
      const workers = rowsOfPart(topology.tree, name).map((row) => workerOf[sectorOf(row)]);
      expect(new Set(workers).size).toBe(clusters);
    }
  }
});

test.each([
  "line",
  "pump",
  "line-0",
  "line-1001",
  "line-7/pump",
  "line-7/pump-10",
  "office-1",
  "office/reader/x",
  "",
  "constructor",
])("%j is no address", (text) => expect(indexOfAddress(topologyOf(PLANT), text)).toBe(-1));
