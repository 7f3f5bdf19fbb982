/** Collects the raw facts about the machine that `doctor` grades. */
import { randomBytes } from "node:crypto";
import {
  accessSync,
  constants,
  existsSync,
  readFileSync,
  statfsSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { freemem } from "node:os";
import { dirname, join } from "node:path";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import { usableCores } from "../../../base/platform/cpu-quota.ts";
import { openFileLimit } from "../../../base/platform/files/open-files.ts";
import { is32Bit, memoryLimitBytes } from "../../../base/platform/heap.ts";
import { otherProcessesMeter } from "../../../base/platform/processor-times.ts";
import { realPause } from "../../../base/platform/scheduler.ts";
import type { FrontEnd } from "../../command/front-end.ts";
import { socketPath } from "../../process/socket-path.ts";
import { errorMessageOf } from "../../terminal/exit.ts";

/** How long the use of the cores is measured, ms. The system counts it in steps of 10 ms. */
const BUSY_SAMPLE_MS = 250;

/** The properties of a machine that matter to a mesh. */
export interface Machine {
  /** The cores that a mesh counts, within the CPU quota. */
  readonly cores: number;
  /** The share of the cores' time that other processes use now, 0 to 1. */
  readonly busyShare: number;
  /** Bytes of memory available to this process: the machine's total, or its container's limit. */
  readonly memoryBytes: number;
  readonly freeBytes: number;
  readonly is32Bit: boolean;
  /** Whether Linux can enforce a memory limit, such as systemd's `MemoryMax`; undefined if that is unknown. */
  readonly canLimitMemory: boolean | undefined;
  /** `20.20.2` */
  readonly node: string;
  /** The open file limit; Infinity if there is none. */
  readonly openFiles: number;
  /** Smallest observed step of the mesh clock, ms. */
  readonly clockStepMs: number;
  readonly sharedMemory: boolean;
  readonly waitAsync: boolean;
  /** Whether the codec's native addon was found. */
  readonly nativeCodec: boolean;
  readonly data: DataFolder;
  readonly port: { readonly number: number; readonly trouble: string | undefined };
  /** Path of the control socket, or why there can be none. */
  readonly socket: { readonly path: string } | { readonly trouble: string };
}

/** The state of the data directory. */
export interface DataFolder {
  readonly path: string;
  readonly exists: boolean;
  /** Why the directory (or its nearest existing parent) is not writable; undefined if it is. */
  readonly trouble: string | undefined;
  /** Free bytes on its disk; undefined if unknown. */
  readonly freeBytes: number | undefined;
}

/** The dashboard's default port. */
export const DEFAULT_PORT = 7_300;

/** Probes the machine. Changes nothing, except for briefly creating a file in the data directory. */
export async function inspectMachine(
  frontEnd: FrontEnd,
  data: string,
  port: number,
): Promise<Machine> {
  return {
    cores: usableCores(),
    busyShare: await busyShare(),
    memoryBytes: memoryLimitBytes(),
    freeBytes: Math.min(freemem(), memoryLimitBytes()),
    is32Bit: is32Bit(),
    canLimitMemory: hasMemoryController((path) => attempt(() => readFileSync(path, "utf8"))),
    node: process.versions.node,
    openFiles: openFileLimit(),
    clockStepMs: clockStepMs(),
    sharedMemory: typeof SharedArrayBuffer === "function",
    waitAsync: typeof (Atomics as { waitAsync?: unknown }).waitAsync === "function",
    nativeCodec: hasNativeCodec(),
    data: dataFolderAt(data),
    port: { number: port, trouble: await portError(port) },
    socket: socketOf(data, frontEnd.env),
  };
}

async function busyShare(): Promise<number> {
  const read = otherProcessesMeter();
  const [before, fromMs] = [read(), systemClock.nowMs()];
  await realPause(BUSY_SAMPLE_MS);
  const { othersMs, cores } = read();
  const share = (othersMs - before.othersMs) / (systemClock.nowMs() - fromMs) / cores;
  return Math.min(1, Math.max(0, share));
}

/** Whether the kernel's cgroup controller for memory is on. `read` returns a file's text, or undefined without it. */
export function hasMemoryController(
  read: (path: string) => string | undefined,
): boolean | undefined {
  const unified = read("/sys/fs/cgroup/cgroup.controllers");
  if (unified !== undefined) return /\bmemory\b/.test(unified);
  // Version 1 has a row for each controller, whose last column says whether it is enabled.
  const table = read("/proc/cgroups");
  return table === undefined ? undefined : /^memory\s.*\s1$/m.test(table);
}

/** Measures the clock's resolution by reading it until it has advanced several times. */
function clockStepMs(): number {
  let step = Number.POSITIVE_INFINITY;
  let last = systemClock.nowMs();
  for (let moves = 0, reads = 0; moves < 50 && reads < 1_000_000; reads++) {
    const nowMs = systemClock.nowMs();
    if (nowMs === last) continue;
    step = Math.min(step, Math.abs(nowMs - last));
    last = nowMs;
    moves++;
  }
  return step;
}

/** The codec silently falls back to JavaScript without its native addon, so probe for the addon directly. */
function hasNativeCodec(): boolean {
  const load = createRequire(import.meta.url);
  return attempt(() => createRequire(load.resolve("msgpackr"))("msgpackr-extract")) !== undefined;
}

function dataFolderAt(path: string): DataFolder {
  const exists = existsSync(path);
  // A missing directory would be created in its nearest existing parent.
  let folder = path;
  while (!existsSync(folder) && dirname(folder) !== folder) folder = dirname(folder);
  const disk = attempt(() => statfsSync(folder));
  const freeBytes = disk && disk.bavail * disk.bsize;
  return { path, exists, trouble: writeError(folder, exists), freeBytes };
}

function writeError(folder: string, isData: boolean): string | undefined {
  try {
    if (!statSync(folder).isDirectory()) return `${folder} is not a directory`;
    if (!isData) {
      accessSync(folder, constants.W_OK | constants.X_OK);
      return undefined;
    }
    // Permissions do not reveal a full or read-only disk, but creating a file does.
    const probe = join(folder, `.doctor-${process.pid}-${randomBytes(4).toString("hex")}`);
    writeFileSync(probe, "", { flag: "wx", mode: 0o600 });
    unlinkSync(probe);
    return undefined;
  } catch (error) {
    return errorMessageOf(error);
  }
}

async function portError(port: number): Promise<string | undefined> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once("error", (error) => resolve(errorMessageOf(error)));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(undefined)));
  });
}

function socketOf(data: string, env: FrontEnd["env"]): Machine["socket"] {
  try {
    return { path: socketPath(data, env) };
  } catch (error) {
    return { trouble: errorMessageOf(error) };
  }
}
