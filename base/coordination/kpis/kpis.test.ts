import { beforeEach, describe, expect, test } from "vitest";
import { KpiStats, type Kpis } from "./kpis.ts";
import type { OperationRecord } from "./operation-record.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const NOON = 20_000 * DAY_MS + 12 * HOUR_MS;

function operation(changes: Partial<OperationRecord> = {}): OperationRecord {
  return {
    endedMs: NOON,
    kind: "scatter-gather",
    achieved: true,
    addressed: 100,
    ready: 98,
    conflict: 2,
    transit: 0,
    timed: 100,
    hits: 97,
    within50: 80,
    elapsedMs: 500,
    ...changes,
  };
}

let stats: KpiStats;
beforeEach(() => {
  stats = new KpiStats();
});

const INDICATORS = [
  "coordinationSuccessRate",
  "arrivalWindowHitRate",
  "impedancePredictionAccuracy",
  "conflictRate",
  "meshAvailability",
  "cascadeLatencyP95",
  "recoveryTime",
] as const satisfies readonly (keyof Kpis)[];

test("where nothing was measured there is no value, and no target is met or missed", () => {
  const kpis = stats.kpis(NOON);
  for (const name of INDICATORS)
    expect(kpis[name]).toMatchObject({ value: undefined, met: undefined, count: 0 });
  expect(kpis).toMatchObject({ operations: [], hourly: [], daily: [] });
  expect(kpis.arrivalErrorMs.p50).toBeUndefined();
});

test("the targets have their standard values", () => {
  const kpis = stats.kpis(NOON);
  const targets = INDICATORS.map((key) => {
    const { name, sense, target, unit } = kpis[key];
    return `${name} ${sense} ${target} ${unit}`;
  });
  expect(targets).toEqual([
    "coordination_success_rate at-least 0.99 share",
    "arrival_window_hit_rate at-least 0.95 share",
    "impedance_prediction_accuracy at-least 0.9 share",
    "conflict_rate at-most 0.01 share",
    "mesh_availability at-least 0.999 share",
    "cascade_latency_p95 at-most 1000 ms",
    "recovery_time at-most 300000 ms",
  ]);
});

