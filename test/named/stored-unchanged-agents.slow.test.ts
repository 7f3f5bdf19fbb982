// Records whose schedule has `unchangedAt`.
import { expect, test } from "vitest";
import { openMesh } from "../support/embedded.ts";
import { copyOfData, fixturePath } from "../support/fixtures.ts";

test("an import overwrites the stored agent that no action has changed, and no other", async () => {
  const mesh = await openMesh({
    kinds: fixturePath("unchanged-agents/kinds.mjs"),
    dataDir: copyOfData("unchanged-agents"),
    maxActive: 64,
  });
  const load = (key) => mesh.named.import([{ kind: "member", key, state: { key, credit: 1 } }]);
  await load("ada");
  await expect(load("bob")).rejects.toThrow("exists");
  const credits = ["ada", "bob"].map((key) => mesh.get("member", key).add(0));
  expect(await Promise.all(credits)).toEqual([1, 5]);
}, 60_000);
