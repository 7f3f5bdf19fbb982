import { readFileSync } from "node:fs";

/** Assumed where the limit cannot be read; it is that of macOS. */
const USUAL_LIMIT = 10_240;

/** How many files and sockets this process may have open. */
export function openFileLimit(): number {
  try {
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"));
    return limit === null ? USUAL_LIMIT : Number(limit[1]);
  } catch {
    return USUAL_LIMIT;
  }
}
