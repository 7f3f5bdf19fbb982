// `npm run prove -- ordinary-day` at a small size.
import { expect, test } from "vitest";
import { runNamedDay, runOrdinaryDay } from "../proofs/ordinary-day.ts";

test("healthy agents are served while others throw, and acknowledged states survive kill -9", async () => {
  const topology = { sectors: 10, clustersPerSector: 10, agentsPerCluster: 30 };
  const day = await runOrdinaryDay({ seed: 1, durationMs: 6_000, topology, timeoutMs: 30_000 });
  expect(day.faults).toEqual({});
  expect(day.throws).toBeGreaterThan(0);
  expect(day.acknowledged).toBeGreaterThan(day.agents);
  expect(day.wrongStates).toBe(0);
}, 180_000);

test("every accepted call of named agents takes effect once, beside a slow agent, a hung action and kill -9", async () => {
  const day = await runNamedDay({
    seed: 1,
    durationMs: 6_000,
    campaigns: 10,
    size: 200,
    isTimed: false,
  });
  expect(day.faults).toEqual({});
  expect(day.oneWayCalls).toBeGreaterThan(2 * day.agents);
  expect(day.wrongStates).toBe(0);
}, 180_000);
