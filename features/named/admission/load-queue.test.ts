import { setImmediate as settled } from "node:timers/promises";
import { expect, test } from "vitest";
import { WorkClass } from "../../../mailbox/run-queue.ts";
import { MemoryBudget } from "../loading/memory-budget.ts";
import { LoadQueue } from "./load-queue.ts";

function loads() {
  const memory = new MemoryBudget(1000, () => {});
  const turnClass = new Uint8Array(2000);
  const queue = new LoadQueue(memory, turnClass);
  const permits = new Map();
  function enter(self, workClass) {
    const cell = { self };
    turnClass[self] = workClass;
    void queue.enter(cell).then((permit) => permits.set(self, permit));
    return cell;
  }
  const flood = () => Array.from({ length: 1000 }, (_, row) => enter(row, WorkClass.BACKGROUND));
  return { memory, queue, permits, enter, flood };
}

test("a flood loads a window at a time, in order, and awaited loads pass it", async () => {
  const { queue, permits, enter, flood } = loads();
  const cells = flood();
  enter(1500, WorkClass.FOREGROUND);
  queue.promote(cells[900]);
  await settled();
  expect([...permits.keys()].slice(254)).toEqual([254, 255, 1500, 900]);
  for (let repeat = 0; repeat < 2; repeat++)
    for (let row = 0; row < 128; row++) permits.get(row).release();
  await settled();
  expect([permits.has(383), permits.has(384)]).toEqual([true, false]);
});

test("nothing loads while memory is behind, and awaited loads go first afterwards", async () => {
  const { memory, permits, enter, flood } = loads();
  memory.noteWaitingCommit(1000);
  flood();
  enter(1500, WorkClass.FOREGROUND);
  await settled();
  expect(permits.size).toBe(0);
  memory.noteWaitingCommit(-1000);
  await settled();
  expect([[...permits.keys()][0], permits.size]).toEqual([1500, 257]);
});

test("reading pauses while large states wait for their actions", async () => {
  const { queue, permits, flood } = loads();
  flood();
  await settled();
  for (const row of [0, 1, 2]) permits.get(row).hold(1_000_000);
  let isReadable = false;
  void queue.whenReadable().then(() => {
    isReadable = true;
  });
  await settled();
  expect(isReadable).toBe(false);
  permits.get(0).release();
  await settled();
  expect(isReadable).toBe(true);
});
