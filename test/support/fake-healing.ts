// A fake mesh's default result for `heal`: nothing to heal.
import type { HealResult } from "../../base/api/services/heal-api.ts";

export function nothingHealed(target: string, dryRun: boolean): HealResult {
  return {
    target: target === "auto" ? "mesh" : target,
    dryRun,
    plan: [],
    found: 0,
    restarted: 0,
    replaced: 0,
    workers: [],
    contexts: [],
    broughtHome: [],
    circuits: [],
    failed: [],
    healthy: true,
    elapsedMs: 1,
  };
}
