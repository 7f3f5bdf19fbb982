import { expect, test } from "vitest";
import { KpiShares } from "./kpi-shares.ts";
import { KpiStats } from "./kpis.ts";
import type { OperationRecord } from "./operation-record.ts";

const HOUR_MS = 3_600_000;
const NOON = 20_000 * 24 * HOUR_MS + 12 * HOUR_MS;

/** A cascade over ten agents, of which this many were READY at T. */
function cascade(endedMs: number, hits: number, quorumMs: number): OperationRecord {
  const answers = { addressed: 10, ready: 9, conflict: 1, transit: 0, timed: 10 };
  const times = { elapsedMs: quorumMs, quorumMs, endedMs };
  return { kind: "cascade", achieved: true, ...answers, hits, within50: hits, ...times };
}

/** The statistics of two nodes, and a reference that receives all the data. */
function books(): { own: KpiStats; other: KpiStats; whole: KpiStats } {
  const [own, other, whole] = [new KpiStats(), new KpiStats(), new KpiStats()];
  for (const [stats, hour, hits, quorumMs] of [
    [own, 0, 9, 100],
    [other, 1, 5, 700],
    [other, 2, 10, 40],
    [own, 2, 8, 300],
  ] as const) {
    const endedMs = NOON + hour * HOUR_MS;
    const errors = Array.from({ length: 9 }, (_, i) => i * quorumMs * 0.01);
    for (const each of [stats, whole]) each.addOperation(cascade(endedMs, hits, quorumMs), errors);
  }
  for (const each of [other, whole]) each.addRecovery(NOON, { scope: "sector", ms: 4_000 });
  return { own, other, whole };
}

test("the statistics of several nodes add up to those of one that received everything", () => {
  const { own, other, whole } = books();
  const nowMs = NOON + 3 * HOUR_MS;
  const shares = new KpiShares();
  shares.take("other", other.changes(0, nowMs), true);
  expect(shares.sum(own.changes(0, nowMs))).toEqual(whole.kpis(nowMs));
});

test("changes sent in small increments give the same result", () => {
  const { own, other, whole } = books();
  const nowMs = NOON + 3 * HOUR_MS;
  const shares = new KpiShares();
  let version = 0;
  const tell = (): void => {
    for (;;) {
      const changes = other.changes(version, nowMs, 2);
      if (changes.spans.length === 0) return;
      shares.take("other", changes, version === 0);
      version = changes.version;
    }
  };
  tell();
  for (const each of [other, whole]) each.addOperation(cascade(nowMs, 2, 900), [3, 4]);
  tell();
  expect(shares.sum(own.changes(0, nowMs))).toEqual(whole.kpis(nowMs));
  expect(other.changes(version, nowMs).spans).toEqual([]);
});

test("availability comes from the node that has measured longest, because all nodes measure one mesh", () => {
  const [own, other] = [new KpiStats(), new KpiStats()];
  for (let minute = 0; minute <= 10; minute++)
    other.sampleAvailability(NOON + minute * 60_000, minute < 5 ? 1 : 0);
  for (let minute = 8; minute <= 10; minute++) own.sampleAvailability(NOON + minute * 60_000, 0);
  const shares = new KpiShares();
  shares.take("other", other.changes(0, NOON + HOUR_MS), true);
  const { meshAvailability } = shares.sum(own.changes(0, NOON + HOUR_MS));
  expect(meshAvailability).toMatchObject({ value: 0.5, count: 600_000 });
});
