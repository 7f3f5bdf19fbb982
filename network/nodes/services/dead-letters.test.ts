import { expect, test } from "vitest";
import { distributedDeadLetters } from "./dead-letters.ts";
import { NodeClient } from "./node-client.ts";

test("replayAll leaves a lost node's letters, and rejects only if that node is asked for", async () => {
  const nodes = new NodeClient({ handlers: {}, ask: async () => true } as never);
  nodes.connect({ status: () => ({ name: "here" }), others: new Map([["live", "key"]]) } as never);
  const local = { list: () => [{ id: 1, atMs: 3 }], replay: async () => true };
  const remote = ["lost", "live"].map((node, atMs) => ({ id: 1, atMs, node }));
  const gossip = { letters: () => remote };
  const letters = distributedDeadLetters(local as never, nodes, gossip as never, async () => true);
  expect(await letters.replayAll()).toEqual({ replayed: 2, remaining: 1 });
  await expect(letters.replayAll({ node: "lost" })).rejects.toMatchObject({
    code: "MESH_NODE_SILENT",
  });
});
