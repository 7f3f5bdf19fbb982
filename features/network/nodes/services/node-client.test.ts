import { beforeEach, expect, test } from "vitest";
import { LinkedNodes } from "../../../../test/support/linked-nodes.ts";
import type { NodeClient } from "./node-client.ts";

let a: NodeClient;
let b: NodeClient;

/** Each node holds the conflict that has its name. Node c fails, and so does node a for the conflict "bad". */
beforeEach(() => {
  const nodes = new LinkedNodes();
  [a, b] = ["a", "b", "c", "d"].map((name) => {
    const client = nodes.join(name);
    client.handle({
      "quarantine.holds": (id) => {
        if (name === "c" || (name === "a" && id === "bad")) throw new Error(`${name} failed`);
        return id === name;
      },
    });
    return client;
  });
});

test("askOwner asks the named node, or the local handler without a name", async () => {
  expect(await a.askOwner("b", "quarantine.holds", ["b"])).toBe(true);
  expect(await a.askOwner("a", "quarantine.holds", ["a"])).toBe(true);
  expect(await a.askOwner(undefined, "quarantine.holds", ["b"])).toBe(false);
  await expect(a.askOwner("c", "quarantine.holds", ["c"])).rejects.toThrow("c failed");
  await expect(a.askOwner("e", "quarantine.holds", ["e"])).rejects.toMatchObject({
    code: "MESH_NODE_SILENT",
  });
});

test("askAll returns the local answer first, omits nodes that fail, and rejects on a local error", async () => {
  expect(await b.askAll("quarantine.holds", ["d"])).toEqual([
    { node: "b", value: false },
    { node: "a", value: false },
    { node: "d", value: true },
  ]);
  await expect(a.askAll("quarantine.holds", ["bad"])).rejects.toThrow("a failed");
});

test("askHolder finds the node that has something, even if another fails", async () => {
  expect(await a.askHolder("quarantine.holds", ["d"], Boolean)).toEqual({ node: "d", value: true });
  expect(await a.askHolder("quarantine.holds", ["e"], Boolean)).toBeUndefined();
});

test("calls to other nodes reject after disconnecting", async () => {
  a.disconnect();
  await expect(a.ask("b", "quarantine.holds", ["b"])).rejects.toMatchObject({
    code: "MESH_NOT_JOINED",
  });
});
