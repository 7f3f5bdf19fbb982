/** How much processor time other processes have used. */
import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { attempt } from "../coordination/primitives/values.ts";

/** Linux counts in hundredths of a second. */
const MS_PER_TICK = 10;

/** The cores on which this process may run, and the time for which they have been busy, ms. */
export interface CoreUse {
  readonly cores: number;
  readonly busyMs: number;
}

/** Returns a function that reads those cores, and the time for which other processes have used them, ms. */
export function otherProcessesMeter(): () => { readonly cores: number; readonly othersMs: number } {
  const status = readProc("/proc/self/status");
  return () => {
    // On Linux, `os.cpus()` would also read each core's frequency, and count the cores of other containers.
    const stat = status && readProc("/proc/stat");
    const { cores, busyMs } = status && stat ? linuxCoreUse(stat, status) : portableCoreUse();
    const { user, system } = process.cpuUsage();
    return { cores, othersMs: busyMs - (user + system) / 1000 };
  };
}

/** The use of the allowed cores, from the texts of `/proc/stat` and `/proc/self/status`. */
export function linuxCoreUse(stat: string, status: string): CoreUse {
  const list = /^Cpus_allowed_list:\s*(\S+)/m.exec(status)?.[1] ?? "0-Infinity";
  const ranges = list.split(",").map((range) => range.split("-").map(Number));
  const rows = Array.from(stat.matchAll(/^cpu(\d.*)/gm), ([, row]) => row.split(/ +/).map(Number));
  const allowed = rows.filter(([core]) =>
    ranges.some(([from, to = from]) => core >= from && core <= to),
  );
  // A container may see its cores under other numbers than its list has.
  const counted = allowed.length > 0 ? allowed : rows;
  let ticks = 0;
  // Stolen time went to other virtual machines.
  for (const [, user, nice, system, _idle, _waitingForDisk, irq, softIrq, stolen = 0] of counted)
    ticks += user + nice + system + irq + softIrq + stolen;
  return { cores: counted.length, busyMs: ticks * MS_PER_TICK };
}

function portableCoreUse(): CoreUse {
  const all = cpus();
  let busyMs = 0;
  for (const { times } of all) busyMs += times.user + times.nice + times.sys + times.irq;
  return { cores: all.length, busyMs };
}

/** Undefined on other systems than Linux. */
function readProc(path: string): string | undefined {
  return attempt(() => readFileSync(path, "latin1"));
}
