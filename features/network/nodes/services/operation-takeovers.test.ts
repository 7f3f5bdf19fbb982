import { expect, test, vi } from "vitest";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { turnOfEventLoop } from "../../../../base/platform/scheduler.ts";
import { OperationRecords } from "../gateway/operation-records.ts";
import { NodeClient } from "./node-client.ts";
import { operationTakeovers } from "./operation-takeovers.ts";

/** The leader has a record of a lost node's operation. `endOf` is the other node's answer about its end. */
function leader(endOf: () => unknown) {
  const records = new OperationRecords();
  records.keep("lost", 1, { flags: 0 }, new Uint8Array());
  records.describe("lost", 1, { messageId: "m" }, []);
  const answers = { "operations.of": () => [], "operations.end-of": endOf };
  const nodes = new NodeClient({
    handlers: {},
    ask: async (_node, call) => answers[call]?.() ?? null,
  });
  nodes.member = { isLeader: true, config: { frozen: null }, others: new Map([["two", "two-1"]]) };
  const [resumeOperation, assertNotFrozen] = [vi.fn(), vi.fn()];
  const relay = { taken: { records }, lost: new Set(["lost"]), adopt() {}, receive() {} };
  const operations = operationTakeovers({
    ended: { has: () => false },
    nodes,
    endpoint: { isFullyHosted: true, operations: relay },
    clock: { nowMs: () => 0 },
    log: { warn() {} },
    local: {
      gathers: { nextOperation: () => 2 },
      unfinished: { resumeOperation },
      freezer: { assertNotFrozen },
    },
  });
  async function resumedAfterTick(): Promise<number> {
    operations.tick();
    await turnOfEventLoop();
    return resumeOperation.mock.calls.length;
  }
  return { assertNotFrozen, resumedAfterTick };
}

const failing = (code: string) => () => {
  throw new MeshError(code, "no");
};

test.each([
  ["has heard of no end", 1, () => null],
  ["has heard of the end", 0, () => ({ isAborted: false })],
  ["is silent", 0, failing("MESH_NODE_SILENT")],
])("if the other node %s, %i operations are resumed", async (_how, resumed, endOf) => {
  expect(await leader(endOf).resumedAfterTick()).toBe(resumed);
});

test("an operation is resumed later if the mesh pauses while the nodes answer", async () => {
  const { assertNotFrozen, resumedAfterTick } = leader(() => null);
  assertNotFrozen.mockImplementationOnce(failing("MESH_FROZEN"));
  expect(await resumedAfterTick()).toBe(0);
  expect(await resumedAfterTick()).toBe(1);
});
