/** Status report of one sector or cluster: figures, anomalies and a recommendation. */

import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentImpedance } from "../../base/coordination/registry/agent-impedance.ts";
import type { ClusterSummary } from "../../base/coordination/registry/summary.ts";
import { isAtOrBelow, withoutTreeName } from "../../base/coordination/topology/address.ts";
import { formatCount, formatDuration, formatNumber } from "../terminal/format.ts";
import { type Style, styleState } from "../terminal/style.ts";
import {
  type Barrier,
  barrierLines,
  barriersOf,
  type FrozenCounts,
  frozenCountsOf,
} from "./barriers.ts";
import { childLines, type PlaceChildren, quarantinedInWords } from "./child-counts.ts";
import {
  type Concern,
  type Concerns,
  concernLines,
  isUnusuallySlow,
  recommendationFor,
  SLOW_SCORE,
} from "./concerns.ts";
import { renderSilence, silenceAmong } from "./silent-nodes.ts";

/** Maximum slow agents considered. */
const MAX_SLOW = 50;
/** Multiples of the mesh's mean above which a mean is slightly elevated, and elevated. */
const SLIGHTLY = 1.1;
const ELEVATED = 1.5;

/** `status <target>` as JSON prints it. */
export interface PlaceReport extends PlaceChildren, FrozenCounts {
  /** Address of the sector or cluster. */
  readonly target: string;
  readonly agents: {
    readonly total: number;
    readonly active: number;
    readonly quarantined: number;
  };
  readonly meanImpedance: number;
  readonly impedance: "normal" | "slightly elevated" | "elevated";
  /** The most common reason for quarantine; null if no agent is quarantined or the reason is unknown. */
  readonly quarantineReason: string | null;
  /** How long ago the last cascade ended, ms; null when there was none. */
  readonly lastCascadeMs: number | null;
  /** Clusters with slow agents, highest count first. */
  readonly notable: readonly { readonly cluster: string; readonly slow: number }[];
  /** The agents that are slow, and slower than they usually are; slowest first. */
  readonly slow: readonly { readonly address: string; readonly impedance: number }[];
  /** Agents with overdue delegated tasks, and the age of the oldest task, ms. */
  readonly overdue: readonly { readonly address: string; readonly sinceMs: number }[];
  /** Freezes, breakers and routes that keep work from the target or a part of it, each with a command that helps. */
  readonly barriers: readonly Barrier[];
  /** Its named agents, devices and services that need attention; absent if there are none. */
  readonly concerns?: readonly Concern[];
  readonly recommendation: string | null;
}

/** Builds the report, with the counts of the place's children if given. Reads shared memory only. */
export function placeReport(
  mesh: Mesh,
  target: string,
  ofChildren: PlaceChildren = {},
): PlaceReport {
  const summaries = clustersOf(mesh, target);
  const sum = (count: (of: ClusterSummary) => number): number =>
    summaries.reduce((total, summary) => total + count(summary), 0);
  const total = sum(({ agentCount }) => agentCount);
  const meanImpedance =
    total === 0 ? 0 : sum(({ agentCount, meanImpedance: mean }) => agentCount * mean) / total;
  const slow = mesh
    // Active agents only: quarantined and offline ones get no traffic and are reported separately.
    .agents({ within: target, state: "active", slow: true, limit: total })
    .filter(isUnusuallySlow)
    .slice(0, MAX_SLOW);
  const notable = byFrequency(slow.map(({ clusterId }) => clusterId)).map(([cluster, count]) => ({
    cluster,
    slow: count,
  }));
  const quarantined = mesh.agents({ within: target, state: "quarantined", limit: total });
  const overdue = overdueIn(mesh, target);
  // A summary is as old as its last heartbeat.
  const inQuarantine = quarantined.length;
  return {
    target,
    agents: { total, active: sum(({ activeCount }) => activeCount), quarantined: inQuarantine },
    ...frozenCountsOf(mesh, target),
    meanImpedance,
    impedance: gradeOf(meanImpedance, mesh.stats().globalMeanImpedance),
    quarantineReason: reasonOf(mesh, quarantined),
    lastCascadeMs: mesh.live.sinceCascadeMs(mesh.select(target)) ?? null,
    notable,
    slow: slow.map(({ agentId, impedanceScore }) => ({
      address: agentId,
      impedance: impedanceScore,
    })),
    overdue,
    barriers: barriersOf(mesh, target),
    recommendation: recommend(
      { notable, overdue, target },
      inQuarantine + (ofChildren.children?.quarantined ?? 0),
    ),
    ...ofChildren,
  };
}