describe("operations", () => {
  test("succeed when their quorum is achieved; those without a quorum are not counted", () => {
    for (let i = 0; i < 98; i++) stats.addOperation(operation());
    stats.addOperation(operation({ kind: "cascade" }));
    stats.addOperation(operation({ achieved: false }));
    for (const kind of ["ask", "delegate", "broadcast"] as const)
      stats.addOperation(operation({ kind, achieved: false }));
    expect(stats.kpis(NOON).coordinationSuccessRate).toMatchObject({
      value: 0.99,
      count: 100,
      met: true,
    });
    stats.addOperation(operation({ achieved: false }));
    expect(stats.kpis(NOON).coordinationSuccessRate.met).toBe(false);
  });

  test("count window and prediction hits per agent, not per operation", () => {
    stats.addOperation(operation({ hits: 90, within50: 100 }));
    const large = { addressed: 900, ready: 900, conflict: 0, timed: 900 };
    stats.addOperation(operation({ ...large, hits: 870, within50: 800 }));
    stats.addOperation(operation({ timed: 0, hits: 0, within50: 0 }));
    const kpis = stats.kpis(NOON);
    expect(kpis.arrivalWindowHitRate).toMatchObject({ value: 0.96, count: 1000, met: true });
    expect(kpis.impedancePredictionAccuracy).toMatchObject({ value: 0.9, count: 1000, met: true });
  });

  test("count conflicts over the answers given, excluding silent agents", () => {
    stats.addOperation(operation({ ready: 49, conflict: 1, transit: 50 }));
    expect(stats.kpis(NOON).conflictRate).toMatchObject({ value: 0.02, count: 50, met: false });
    stats.addOperation(operation({ kind: "ask", ready: 50, conflict: 0, transit: 50 }));
    expect(stats.kpis(NOON).conflictRate).toMatchObject({ value: 0.01, count: 100, met: true });
  });

  test("that are cascades are timed until the quorum, or else until the end", () => {
    for (let i = 0; i < 19; i++)
      stats.addOperation(operation({ kind: "cascade", elapsedMs: 9000, quorumMs: 100 }));
    stats.addOperation(operation({ kind: "cascade", achieved: false, elapsedMs: 5000 }));
    stats.addOperation(operation({ elapsedMs: 50_000 }));
    const before = stats.kpis(NOON).cascadeLatencyP95;
    expect(before).toMatchObject({ count: 20, met: true });
    expect(before.value).toBeCloseTo(100, -1);
    stats.addOperation(operation({ kind: "cascade", achieved: false, elapsedMs: 5000 }));
    const after = stats.kpis(NOON).cascadeLatencyP95;
    expect(after.met).toBe(false);
    expect(after.value).toBeGreaterThan(4900);
  });

  test("record the distribution of their arrival errors, early and late alike", () => {
    stats.addOperation(operation(), [-10, 10, Number.NaN, 10]);
    stats.addOperation(operation(), new Float64Array([1000]));
    const { count, mean, p50, p99 } = stats.kpis(NOON).arrivalErrorMs;
    expect(count).toBe(4);
    expect(mean).toBe(257.5);
    expect(p50).toBeCloseTo(10, 0);
    expect(p99).toBe(1000);
  });

  test("are listed individually, newest first, up to a limit", () => {
    stats = new KpiStats({ operations: 2 });
    for (const elapsedMs of [1, 2, 3]) stats.addOperation(operation({ elapsedMs }), [elapsedMs]);
    const { operations, coordinationSuccessRate } = stats.kpis(NOON);
    expect(operations.map((entry) => entry.elapsedMs)).toEqual([3, 2]);
    expect(operations[0]).toMatchObject({ kind: "scatter-gather", addressed: 100, endedMs: NOON });
    expect(operations[0].arrivalErrorMs).toMatchObject({ count: 1, p50: 3 });
    expect(operations[0].conflictRate.value).toBe(0.02);
    expect(coordinationSuccessRate.count).toBe(3);
  });

  test.each([
    [{ kind: "party" as never }, "kind: expected one of scatter-gather, cascade, broadcast"],
    [{ ready: 97 }, "addressed: expected ready, conflict and transit together, 99, got 100"],
    [{ ready: -1, transit: 99 }, "ready: expected a number from 0 to 100, got -1"],
    [{ conflict: -2, transit: 4 }, "conflict: expected a number from 0 to 100, got -2"],
    [{ ready: 99, transit: -1 }, "transit: expected a number from 0 to 100, got -1"],
    [{ timed: 101 }, "timed: expected a number from 0 to 100, got 101"],
    [{ hits: 101 }, "hits: expected a number from 0 to 100, got 101"],
    [{ within50: Number.NaN }, "within50: expected a number from 0 to 100, got NaN"],
    [{ elapsedMs: -1 }, "elapsedMs: expected a number from 0"],
    [{ quorumMs: Number.POSITIVE_INFINITY }, "quorumMs: expected a number from 0"],
    [{ endedMs: Number.NaN }, "endedMs: expected a number from 0"],
  ])("%o are refused and not counted", (changes, message) => {
    expect(() => stats.addOperation(operation(changes))).toThrow(message);
    expect(stats.kpis(NOON).operations).toEqual([]);
  });

  test("with an invalid arrival error are not partially counted", () => {
    const errors = [1, Number.POSITIVE_INFINITY];
    expect(() => stats.addOperation(operation(), errors)).toThrow("ms: expected a duration");
    const kpis = stats.kpis(NOON);
    expect(kpis.coordinationSuccessRate.count).toBe(0);
    expect(kpis.arrivalErrorMs.count).toBe(0);
    stats.addOperation(operation(), [2]);
    expect(stats.kpis(NOON).arrivalErrorMs.count).toBe(1);
  });
});

