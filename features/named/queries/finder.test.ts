import { expect, test } from "vitest";
import { createTopology } from "../../../base/coordination/topology/topology.ts";
import { UNCONFIRMED_JOURNAL } from "../stores/unconfirmed-journal.ts";
import { syncIndex } from "./finder.ts";

/** Syncs an index whose worker reports these errors, one every 100 ms, and then succeeds. Resolves with the time taken. */
async function syncAfter(storeErrors: string[], probe = async () => []): Promise<number> {
  let nowMs = 0;
  async function ask() {
    nowMs += 100;
    const storeError = storeErrors.shift();
    return { isComplete: storeError === undefined, checked: 0, storeError };
  }
  const topology = createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 });
  const thread = {
    view: { topology, placement: new Uint8Array(topology.rows) },
    ports: { clock: { nowMs: () => nowMs } },
  };
  const parts = { main: { thread, requests: { ask }, isRunning: true }, store: { names: probe } };
  await syncIndex(parts as never, { name: "account", index: [] } as never, { timeoutMs: 1_000 });
  return nowMs;
}

test("a query waits until a node's journal is confirmed, within its timeout", async () => {
  expect(await syncAfter([UNCONFIRMED_JOURNAL, UNCONFIRMED_JOURNAL])).toBe(300);
  await expect(syncAfter(Array(10).fill(UNCONFIRMED_JOURNAL))).rejects.toMatchObject({
    code: "MESH_STORE",
    message: expect.stringContaining(UNCONFIRMED_JOURNAL),
  });
});

test("a query does not wait for a store that fails", async () => {
  await expect(syncAfter(["permission denied"])).rejects.toThrow(/permission denied/);
  const probe = () => Promise.reject(new Error("connection refused"));
  await expect(syncAfter([UNCONFIRMED_JOURNAL], probe)).rejects.toThrow(/connection refused/);
});
