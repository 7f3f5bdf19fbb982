import { beforeEach, expect, test } from "vitest";
import { CanaryRamp } from "./canary-ramp.ts";
import type { Population } from "./population.ts";

const AGENTS = Array.from({ length: 100 }, (_, agent) => agent);
let conflicted: Set<number>;
let outside: Set<number>;
let entry: CanaryRamp;
beforeEach(() => {
  conflicted = new Set();
  outside = new Set(AGENTS);
  const keepOutside = (agents: readonly number[], on: boolean): void => {
    for (const agent of agents) on ? outside.add(agent) : outside.delete(agent);
  };
  entry = new CanaryRamp({
    population: { keepOutside } as Population,
    agentsPerCluster: 10,
    periodMs: 5,
    expected: 100,
    hasConflicted: (agent) => conflicted.has(agent),
  });
});

/** The number of agents admitted after each of these times. */
function sizes(...momentsMs: number[]): number[] {
  return momentsMs.map((nowMs) => {
    entry.step(nowMs);
    return 100 - outside.size;
  });
}

test("stable agents are admitted, a few at first, while others are still being watched", () => {
  entry.queue(AGENTS.slice(0, 97));
  expect(sizes(0, 4, 5, 10, 15)).toEqual([10, 10, 25, 50, 97]);
  expect(entry.isQuiet(19)).toBe(false);
  expect(entry.isQuiet(20)).toBe(true);
  entry.queue([98]);
  expect(entry.isQuiet(20)).toBe(false);
  expect(sizes(20)).toEqual([98]);
});

test("a step does not end until it is full", () => {
  entry.queue([3]);
  expect(sizes(0)).toEqual([1]);
  entry.queue(AGENTS.slice(50));
  expect(sizes(5, 10)).toEqual([10, 25]);
});

test("an agent that reports a conflict is withdrawn, and many conflicts stop the ramp", () => {
  entry.queue(AGENTS);
  sizes(0, 5);
  conflicted.add(0);
  expect(sizes(10)).toEqual([49]);
  expect([...entry.refused]).toEqual([[0, "has reported a conflict"]]);
  for (const agent of [1, 10, 11]) conflicted.add(agent);
  expect(sizes(15)).toEqual([46]);
  expect(entry.halted).toMatch(/^4 of the 50 canary agents/);
});