describe("availability", () => {
  test("is the share of the time, not of the samples", () => {
    stats.sampleAvailability(NOON, 0.95);
    stats.sampleAvailability(NOON + 30_000, 0.949);
    stats.sampleAvailability(NOON + 30_010, 0.96);
    stats.sampleAvailability(NOON + 40_000, 0);
    expect(stats.kpis(NOON).meshAvailability).toMatchObject({
      value: 39_990 / 40_000,
      count: 40_000,
      met: true,
    });
    stats.sampleAvailability(NOON + 40_100, 1);
    expect(stats.kpis(NOON).meshAvailability).toMatchObject({
      value: 39_990 / 40_100,
      met: false,
    });
  });

  test("a single sample covers no time yet", () => {
    stats.sampleAvailability(NOON, 1);
    expect(stats.kpis(NOON).meshAvailability.value).toBeUndefined();
  });

  test("time without samples counts as unmeasured", () => {
    stats = new KpiStats({ sampleHoldsMs: 5000 });
    stats.sampleAvailability(NOON, 1);
    stats.sampleAvailability(NOON + 10 * HOUR_MS, 0);
    expect(stats.kpis(NOON).meshAvailability).toMatchObject({ value: 1, count: 5000 });
  });

  test("a late sample is ignored", () => {
    stats.sampleAvailability(NOON, 1);
    stats.sampleAvailability(NOON - 1000, 0);
    stats.sampleAvailability(NOON + 1000, 1);
    expect(stats.kpis(NOON).meshAvailability).toMatchObject({ value: 1, count: 1000 });
  });

  test("is reported by hour and by day", () => {
    const midnight = NOON + 12 * HOUR_MS;
    stats.sampleAvailability(midnight - 10_000, 0);
    stats.sampleAvailability(midnight + 30_000, 1);
    const { hourly, daily } = stats.kpis(midnight + 30_000);
    for (const periods of [hourly, daily]) {
      expect(periods.map(({ meshAvailability }) => meshAvailability.count)).toEqual([
        10_000, 30_000,
      ]);
      expect(periods[1]).toMatchObject({ fromMs: midnight, meshAvailability: { value: 0 } });
    }
  });

  test.each([-0.1, 1.1, Number.NaN])("%s is not a valid share", (activeShare) => {
    expect(() => stats.sampleAvailability(NOON, activeShare)).toThrow(
      `activeShare: expected a share from 0 to 1, got ${activeShare}`,
    );
  });
});

describe("recoveries", () => {
  test("are measured against their scope's limit, and the one closest to its limit is reported", () => {
    stats.addRecovery(NOON, { scope: "sector", ms: 600_000 });
    stats.addRecovery(NOON, { scope: "cluster", ms: 100_000 });
    expect(stats.kpis(NOON).recoveryTime).toMatchObject({
      value: 600_000,
      target: 900_000,
      count: 2,
      met: true,
    });
    stats.addRecovery(NOON, { scope: "cluster", ms: 300_001 });
    expect(stats.kpis(NOON).recoveryTime).toMatchObject({
      value: 300_001,
      target: 300_000,
      count: 3,
      met: false,
    });
  });

  test("are reported by scope", () => {
    stats.addRecovery(NOON, { scope: "worker", ms: 100 });
    stats.addRecovery(NOON, { scope: "worker", ms: 300 });
    const { worker, agent } = stats.kpis(NOON).recoveries;
    expect(worker).toEqual({ count: 2, mean: 200, longest: 300, target: 900_000, met: true });
    expect(agent).toMatchObject({ count: 0, mean: undefined, met: undefined, target: 300_000 });
  });

  test("that took no time still count", () => {
    stats.addRecovery(NOON, { scope: "agent", ms: 0 });
    expect(stats.kpis(NOON).recoveryTime).toMatchObject({ value: 0, count: 1, met: true });
  });

  test("with an unknown scope or an invalid duration are refused", () => {
    expect(() => stats.addRecovery(NOON, { scope: "planet" as never, ms: 1 })).toThrow(
      "scope: expected one of agent, cluster, sector, worker, got planet",
    );
    expect(() => stats.addRecovery(NOON, { scope: "agent", ms: -1 })).toThrow("ms: expected");
  });
});

