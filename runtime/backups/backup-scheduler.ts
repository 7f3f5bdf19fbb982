/**
 * Decides when a scheduled backup is due, and which node makes it.
 *
 * A failed backup is logged, and retried after a minute. The delay doubles up to an hour.
 */
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import { backOffMs } from "../../base/platform/back-off.ts";
import { type CronTimes, nextCronMs } from "../../features/named/schedules/cron.ts";
import type { BackupRecords } from "./backup-record.ts";

const RETRY_BACK_OFF = { firstMs: 60_000, mostMs: 3_600_000 };
/** A stored time that is further ahead than this was written by a wrong clock, ms. */
const MAX_CLOCK_SKEW_MS = 3_600_000;

/** The dependencies of {@link BackupScheduler}. */
export interface BackupSchedulerPorts {
  readonly times: CronTimes;
  readonly records: BackupRecords;
  readonly log: Log;
  /** The time, ms since the epoch. */
  nowMs(): number;
  newId(): string;
  /** Makes a backup that is marked with `id`. Resolves to a problem that a retry would not fix, if there is one. */
  backUp(id: string): Promise<string | undefined>;
}

/** The due time follows from the stored record alone, so a backup that was missed is due at the next start. */
export class BackupScheduler {
  readonly #ports: BackupSchedulerPorts;
  #next: { readonly afterMs: number; readonly dueMs: number } | undefined;
  #isBusy = false;
  #failures = 0;
  #retryAtMs = 0;

  constructor(ports: BackupSchedulerPorts) {
    this.#ports = ports;
  }

  /** When the next backup is due, ms since the epoch; Infinity if the expression has no further time. */
  get dueMs(): number {
    const { records, nowMs } = this.#ports;
    return this.#dueAfter(records.backupRecord.scheduledMs ?? nowMs());
  }

  /** Makes the backup if it is due and no other live node is making it. Call it regularly. Never rejects. */
  async tick(): Promise<void> {
    const { records, log, nowMs, backUp } = this.#ports;
    if (this.#isBusy || nowMs() < this.#retryAtMs) return;
    this.#isBusy = true;
    try {
      const id = await this.#claim();
      if (id === undefined) return;
      const failure = await backUp(id);
      if (failure !== undefined)
        log.error({ error: failure }, "the scheduled backup needs attention");
      await records.updateBackupRecord(() => ({ scheduledMs: nowMs(), maker: undefined, failure }));
      this.#failures = 0;
    } catch (error) {
      await this.#fail(thrownMessage(error, 500));
    } finally {
      this.#isBusy = false;
    }
  }

  /** Resolves to the mesh's id if this node is to make a backup now. Begins the schedule of a mesh that had none. */
  async #claim(): Promise<string | undefined> {
    const { records, nowMs, newId } = this.#ports;
    const { scheduledMs: knownMs } = records.backupRecord;
    if (knownMs !== undefined && !this.#isDue(knownMs)) return undefined;
    let claimed: string | undefined;
    await records.updateBackupRecord(({ id = newId(), scheduledMs, maker }) => {
      const [own, ...others] = records.keys;
      claimed = undefined;
      if (scheduledMs === undefined) return { id, scheduledMs: nowMs() };
      if (!this.#isDue(scheduledMs) || others.includes(maker as string)) return undefined;
      claimed = id;
      return { id, maker: own };
    });
    return claimed;
  }

  /** Gives up the claim, so that another node can try while this one waits. */
  async #fail(failure: string): Promise<void> {
    const { records, log, nowMs } = this.#ports;
    const retryMs = backOffMs(RETRY_BACK_OFF, ++this.#failures);
    this.#retryAtMs = nowMs() + retryMs;
    log.error({ error: failure, retryMs }, "the scheduled backup failed");
    await records
      .updateBackupRecord(({ maker }) =>
        maker === records.keys[0] ? { maker: undefined, failure } : undefined,
      )
      .catch((error) =>
        log.warn(
          { error: thrownMessage(error, 500) },
          "the other nodes were not told of the failed backup",
        ),
      );
  }

  #isDue(scheduledMs: number): boolean {
    const nowMs = this.#ports.nowMs();
    return this.#dueAfter(scheduledMs) <= nowMs || scheduledMs > nowMs + MAX_CLOCK_SKEW_MS;
  }

  #dueAfter(afterMs: number): number {
    if (this.#next?.afterMs !== afterMs)
      this.#next = {
        afterMs,
        dueMs: nextCronMs(this.#ports.times, afterMs) ?? Number.POSITIVE_INFINITY,
      };
    return this.#next.dueMs;
  }
}
