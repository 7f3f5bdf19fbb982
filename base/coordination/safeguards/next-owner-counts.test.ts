// The safeguards that count by row start again for a row's next owner, and keep the counts of the other rows.
import { expect, test } from "vitest";
import { Circuit } from "./breaker.ts";
import { FloodGate } from "./flood-gate.ts";
import { LastingScores } from "./lasting-scores.ts";
import { SelfReports } from "./self-reports.ts";
import { SpikeWatch } from "./spike-watch.ts";
import { URGENT_PER_SECOND, UrgentShare } from "./urgent-share.ts";

const ROWS = [0, 1];

test("a breaker opens one failure later after one was taken back", () => {
  const circuit = new Circuit(3);
  for (const atMs of [1, 2, 3]) circuit.fail(atMs);
  circuit.retract(2);
  expect([circuit.fail(4), circuit.fail(5)]).toEqual([false, true]);
});

test("the quota of urgent messages", () => {
  const share = new UrgentShare(2);
  for (let n = 0; n < URGENT_PER_SECOND; n++) for (const row of ROWS) share.takes(row, 1);
  share.forget(0);
  expect(ROWS.map((row) => share.takes(row, 1))).toEqual([true, false]);
});

test("a sender's share of a flood", () => {
  const gate = new FloodGate(8, 8, 1, 4);
  for (let n = 0; n < 11; n++) for (const row of ROWS) gate.admits(row, row, 1, 1, 0.3);
  gate.forget(0);
  expect(ROWS.map((row) => gate.admits(row, 2 + row, 1, 1, 0.3))).toEqual([true, false]);
});

test("the usual self-reported time", () => {
  const reports = new SelfReports(2);
  for (let n = 0; n < 20; n++) for (const row of ROWS) reports.take(row, 10, n);
  reports.forget(0);
  expect(ROWS.map((row) => reports.take(row, 1000, 20))).toEqual([undefined, 1]);
});

test("an impedance spike", () => {
  const watch = new SpikeWatch(100, 10, 5);
  watch.check(ROWS, 0);
  expect(watch.forget(0)).toBe(true);
  expect(watch.check([], 1).back).toEqual([1]);
});

test("a lasting score", () => {
  const scores = new LastingScores(2, 1);
  for (let n = 0; n < 2; n++) scores.sample(Float32Array.of(900, 900));
  scores.forget(0);
  expect(ROWS.map((row) => scores.of(row))).toEqual([0, 900]);
});
