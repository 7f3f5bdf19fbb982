// Chains of awaited calls among more busy agents than `maxActive`, in virtual time.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { layeredChains } from "../support/layered-chains.ts";

const link = defineKind({
  state: () => ({}),
  actions: {
    follow: async (ctx, [next, ...rest]) =>
      1 + (next === undefined ? 0 : await ctx.get("link", next).follow(rest)),
  },
});

test("chains of up to eight calls all end although they share agents", async () => {
  const maxActives = fc.constantFrom(16, 24, 40);
  const widths = fc.integer({ min: 5, max: 100 });
  const property = fc.asyncProperty(
    maxActives,
    widths,
    fc.nat(),
    async (maxActive, width, seed) => {
      await using mesh = await testMesh({ kinds: { link }, maxActive, log: "silent" });
      const chains = layeredChains(150, width, seed);
      const counts = chains.map(([root, ...rest]) => mesh.get("link", root).follow(rest));
      expect(await Promise.all(counts)).toEqual(chains.map(({ length }) => length));
    },
  );
  await fc.assert(property, { numRuns: 15, endOnFailure: true });
});

test("the timeout of a chain that cannot fit names maxActive", async () => {
  await using mesh = await testMesh({ kinds: { link }, maxActive: 2, log: "silent" });
  // After 500 ms, the run of `b` gives up its row for a while, and then no call waits for one.
  await expect(mesh.get("link", "a", { timeoutMs: 400 }).follow(["b", "c"])).rejects.toMatchObject({
    code: "MESH_TIMEOUT",
    message: expect.stringContaining("an agent that it awaits: raise maxActive"),
  });
});
