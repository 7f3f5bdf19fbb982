/**
 * Keeps the KPIs of a data directory in `kpis/`, in one file for each day (UTC). A file has a line of JSON with the day's
 * totals and breakers, and then one for each hour, so that a start need not parse the hours of old days.
 *
 * A save adds what was counted since the last one to the files. It therefore loses nothing when the clock has stepped.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Log } from "../../base/api/actor/ports.ts";
import {
  type BreakerPeriod,
  DAY_MS,
  MAX_BREAKER_PERIODS,
} from "../../base/coordination/kpis/kpi-history.ts";
import { KpiPeriod, type KpiPeriodJson } from "../../base/coordination/kpis/kpi-period.ts";
import type { KpiStats, UnsavedHour } from "../../base/coordination/kpis/kpis.ts";
import { flushDirectory, flushFile } from "../../base/platform/files/atomic-write.ts";
import { SerialTasks } from "../../base/platform/promises.ts";

const FORMAT = 1;
/** Days that are kept. They are counted, so that a wrong date deletes none. */
const MAX_KPI_DAYS = 400;
/** The time between two saves, which is also what a crash loses, ms. */
const SAVE_MS = 300_000;
/** The newest files have the last 48 hours, and the breakers of the last day. */
const RECENT_FILES = 3;
const DAY_FILE = /^\d{4}-\d\d-\d\d\.jsonl$/;

/** The contents of one file. */
interface Day {
  readonly total: KpiPeriod;
  readonly breakers: readonly BreakerPeriod[];
  /** By start, ms since the epoch. */
  readonly hours: Map<number, KpiPeriod>;
}

/** The stored KPIs of one node. A file that cannot be read or written is logged, and never stops the mesh. */
export class KpiFiles {
  readonly #directory: string;
  readonly #stats: KpiStats;
  readonly #log: Log;
  readonly #saves = new SerialTasks();
  #savedMs: number;

  /** Adds the stored days to `stats`. `nowMs` is by the mesh clock. */
  constructor(dataDir: string, stats: KpiStats, log: Log, nowMs: number) {
    this.#directory = join(dataDir, "kpis");
    this.#stats = stats;
    this.#log = log;
    this.#savedMs = nowMs;
    stats.beginSaving();
    try {
      const names = this.#names();
      for (const [index, name] of names.entries())
        this.#restore(name, index >= names.length - RECENT_FILES);
    } catch (error) {
      this.#warn("the stored KPIs cannot be listed", this.#directory, error);
    }
  }

  /** Saves when that is due; call it about once a second. */
  tick(nowMs: number): void {
    if (nowMs - this.#savedMs < SAVE_MS) return;
    this.#savedMs = nowMs;
    void this.save();
  }

  /** Resolves when all that was counted so far is on the disk, or has failed and is kept for the next save. */
  save(): Promise<void> {
    return this.#saves.run(async () => {
      const hours = this.#stats.takeUnsaved();
      try {
        for (; hours.length > 0; hours.shift()) await this.#add(hours[0]);
        for (const name of this.#names().slice(0, -MAX_KPI_DAYS))
          await rm(join(this.#directory, name));
      } catch (error) {
        this.#stats.keepUnsaved(hours);
        this.#warn("the KPIs were not saved", this.#directory, error);
      }
    });
  }

  /** Oldest first. */
  #names(): string[] {
    if (!existsSync(this.#directory)) return [];
    return readdirSync(this.#directory)
      .filter((name) => DAY_FILE.test(name))
      .sort();
  }

  #restore(name: string, withHours: boolean): void {
    const path = join(this.#directory, name);
    try {
      const { total, breakers, hours } = parseDay(readFileSync(path, "utf8"), withHours);
      this.#stats.restoreDay(Date.parse(name.slice(0, 10)), total, hours, breakers);
    } catch (error) {
      this.#warn(
        "a day of the stored KPIs cannot be read, and is shown as not measured",
        path,
        error,
      );
    }
  }

  async #add({ fromMs, period, breakers }: UnsavedHour): Promise<void> {
    const date = new Date(fromMs - (fromMs % DAY_MS)).toISOString().slice(0, 10);
    const path = join(this.#directory, `${date}.jsonl`);
    const day = await this.#readOrSetAside(path);
    day.total.add(period);
    day.hours.set(fromMs, KpiPeriod.sum([day.hours.get(fromMs) ?? new KpiPeriod(), period]));
    const text = formatDay({
      ...day,
      breakers: [...day.breakers, ...breakers].slice(-MAX_BREAKER_PERIODS),
    });
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await writeFile(`${path}.part`, text, { mode: 0o600 });
    await flushFile(`${path}.part`);
    await rename(`${path}.part`, path);
    // The hour is in the file now, and must not be added again if only this fails.
    await flushDirectory(this.#directory).catch((error) =>
      this.#warn("the KPIs were not synced", path, error),
    );
  }

  async #readOrSetAside(path: string): Promise<Day> {
    const empty = { total: new KpiPeriod(), breakers: [], hours: new Map() };
    if (!existsSync(path)) return empty;
    const text = await readFile(path, "utf8");
    try {
      return parseDay(text, true);
    } catch (error) {
      await rename(path, `${path}.unreadable`);
      this.#warn(
        "a day of the stored KPIs cannot be read, and was set aside",
        `${path}.unreadable`,
        error,
      );
      return empty;
    }
  }

  #warn(text: string, path: string, error: unknown): void {
    this.#log.warn({ path, error: (error as Error).message }, text);
  }
}

function formatDay({ total, breakers, hours }: Day): string {
  const lines = [
    { format: FORMAT, total, breakers },
    ...Array.from(hours, ([fromMs, tally]) => ({ fromMs, tally })),
  ];
  return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
}

/** Throws for any text that {@link formatDay} has not written. */
function parseDay(text: string, withHours: boolean): Day {
  const [first, ...others] = text.trimEnd().split("\n");
  const { format, total, breakers } = JSON.parse(first);
  if (format !== FORMAT) throw new RangeError(`format: expected ${FORMAT}, got ${format}`);
  if (!Array.isArray(breakers) || !breakers.every(isBreakerPeriod))
    throw new RangeError("breakers: expected a list of open periods");
  const hours = new Map<number, KpiPeriod>();
  for (const line of withHours ? others : []) {
    const { fromMs, tally } = JSON.parse(line) as { fromMs: number; tally: KpiPeriodJson };
    hours.set(fromMs, KpiPeriod.fromJSON(tally));
  }
  return { total: KpiPeriod.fromJSON(total), breakers, hours };
}

function isBreakerPeriod({ target, reason, closedMs, openMs }: BreakerPeriod): boolean {
  return typeof target === "string" && typeof reason === "string" && closedMs >= 0 && openMs >= 0;
}
