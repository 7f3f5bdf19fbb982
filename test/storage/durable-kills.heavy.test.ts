// A process with a journal is killed at any moment: everything it acknowledged is there after the restart, once.
import { expect, test } from "vitest";
import { killDurable } from "../proofs/durable-kills.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { sizeOf } from "../support/release-check.ts";

const KILLS = Number(process.env.DURABLE_KILLS ?? sizeOf({ usual: 6, release: 10 }));

test(`${KILLS} kills under load: nothing acknowledged is lost, nothing takes effect twice`, async () => {
  const seed = printedSeed();
  const { promised, lost, unfinished, faults } = await killDurable(KILLS, seed, randomOf(seed));
  expect({ lost, faults }).toEqual({ lost: 0, faults: [] });
  // The kills did interrupt work: some was acknowledged, and some was still pending.
  expect(promised).toBeGreaterThan(100);
  expect(unfinished).toBeGreaterThan(0);
  process.stdout.write(`${promised} promised, ${unfinished} found unfinished\n`);
}, 120_000);
