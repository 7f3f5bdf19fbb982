/**
 * An agent's lifecycle state, stored as a byte in the registry. Zeroed memory means "not started". The codes are
 * ordered so that the heartbeat can test "has a score" and "takes work" with single comparisons.
 */

import { isOccupiedAtStart, type Topology } from "../topology/topology.ts";
import { FLAG_UNRESTORED, type Registry } from "./registry.ts";

/** No thread has created this agent yet. */
export const NOT_STARTED = 0;
/** Stopped gracefully, and will not restart automatically. */
export const STOPPED = 1;
/** Its `init` is running. */
export const STARTING = 2;
/** Takes messages. */
export const ACTIVE = 3;
/** Takes messages, but its supervisor has decided to spare it. A slow agent is flagged, not put here. */
export const DEGRADED = 4;
/** Should be running but is not: its thread was lost, or it is waiting for a restart. */
export const OFFLINE = 5;
/** Given no work until an operator or its supervisor releases it. Causes: poison message, crash loop, suspicion. */
export const QUARANTINED = 6;
/** No agent: an unfilled slot reserved for growth, or one whose agent was removed. */
export const VACANT_SLOT = 7;

/** Code of an agent's state, 0–7. */
export type AgentStateCode =
  | typeof NOT_STARTED
  | typeof STOPPED
  | typeof STARTING
  | typeof ACTIVE
  | typeof DEGRADED
  | typeof OFFLINE
  | typeof QUARANTINED
  | typeof VACANT_SLOT;

/** Name of an agent's state. */
export type AgentState =
  | "not-started"
  | "stopped"
  | "starting"
  | "active"
  | "degraded"
  | "offline"
  | "quarantined"
  | "vacant";

/** Names of the states by code. */
export const AGENT_STATES: readonly AgentState[] = Object.freeze([
  "not-started",
  "stopped",
  "starting",
  "active",
  "degraded",
  "offline",
  "quarantined",
  "vacant",
]);

/** The state of each row before any agent has started. */
export function statesAtStart(topology: Topology): Uint8Array {
  return new Uint8Array(topology.rows).map((_, row) =>
    row < topology.agents && !isOccupiedAtStart(topology, row) ? VACANT_SLOT : NOT_STARTED,
  );
}

/** Whether an agent in this state will not come back automatically, or the slot is vacant. */
export function isOver(code: number): boolean {
  return code === STOPPED || code === QUARANTINED || code === VACANT_SLOT;
}

/** Whether a topology agent is stopped because its snapshot could not be restored. The snapshot is kept. */
export function isUnrestored({ state, flags }: Registry, agent: number): boolean {
  return state[agent] === STOPPED && (flags[agent] & FLAG_UNRESTORED) !== 0;
}

/** Whether a topology agent stays down when its worker or sector starts. A failed restore is retried. */
export function staysDown(registry: Registry, agent: number): boolean {
  return isOver(registry.state[agent]) && !isUnrestored(registry, agent);
}

/** The four states shown in an impedance report. */
export type OperationalState = "active" | "degraded" | "offline" | "quarantined";

/**
 * Maps a state code to an {@link OperationalState}. Agents that have not started or have stopped are unreachable, so
 * they count as offline.
 */
export function operationalState(code: number): OperationalState {
  if (code === ACTIVE) return "active";
  if (code === DEGRADED) return "degraded";
  return code === QUARANTINED ? "quarantined" : "offline";
}

/** Whether an agent in this state is running or starting. */
export function isUp(code: number): boolean {
  return code === ACTIVE || code === DEGRADED || code === STARTING;
}
