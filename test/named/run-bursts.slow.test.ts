// Many runs that begin at once, and then sleep, on a real worker with a journal.
import { expect, test } from "vitest";
import { until } from "../support/mesh.ts";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";

const RUNS = 12_000;

const SOURCE = `
let contexts = [];
const counts = { begun: 0, mostInMemory: 0 };

/** A suspended run's context refuses to be used. */
function isInMemory(ctx) {
  try {
    return !ctx.signal.aborted;
  } catch {
    return false;
  }
}

export const trial = defineKind({
  state: () => ({}),
  actions: {
    async sleep(ctx) {
      contexts.push(ctx);
      if (++counts.begun % 250 === 0) {
        contexts = contexts.filter(isInMemory);
        counts.mostInMemory = Math.max(counts.mostInMemory, contexts.length);
      }
      await ctx.step("welcome", () => {});
      await ctx.sleep(86_400_000);
    },
    counts: () => counts,
  },
});
`;

test("a burst of sleeping runs is suspended as fast as it begins", async () => {
  const kinds = kindsModule(SOURCE);
  const dataDir = temporaryDirectory();
  await using mesh = await startNamed({ kinds, dataDir, workers: 1, maxActive: 30_000 });
  const counts = () => mesh.get("trial", "counts", { timeoutMs: 100_000 }).counts();
  const begin = (_, i) => mesh.get("trial", `t${i}`, { oneWay: true }).sleep();
  await Promise.all(Array.from({ length: RUNS }, begin));
  await until("all have begun", async () => (await counts()).begun === RUNS, 100_000);
  const { mostInMemory } = await counts();
  expect(mostInMemory).toBeGreaterThan(0);
  // 2,048 runs may wait in memory, and some more are on their way in or out.
  expect(mostInMemory).toBeLessThan(4000);
}, 120_000);
