import { expect, test } from "vitest";
import { CONTROL_CYCLES } from "../../../mailbox/layout.ts";
import { RootQueue } from "./root-queue.ts";
import { SectorRows } from "./sector-rows.ts";

/** Two sectors, in each of which 200 agents wait. */
function burst() {
  const control = new Int32Array(CONTROL_CYCLES + 1);
  const thread = { nowMs: 0, view: { control } };
  const memory = { backlog: undefined, writingRuns: 0 };
  const loads = { inBackground: 0 };
  const runQueue = { isStuck: false };
  const admitting = [];
  const table = { setAdmitting: (sector, is) => admitting.splice(sector, 1, is) };
  const queue = new RootQueue({
    thread,
    table,
    memory,
    loads,
    awaitsFirstTurn: () => runQueue.isStuck,
  });
  for (const sector of [0, 1]) {
    const rows = new SectorRows(sector, [...Array(300).keys()], 300, false);
    for (let i = 0; i < 200; i++) rows.add(`${sector}.${i}`, i);
    queue.update(rows);
  }
  function cycle(afterMs = 1) {
    const admitted = [];
    control[CONTROL_CYCLES]++;
    thread.nowMs += afterMs;
    queue.admit((rows) =>
      rows.handOutOldest((name) => {
        rows.take(name);
        admitted.push(name);
      }),
    );
    return admitted;
  }
  return { queue, memory, loads, runQueue, admitting, cycle };
}

test("a burst is admitted a part each cycle, by sectors in turn, and ahead of new calls", () => {
  const { queue, admitting, cycle } = burst();
  const rows = { free: [0] };
  expect([cycle().slice(0, 4), admitting]).toEqual([
    ["0.0", "1.0", "0.1", "1.1"],
    [true, true],
  ]);
  expect(Array.from({ length: 5 }, () => cycle().length)).toEqual([64, 64, 64, 64, 64]);
  expect(queue.tryEnter(rows)).toBe(false);
  expect([cycle().length, admitting, queue.tryEnter(rows)]).toEqual([16, [false, false], true]);
});

test("admission keeps pace with loads and with the journal, but never stops for them", () => {
  const { memory, loads, cycle } = burst();
  loads.inBackground = 59;
  expect(cycle().length).toBe(5);
  memory.writingRuns = 2;
  expect(cycle().length).toBe(1);
  memory.writingRuns = 300;
  const admitted = (cycles, cycleMs) => Array.from({ length: cycles }, () => cycle(cycleMs).length);
  expect(admitted(10, 1)).toEqual([0, 0, 0, 0, 0, 0, 0, 0, 0, 16]);
  // Long cycles are no sign of a slow disk.
  expect(admitted(7, 50)).toEqual([0, 0, 0, 0, 0, 0, 16]);
});

test("no more are admitted while those before them wait for their turns", () => {
  const { runQueue, cycle } = burst();
  runQueue.isStuck = true;
  expect(cycle().length).toBe(64);
  expect(Array.from({ length: 100 }, () => cycle()).flat()).toEqual([]);
  runQueue.isStuck = false;
  expect(cycle().length).toBe(64);
});

test("nothing is admitted while memory is behind", () => {
  const { memory, cycle } = burst();
  memory.backlog = new Promise(() => {});
  expect(Array.from({ length: 100 }, () => cycle()).flat()).toEqual([]);
  memory.backlog = undefined;
  expect(cycle().length).toBe(64);
});
