// The KPIs of a data directory: across restarts, steps of the clock and damage, and in the format of each release.
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { DAY_MS, HOUR_MS } from "../../base/coordination/kpis/kpi-history.ts";
import { KpiShares } from "../../base/coordination/kpis/kpi-shares.ts";
import { KpiStats } from "../../base/coordination/kpis/kpis.ts";
import { healthOf } from "../../console/reports/health.ts";
import { KpiFiles } from "../../runtime/data/kpi-files.ts";
import { startMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const NOON = Date.UTC(2026, 2, 1, 12);
const CASCADE = {
  kind: "cascade",
  achieved: true,
  addressed: 4,
  ready: 4,
  conflict: 0,
  transit: 0,
  timed: 4,
  hits: 4,
  within50: 4,
  elapsedMs: 80,
} as const;

/** One process's KPIs, whose mesh clock is behind the wall clock by `clock.offsetMs`. */
function open(dataDir: string, clock = { offsetMs: 0 }) {
  const stats = new KpiStats({ wallOffsetMs: () => clock.offsetMs });
  const warnings: string[] = [];
  const log = { warn: (_: object, text: string) => warnings.push(text) };
  const files = new KpiFiles(dataDir, stats, log as never, 0);
  const cascade = (endedMs: number) => stats.addOperation({ ...CASCADE, endedMs }, [1, 2, 3, 4]);
  return { stats, files, warnings, cascade };
}

const counts = (periods) =>
  periods.map(({ coordinationSuccessRate }) => coordinationSuccessRate.count);
const total = (periods) => counts(periods).reduce((sum, count) => sum + count, 0);

test("a restart keeps the history and the breakers of the last day", async () => {
  const dataDir = temporaryDirectory();
  for (const run of [1, 2]) {
    await using mesh = await startMesh("agreeing", { dataDir });
    await mesh.cascade({ payload: "go", at: "now" }, { strategy: "parallel" });
    await mesh.circuits.trip("sector-1/cluster-1", "a test");
    await mesh.circuits.reset("sector-1/cluster-1");
    const kpis = mesh.kpis();
    expect([kpis.hourly, kpis.daily, kpis.monthly].map(total)).toEqual([run, run, run]);
    expect([kpis.coordinationSuccessRate.count, kpis.recoveries.cluster.count]).toEqual([1, 1]);
    expect(kpis.breakers).toMatchObject(
      Array(run).fill({ target: "sector-1/cluster-1", reason: "a test" }),
    );
    const { lines } = await healthOf(mesh, Date.now());
    expect(JSON.stringify(lines)).toContain(
      `${run} tripped in the last day: sector-1/cluster-1 for`,
    );
  }
});

test("time without a mesh is not measured, and counts against no indicator", async () => {
  const dataDir = temporaryDirectory();
  for (const fromMs of [NOON, NOON + HOUR_MS / 2]) {
    const { stats, files } = open(dataDir);
    for (let minute = 0; minute <= 10; minute++)
      stats.sampleAvailability(fromMs + minute * 60_000, 1);
    await files.save();
  }
  const [hour] = open(dataDir).stats.kpis(NOON + 5 * HOUR_MS).hourly;
  expect(hour).toMatchObject({
    fromMs: NOON,
    unmeasuredMs: 40 * 60_000,
    meshAvailability: { value: 1 },
  });
});

test("hours follow the wall clock, and its steps delete and overwrite nothing", async () => {
  const dataDir = temporaryDirectory();
  const first = open(dataDir);
  first.cascade(NOON);
  await first.files.save();
  const clock = { offsetMs: 0 };
  const stale = open(dataDir, clock);
  const bootMs = NOON - 1000 * DAY_MS;
  for (const offsetMs of [0, 1000 * DAY_MS, 3000 * DAY_MS]) {
    clock.offsetMs = offsetMs;
    stale.cascade(bootMs);
    await stale.files.save();
  }
  expect(readdirSync(join(dataDir, "kpis"))).toHaveLength(3);
  expect(counts(open(dataDir).stats.kpis(NOON).daily)).toEqual([2]);
});

test("400 days are kept, and add up to months", async () => {
  const dataDir = temporaryDirectory();
  const { files, cascade } = open(dataDir);
  for (let day = 404; day >= 0; day--) {
    cascade(NOON - day * DAY_MS);
    if (day % 40 === 0) await files.save();
  }
  expect(readdirSync(join(dataDir, "kpis"))).toHaveLength(400);
  const { hourly, daily, monthly = [] } = open(dataDir).stats.kpis(NOON);
  expect([hourly.length, daily.length]).toEqual([2, 90]);
  expect(counts(monthly)).toEqual([31, 30, 31, 30, 31, 31, 30, 31, 30, 31, 31, 28, 1]);
});

test.each(["{", '{"format":2}', '{"format":1,"total":{"counts":["x"]},"breakers":[]}'])(
  "the unreadable file %s is logged, and its bytes are kept",
  async (text) => {
    const dataDir = temporaryDirectory();
    const path = join(dataDir, "kpis", "2026-03-01.jsonl");
    mkdirSync(join(dataDir, "kpis"));
    writeFileSync(path, text);
    const { files, cascade, warnings } = open(dataDir);
    expect(warnings).toHaveLength(1);
    cascade(NOON);
    await files.save();
    expect(readFileSync(`${path}.unreadable`, "utf8")).toBe(text);
    expect(counts(open(dataDir).stats.kpis(NOON).daily)).toEqual([1]);
  },
);

test("what a save could not write goes into the next one", async () => {
  const dataDir = temporaryDirectory();
  const { files, cascade, warnings } = open(dataDir);
  writeFileSync(join(dataDir, "kpis"), "in the way");
  cascade(NOON);
  await files.save();
  expect(warnings).toEqual(["the KPIs were not saved"]);
  rmSync(join(dataDir, "kpis"));
  cascade(NOON);
  await files.save();
  expect(counts(open(dataDir).stats.kpis(NOON).hourly)).toEqual([2]);
});

test("other nodes count a restarted node's history once", async () => {
  const dataDir = temporaryDirectory();
  const shares = new KpiShares();
  for (const origin of ["first", "second"]) {
    const { stats, files, cascade } = open(dataDir);
    cascade(NOON);
    shares.take(origin, stats.changes(0, NOON), true, "node-a");
    await files.save();
  }
  const sum = shares.sum(new KpiStats().changes(0, NOON));
  expect([sum.coordinationSuccessRate.count, total(sum.daily), total(sum.monthly)]).toEqual([
    2, 2, 2,
  ]);
});

test("format 1 opens whole", () => {
  const dataDir = temporaryDirectory();
  cpSync(new URL("../fixtures/kpis-1", import.meta.url), join(dataDir, "kpis"), {
    recursive: true,
  });
  const { stats, warnings } = open(dataDir);
  const { hourly, daily, monthly, breakers } = stats.kpis(NOON + 2 * HOUR_MS);
  expect(warnings).toEqual([]);
  expect([hourly, daily, monthly].map(counts)).toEqual([
    [1, 2, 1],
    [1, 3],
    [1, 3],
  ]);
  expect(hourly[1]).toMatchObject({
    fromMs: NOON,
    arrivalErrorMs: { count: 8, mean: 2.5 },
    cascadeLatencyP95: { value: 80 },
    meshAvailability: { value: 1, count: 60_000 },
    recoveryTime: { value: 45_000 },
  });
  expect(breakers).toEqual([
    { target: "sector-2/cluster-1", reason: "5 failures", openMs: 45_000, closedMs: NOON },
  ]);
});