/** Adds concerns to a report. They are about single agents, so their recommendation replaces that for a cluster. */
export function withConcerns(report: PlaceReport, concerns: Concerns): PlaceReport {
  return {
    ...report,
    ...(concerns.length > 0 && { concerns, recommendation: recommendationFor(concerns) }),
    ...silenceAmong(report, concerns),
  };
}

function clustersOf(mesh: Mesh, target: string): readonly ClusterSummary[] {
  const [sector] = withoutTreeName(mesh.topology, target).split("/");
  const all = mesh.clusters(sector);
  const found = target === sector ? all : all.filter(({ clusterId }) => clusterId === target);
  // A sector has no clusters while none of its named agents is active, or none of its places has a member.
  const mayBeEmpty = (mesh.named ?? mesh.topology.tree?.members) !== undefined;
  if (found.length > 0 || (target === sector && mayBeEmpty)) return found;
  throw new MeshError(
    "MESH_UNKNOWN_ACTOR",
    `status: target: ${sector} has ${all.length} clusters, got ${target}`,
  );
}

/** The oldest task of each agent, the oldest first. */
function overdueIn(mesh: Mesh, target: string): PlaceReport["overdue"] {
  const oldest = new Map<string, number>();
  for (const { agent, overdue, sinceMs } of mesh.tasks.list())
    if (overdue && isAtOrBelow(mesh.topology, agent, target) && !oldest.has(agent))
      oldest.set(agent, sinceMs);
  return [...oldest]
    .map(([address, sinceMs]) => ({ address, sinceMs }))
    .sort((a, b) => b.sinceMs - a.sinceMs)
    .slice(0, MAX_SLOW);
}

/** The distinct values with their counts, the most frequent first. */
export function byFrequency(values: readonly string[]): [value: string, count: number][] {
  const counts = new Map<string, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1]);
}

function gradeOf(mean: number, meshMean: number): PlaceReport["impedance"] {
  if (meshMean <= 0 || mean <= meshMean * SLIGHTLY) return "normal";
  return mean <= meshMean * ELEVATED ? "slightly elevated" : "elevated";
}

/** The most common quarantine reason in the retained incidents. */
function reasonOf(mesh: Mesh, quarantined: readonly AgentImpedance[]): string | null {
  if (quarantined.length === 0) return null;
  const subjects = new Set(quarantined.map(({ agentId }) => agentId));
  const reasons = mesh
    .incidents()
    .filter(({ subject, decision }) => decision === "quarantine" && subjects.has(subject))
    .map(({ error }) => plainReason(error));
  return byFrequency(reasons)[0]?.[0] ?? null;
}

/** `CONTEXT_DIVERGENCE: expected …` → `context divergence`. */
function plainReason(error: string): string {
  const [head] = error.replace(/^(?:\w*Error|MeshError): /, "").split(/[:\n]/);
  return head.trim().slice(0, 60).toLowerCase().replaceAll("_", " ");
}

function recommend(
  { notable, overdue, target }: Pick<PlaceReport, "notable" | "overdue" | "target">,
  quarantined: number,
): string | null {
  if (notable.length > 0)
    return `Investigate slow agents in cluster ${shortOf(notable[0].cluster)}.`;
  if (overdue.length > 0)
    return `Investigate overdue tasks in cluster ${shortOf(clusterOfAgent(overdue[0].address))}.`;
  return quarantined > 0 ? `Heal ${target}: agents are in quarantine.` : null;
}

