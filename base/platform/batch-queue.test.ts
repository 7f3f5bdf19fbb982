import { expect, test } from "vitest";
import { BatchQueue, batched } from "./batch-queue.ts";
import { turnOfEventLoop } from "./scheduler.ts";

test("batches keep their order and weight limit, and continue after one has failed", async () => {
  const batches: number[][] = [];
  const run = async (batch: number[]): Promise<void> => {
    if (batches.push(batch) === 1) throw new Error("lost");
  };
  const queue = new BatchQueue(run, { maxWeight: 5, weigh: (item) => item });
  for (const item of [2, 3, 1, 9, 4]) queue.push(item);
  expect(queue.weight).toBe(19);
  await turnOfEventLoop();
  expect(batches).toEqual([[2, 3], [1], [9], [4]]);
  expect(queue.weight).toBe(0);
});

test("each request gets its own result, or the error of its batch", async () => {
  const double = batched(async (all: readonly number[]) => {
    if (all.includes(0)) throw new Error("zero");
    return all.map((each) => 2 * each);
  });
  await Promise.all([double(0), double(1)].map((each) => expect(each).rejects.toThrow("zero")));
  expect(await Promise.all([double(1), double(2)])).toEqual([2, 4]);
});
