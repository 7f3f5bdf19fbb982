/** Lists and counts the agents of a node: those with a place in the topology, and the children that they have spawned. */
import type { AgentCounts } from "../../base/api/services/live-api.ts";
import { downReason } from "../../base/coordination/registry/agent-health.ts";
import {
  ACTIVE,
  DEGRADED,
  isOver,
  NOT_STARTED,
  OFFLINE,
  QUARANTINED,
  STARTING,
  STOPPED,
  VACANT_SLOT,
} from "../../base/coordination/registry/agent-state.ts";
import { reportedState } from "../../base/coordination/registry/presence.ts";
import {
  FLAG_BLOCKED,
  FLAG_DEGRADED,
  rowsInUse,
} from "../../base/coordination/registry/registry.ts";
import { HEALTHY_ACTIVE_RATE } from "../../base/coordination/registry/summary.ts";
import { CIRCUIT_MARKS, RouteMark } from "../../base/coordination/routing/routes.ts";
import { isNamedRow, namedRowsOf } from "../../base/coordination/topology/topology.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import type { ThreadView } from "./memory.ts";

/**
 * The rows of this node's children that have not stopped, ascending. `isHome` chooses them by the fixed agent that they
 * descend from.
 */
export function childRows(
  { topology, registry, routes }: ThreadView,
  isHome?: (row: number) => boolean,
): number[] {
  const { state } = registry;
  const rows: number[] = [];
  for (let row = topology.spawnBase, end = rowsInUse(registry); row < end; row++)
    if (hasChild(state[row]) && isHome?.(routes.homeOf(row)) !== false) rows.push(row);
  return rows;
}

/** Counts this node's children; undefined if it has none. */
export function countChildren(view: ThreadView): AgentCounts | undefined {
  const counts = countAgents(view, view.topology.spawnBase, rowsInUse(view.registry));
  return counts.total === 0 ? undefined : counts;
}

/** A stopped child has given up its row, unlike a stopped agent of the topology. */
function hasChild(state: number): boolean {
  return state !== NOT_STARTED && state !== STOPPED;
}

/** Counts the agents of the rows [from, to). */
export function countAgents(view: ThreadView, from: number, to: number): AgentCounts {
  const { registry } = view;
  const { flags } = registry;
  let total = 0;
  let active = 0;
  let degraded = 0;
  let quarantined = 0;
  for (let row = from; row < to; row++) {
    const state = reportedState(registry, row);
    // The fast path: nearly all agents are active, and each node counts the agents of all nodes.
    if (state === ACTIVE) {
      active++;
      if ((flags[row] & FLAG_DEGRADED) !== 0) degraded++;
    } else if (!isMember(view, row)) continue;
    else if (state === DEGRADED) degraded++;
    else if (state === QUARANTINED) quarantined++;
    total++;
  }
  return { total, active, degraded, quarantined, offline: total - active - quarantined };
}

/** Counts the agents of the mesh that operations and tasks skip because of a circuit breaker. */
export function countIsolated(view: ThreadView): number {
  const { routes, topology } = view;
  if (routes.isClear) return 0;
  let isolated = 0;
  for (let row = 0; row < topology.agents; row++)
    if ((routes.marks[row] & CIRCUIT_MARKS) !== 0 && isMember(view, row)) isolated++;
  return isolated;
}

/**
 * Counts the sectors in which too few agents run. An agent whose device is offline runs all the same, unless
 * `isDownService` is true for its row.
 */
export function countFailingSectors(
  view: ThreadView,
  isDownService?: (row: number) => boolean,
): number {
  const { registry, topology } = view;
  let failing = 0;
  for (let sector = 0; sector < topology.sectors; sector++) {
    const named = namedRowsOf(topology, sector);
    let [running, members] = [0, 0];
    for (let row = sector * topology.agentsPerSector; row < named.to; row++) {
      const reported = reportedState(registry, row);
      const isExcused =
        row >= named.from && reported !== registry.state[row] && !isDownService?.(row);
      const state = isExcused ? registry.state[row] : reported;
      if (state === ACTIVE) running++;
      if (state === ACTIVE || isMember(view, row)) members++;
    }
    if (members > 0 && running <= HEALTHY_ACTIVE_RATE * members) failing++;
  }
  return failing;
}

/** Counts the rows that no named agent is using. */
export function countFreeNamedRows({ registry, topology }: ThreadView): number {
  const { state } = registry;
  let free = 0;
  for (let sector = 0; topology.named > 0 && sector < topology.sectors; sector++) {
    const { from, to } = namedRowsOf(topology, sector);
    for (let row = from; row < to; row++) if (state[row] === VACANT_SLOT) free++;
  }
  return free;
}

/**
 * Counts the agents that are not active through no fault of the mesh: their remote system is down, they stopped themselves,
 * or their worker is blocked in a native call.
 */
export function countExpectedInactive(view: ThreadView): {
  readonly unreachable: number;
  readonly finished: number;
  readonly blocked: number;
} {
  const { registry } = view;
  const counts = { unreachable: 0, finished: 0, blocked: 0 };
  for (let row = 0; row < view.topology.agents; row++) {
    const reason = downReason(registry, row);
    if (reason === undefined || !isMember(view, row)) continue;
    if (reason === "unreachable") counts.unreachable++;
    else if (reason === "stopped" && registry.stoppedItself[row] !== 0) counts.finished++;
    else if (registry.state[row] === OFFLINE && (registry.flags[row] & FLAG_BLOCKED) !== 0)
      counts.blocked++;
  }
  return counts;
}

/** Counts the fixed agents, devices and services that the mesh has quarantined, or has stopped after a failure. */
export function countOutOfService(view: ThreadView): number {
  const { registry, remoteSigns, topology } = view;
  let count = 0;
  for (let row = 0; row < topology.agents; row++) {
    if (!isOver(registry.state[row]) || !isMember(view, row)) continue;
    const hasFinished = registry.state[row] !== QUARANTINED && registry.stoppedItself[row] !== 0;
    if (!hasFinished && (!isNamedRow(topology, row) || remoteSigns.hasRemote[row] === 1)) count++;
  }
  return count;
}

/** Whether an inactive agent counts as a member. A joining agent that is not up yet does not count as missing. */
export function isMember({ registry, routes, topology }: ThreadView, row: number): boolean {
  const state = registry.state[row];
  if (state === VACANT_SLOT) return false;
  if (row >= topology.spawnBase) return hasChild(state);
  const isStarting = state === NOT_STARTED || (state === STARTING && registry.restarts[row] === 0);
  if (isStarting && isLiveRow(topology.tree, row)) return false;
  return (routes.marks[row] & RouteMark.OUTSIDE) === 0;
}
