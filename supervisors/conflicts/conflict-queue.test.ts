import { expect, test } from "vitest";
import type { ConflictRecord } from "../../base/coordination/conflicts/conflict-entry.ts";
import { recordOf } from "../../test/support/conflict-log-contract.ts";
import { ConflictQueue, MAX_QUEUED } from "./conflict-queue.ts";

function queueOf(...priorities: ConflictRecord["priority"][]): ConflictQueue {
  const queue = new ConflictQueue();
  for (const [n, priority] of priorities.entries())
    queue.push(recordOf(n, { priority, dueMs: 100 * (n + 1) }));
  return queue;
}

/** The numbers of all conflicts that can start, in order. */
function taken(queue: ConflictQueue, least = 0): number[] {
  const record = queue.shift((priority) => priority >= least);
  return record === undefined ? [] : [record.lamport, ...taken(queue, least)];
}

test("conflicts are taken by urgency, then by arrival, skipping those that cannot start", () => {
  const queue = queueOf(1, 3, 0, 4, 3, 2);
  expect(taken(queue, 2)).toEqual([3, 1, 4, 5]);
  expect(taken(queue)).toEqual([0, 2]);
});

test("a full queue evicts its newest least urgent entry, and only for a more urgent one", () => {
  const queue = queueOf(...Array<1>(MAX_QUEUED).fill(1));
  expect(queue.hasLeftOut).toBe(false);
  queue.push(recordOf(-1, { priority: 1 }));
  queue.push(recordOf(-2, { priority: 2 }));
  expect([queue.size, queue.hasLeftOut]).toEqual([MAX_QUEUED, true]);
  const all = Array.from({ length: MAX_QUEUED }, () => queue.shift(() => true)?.lamport);
  expect([all[0], all[1], all.at(-1)]).toEqual([-2, 0, MAX_QUEUED - 2]);
});

test("overdue conflicts are reported once, most urgent first", () => {
  const queue = queueOf(1, 3, 1);
  const overdue = (nowMs: number): number[] => queue.overdue(nowMs).map(({ lamport }) => lamport);
  expect([99, 200, 200, 300].map(overdue)).toEqual([[], [1, 0], [], [2]]);
});
