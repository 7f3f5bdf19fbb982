import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { seededRandom } from "../../platform/clock.ts";
import { createTopology } from "../topology/topology.ts";
import { ImpedanceWatch } from "./impedance-watch.ts";
import { createReportCounts, type ReportCounts, reportCountsBytes } from "./report-counts.ts";
import { SelfReports } from "./self-reports.ts";

const topology = createTopology({ sectors: 4, clustersPerSector: 5, agentsPerCluster: 30 });

function countsOf(): ReportCounts {
  return createReportCounts(new ArrayBuffer(reportCountsBytes(topology)), topology);
}

describe("an agent's self-reported timing", () => {
  /** Reports the usual time twenty times, and then this one. */
  function afterUsual(ms: number, seenMs?: number): number {
    const reports = new SelfReports(1);
    for (let i = 0; i < 20; i++) {
      reports.take(0, 100 + (i % 3), i * 1000);
      reports.recordMeasurement(0, "operation", 120 + (i % 3), i * 1000);
    }
    if (seenMs !== undefined) reports.recordMeasurement(0, "operation", seenMs, 19_000);
    return reports.take(0, ms, 19_500) ?? Number.NaN;
  }

  test("counts as a shift when it is far from its baseline, in either direction", () => {
    expect([10, 60, 100, 150, 1000].map((ms) => afterUsual(ms))).toEqual([-1, 0, 0, 0, 1]);
  });

  test("is not a shift if the mesh measured the same, but is if it measured the opposite", () => {
    expect([afterUsual(1000, 1100), afterUsual(1000, 120), afterUsual(1000, 12)]).toEqual([
      0, 1, 1,
    ]);
  });

  test.each([
    [400, 1],
    [25, -1],
  ])("of %d ms is a shift the first time, and later only if it lasts", (ms, way) => {
    const reports = new SelfReports(1);
    const repeat = (times, value) => Array.from({ length: times }, () => reports.take(0, value, 0));
    repeat(20, 100);
    expect(repeat(2, ms)).toEqual([way, way]);
    repeat(10, 100);
    expect(repeat(6, ms)).toEqual([0, 0, 0, 0, way, way]);
    repeat(200, 100);
    expect(repeat(1, ms)).toEqual([way]);
  });

  test("is not a shift before there is a baseline, or when the times are invalid", () => {
    const reports = new SelfReports(2);
    expect([1, 1000, 1, 1000].map((ms) => reports.take(0, ms, 0))).toEqual(
      Array(4).fill(undefined),
    );
    for (const ms of [Number.NaN, -1, Number.POSITIVE_INFINITY])
      expect(reports.take(1, ms, 0)).toBeUndefined();
  });

  test("is not needed once the mesh has measured the agent often and recently enough", () => {
    const reports = new SelfReports(1);
    for (let i = 0; i < 8; i++)
      reports.recordMeasurement(0, i % 2 === 0 ? "operation" : "ask", 50, i);
    expect([reports.isMeasured(0, 100), reports.isMeasured(0, 200_000)]).toEqual([true, false]);
  });
});

describe("agents that shift their self-reports together", () => {
  test("are detected and located within the ten-second window", () => {
    const watch = new ImpedanceWatch(topology.clusters);
    const counts = countsOf();
    watch.check(counts, 0);
    for (let second = 1; second <= 60; second++) {
      for (let cluster = 0; cluster < 20; cluster++) counts.reports[cluster] += 3;
      expect(watch.check(counts, second * 1000)).toBeUndefined();
    }
    let foundMs = 0;
    for (let second = 61; foundMs === 0; second++) {
      for (let cluster = 0; cluster < 20; cluster++) counts.reports[cluster] += 3;
      // One of ten.
      for (let cluster = 0; cluster < 6; cluster++) counts.faster[cluster]++;
      const found = watch.check(counts, second * 1000);
      if (found === undefined) continue;
      foundMs = second * 1000 - 60_000;
      expect(found).toMatchObject({ way: "faster", clusters: 6 });
    }
    expect(foundMs).toBeLessThanOrEqual(10_000);
  });

  /** The number of polls in ten minutes that detect these clusters shifting, after one quiet period. */
  function foundOf(moving: number): number {
    const watch = new ImpedanceWatch(topology.clusters);
    const counts = countsOf();
    let found = 0;
    for (let second = 0; second <= 660; second++) {
      for (let cluster = 0; cluster < 20; cluster++) counts.reports[cluster] += 3;
      for (let cluster = 0; second > 60 && cluster < moving; cluster++)
        counts.faster[cluster] += 6 / moving;
      if (watch.check(counts, second * 1000) !== undefined) found++;
    }
    return found;
  }

  test("are detected for as long as they continue, but never in only two clusters", () => {
    expect(foundOf(3)).toBeGreaterThan(590);
    expect(foundOf(2)).toBe(0);
  });

  test("are not reported for one cluster, the usual background rate, or many shifts spread over time", () => {
    const watch = new ImpedanceWatch(topology.clusters);
    const counts = countsOf();
    for (let second = 0; second < 7200; second++) {
      for (let cluster = 0; cluster < 20; cluster++) counts.reports[cluster] += 6;
      counts.slower[3] += 6;
      if (second % 2 === 0) counts.faster[second % 20]++;
      expect(watch.check(counts, second * 1000)).toBeUndefined();
    }
  });

  test("are never reported in greater numbers than the window contained, for any counts", async () => {
    const step = fc.record({
      afterMs: fc.integer({ min: 0, max: 30_000 }),
      cluster: fc.nat(19),
      reports: fc.nat(50),
      faster: fc.nat(50),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const watch = new ImpedanceWatch(topology.clusters);
        const counts = countsOf();
        // The counters wrap.
        counts.reports.fill(0xffff_fff0);
        counts.faster.fill(0xffff_fff0);
        let nowMs = 0;
        watch.check(counts, nowMs);
        const recent: { atMs: number; reports: number; faster: number }[] = [];
        for (const { afterMs, cluster, reports, faster } of steps) {
          nowMs += afterMs;
          counts.reports[cluster] += reports + faster;
          counts.faster[cluster] += faster;
          recent.push({ atMs: nowMs, reports: reports + faster, faster });
          const found = watch.check(counts, nowMs);
          if (found === undefined) continue;
          const within = recent.filter(({ atMs }) => nowMs - atMs <= 11_000);
          const sum = (of: "reports" | "faster"): number =>
            within.reduce((all, each) => all + each[of], 0);
          expect(found.way).toBe("faster");
          expect(found.moved).toBeLessThanOrEqual(sum("faster"));
          expect(found.moved).toBeGreaterThanOrEqual(0.042 * found.reports);
        }
      }),
    );
  });
});

test("a day of honest outliers raises no alarm, although each window has few reports", () => {
  const watch = new ImpedanceWatch(topology.clusters);
  const counts = countsOf();
  const random = seededRandom(1);
  const alarms = [];
  for (let second = 0; second < 86_400; second++) {
    for (let cluster = 0; cluster < 8; cluster++) {
      counts.reports[cluster]++;
      if (random.next() < 0.02) counts.slower[cluster]++;
    }
    if (watch.check(counts, second * 1000) !== undefined) alarms.push(second);
  }
  expect(alarms).toEqual([]);
});
