import { assert, test } from "vitest";
import type { LeaseWrite, NodeRecord } from "../leases/lease-records.ts";
import { NODE_PROTOCOL } from "../leases/lease-records.ts";
import { SectorLeases } from "../leases/sector-leases.ts";
import { initializeAll, type StartPorts } from "./cut-start.ts";

test("a running mesh's data on the server is not invalidated, even if its leases are longer", async () => {
  const leases = new SectorLeases({ name: "b", incarnation: "b1", sectors: 1, leaseMs: 1_000 });
  let revision = 0;
  const hear = (beat: number, nowMs: number): void => {
    const word: NodeRecord = {
      incarnation: "a1",
      beat,
      state: "alive",
      leaseMs: 8_000,
      protocol: NODE_PROTOCOL,
    };
    leases.onEntry("node.a", word, ++revision, nowMs);
  };
  hear(1, 0);
  const held = { node: "a", incarnation: "a1", epoch: 1, states: "journal of a" };
  leases.onEntry("sector.1", held, ++revision, 0);
  const writes: LeaseWrite[] = [];
  let nowMs = 1;
  const ports = {
    leases,
    size: { sectors: 1 },
    clock: { nowMs: () => nowMs },
    wait: async (ms: number) => {
      nowMs += ms;
      // Four times per lease period.
      if (nowMs > 2_000) hear(2, nowMs);
    },
    write: (write: LeaseWrite) => writes.push(write),
  };
  assert.deepEqual(await initializeAll(undefined, ports as unknown as StartPorts), ["a"]);
  assert.isEmpty(writes);
});
