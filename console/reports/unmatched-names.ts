import type { EngineStatus } from "../../base/api/named/services.ts";

/** The end of a line about an engine. A misspelled name in `except` would otherwise get its container restarted unnoticed. */
export function unmatchedRemark({ unmatched }: EngineStatus): string {
  if (unmatched.length === 0) return "";
  const names = unmatched.map((name) => JSON.stringify(name)).join(", ");
  return `; except lists ${names}, but no container has such a name`;
}
