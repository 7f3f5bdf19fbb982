import { expect, test } from "vitest";
import { KEPT_SAMPLES } from "../dashboard/wire.ts";
import { LoadSamples } from "./load-samples.ts";

const ZERO = { atMs: 0, turns: new Map(), failures: 0, deadLetters: 0, cpuMs: 0, rssBytes: 7 };

test("rates cover the time since the last reading, never a pause, a counter wrap or a new worker's history", () => {
  const load = new LoadSamples();
  load.begin(ZERO);
  load.begin({ ...ZERO, atMs: 60_000, turns: new Map([["one", 2 ** 32 - 100]]), deadLetters: 9 });
  const turns = new Map([
    ["one", 400],
    ["joined", 9_000],
  ]);
  const reading = { atMs: 62_000, turns, failures: 3, deadLetters: 0, cpuMs: 3_000 };
  expect(load.add({ ...ZERO, ...reading })).toEqual({
    atMs: 62_000,
    spanMs: 2_000,
    turnsPerS: 250,
    failuresPerS: 1.5,
    deadLettersPerS: 0,
    cpuCores: 1.5,
    rssBytes: 7,
  });
});

test("only the newest samples are kept", () => {
  const load = new LoadSamples();
  for (let atMs = 0; atMs <= 1_000; atMs++) load.add({ ...ZERO, atMs });
  expect(load.all).toHaveLength(KEPT_SAMPLES);
  expect(load.all.at(-1).atMs).toBe(1_000);
});
