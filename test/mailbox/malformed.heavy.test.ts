import { expect, test } from "vitest";
import { readMalformed } from "../support/malformed.ts";
import { printedSeed } from "../support/mesh.ts";

const seed = printedSeed();
/** Few enough for every test run; `npm run prove` parses two hundred thousand, and ten million with --full. */
const CASES = 3_000;
/** One case takes microseconds; this limit catches one that never ends. */
const LONG_MS = 5_000;

test("malformed frames, certificates, tokens, settings, requests and lines promptly get a typed error", async () => {
  const counts = await readMalformed(CASES, seed);
  const faults = counts.filter(({ fault }) => fault !== undefined && !/^\d+ ms for/.test(fault));
  expect(faults, `seed ${seed}`).toEqual([]);
  expect(Math.max(...counts.map(({ longestMs }) => longestMs))).toBeLessThan(LONG_MS);
  expect(counts.reduce((sum, { cases }) => sum + cases, 0)).toBeGreaterThanOrEqual(CASES);
});
