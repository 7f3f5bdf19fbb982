// Real deaths of workers under load: none lost, none torn, none out of order, no effect twice.
import { expect, test } from "vitest";
import { killWorkers } from "../proofs/worker-kills.ts";
import { printedSeed } from "../support/mesh.ts";
import { sizeOf } from "../support/release-check.ts";

const KILLS = sizeOf({ usual: 30, release: 100 });

test(`${KILLS} workers die under load, and every message takes effect once, intact and in order`, async () => {
  const seed = printedSeed();
  const counted = await killWorkers(KILLS, seed, 3);
  expect(counted.faults).toEqual([]);
  expect(counted.got).toBe(counted.told);
  expect(Object.values(counted.kills).reduce((sum, count) => sum + count, 0)).toBe(KILLS);
  expect(Object.keys(counted.kills).sort()).toEqual([
    "exit",
    "loop",
    "memory",
    "terminate",
    "throw",
  ]);
  expect(counted.deaths).toBeGreaterThanOrEqual(KILLS);
}, 300_000);
