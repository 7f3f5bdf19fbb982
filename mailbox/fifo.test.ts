import { assert, test } from "vitest";
import { Fifo } from "./fifo.ts";

test("items are dequeued in FIFO order at any queue length", () => {
  const queue = new Fifo<number>();
  let next = 0;
  let expected = 0;
  for (const [more, fewer] of [
    [3, 4],
    [5_000, 2_100],
    [1, 0],
    [1_500, 3_000],
    [10, 2_000],
    [7, 7],
  ]) {
    for (let i = 0; i < more; i++) queue.push(next++);
    for (let i = 0; i < fewer; i++)
      assert.deepEqual(queue.shift(), expected < next ? expected++ : undefined);
    assert.equal(queue.length, next - expected);
  }
});
