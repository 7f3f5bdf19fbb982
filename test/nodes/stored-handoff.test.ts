// A stored handoff with an interrupted turn, as the server and the leaving node's disk have it.
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { DiskSectors } from "../../features/network/nodes/replication/disk-sectors.ts";
import { HandoffState } from "../../features/network/nodes/replication/handoff-state.ts";

const FIXTURE = new URL("../fixtures/handoff/", import.meta.url);
const SECTOR = 2;
const EPOCH = 1798582018518;

const read = (name) => readFileSync(new URL(name, FIXTURE));

const handoff = {
  chunks: [
    { from: 30, to: 35, states: [[30, { total: 7 }]] },
    { from: 35, to: 40, states: [] },
    { from: 40, to: 45, states: [] },
  ],
  finished: [2141950572495104, 68719476743],
  interrupted: {
    messages: [
      {
        kind: "tell",
        target: 30,
        origin: 2141950572495104,
        sequence: 68719476744,
        leftMs: Number.POSITIVE_INFINITY,
        value: { pay: "sector-1/cluster-1/agent-2", add: 1 },
        sent: [217426506860037],
      },
    ],
    atMs: 1798582021304.0022,
  },
};

test("a handoff opens whole from the server", async () => {
  const handoffs = new HandoffState({ kept: async (name) => read(name) });
  expect(await handoffs.fetch(SECTOR, EPOCH)).toMatchObject(handoff);
});

test("a handoff opens whole from the disk of the node that left", () => {
  const size = {
    sectors: 4,
    clustersPerSector: 2,
    agentsPerCluster: 5,
    spawnCapacity: 64,
    growth: 20,
  };
  const sectors = new DiskSectors({ list: () => readdirSync(FIXTURE), read }, size, () => {});
  expect(sectors.get(SECTOR)).toMatchObject({ epoch: EPOCH, left: handoff });
});
