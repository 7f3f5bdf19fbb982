import { expect, test, vi } from "vitest";
import type { Activation } from "../activation.ts";
import { MemoryBudget } from "./memory-budget.ts";

const MIB = 1024 * 1024;

/** Agents that weigh a little over 1 MiB each, the most recently used first. */
const agents = (count: number): Activation[] =>
  Array.from(
    { length: count },
    (_, row) =>
      ({ row, usedMs: -row, isLeaving: false, record: { length: MIB / 2 } }) as Activation,
  );

test("asks to be weighed only when growth may have spent it", () => {
  const onSpent = vi.fn();
  const budget = new MemoryBudget(16 * MIB, onSpent);
  budget.noteGrowth(8 * MIB);
  budget.noteGrowth(-8 * MIB);
  expect(onSpent).not.toHaveBeenCalled();
  budget.noteAgent();
  expect(onSpent).toHaveBeenCalledOnce();
  expect(budget.surplusOf(agents(2), () => true)).toEqual([]);
  budget.noteGrowth(6 * MIB);
  expect(onSpent).toHaveBeenCalledOnce();
});

test("picks the least recently used of the idle agents", () => {
  const budget = new MemoryBudget(16 * MIB, () => {});
  const surplus = budget.surplusOf(agents(17), ({ row }) => row !== 15);
  expect(surplus.map(({ row }) => row)).toEqual([16, 14, 13, 12]);
  expect(budget.isExceeded).toBe(false);
});

test("holds loads back while many runs wait for the journal", async () => {
  const budget = new MemoryBudget(1024 * MIB, () => {});
  for (let run = 0; run < 512; run++) budget.noteWritingRun(1);
  expect(budget.backlog).toBeUndefined();
  budget.noteWritingRun(1);
  const { backlog } = budget;
  expect(backlog).toBeDefined();
  budget.noteWritingRun(-1);
  await backlog;
  expect(budget.backlog).toBeUndefined();
});

test("holds loads back for agents that wait for the store, but not for busy ones", async () => {
  const budget = new MemoryBudget(16 * MIB, () => {});
  const all = agents(20);
  expect(budget.surplusOf(all, () => false)).toEqual([]);
  expect([budget.isExceeded, budget.backlog]).toEqual([true, undefined]);

  for (const activation of budget.surplusOf(all, () => true)) activation.isLeaving = true;
  expect(budget.surplusOf(all, () => true)).toEqual([]);
  const { backlog } = budget;
  expect(backlog).toBeDefined();
  const staying = all.filter(({ isLeaving }) => !isLeaving);
  budget.surplusOf(staying, () => true);
  await backlog;
  expect([budget.isExceeded, budget.backlog]).toEqual([false, undefined]);
});
