import { readFileSync } from "node:fs";
import { attempt } from "../../coordination/primitives/values.ts";

/** Assumed where the limit cannot be read; it is that of macOS. */
const USUAL_LIMIT = 10_240;

/** How many files and sockets this process may have open. */
export function openFileLimit(): number {
  const limits = attempt(() => readFileSync("/proc/self/limits", "utf8"), "");
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? USUAL_LIMIT);
}
