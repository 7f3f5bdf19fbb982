import { expect, test } from "vitest";
import type { EndedOperation, Live } from "../../base/api/services/live-api.ts";
import type { ConflictFacade } from "../../supervisors/conflicts/conflict-facade.ts";
import type { GatherPlan } from "../orchestrator/gather.ts";
import { PastOperations } from "./past-operations.ts";

const SUPERSEDED = 7;

test("when nodes share a store, only the node that started an operation records it", () => {
  const written: string[] = [];
  const ended = [{ id: "op-1", agents: {} }] as unknown as EndedOperation[];
  const facets = {
    storeStatus: () => ({ waiting: 0 }),
    recordOperation: ({ operationId }: { operationId: string }) => written.push(operationId),
  } as unknown as ConflictFacade;
  const live = { endedOperations: () => ended } as unknown as Live;
  const past = new PastOperations(
    live,
    () => facets,
    true,
    ({ plan }) => plan.root === SUPERSEDED,
  );
  past.ended({ plan: { isPart: true } as GatherPlan });
  past.ended({ plan: { root: SUPERSEDED } as GatherPlan });
  expect(written).toEqual([]);
  past.ended({ plan: {} as GatherPlan });
  expect(written).toEqual(["op-1"]);
});
