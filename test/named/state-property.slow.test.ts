// `STATE_SEEDS=200 npx vitest run test/named/state-property.slow` tries more.
import { deserialize, serialize } from "node:v8";
import { expect, test } from "vitest";
import { seededRandom } from "../../base/platform/clock.ts";
import { testMesh } from "../../dist/testing/index.js";
import { board, change, digestOf, firstState } from "../agents/state-kinds.mjs";

const FIRST_SEED = Number(process.env.SEED ?? 1) * 1000;
const SEEDS = Array.from(
  { length: Number(process.env.STATE_SEEDS ?? 4) },
  (_, i) => FIRST_SEED + i,
);
const WAYS = ["plain", "plain", "plain", "rows", "step", "schedule", "throw", "function"];

test.each(SEEDS)("a state is that of a model that copies everything (seed %i)", async (seed) => {
  const generator = seededRandom(seed);
  const below = (count) => Math.floor(generator.next() * count);
  // In turn: a state at each of the two thresholds, a large one, and one that is too large for a snapshot.
  const cards = [28, 55, 150, 150][seed % 4];
  const options = seed % 4 === 3 ? { maxPayloadBytes: 4096 } : {};
  await using mesh = await testMesh({
    kinds: { board },
    seed,
    log: "silent",
    realWaitMs: 1,
    ...options,
  });
  const agent = () => mesh.get("board", String(cards));
  let model = firstState(cards);
  const apply = (...args) => {
    change(model, ...args);
    model = deserialize(serialize(model));
  };
  for (let round = 0; round < 200; round++) {
    const [event, next] = [below(100), below(1e9)];
    const expected = digestOf(model);
    if (event < 75) {
      const [isOdd, how] = [below(60) === 0, WAYS[below(WAYS.length)]];
      const answer = agent().change(next, isOdd, how);
      if (how === "throw") await expect(answer).rejects.toThrow("refused");
      else if (how === "function")
        await expect(answer).rejects.toThrow(/state\.cards\[\d+\] is a function/);
      else {
        expect(await answer, `round ${round}`).toBe(expected);
        apply(next, isOdd);
      }
    } else if (event < 84) expect(await agent().read(), `round ${round}`).toBe(expected);
    else if (event < 87) await agent().note(next);
    else if (event < 89) {
      for await (const _ of agent().changes([next, next + 1]));
      change(model, next, false);
      apply(next + 1, false);
    } else if (event < 92) await mesh.crash();
    else if (event < 95) await mesh.crashWorker();
    else if (event < 99) await mesh.advance([11_000, 30_000][below(2)]);
    else {
      await agent().destroy();
      model = firstState(cards);
    }
  }
  expect(await agent().look()).toBe(digestOf(model));
  const { value } = await mesh.find("board", { size: model.cards.length }).next();
  expect(value?.key).toBe(String(cards));
});
