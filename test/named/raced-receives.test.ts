// A `receive` that has lost its races swallows no signal.
import { describe, expect, test } from "vitest";
import { signal } from "../../dist/index.js";
import { start } from "../support/runs.ts";

const DAY_MS = 86_400_000;
const definition = { signals: { approved: signal() } };

/** Sends 1, 2, … at these times, each followed by a crash if `crashes`. */
async function signalled(work, days: number[], crashes: boolean) {
  const { mesh, job, oneWay } = await start(work, { definition });
  await oneWay.work();
  for (const [i, day] of days.entries()) {
    await mesh.advance((day - (days[i - 1] ?? 0)) * DAY_MS);
    await job.approved(i + 1);
    await mesh.advance(100);
    if (crashes) await mesh.crash();
  }
  await mesh.advance(10 * DAY_MS);
  return { result: await job.result(), letters: mesh.deadLetters.list().length };
}

const RACES = {
  "Promise.race": (ctx) => Promise.race([ctx.receive("approved"), ctx.sleep(DAY_MS)]),
  "Promise.any": (ctx) => Promise.any([ctx.sleep(DAY_MS), ctx.receive("approved")]),
  "a race of chains": (ctx) =>
    Promise.race([ctx.receive("approved").then(Number), ctx.sleep(DAY_MS).then(() => 0)]),
};

describe.each([false, true])("with crashes: %s", (crashes) => {
  test.each(Object.keys(RACES))("each round of %s gets the next signal", async (name) => {
    const work = async (ctx) => {
      const answers = [];
      for (let round = 0; round < 5; round++) {
        answers.push((await RACES[name](ctx)) || "none");
        await ctx.sleep(DAY_MS);
      }
      return answers;
    };
    // The first comes in the third round, and the second between two rounds.
    const result = ["none", "none", 1, 2, "none"];
    expect(await signalled(work, [4.5, 5], crashes)).toEqual({ result, letters: 0 });
  });

  test("a receive that is used again after it has lost keeps its signal", async () => {
    const work = async (ctx) => {
      const approval = ctx.receive("approved");
      await Promise.race([approval, ctx.sleep(DAY_MS)]);
      await ctx.sleep(DAY_MS);
      return [await approval, await ctx.receive("approved")];
    };
    expect(await signalled(work, [1.5, 3], crashes)).toEqual({ result: [1, 2], letters: 0 });
  });

  test("receives in Promise.all keep their signals", async () => {
    const work = (ctx) => Promise.all([ctx.receive("approved"), ctx.receive("approved")]);
    expect(await signalled(work, [1, 2], crashes)).toEqual({ result: [1, 2], letters: 0 });
  });

  test("a signal that only a loser has got is a dead letter", async () => {
    const work = async (ctx) => {
      await RACES["Promise.race"](ctx);
      return ctx.sleep(DAY_MS).then(() => "expired");
    };
    expect(await signalled(work, [1.5], crashes)).toEqual({ result: "expired", letters: 1 });
  });
});
