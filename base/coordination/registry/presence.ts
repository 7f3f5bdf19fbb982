/**
 * Whether the remote system behind an agent can be reached. It is separate from the agent's state, because the agent
 * itself keeps running: there is nothing to restart, and its mailbox takes messages.
 */
import { ACTIVE, DEGRADED, OFFLINE } from "./agent-state.ts";
import type { Registry } from "./registry.ts";

/** Reachable, or the agent has no remote system. */
export const PRESENT = 0;
/** Not heard from, but only a message can tell. Counts as offline, is still sent to, and is the last choice for a task. */
export const UNCONFIRMED = 1;
/** Known to be away. Counts as offline, is skipped by operations, and is given no task. */
export const ABSENT = 2;

/** Code of a presence, 0–2. */
export type PresenceCode = typeof PRESENT | typeof UNCONFIRMED | typeof ABSENT;

/**
 * A row's state code as it is reported: OFFLINE for a running agent whose remote system is not present. It is the form
 * of `downReason` for loops over all rows: ACTIVE or DEGRADED exactly if that finds no reason.
 */
export function reportedState({ state, presence }: Registry, row: number): number {
  const code = state[row];
  return presence[row] !== PRESENT && (code === ACTIVE || code === DEGRADED) ? OFFLINE : code;
}
