import { expect, test } from "vitest";
import { systemLater } from "../../../../base/platform/scheduler.ts";
import { JournalCorruptError } from "../../../../storage/journal/journal-segments.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeBus } from "../transport/node-bus.ts";
import { SectorStates } from "./sector-states.ts";
import type { SharedConfigStore } from "./shared-config-store.ts";

test("a node that stops without a server does not resume a sector that it was about to start", async () => {
  const leases = { incarnation: "a1", held: 1, holds: () => true, statesOf: () => 7 };
  const states = new SectorStates({
    bus: {} as NodeBus,
    endpoint: { flushed: async () => {}, events: { isWritten: true } } as NodeEndpoint,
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
      endpoint: { topology: { sectors: 2 }, events: { waitingSectors: [] } } as NodeEndpoint,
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

/** The states of sector 0, whose record names the handoff of epoch 7. Each retry takes a second of virtual time. */
function statesWith(parts) {
  let nowMs = 0;
  const [reports, writes] = [[], []];
  const states = new SectorStates({
    bus: { isStoreUp: true, ...parts.bus },
    endpoint: parts.endpoint,
    leases: { statesOf: () => 7, epochOf: () => 8, moveStates: (_, where) => ({ where }) },
    patienceMs: 1_000,
    report: (_, text) => reports.push(text),
    write: (write) => writes.push(write),
    clock: { nowMs: () => nowMs },
    later: (_, act) => {
      nowMs += 1000;
      queueMicrotask(act);
    },
    log: { debug() {}, info() {}, warn() {}, error() {} },
  });
  return { states, reports, writes, holds: () => nowMs < 60_000, elapsedMs: () => nowMs };
}

test("a sector whose states cannot be read waits for them, and raises one incident", async () => {
  const kept = () => Promise.reject(new JournalCorruptError("segment-1", 0, "a wrong checksum"));
  const { states, reports, holds, elapsedMs } = statesWith({ bus: { kept } });
  await states.fetch(0, holds);
  expect(elapsedMs()).toBe(60_000);
  expect(reports).toEqual([expect.stringContaining("cannot start until its states can be read")]);
});

test("a sector whose states the store has lost starts without them, and raises an incident", async () => {
  const { states, reports, holds } = statesWith({ bus: { kept: async () => undefined } });
  expect((await states.fetch(0, holds)).states).toEqual([]);
  expect(holds()).toBe(true);
  expect(reports).toEqual([expect.stringContaining("start without state")]);
});

test("a sector's record does not name a journal that could not take its states", async () => {
  const flushed = () => Promise.reject(new Error("the disk is full"));
  const { states, reports, writes, holds } = statesWith({ endpoint: { flushed } });
  expect(await states.settle(0, holds)).toBe(false);
  expect(writes).toEqual([]);
  expect(reports).toEqual([expect.stringContaining("the disk is full")]);
});
