import { expect, test } from "vitest";
import type { ActionReport } from "./action-counters.ts";
import { ActionTotals } from "./action-totals.ts";

function reportOf(action: string, count: number): ActionReport {
  return {
    action,
    calls: count,
    errors: count,
    refusals: count,
    failedRuns: count,
    timed: count,
    totalMs: count,
    maxMs: count,
    below: [count],
    excessFailures: count,
    lastFailure: { agent: "order:a", error: "declined", atMs: 0 },
  };
}

test("the last counts of replaced workers add up, and their failures are over", () => {
  const totals = new ActionTotals();
  const record = (epoch: number, count: number): void =>
    totals.record(1, { epoch, kinds: [[reportOf("pay", count)]] }, [{}]);
  record(1, 2);
  record(1, 5);
  record(2, 3);
  record(4, 1);
  // Late, from a worker that is already counted.
  record(2, 3);
  expect(totals.reportsOf(0)).toEqual([
    { ...reportOf("pay", 8), maxMs: 5, excessFailures: 0, lastFailure: undefined },
    reportOf("pay", 1),
  ]);
});

test("successors cannot add action names of a remote kind without limit", () => {
  const totals = new ActionTotals();
  for (let epoch = 1; epoch <= 1_200; epoch++)
    totals.record(1, { epoch, kinds: [[reportOf(`action${epoch}`, 1)]] }, [{ remote: true }]);
  const reports = totals.reportsOf(0);
  expect(new Set(reports.map(({ action }) => action)).size).toBe(1_001);
  expect(reports.reduce((sum, { calls }) => sum + calls, 0)).toBe(1_200);
});
