import { beforeEach, expect, test } from "vitest";
import { SPIKE_TIMES, SpikeWatch } from "./spike-watch.ts";

let watch: SpikeWatch;

beforeEach(() => {
  watch = new SpikeWatch(100, 10, 3);
});

test("an agent that spikes is routed around once, and readmitted when it has recovered", () => {
  expect(watch.check([7], 0)).toEqual({ around: [7], back: [], clusters: [] });
  expect(watch.check([7], 1_000)).toEqual({ around: [], back: [], clusters: [] });
  expect(watch.check([], 2_000)).toEqual({ around: [], back: [7], clusters: [] });
});

test("an avoided agent gets a trial, because it cannot recover without work, and is avoided again if it still spikes", () => {
  watch.check([7], 0);
  expect(watch.check([7], SPIKE_TIMES.aroundMs - 1).back).toEqual([]);
  expect(watch.check([7], SPIKE_TIMES.aroundMs).back).toEqual([7]);
  expect(watch.check([7], SPIKE_TIMES.aroundMs + SPIKE_TIMES.trialMs - 1).around).toEqual([]);
  expect(watch.check([7], SPIKE_TIMES.aroundMs + SPIKE_TIMES.trialMs).around).toEqual([7]);
});

test("a trial without a spike ends the episode, and the next spike starts a new one", () => {
  watch.check([7], 0);
  watch.check([7], SPIKE_TIMES.aroundMs);
  watch.check([], SPIKE_TIMES.aroundMs + 1_000);
  expect(watch.check([7], SPIKE_TIMES.aroundMs + 2_000).around).toEqual([7]);
});

test("a cluster is reported once when several of its agents spike", () => {
  expect(watch.check([10, 11], 0).clusters).toEqual([]);
  expect(watch.check([10, 11, 12], 1_000).clusters).toEqual([1]);
  expect(watch.check([10, 11, 12, 13], 2_000).clusters).toEqual([]);
  watch.check([], 3_000);
  expect(watch.check([10, 11, 12], 4_000).clusters).toEqual([1]);
});

test("when more than a fifth of all agents spike, none is routed around", () => {
  watch.check([7], 0);
  const many = Array.from({ length: 21 }, (_, i) => i * 4);
  expect(watch.check([...many, 7], 1_000)).toMatchObject({ around: [], back: [7] });
  expect(watch.check(many.slice(0, 20), 2_000).around).toHaveLength(20);
});
