/** A running mesh's backups, on request and on schedule. The code that writes them is loaded at first use. */

import { randomUUID } from "node:crypto";
import { resolve } from "node:path";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type {
  Backup,
  BackupOptions,
  BackupResult,
  BackupStatus,
} from "../../base/api/mesh/backup-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { systemClock, wallNowMs } from "../../base/platform/clock.ts";
import { backupsOf } from "../../base/platform/files/data-paths.ts";
import { closeChunks } from "../../base/platform/files/file-chunks.ts";
import { withDeadline, withinMs } from "../../base/platform/promises.ts";
import { startTicker } from "../../base/platform/ticker.ts";
import { checkOptions } from "../../features/client/options.ts";
import type { BackupPlan } from "../config/backup-plan.ts";
import type { Settings } from "../config/options.ts";
import { type BackupRecords, localBackupRecords } from "./backup-record.ts";
import { BackupScheduler } from "./backup-scheduler.ts";
import { assertWritable } from "./writable-directory.ts";

const OPTIONS: Parameters<typeof checkOptions>[1] = {
  to: ["the path of a directory", (value) => typeof value === "string" && value !== ""],
  onProgress: ["a function", (value) => typeof value === "function"],
};

/** How often the schedule is compared with the clock, which may be set at any time, ms. */
const TICK_MS = 1000;
/** A directory that cannot be written is tested again after this many ticks. */
const TICKS_PER_PROBE = 10;
/** How long a start waits for that test, ms. A network disk may hang. */
const PROBE_MS = 1000;
/** Longest wait at a stop, ms. Its deadline may be infinite, but a timer cannot be. */
const MAX_STOP_MS = 86_400_000;

type Source = Pick<Mesh, "liveCut" | "status" | "dataDir">;

/** The backups of one node. */
export class MeshBackups {
  readonly #mesh: Source;
  readonly #plan: BackupPlan | undefined;
  readonly #log: Log;
  readonly #records: BackupRecords;
  readonly #scheduler: BackupScheduler | undefined;
  readonly #running = new Set<Promise<unknown>>();
  #stopTicker: (() => void) | undefined;
  /** Why the schedule's directory cannot be written. */
  #unwritable: string | undefined;
  #isStopping = false;
  /** The stop did not wait any longer. */
  #isAbandoned = false;