describe("history", () => {
  test("keeps 48 hours, 90 days, and an overall total", () => {
    for (let hour = 0; hour < 100 * 24; hour++)
      stats.addOperation(operation({ endedMs: NOON + hour * HOUR_MS }));
    const nowMs = NOON + (100 * 24 - 1) * HOUR_MS;
    const { hourly, daily, coordinationSuccessRate } = stats.kpis(nowMs);
    expect(hourly).toHaveLength(48);
    expect(hourly[47].fromMs).toBe(nowMs);
    expect(hourly[0].fromMs).toBe(nowMs - 47 * HOUR_MS);
    expect(daily).toHaveLength(90);
    expect(daily[1].coordinationSuccessRate.count).toBe(24);
    expect(coordinationSuccessRate.count).toBe(2400);
  });

  test("an hour has its own indicators", () => {
    stats.addOperation(operation({ kind: "cascade", quorumMs: 10 }), [5]);
    const later = { endedMs: NOON + HOUR_MS, kind: "cascade", achieved: false } as const;
    stats.addOperation(operation({ ...later, elapsedMs: 2000 }), [7000]);
    stats.addRecovery(NOON + HOUR_MS, { scope: "agent", ms: 50 });
    const [first, second] = stats.kpis(NOON + HOUR_MS).hourly;
    expect(first.coordinationSuccessRate).toMatchObject({ value: 1, met: true });
    expect(first.cascadeLatencyP95.value).toBe(10);
    expect(first.arrivalErrorMs.p90).toBe(5);
    expect(first.recoveryTime.value).toBeUndefined();
    expect(second.coordinationSuccessRate).toMatchObject({ value: 0, met: false });
    expect(second.cascadeLatencyP95).toMatchObject({ value: 2000, met: false });
    expect(second.arrivalErrorMs.p90).toBe(7000);
    expect(second.recoveryTime.value).toBe(50);
  });
});

test("an event with an invalid time is refused", () => {
  const recovery = { scope: "agent", ms: 1 } as const;
  expect(() => stats.addRecovery(Number.NaN, recovery)).toThrow("expected a time from 0 ms");
  expect(() => stats.sampleAvailability(Number.NaN, 1)).toThrow("nowMs: expected a time");
  expect(stats.kpis(NOON).recoveryTime.count).toBe(0);
});

test("everything reported is plain data", () => {
  stats.addOperation(operation({ kind: "cascade" }), [1]);
  const kpis = stats.kpis(NOON);
  expect(JSON.parse(JSON.stringify(kpis)).cascadeLatencyP95).toEqual(kpis.cascadeLatencyP95);
  expect(structuredClone(kpis)).toEqual(kpis);
});

describe("the last hour", () => {
  const healthy = { ready: 100, conflict: 0, within50: 97 };

  test("rolls by the minute, across the hour of the clock", () => {
    stats.addOperation(operation({ ...healthy, endedMs: NOON - 600_000, achieved: false }));
    stats.addOperation(operation({ ...healthy, endedMs: NOON + 600_000 }));
    const soon = stats.kpis(NOON + 49 * 60_000).lastHour;
    expect(soon.coordinationSuccessRate).toMatchObject({ value: 0.5, count: 2 });
    expect(soon.missed).toEqual(["coordinationSuccessRate"]);
    const later = stats.kpis(NOON + 51 * 60_000);
    expect(later.lastHour).toMatchObject({ coordinationSuccessRate: { value: 1 }, missed: [] });
    expect(later.coordinationSuccessRate.value).toBe(0.5);
  });

  test("adds up the availability of its minutes", () => {
    for (let second = 0; second <= 600; second += 30)
      stats.sampleAvailability(NOON + second * 1_000, second < 60 ? 0 : 1);
    expect(stats.kpis(NOON + 600_000).lastHour.meshAvailability).toMatchObject({
      value: 0.9,
      count: 600_000,
    });
  });

  test("excuses the wait for a requested T, and nothing else", () => {
    const slow = { ...healthy, kind: "cascade", elapsedMs: 2_100 } as const;
    stats.addOperation(operation({ ...slow, plannedWaitMs: 1_500 }));
    stats.addOperation(operation({ ...slow, plannedWaitMs: 2_000 }));
    expect(stats.kpis(NOON).lastHour).toMatchObject({
      cascadeLatencyP95: { met: true, value: expect.closeTo(600, -2) },
      missed: [],
    });
    stats.addOperation(operation({ ...slow, within50: 0 }));
    expect(stats.kpis(NOON).lastHour.missed).toEqual([
      "impedancePredictionAccuracy",
      "cascadeLatencyP95",
    ]);
  });
});

test("each rate includes the skipped share of the operations that it covers", () => {
  stats.addOperation(operation({ skipped: 25 }));
  stats.addOperation(operation({ skipped: 100, timed: 0, hits: 0, within50: 0 }));
  stats.addOperation(operation({ kind: "broadcast", timed: 0, hits: 0, within50: 0 }));
  const kpis = stats.kpis(NOON);
  expect(INDICATORS.map((name) => kpis[name].skippedShare)).toEqual([
    125 / 325,
    0.2,
    0.2,
    125 / 425,
    undefined,
    undefined,
    undefined,
  ]);
});
