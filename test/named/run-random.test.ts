// `ctx.random` gives a replay the same numbers.
import { expect, test } from "vitest";
import { kindsModule, startNamed } from "../support/named.ts";
import { callsTools, down, start, useTools } from "../support/runs.ts";

const draw = ({ random }, count = 25) => Array.from({ length: count }, () => random.next());

test("the action gets the same numbers in every attempt, whatever its steps have drawn", async () => {
  const attempts = [];
  const work = async (ctx, step) => {
    const numbers = draw(ctx);
    await step("mail", ({ attempt }) => draw(ctx) && attempt < 2 && down(), { attempts: 2 });
    await useTools(ctx, { roll: () => draw(ctx) });
    attempts.push([...numbers, ...draw(ctx)]);
    await ctx.sleep(300_000);
    if (attempts.length === 3) throw new Error("down");
  };
  const { mesh, oneWay } = await start(work, { llm: { script: callsTools } });
  await oneWay.work();
  await mesh.advance(5000);
  await mesh.crash();
  await mesh.advance(600_000);
  await mesh.deadLetters.replayAll();
  await mesh.advance(600_000);
  expect(attempts.length).toBeGreaterThan(3);
  expect(new Set(attempts.map(String)).size).toBe(1);
  expect(new Set(attempts[0].filter((each) => each >= 0 && each < 1)).size).toBe(50);
});

test("an interrupted step gets the same numbers, and its next attempt others", async () => {
  const numbers = [];
  const send = (ctx) => ctx.sleep(numbers.push(ctx.random.next()) && 500).then(down);
  const { mesh, oneWay } = await start((ctx) => ctx.step("send", () => send(ctx), { attempts: 2 }));
  await oneWay.work();
  await mesh.advance(200);
  await mesh.crash();
  await mesh.advance(5000);
  expect(numbers.map((each) => each === numbers[0])).toEqual([true, true, false]);
});

test("calls and parallel tools get different numbers", async () => {
  const numbers = [];
  const roll = (ctx) => () => numbers.push(ctx.random.next());
  const work = (ctx) => roll(ctx)() && useTools(ctx, { a: roll(ctx), b: roll(ctx) });
  const { job } = await start(work, { llm: { script: callsTools } });
  for (const _ of [1, 2]) await job.work();
  expect(new Set(numbers).size).toBe(6);
});

test("the numbers of a real mesh follow neither from its seed nor from the call", async () => {
  const kinds = kindsModule(
    "export const die = defineKind({ actions: { roll: (ctx) => ctx.random.next() } });",
  );
  const numbers = [];
  for (const _ of [1, 2]) {
    await using mesh = await startNamed({ kinds, seed: 1, workers: 1 });
    numbers.push(await mesh.get("die", "a", { idempotencyKey: "k" }).roll());
  }
  expect(numbers[0]).not.toBe(numbers[1]);
});
