import { expect, test } from "vitest";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { roleFreezes } from "./role-freezes.ts";

/** Thaws a role while the node `a` does not answer. `others` are the live nodes after that. */
function thawWith(others: string[]) {
  const freezer = {
    frozen: [{ scope: "sensor" }],
    thaw: async (scope) => ({ scope, agents: 4, frozenMs: 1 }),
  };
  const nodes = {
    others,
    handle() {},
    joined: { async updateConfig() {} },
    askOthers: async () => [{ node: "a", error: new MeshError("MESH_NODE_SILENT", "a is gone") }],
  };
  return roleFreezes(freezer, nodes, undefined).thaw("sensor", 1000);
}

test("a thaw fails for a silent node, but not for one that has left meanwhile", async () => {
  await expect(thawWith(["a"])).rejects.toMatchObject({ code: "MESH_NODE_SILENT" });
  await expect(thawWith([])).resolves.toMatchObject({ agents: 4 });
});
