import { expect, test } from "vitest";
import type { StoreAccess, StoredAgent } from "./store.ts";
import { remoteStore, serveStore } from "./store-rpc.ts";

const agent = (name: string, bytes: number): StoredAgent => ({
  name,
  hash: 0,
  revision: 1,
  dueMs: undefined,
  profile: undefined,
  record: Buffer.alloc(bytes, name),
});

test("a store keeps each batch's records, whether saves follow each other, overlap or are large", async () => {
  const kept: StoredAgent[] = [];
  const store = {
    async save(agents: readonly StoredAgent[]) {
      kept.push(...agents);
      return [];
    },
  } as unknown as StoreAccess;
  const remote = remoteStore(async (request) => {
    await new Promise(setImmediate);
    return serveStore(store, request);
  });
  const agents = [agent("a", 100), agent("b", 100), agent("c", 100), agent("d", 3_000_000)];
  await remote.save([agents[0]]);
  await Promise.all(agents.slice(1).map((each) => remote.save([each])));
  const isIntact = ({ record }: StoredAgent, i: number) =>
    Buffer.compare(record as Uint8Array, agents[i].record as Uint8Array) === 0;
  expect(kept.map(isIntact)).toEqual([true, true, true, true]);
});
