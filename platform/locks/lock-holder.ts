/** Whether the process that wrote a lock file still runs. Process ids are reused, so the id alone proves nothing. */

import { execFileSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  type Stats,
  statSync,
} from "node:fs";
import { attempt } from "../../coordination/primitives/values.ts";

/** Tolerance, ms: `ps` reports start times in seconds, and some file systems round modification times down to 2 s. */
const CLOCK_SLACK_MS = 2_000;
/** libuv's flag on Windows for opening a file without sharing it. */
const UV_FS_O_EXLOCK = 0x1000_0000;

/** A lock file as it was read. Its text is `pid startTicks bootId`; only Linux has the last two. */
export interface LockHolder {
  readonly text: string;
  /** NaN or 0 when the text is garbled or empty. */
  readonly pid: number;
  readonly startTicks: string;
  readonly bootId: string;
  readonly file: Stats;
}

/** What this process writes into a lock file. */
export function ownLockText(): string {
  return `${process.pid} ${statusOf(process.pid)?.startTicks ?? ""} ${bootId()}\n`;
}

/** Reads the text of a lock file; never throws. */
export function parseLock(text: string, file: Stats): LockHolder {
  const [pid, startTicks = "", bootId = ""] = text.trim().split(" ");
  return { text, pid: Number(pid), startTicks, bootId, file };
}

/** True when the process that wrote the lock at `path` is still running. */
export function isHolderAlive(holder: LockHolder, path: string): boolean {
  const { pid, file } = holder;
  if (!Number.isSafeInteger(pid) || pid <= 0) return false;
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return false;
    // The id now belongs to another user, whose process cannot have written a file that we own.
    if (file.uid === process.geteuid?.()) return false;
  }
  if (process.platform === "win32") return isOpenOnWindows(path);
  if (!existsSync("/proc/self/stat"))
    return pid !== process.pid && !startedAfter(pid, file.mtimeMs);
  if (holder.bootId !== "" && holder.bootId !== bootId()) return false;
  // In a container each start has the same id, and another thread of this process may be the holder.
  if (pid === process.pid || holder.startTicks === "") return hasOpen(pid, file);
  const status = statusOf(pid);
  // The process is hidden from this user, so assume that it is the holder.
  if (status === undefined) return true;
  return status.startTicks === holder.startTicks && status.state !== "Z";
}

/** State letter of a process, and when it started in clock ticks since boot; undefined without /proc. */
function statusOf(
  pid: number,
): { readonly state: string; readonly startTicks: string } | undefined {
  const stat = attempt(() => readFileSync(`/proc/${pid}/stat`, "utf8"));
  const fields = stat?.slice(stat.lastIndexOf(")") + 2).split(" ");
  return fields && { state: fields[0], startTicks: fields[19] };
}

function bootId(): string {
  return attempt(() => readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim(), "");
}

function hasOpen(pid: number, { dev, ino }: Stats): boolean {
  return attempt(() => readdirSync(`/proc/${pid}/fd`), []).some((descriptor) => {
    const open = attempt(() => statSync(`/proc/${pid}/fd/${descriptor}`));
    return open?.dev === dev && open.ino === ino;
  });
}

/** Whether any process has the file open, as a lock's holder does. Windows then refuses to open it without sharing. */
function isOpenOnWindows(path: string): boolean {
  try {
    closeSync(openSync(path, UV_FS_O_EXLOCK));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}

/** Where there is no /proc: a process that started after the lock was written did not write it. */
function startedAfter(pid: number, writtenMs: number): boolean {
  const env = { ...process.env, LC_ALL: "C", TZ: "UTC" };
  const args = ["-o", "lstart=", "-p", String(pid)];
  const started = attempt(() => execFileSync("ps", args, { encoding: "utf8", env }), "");
  return Date.parse(`${started.trim()} UTC`) > writtenMs + CLOCK_SLACK_MS;
}
