import { readFileSync } from "node:fs";

/** The most memory that this process has had, bytes. On Linux, `maxRSS` would begin at that of the parent. */
export function peakRssBytes(): number {
  if (process.platform !== "linux") return 1024 * process.resourceUsage().maxRSS;
  const [, kib] = /VmHWM:\s+(\d+)/.exec(readFileSync("/proc/self/status", "latin1")) ?? [];
  return 1024 * Number(kib);
}
