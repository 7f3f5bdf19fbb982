import { readFileSync } from "node:fs";

/** What a process has used since its start. */
export interface ProcessUsage {
  /** Processor time of all its threads, ms of one core, in steps of 10. */
  readonly coreMs: number;
  readonly writtenBytes: number;
  readonly peakBytes: number;
}

const TICK_MS = 10;

/** Reads another process's usage from /proc. Throws on systems other than Linux, and if the process has ended. */
export function usageOf(pid: number | undefined): ProcessUsage {
  const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, "latin1");
  const field = (file: string, name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(read(file))?.[1]);
  const [userTicks, systemTicks] = read("stat").split(") ")[1].split(" ").slice(11, 13).map(Number);
  return {
    coreMs: (userTicks + systemTicks) * TICK_MS,
    writtenBytes: field("io", "write_bytes"),
    peakBytes: 1024 * field("status", "VmHWM"),
  };
}
