/** The line `backups` of `health`. */
import { existsSync, statSync } from "node:fs";
import { sep } from "node:path";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import {
  DAY_MS,
  formatBytes,
  formatDuration,
  formatNumber,
  HOUR_MS,
  present,
} from "../terminal/format.ts";
import { type KeptCopies, keptCopies } from "./kept-copies.ts";

/**
 * Asks for attention if the last backup has damaged agents, or if a scheduled one has failed, is an hour late or is gone.
 * Without a schedule, it does so if no backup is under a day old, unless the mesh is in PostgreSQL.
 */
export async function backupLine(
  mesh: Mesh,
  nowMs: number,
): Promise<CheckLine<"ok" | "attention">> {
  const { uptimeMs, nodes, backups = {} } = mesh.status();
  const { last, schedule, failure, isUnwritable } = backups;
  const copies = await keptCopies(mesh.dataDir);
  if (copies === undefined && last === undefined) {
    const found =
      "this mesh has no data directory: its latency statistics are lost when the process exits";
    return checkLine("backups", "attention", found, "backup --to DIR");
  }
  const newestMs = Math.max(
    last?.takenMs ?? 0,
    copies?.backups.newestMs ?? 0,
    copies?.frozen.newestMs ?? 0,
  );
  // Without any backup, measure from the start, so that a mesh under a day old gets no warning.
  const ageMs = newestMs > 0 ? nowMs - newestMs : uptimeMs;
  const isLeftToDatabase = schedule === undefined && nodes?.sharedStore === "postgres";
  const isLate =
    schedule === undefined ? ageMs > DAY_MS && !isLeftToDatabase : nowMs > schedule.dueMs + HOUR_MS;
  // The nodes share the record of a backup, but not the disk that has it.
  const isOnOwnDisk = schedule?.to.startsWith(`${mesh.dataDir}${sep}`) === true;
  const isExpected = isOnOwnDisk || (schedule && last?.path.startsWith(schedule.to + sep));
  const isGone = isExpected && last !== undefined && !existsSync(last.path);
  const found = present([
    isGone &&
      "the last backup is gone: set backups.to to a disk that lasts, and check that it is mounted",
    last?.hasDamage && "the last backup has damaged agents",
    isUnwritable ? failure : failure && `the scheduled backup failed: ${failure}`,
    isLeftToDatabase && "the data is in PostgreSQL, whose backups the mesh cannot see",
    last && `the last is ${formatDuration(Math.max(0, nowMs - last.takenMs))} old, in ${last.path}`,
    last && isOnSameDisk(last.path, mesh.dataDir) && "that is the data directory's disk",
    schedule && describeNext(schedule.dueMs - nowMs),
    copies && `${last ? "in the data directory, " : ""}${describeCopies(copies, nowMs)}`,
  ]);
  if (last?.hasDamage) return checkLine("backups", "attention", found.join("; "), "check");
  const fix = copies === undefined ? "backup --to DIR" : "backup";
  const grade = isLate || isGone || failure ? "attention" : "ok";
  return checkLine("backups", grade, found.join("; "), fix);
}

/** A disk that is not mounted leaves its directory on the system's disk. */
function isOnSameDisk(path: string, dataDir: string | undefined): boolean {
  if (dataDir === undefined || !existsSync(path) || !existsSync(dataDir)) return false;
  return statSync(path).dev === statSync(dataDir).dev;
}

function describeNext(inMs: number): string {
  if (!Number.isFinite(inMs)) return "the schedule has ended";
  return inMs < 0
    ? `the next is ${formatDuration(-inMs)} late`
    : `the next is due in ${formatDuration(inMs)}`;
}

function describeAge(ageMs: number): string {
  return ageMs < 0
    ? `dated ${formatDuration(-ageMs)} ahead of the clock`
    : `${formatDuration(ageMs)} old`;
}

function describeCopies({ backups, frozen, logBytes }: KeptCopies, nowMs: number): string {
  const age = (copied: { readonly newestMs: number | undefined }): string =>
    copied.newestMs === undefined ? "none" : describeAge(nowMs - copied.newestMs);
  return (
    `newest of ${formatNumber(backups.count)} backups: ${age(backups)}; ` +
    `newest of ${formatNumber(frozen.count)} frozen files: ${age(frozen)}; ` +
    (logBytes === undefined ? "no conflict log" : `conflict log ${formatBytes(logBytes)}`)
  );
}
