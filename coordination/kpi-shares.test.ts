import { expect, test } from "vitest";
import { KpiShares } from "./kpi-shares.ts";
import { KpiStats } from "./kpis.ts";
import type { OperationRecord } from "./operation-record.ts";

const HOUR_MS = 3_600_000;
const NOON = 20_000 * 24 * HOUR_MS + 12 * HOUR_MS;

/** A cascade over ten agents of which so many were READY at T. */
function cascade(endedMs: number, hits: number, quorumMs: number): OperationRecord {
  const answers = { addressed: 10, ready: 9, conflict: 1, transit: 0, timed: 10 };
  const times = { elapsedMs: quorumMs, quorumMs, endedMs };
  return { kind: "cascade", achieved: true, ...answers, hits, within50: hits, ...times };
}

/** Two nodes' books, and the one that would have been told all of it. */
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

test("the books of several nodes add up to the one that had been told all", () => {
  const { own, other, whole } = books();
  const nowMs = NOON + 3 * HOUR_MS;
  const shares = new KpiShares();
  shares.take("other", other.changes(0, nowMs), true);
  expect(shares.sum(own.changes(0, nowMs))).toEqual(whole.kpis(nowMs));
});

test("what is told in small parts, as it changes, comes to the same", () => {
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

test("the availability is that of the one that has measured longest, for all measure one mesh", () => {
  const [own, other] = [new KpiStats(), new KpiStats()];
  for (let minute = 0; minute <= 10; minute++)
    other.sampleAvailability(NOON + minute * 60_000, minute < 5 ? 1 : 0);
  for (let minute = 8; minute <= 10; minute++) own.sampleAvailability(NOON + minute * 60_000, 0);
  const shares = new KpiShares();
  shares.take("other", other.changes(0, NOON + HOUR_MS), true);
  const { meshAvailability } = shares.sum(own.changes(0, NOON + HOUR_MS));
  expect(meshAvailability).toMatchObject({ value: 0.5, count: 600_000 });
});
