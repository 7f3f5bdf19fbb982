// `npm run prove -- ordinary-day` at a small size.
import { expect, test } from "vitest";
import { runOrdinaryDay } from "../proofs/ordinary-day.ts";

test("healthy agents are served while others throw, and acknowledged states survive kill -9", async () => {
  const topology = { sectors: 10, clustersPerSector: 10, agentsPerCluster: 30 };
  const day = await runOrdinaryDay({ seed: 1, durationMs: 6_000, topology, timeoutMs: 30_000 });
  expect(day.faults).toEqual({});
  expect(day.throws).toBeGreaterThan(0);
  expect(day.acknowledged).toBeGreaterThan(day.agents);
  expect(day.wrongStates).toBe(0);
}, 180_000);