/** `sector-7/cluster-4/agent-12` → `sector-7/cluster-4`. */
function clusterOfAgent(address: string): string {
  return address.slice(0, address.lastIndexOf("/"));
}

/** `sector-7/cluster-4` → `7-4`. */
function shortOf(cluster: string): string {
  return cluster.replace(/^sector-(\d+)\/cluster-(\d+)$/, "$1-$2");
}

/** `sector-7` → `Sector 7`, `sector-7/cluster-4` → `Cluster 7-4`. */
function titleOf(target: string): string {
  return target.includes("/") || !target.startsWith("sector-")
    ? `Cluster ${shortOf(target)}`
    : `Sector ${target.slice("sector-".length)}`;
}

/** The agents to investigate first, with reasons: at most `most` slow or overdue agents of the most notable cluster. */
export function suspectsOf(
  { notable, slow, overdue }: PlaceReport,
  most: number,
): readonly { readonly address: string; readonly reason: string }[] {
  const [worst] = overdue;
  const cluster = notable[0]?.cluster ?? (worst && clusterOfAgent(worst.address));
  const suspects = new Map<string, string>();
  for (const { address, impedance } of slow)
    suspects.set(address, `impedance ${Math.round(Math.max(impedance, SLOW_SCORE))}ms`);
  for (const { address, sinceMs } of overdue)
    if (!suspects.has(address)) suspects.set(address, `a task for ${formatDuration(sinceMs)}`);
  return [...suspects]
    .filter(([address]) => cluster !== undefined && address.startsWith(`${cluster}/`))
    .slice(0, most)
    .map(([address, reason]) => ({ address, reason }));
}

function quarantineLine(report: PlaceReport, style: Style): string {
  const { agents, children, quarantineReason, silent } = report;
  const reason = quarantineReason === null ? "" : ` (${quarantineReason})`;
  const counts = quarantinedInWords({ agents, ...(children && { children }) });
  if (counts !== "") return `- ${style.yellow(counts)} in quarantine${reason}`;
  return silent === undefined ? "- No agents in quarantine" : "- Agents in quarantine: unknown";
}

/** Renders the report as a short bulleted summary. */
export function renderPlace(report: PlaceReport, style: Style): string {
  const { agents, notable, overdue, barriers } = report;
  const { running = agents.active, frozen } = report.upAgents ?? {};
  const level = report.impedance === "normal" ? "" : ` (${style.yellow(report.impedance)})`;
  const cascade =
    report.lastCascadeMs === null ? "never" : `${formatDuration(report.lastCascadeMs)} ago`;
  const lines = [
    `${titleOf(report.target)} Status:`,
    `- ${formatNumber(running)}/${formatNumber(agents.total)} agents active`,
    ...(frozen === undefined ? [] : [`- ${style.yellow(formatNumber(frozen))} frozen (thaw)`]),
    ...childLines(report, style).map((line) => `- ${line}`),
    `- Mean impedance: ${formatNumber(report.meanImpedance)}ms${level}`,
    quarantineLine(report, style),
    `- Last successful cascade: ${cascade}`,
    ...notable
      .slice(0, 3)
      .map(
        ({ cluster, slow }) =>
          `- Notable: Cluster ${shortOf(cluster)} has ${formatCount(slow, "agent")} with impedance > ${SLOW_SCORE}ms`,
      ),
  ];
  if (overdue.length > 0) {
    const longest = formatDuration(overdue[0].sinceMs);
    lines.push(
      `- Overdue: ${formatCount(overdue.length, "agent")} with delegated tasks, for up to ${longest}`,
    );
  }
  lines.push(...concernLines(report.concerns ?? [], style));
  lines.push(...barrierLines(barriers, style));
  const isWhole = agents.active === agents.total && !report.upChildren && !report.silent;
  if (report.recommendation !== null) lines.push(`Recommendation: ${report.recommendation}`);
  else if (isWhole && barriers.length === 0) lines.push(styleState("healthy", style));
  return renderSilence(lines.join("\n"), report, style);
}