  /** `shared` keeps the record of a mesh with several nodes. */
  constructor(
    mesh: Source,
    { backups: plan, dataDir, fresh }: Settings,
    shared: BackupRecords | undefined,
    log: Log,
  ) {
    this.#mesh = mesh;
    this.#plan = plan;
    this.#log = log;
    this.#records =
      shared ?? localBackupRecords(dataDir, fresh, (error) => this.#warnUnrecorded(error));
    this.#scheduler =
      plan &&
      new BackupScheduler({
        times: plan.times,
        records: this.#records,
        log,
        nowMs: () => wallNowMs(systemClock),
        newId: randomUUID,
        backUp: (id) => this.#backUpOnSchedule(plan, id),
      });
  }

  /** See `Mesh.backup`. */
  async backUp(options: BackupOptions = {}): Promise<BackupResult> {
    checkOptions(options, OPTIONS);
    if (this.#isStopping) throw new MeshStoppedError();
    const { dataDir } = this.#mesh;
    const to = options.to ?? this.#plan?.to ?? (dataDir && backupsOf(dataDir));
    if (to === undefined)
      throw new InvalidOptionError(
        "to",
        to,
        "a directory, because this mesh has no data directory",
      );
    return this.#track(this.#write(resolve(to), undefined, options.onProgress));
  }

  /** Undefined if there is neither a backup nor a schedule. */
  status(): BackupStatus | undefined {
    const { last, failure } = this.#records.backupRecord;
    if (this.#plan === undefined || this.#scheduler === undefined) return last && { last };
    const schedule = { to: this.#plan.to, dueMs: this.#scheduler.dueMs };
    if (failure === undefined && this.#unwritable !== undefined)
      return { last, failure: this.#unwritable, isUnwritable: true, schedule };
    return { last, failure, schedule };
  }

  /** Follows the schedule from now on, if there is one. Warns if its directory cannot be written. */
  async start(): Promise<void> {
    const scheduler = this.#scheduler;
    if (scheduler === undefined || this.#isStopping) return;
    let ticks = 0;
    const tick = (): void => {
      void this.#track(scheduler.tick());
      if (this.#unwritable !== undefined && ++ticks % TICKS_PER_PROBE === 0) void this.#probe();
    };
    this.#stopTicker = startTicker(() => TICK_MS, tick);
    tick();
    await withinMs(this.#probe(), PROBE_MS);
  }

  /** Otherwise a wrong path would show only when the first backup is due. */
  async #probe(): Promise<void> {
    const { to } = this.#plan as BackupPlan;
    try {
      await assertWritable(to);
      this.#unwritable = undefined;
    } catch (error) {
      const text = `backups.to: ${to} cannot be written (${Object(error).code}); fix its path, owner or mount`;
      if (this.#unwritable === undefined)
        process.emitWarning(text, { code: "MESH_BACKUPS_UNWRITABLE" });
      this.#unwritable = text;
    }
  }

  /** Refuses further backups. If some are under way, resolves when they have ended, or abandons them after `limitMs`. */
  stop(limitMs: number): Promise<unknown> | undefined {
    this.#isStopping = true;
    this.#stopTicker?.();
    if (this.#running.size === 0) return undefined;
    return withDeadline(
      Promise.allSettled(this.#running),
      Math.min(limitMs, MAX_STOP_MS),
      () => new MeshStoppedError(),
    ).catch(() => {
      this.#isAbandoned = true;
    });
  }

  #track<T>(work: Promise<T>): Promise<T> {
    this.#running.add(work);
    return work.finally(() => this.#running.delete(work));
  }

  async #backUpOnSchedule({ to, keep }: BackupPlan, id: string): Promise<string | undefined> {
    const { backup } = await this.#write(to, { id, dataDir: this.#mesh.dataDir as string });
    this.#log.info({ path: backup.path }, "made the scheduled backup");
    if (backup.damaged !== undefined)
      return `${backup.path} has damaged agents, so no older backup was deleted; run check`;
    try {
      if (keep !== undefined) await (await import("./backup-files.ts")).pruneBackups(backup, keep);
      return undefined;
    } catch (error) {
      return `an old backup could not be deleted: ${thrownMessage(error, 500)}`;
    }
  }

  async #write(
    folder: string,
    scheduledBy: Backup["scheduledBy"],
    onProgress?: BackupOptions["onProgress"],
  ): Promise<BackupResult> {
    const { writeBackup } = await import("./backup-files.ts");
    const { stoodMs, ...snapshot } = await this.#mesh.liveCut().catch((error) => {
      // The store has repaired its file, so the next snapshot succeeds.
      if (error?.code !== "MESH_STORE_REBUILT") throw error;
      return this.#mesh.liveCut();
    });
    const contents = { ...snapshot, dataDir: this.#mesh.dataDir, scheduledBy };
    const backup = await writeBackup(folder, contents, (progress) => {
      // A backup that the user has asked for is worth finishing. A scheduled one is made at the next start.
      if (this.#isAbandoned && scheduledBy !== undefined) throw new MeshStoppedError();
      onProgress?.(progress);
    }).finally(
      // The temporary copy of the stored agents would fill the disk until it is collected. A frozen mesh keeps its own.
      () => stoodMs > 0 && closeChunks(snapshot.cut.stored),
    );
    const { takenMs, path, damaged } = backup;
    const last = { takenMs, path, ...(damaged && { hasDamage: true as const }) };
    await this.#records
      .updateBackupRecord(() => ({ last }))
      .catch((error) => this.#warnUnrecorded(error));
    const { nodes, store } = this.#mesh.status();
    const others =
      store?.kind === "postgres" ? [] : (nodes?.nodes.filter(({ here }) => !here) ?? []);
    return {
      backup,
      stoodMs,
      ...(others.length > 0 && { logsElsewhere: others.map(({ name }) => name) }),
    };
  }

  #warnUnrecorded(error: unknown): void {
    this.#log.warn(
      { error: thrownMessage(error, 500) },
      "the time of the last backup could not be stored",
    );
  }
}
