import { expect, test } from "vitest";
import { systemLater } from "../../../platform/scheduler.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeBus } from "../transport/node-bus.ts";
import { SectorStates } from "./sector-states.ts";
import type { SharedConfigStore } from "./shared-config-store.ts";

test("a node that stops without a server does not resume a sector that it was about to start", async () => {
  const leases = { incarnation: "a1", held: 1, holds: () => true, statesOf: () => 7 };
  const states = new SectorStates({
    bus: {} as NodeBus,
    endpoint: { flushed: async () => {} } as NodeEndpoint,
    // The location of the states cannot be written.
    leases: { ...leases, moveStates: () => undefined } as unknown as SectorLeases,
    config: {} as SharedConfigStore,
    patienceMs: 1_000,
    cut: undefined,
    tail: undefined,
    write: () => {},
    clock: { nowMs: () => 0 },
    later: systemLater,
    log: { debug() {}, info() {}, warn() {}, error() {} },
  });
  const settled = states.settle(0, () => true);
  await states.close();
  expect(await settled).toBe(false);
}, 5_000);

test("a silent node's log is prefetched, except by a node that does not see its own heartbeats", () => {
  const read = (ownMs: number): string[] => {
    const logs: string[] = [];
    const entries = async (log: string) => logs.push(log) && [];
    const nodes = [
      { name: "a", changedMs: ownMs, leaseMs: 2_000 },
      { name: "b", changedMs: 0, leaseMs: 2_000 },
    ];
    const leases = { name: "a", nodes, statesOf: () => "of-b", hostOf: () => ({ node: "b" }) };
    new SectorStates({
      bus: { entries } as unknown as NodeBus,
      endpoint: { topology: { sectors: 2 } } as NodeEndpoint,
      leases: leases as unknown as SectorLeases,
      config: {} as SharedConfigStore,
      patienceMs: 1_000,
      cut: undefined,
      tail: undefined,
      write: () => {},
      clock: { nowMs: () => 1_800 },
      later: () => () => {},
      log: { debug() {}, info() {}, warn() {}, error() {} },
    }).poll();
    return logs;
  };
  expect([read(1_500), read(0)]).toEqual([["of-b"], []]);
});
