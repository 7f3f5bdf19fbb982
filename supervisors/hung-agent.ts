import type { Registry } from "../coordination/registry/registry.ts";
import type { Hang } from "./watchdog.ts";

/**
 * The agent whose turn hangs a thread, or −1 if unknown. A hang in a continuation cannot be attributed with certainty.
 * It is blamed on the agent resumed last if that turn is still open, or else on the thread's only open turn.
 */
export function hungAgentOf(hang: Hang, registry: Registry, placement: Uint8Array): number {
  const { currentSinceMs } = registry;
  if (hang.certain || (hang.agent >= 0 && currentSinceMs[hang.agent] > 0)) return hang.agent;
  let only = -1;
  for (let row = 0; row < placement.length; row++) {
    if (placement[row] !== hang.thread || currentSinceMs[row] === 0) continue;
    if (only >= 0) return -1;
    only = row;
  }
  return only;
}
