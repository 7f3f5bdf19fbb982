/** Status report of a kind (`service:*`), of a role or group of the tree, or of one agent. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import type { UnreadableStates } from "../../base/api/named/named-agents.ts";
import { isTreeName, isTreeSelection } from "../../base/coordination/topology/address.ts";
import { formatMs, formatNumber } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import { delayOf } from "../terminal/row.ts";
import { type Style, styleState } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { type Barrier, barrierLines, barriersOf, freezeFinder } from "./barriers.ts";
import { childLines, childrenWithin, type PlaceChildren } from "./child-counts.ts";
import { type Concern, concernLines, concernsOf, recommendationFor } from "./concerns.ts";
import { renderSilence, silenceAmong, silenceOfListing } from "./silent-nodes.ts";

const MAX_DOUBTFUL = 5;

/** `status kind:*` and `status kind:key` as JSON prints them. */
export interface NameReport extends PlaceChildren {
  readonly target: string;
  /** The agents that are in memory, on any node. */
  readonly agents: { readonly total: number; readonly active: number; readonly avoided: number };
  /** How many of them are frozen, and so not counted as active. */
  readonly frozen: number;
  /** Enrolled devices that are offline and no longer in memory, so `agents` does not count them. */
  readonly absent: number;
  /** The agents whose calls fail because this node's code cannot read their stored state. Absent if none is known. */
  readonly unreadable?: UnreadableStates;
  /** The agent that is up and takes longest for a message; null if none has been measured. */
  readonly slowest: { readonly address: string; readonly delayMs: number } | null;
  /** The services that count as up although their probes get no 2xx. Absent if there are none. */
  readonly doubtful?: readonly { readonly address: string; readonly probeStatus: number }[];
  readonly concerns: readonly Concern[];
  /** For a name of the tree: what keeps work from its agents. Absent if nothing does. */
  readonly barriers?: readonly Barrier[];
  readonly recommendation: string | null;
}

/** Builds the report. Rejects with InvalidOptionError for an unknown kind, and UnknownActorError for an unknown agent. */
export async function nameReport(mesh: Mesh, target: string): Promise<NameReport> {
  const rows = await mesh.listAgents({ within: target, slow: true, limit: mesh.topology.agents });
  const isKind = target.endsWith(":*");
  const isRemote = mesh.devices?.kinds.has(kindOfName(target)) === true;
  const absent = ((isRemote && (await mesh.named?.absentDevices())) || []).filter((name) =>
    isKind ? kindOfName(name) === kindOfName(target) : name === target,
  ).length;
  const unreadable = await unreadableOf(mesh, target);
  // This rejects unless the agent is only unloaded.
  const mayBeEmpty = isKind || isTreeSelection(mesh.topology, target);
  if (rows.length + absent === 0 && !mayBeEmpty && unreadable === undefined) await mesh.why(target);
  const freezes = freezeFinder(mesh);
  const running = rows.filter((row) => freezes(row).length === 0);
  const up = running.filter(({ downReason }) => downReason === undefined);
  const slowest = up.find(({ isProcessingMeasured }) => isProcessingMeasured);
  const avoided = rows.filter(({ isAvoided }) => isAvoided).length;
  const doubtful = rows.flatMap(({ agentId: address, probeStatus }) =>
    probeStatus === undefined ? [] : { address, probeStatus },
  );
  const concerns = await concernsOf(mesh, target);
  const barriers = isTreeName(mesh.topology, target) ? barriersOf(mesh, target) : [];
  const children = await childrenWithin(mesh, target);
  return {
    target,
    agents: { total: rows.length, active: up.length, avoided },
    ...children,
    frozen: rows.length - running.length,
    absent,
    ...(unreadable && { unreadable }),
    slowest: slowest ? { address: slowest.agentId, delayMs: delayOf(slowest) } : null,
    ...(doubtful.length > 0 && { doubtful }),
    concerns,
    ...(barriers.length > 0 && { barriers }),
    recommendation: recommendationFor(concerns),
    ...silenceAmong(silenceOfListing(mesh, rows), children, concerns),
  };
}

async function unreadableOf(mesh: Mesh, target: string): Promise<UnreadableStates | undefined> {
  const kinds = (await mesh.named?.activity()) ?? [];
  const found = kinds.find(({ name }) => name === kindOfName(target))?.unreadable;
  if (found === undefined || target.endsWith(":*")) return found;
  if (!found.agents.includes(target)) return undefined;
  // The error is that of the first agent.
  const error = found.agents[0] === target ? found.error : "MESH_STATE_UNREADABLE";
  return { agents: [target], error };
}

function doubtfulLines({ doubtful = [] }: NameReport): string[] {
  if (doubtful.length === 0) return [];
  const named = doubtful
    .slice(0, MAX_DOUBTFUL)
    .map(({ address, probeStatus }) => `${shownAddress(address)} (${probeStatus})`);
  const more =
    doubtful.length > MAX_DOUBTFUL
      ? ` and ${formatNumber(doubtful.length - MAX_DOUBTFUL)} more`
      : "";
  return [`- Counted as up without a 2xx (set expect): ${named.join(", ")}${more}`];
}

/** Renders the report as a short bulleted summary. */
export function renderNameReport(report: NameReport, style: Style): string {
  const { target, agents, frozen, absent, unreadable, slowest, concerns, recommendation } = report;
  const title = `${shownAddress(target)} Status:`;
  const none = target.includes(":") ? "No agent is in memory" : "It has no agents";
  if (agents.total + absent === 0 && unreadable === undefined)
    return renderSilence(`${title}\n- ${none}`, report, style);
  const lines = [
    title,
    `- ${formatNumber(agents.active)}/${formatNumber(agents.total)} agents active`,
    ...childLines(report, style).map((line) => `- ${line}`),
  ];
  if (unreadable !== undefined)
    lines.push(
      `- at least ${style.red(formatNumber(unreadable.agents.length))} cannot be loaded: ${escapeControls(unreadable.error)}`,
    );
  if (frozen > 0) lines.push(`- ${style.yellow(formatNumber(frozen))} frozen (thaw)`);
  if (absent > 0)
    lines.push(
      `- ${style.yellow(formatNumber(absent))} more enrolled, and offline for longer than idleMs or since the start (devices)`,
    );
  if (agents.avoided > 0)
    lines.push(`- ${formatNumber(agents.avoided)} routed around (route list)`);
  if (slowest !== null)
    lines.push(`- Slowest: ${shownAddress(slowest.address)}, ${formatMs(slowest.delayMs)}`);
  lines.push(...doubtfulLines(report), ...concernLines(concerns, style));
  lines.push(...barrierLines(report.barriers ?? [], style));
  const isWhole = agents.active === agents.total + absent && agents.avoided === 0 && !report.silent;
  if (recommendation !== null) lines.push(`Recommendation: ${recommendation}`);
  else if (
    isWhole &&
    unreadable === undefined &&
    report.barriers === undefined &&
    report.upChildren === undefined &&
    !report.children?.quarantined
  )
    lines.push(styleState("healthy", style));
  return renderSilence(lines.join("\n"), report, style);
}
