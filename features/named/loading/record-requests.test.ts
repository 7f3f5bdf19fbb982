import { expect, test } from "vitest";
import { remoteStore } from "../stores/store-rpc.ts";
import { RecordRequests } from "./record-requests.ts";

test("a store that answers for no agent fails the load, and is not asked again", async () => {
  let loads = 0;
  const store = remoteStore(async () => {
    // An endless loop of microtasks would keep the test's timeout from firing.
    if (++loads > 100) throw new Error("the store is asked forever");
    return [];
  });
  const requests = new RecordRequests(store, { whenReadable: async () => {} });
  await expect(requests.fetch("lamp:porch")).rejects.toThrow("answered for none of 1 agents");
  expect(loads).toBe(1);
});
