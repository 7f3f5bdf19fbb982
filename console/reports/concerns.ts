/** The named agents, devices and services that need an operator's attention, and what to do about them. */

import type { TaskRefusal } from "../../base/api/actor/delegation.ts";
import type { AgentList, ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import {
  type AgentHealth,
  describeRestartEnd,
  type ServiceRestart,
} from "../../base/coordination/registry/agent-health.ts";
import type { AgentImpedance } from "../../base/coordination/registry/agent-impedance.ts";
import { isInTreePart, isTreeName } from "../../base/coordination/topology/address.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import { formatDuration, formatMoment, formatMs, formatNumber } from "../terminal/format.ts";
import { NAME, shownAddress, typedAddress } from "../terminal/names.ts";
import { delayOf } from "../terminal/row.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { type Silence, silenceAmong } from "./silent-nodes.ts";

/** Agents with a higher impedance score (0–1000) count as slow. */
export const SLOW_SCORE = 500;
/** A slow agent stands out only above this multiple of its usual score: some agents are always slow. */
const UNUSUAL = 1.5;
/** The highest impedance score. */
const MAX_SCORE = 1000;
/** A shorter pause after a refused task is ordinary backpressure, ms. */
const LONG_PAUSE_MS = 5000;
/** Maximum agents examined for each problem, and concerns reported. */
const MAX_CONCERNS = 50;
/** Maximum concerns in a text report. */
const MAX_SHOWN = 5;

/** One agent that needs attention. */
export interface Concern {
  /** `kind:key`, a name of the tree, or the address of a child or of an adapter's agent. */
  readonly address: string;
  /**
   * `failed`: quarantined or stopped, which `heal` repairs. `failing`: its device or service keeps answering with errors.
   * `paused`: it has refused a task, and gets none for now. `stuck`: a task is overdue, or no message finishes.
   */
  readonly problem: "unreachable" | "failed" | "failing" | "paused" | "stuck" | "slow";
  /** The evidence, in words. */
  readonly what: string;
  readonly isAvoided: boolean;
  /** How many agents were found with this problem, including those that the list leaves out. */
  readonly alike: number;
}

/** Concerns, with the nodes whose agents could not be examined. */
export type Concerns = readonly Concern[] & Silence;

/** Whether an agent is slow, and slower than it usually is. */
export function isUnusuallySlow({ impedanceScore, usualScore }: AgentImpedance): boolean {
  return impedanceScore > Math.max(SLOW_SCORE, UNUSUAL * usualScore);
}

/** Whether an agent's score would be high without its failures, which also raise it. */
function isSlowInTime({ impedanceScore, reliabilityScore }: AgentImpedance): boolean {
  return MAX_SCORE - impedanceScore < reliabilityScore * (MAX_SCORE - SLOW_SCORE);
}

/** The last error of an agent that keeps failing, as the end of a sentence about it. */
export function describeFailing({ lastError }: AgentHealth): string {
  if (lastError === undefined) return "keeps failing";
  return `keeps failing, last at ${formatMoment(lastError.atMs)}: ${lastError.message}`;
}

/** For how long an agent gets no tasks, and why, as the end of a sentence about it. */
export function describePause({ action, pausedMs, reason }: TaskRefusal): string {
  const tasks = action === undefined ? "tasks" : `${action} tasks`;
  return `gets no ${tasks} for ${formatDuration(pausedMs)} more, because it refused one: ${reason}`;
}

/** Some of the devices and services that are reachable, but keep answering with errors. */
export async function failingAgents(mesh: Mesh): Promise<AgentList> {
  if (mesh.devices === undefined) return [];
  const rows = await mesh.listAgents({
    worst: true,
    limit: mesh.status().agents.offline + MAX_CONCERNS,
  });
  const failing = rows.filter(({ isFailing }) => isFailing);
  return Object.assign(failing, silenceAmong(rows));
}

/** Why an agent is down, since when, and its last error, for an agent that is down. */
export function describeDown({ downReason, stateSinceMs, lastError }: AgentHealth): string {
  const error = lastError === undefined ? "" : `: ${lastError.message}`;
  return `${downReason} since ${formatMoment(stateSinceMs)}${error}`;
}

/** A service's latest restart, and how its command has ended. */
export function describeRestart(restart: ServiceRestart): string {
  const by = restart.isManual ? " by heal" : "";
  return `${formatMoment(restart.atMs)}${by}, ${describeRestartEnd(restart)}`;
}

/** The agents of the mesh, or of a selection, whose device or service does not answer. */
export async function unreachableAgents(mesh: Mesh, within?: string): Promise<AgentList> {
  const limit = mesh.status().agents.offline;
  if (limit === 0) return [];
  const scope = within === undefined ? {} : { within };
  const rows = await mesh.listAgents({ ...scope, state: "offline", remote: true, limit });
  const unreachable = rows.filter(({ downReason }) => downReason === "unreachable");
  return Object.assign(unreachable, silenceAmong(rows));
}

/**
 * The concerns of the mesh or of a selection, the worst first; each agent has at most one. Of a fixed topology it has
 * only the unreachable agents, because its clusters are reported as a whole, unless `within` is a name of the tree or a child.
 */
export async function concernsOf(mesh: Mesh, within?: string): Promise<Concerns> {
  const { agents, children, stalled } = mesh.status();
  const { topology } = mesh;
  const isOfTree =
    within !== undefined && (isTreeName(topology, within) || !!parseChildAddress(topology, within));
  if (mesh.named === undefined && agents.offline === 0 && !isOfTree) return [];
  const isSingledOut = (address: string): boolean =>
    isOfTree ? address === within || isInTreePart(topology, address, within) : NAME.test(address);
  const scope = { ...(within !== undefined && { within }), limit: MAX_CONCERNS };
  const childrenDown = isOfTree && children ? children.total - children.active : 0;
  const down = agents.offline + agents.quarantined + childrenDown;
  const stuck = new Map<string, string>();
  for (const { address, sinceMs } of stalled?.agents ?? [])
    stuck.set(address, `has finished no message for ${formatDuration(sinceMs)}`);
  for (const { agent, overdue, sinceMs } of mesh.tasks.list())
    if (overdue && !stuck.has(agent))
      stuck.set(agent, `has had a task for ${formatDuration(sinceMs)}`);
  const paused = new Map<string, string>();
  for (const refusal of mesh.tasks.paused())
    if (refusal.pausedMs > LONG_PAUSE_MS) paused.set(refusal.agent, describePause(refusal));
  const names = [...stuck.keys(), ...paused.keys()].filter(isSingledOut).slice(0, MAX_CONCERNS);
  const [worst, slowest, ...waiting] = await Promise.all([
    mesh.listAgents({ ...scope, worst: true, children: isOfTree, limit: down + MAX_CONCERNS }),
    mesh.listAgents({ ...scope, slow: true, state: "active" }),
    ...names.map((name) => mesh.listAgents({ within: name })),
  ]);

  const concerns = new Map<string, Omit<Concern, "alike">>();
  const add = (row: ListedAgent, problem: Concern["problem"], what: string): void => {
    const { agentId: address, childOf, isAvoided } = row;
    const isReported = problem === "unreachable" || childOf !== undefined || isSingledOut(address);
    if (isReported && !concerns.has(address))
      concerns.set(address, { address, problem, what, isAvoided });
  };
  for (const row of worst.filter(({ isUnprobed }) => !isUnprobed)) {
    if (row.downReason === "unreachable")
      add(row, "unreachable", `is ${describeDown(row)}${restartNote(row)}`);
    else if (row.downReason === "quarantined" || row.downReason === "stopped")
      add(row, "failed", `is ${describeDown(row)}`);
    else if (row.isFailing) add(row, "failing", describeFailing(row));
  }
  for (const row of waiting.flat().filter((each) => isOfTree || isWithin(each, within))) {
    const pause = paused.get(row.agentId);
    if (pause !== undefined) add(row, "paused", pause);
    else add(row, "stuck", stuck.get(row.agentId) ?? "is stuck");
  }
  for (const row of slowest.filter(isUnusuallySlow).filter(isSlowInTime))
    add(row, "slow", `is slower than usual, at ${formatMs(delayOf(row))} a message`);
  const all = [...concerns.values()];
  const first = all.slice(0, MAX_CONCERNS).map((concern) => ({
    ...concern,
    alike: all.filter(({ problem }) => problem === concern.problem).length,
  }));
  return Object.assign(first, silenceAmong(worst, slowest, ...waiting));
}

function restartNote({ isGivenUp, isRestartWithheld }: ListedAgent): string {
  if (isGivenUp) return "; its restarts have not helped";
  return isRestartWithheld ? "; only heal restarts it while most are down" : "";
}

function isWithin(row: ListedAgent, within: string | undefined): boolean {
  const { agentId, sectorId, clusterId } = row;
  const kind = `${agentId.slice(0, agentId.indexOf(":"))}:*`;
  return within === undefined || [agentId, kind, sectorId, clusterId].includes(within);
}

/** What to do about the worst concern; null if there is none. */
export function recommendationFor(concerns: readonly Concern[]): string | null {
  if (concerns.length === 0) return null;
  const [{ address, problem, alike }] = concerns;
  const others = alike - 1;
  // All agents that are down were examined, but only some of the others.
  const isPartial = alike >= MAX_CONCERNS && problem !== "unreachable" && problem !== "failed";
  const subject = `${shownAddress(address)}${others === 0 ? "" : ` and ${isPartial ? "at least " : ""}${formatNumber(others)} more`}`;
  switch (problem) {
    case "unreachable":
      return `Check the process, power and network of ${subject}. The mesh uses a device or service again once it answers. It restarts a service that has a restart command, but first allows it the startup time (60 s by default).`;
    case "failed":
      return `Heal ${subject} (heal ${others === 0 ? typedAddress(address) : "auto"}).`;
    case "failing":
    case "paused":
    case "stuck":
    case "slow":
      return `Investigate ${subject} (why ${typedAddress(address)}).`;
  }
}

/** One line for each of the first few concerns. */
export function concernLines(concerns: readonly Concern[], style: Style): string[] {
  const lines = concerns.slice(0, MAX_SHOWN).map(({ address, what, isAvoided }) => {
    const name = style.yellow(shownAddress(address));
    return `- ${name} ${escapeControls(what)}${isAvoided ? " (routed around)" : ""}`;
  });
  return concerns.length > MAX_SHOWN ? [...lines, "- and more (agents --worst)"] : lines;
}
