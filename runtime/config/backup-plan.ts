import { resolve } from "node:path";
import { checkWholeNumber, InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { systemClock, wallNowMs } from "../../base/platform/clock.ts";
import { backupsOf } from "../../base/platform/files/data-paths.ts";
import { type CronTimes, firstCronMs } from "../../features/named/schedules/cron.ts";

/** Highest value of `backups.keep`. */
const MAX_KEPT_BACKUPS = 100_000;

/** The option `backups`, with its defaults. */
export interface BackupPlan {
  /** Absolute path. */
  readonly to: string;
  readonly times: CronTimes;
  /** Undefined keeps all. */
  readonly keep: number | undefined;
}

/** Reads the option `backups`; undefined without it. Throws InvalidOptionError. */
export function readBackupPlan({ backups, dataDir }: MeshOptions): BackupPlan | undefined {
  if (backups === undefined) return undefined;
  if (typeof backups !== "object" || backups === null || Array.isArray(backups))
    throw new InvalidOptionError(
      "backups",
      backups,
      '{ to: "/mnt/backups", cron: "0 3 * * *", keep: 14 }',
    );
  if (dataDir === undefined)
    throw new InvalidOptionError("dataDir", dataDir, "a directory, because backups is given");
  const { to = backupsOf(dataDir), cron = "0 3 * * *", timeZone = "UTC", keep } = backups;
  if (typeof to !== "string" || to === "")
    throw new InvalidOptionError("backups.to", to, "the path of a directory");
  if (keep !== undefined) checkWholeNumber("backups.keep", keep, 1, MAX_KEPT_BACKUPS);
  const times = { expression: cron, timeZone };
  const fields = { expression: "backups.cron", timeZone: "backups.timeZone" };
  firstCronMs(times, wallNowMs(systemClock), fields);
  return { to: resolve(to), times, keep };
}
