/** What `inspect` shows of one address. */

import { formatError } from "../../base/api/actor/error-details.ts";
import type { Inspection } from "../../base/api/mesh/inspection-api.ts";
import type { Children, SupervisionPolicy } from "../../base/api/mesh/supervision.ts";
import type { Frozen } from "../../base/api/services/freeze-api.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import type { LeadReport } from "../../base/api/services/roles-api.ts";
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatMoment,
  formatMs,
  formatNumber,
  formatRatio,
} from "../terminal/format.ts";
import { typedAddress } from "../terminal/names.ts";
import { shownLatency, shownProcessing, shownState, stateOf } from "../terminal/row.ts";
import { type Style, styleState } from "../terminal/style.ts";
import { type Fact, facts } from "../terminal/table.ts";
import { escapeControls, escapeLines } from "../terminal/text-width.ts";
import { type FrozenCounts, frozenLine } from "./barriers.ts";
import { restartsInWords } from "./restart-counts.ts";

/** `inspect` as JSON prints it. */
export interface InspectionReport extends Inspection, FrozenCounts {
  /** The freezes that pause the agent; absent if there are none. */
  readonly frozen?: readonly Frozen[];
}

/** An inspection as a page of facts. */
export function renderInspection(found: InspectionReport, style: Style): string {
  if (found.isVacant)
    return facts(
      [
        ["address", style.bold(found.address)],
        ["state", "vacant"],
      ],
      style,
    );
  const row = found.impedance;
  // Leads and coordinators are internal: they have no registry row, only a summary of their agents.
  const hasRow = found.kind === "agent" || found.kind === "spawned";
  const kind =
    found.named?.kind ??
    (hasRow && !row.isUnclassified ? `${found.kind}, ${row.agentClass}` : found.kind);
  // The newest error that was thrown, with its stack and causes.
  const exception = found.incidents.find((each) => each.exception !== undefined)?.exception;
  const pairs: Fact[] = [
    ["address", style.bold(found.address)],
    ["kind", `${kind}, on ${found.worker}`],
    ["frozen", found.frozen?.map(frozenLine).join("\n")],
    ...(hasRow && found.named?.active !== false ? rowFacts(found, style) : []),
    ...storedFacts(found),
    ...summaryFacts(found),
    ["policy", found.policy && policyOf(found.policy)],
    ["children", found.children && childLines(found.children, style)],
    ["isStored" in found.state ? "stored state" : "own state", ownState(found, style)],
    ...detailFacts(found),
    ["incidents", incidentLines(found.incidents, style)],
    ["last error", exception ? escapeLines(formatError(exception)) : lastErrorOf(found)],
  ];
  return facts(pairs, style);
}

function lastErrorOf({ health }: Inspection): string | undefined {
  const error = health?.lastError;
  return error && `${formatMoment(error.atMs)} ${escapeControls(error.message)}`;
}

function storedFacts({ named }: Inspection): Fact[] {
  if (named?.stored === undefined) return [];
  const { version, revision, stateBytes, dueMs } = named.stored;
  const pairs: Fact[] = [
    [
      "stored",
      `version ${version}, revision ${formatNumber(revision)}, ${formatBytes(stateBytes)}`,
    ],
    ["next scheduled call", dueMs === undefined ? "none" : new Date(dueMs).toISOString()],
  ];
  return named.active ? pairs : [["state", "unloaded; its next call activates it"], ...pairs];
}

/** A named agent's steps, progress, index fields, schedule and tables. */
function detailFacts({ named }: Inspection): Fact[] {
  const { steps = [], fields = {}, schedule = [], tables = [], progress } = named ?? {};
  const fact = (label: string, lines: readonly string[]): Fact => [
    escapeControls(label),
    lines.length > 0 &&
      lines.map((line) => escapeControls(line.replaceAll(/\n */g, " "))).join("\n"),
  ];
  return [
    fact(
      "current step",
      steps.map(({ name, action, attempt }) => `${name} of ${action}, attempt ${attempt}`),
    ),
    fact("progress", progress === undefined ? [] : [progress]),
    fact(
      "index",
      Object.entries(fields).map(([name, value]) => `${name} = ${JSON.stringify(value)}`),
    ),
    fact(
      "schedule",
      schedule.map(({ dueMs, action, args }) => `${new Date(dueMs).toJSON()} ${action} ${args}`),
    ),
    ...tables.map(({ name, rows, hasMore }) =>
      fact(`table ${name}`, [
        ...rows.map(([key, value]) => `${key}: ${value}`),
        ...(hasMore ? ["and rows with lower keys"] : []),
      ]),
    ),
  ];
}

/** Failures and what was decided, newest first, each with the message that was being handled. */
function incidentLines(incidents: readonly Incident[], style: Style): string {
  if (incidents.length === 0) return "none";
  return incidents
    .map((incident) => {
      const after = incident.delayMs > 0 ? ` after ${formatDuration(incident.delayMs)}` : "";
      const decision = style.yellow(`${incident.decision}${after}`);
      const kind = incident.class === undefined ? "" : `${incident.class}: `;
      const more = incident.escalated === true ? style.red(", escalated") : "";
      const what = `${kind}${escapeControls(incident.error.split("\n")[0])}`;
      const { subject, parents, message } = incident;
      const who = parents?.length ? `${subject} of ${parents.at(-1)}` : subject;
      const line = `${formatMoment(incident.atMs)} ${escapeControls(who)}: ${what} → ${decision}${more}`;
      if (message === undefined) return line;
      return `${line}\n  message: ${escapeControls(message.replaceAll(/\n */g, " "))}`;
    })
    .join("\n");
}

function policyOf({
  strategy,
  restart,
  intensity,
  backoff,
  whenExceeded,
}: SupervisionPolicy): string {
  const limit = `${formatCount(intensity.maxRestarts, "restart")} in ${formatDuration(intensity.withinMs)}`;
  const delays = `${formatDuration(backoff.firstMs)} to ${formatDuration(backoff.maxMs)}`;
  return `${strategy}, ${restart}, at most ${limit}, then ${whenExceeded}; back-off ${delays}`;
}

function childLines({ count, listed }: Children, style: Style): string {
  const lines = listed.map(
    (child) => `${child.address} ${styleState(child.state, style)}, ${restartsInWords(child)}`,
  );
  if (count > listed.length) lines.push(`and ${formatNumber(count - listed.length)} more`);
  return lines.join("\n");
}

function rowFacts(found: InspectionReport, style: Style): Fact[] {
  const row = found.impedance;
  const { downReason, stateSinceMs, probeStatus } = found.health ?? {};
  return [
    ["state", shownState(stateOf(row), found.frozen !== undefined, style)],
    ["down", downReason && `${downReason} since ${formatMoment(stateSinceMs)}`],
    ["probe status", probeStatus?.toString()],
    ["current message", currentOf(found, style)],
    ["waits on", found.current?.waitsOn.join(" → ") || "nothing"],
    ["queue", `${formatCount(found.queue.depth, "message")}, ${formatBytes(found.queue.bytes)}`],
    [
      "stash",
      found.queue.stashed === undefined ? undefined : formatCount(found.queue.stashed, "message"),
    ],
    ["handled", `${formatNumber(found.handled)}, ${formatNumber(found.failed)} failed`],
    ["restarts", `${formatNumber(found.restarts)}, incarnation ${formatNumber(found.generation)}`],
    ["impedance", `${formatNumber(row.impedanceScore)} of 1,000`],
    ["latency", shownLatency(row)],
    ["processing", shownProcessing(row)],
    ["reliability", formatRatio(row.reliabilityScore)],
    ["drift", formatRatio(row.driftCoefficient)],
    ["clock", found.clock && clockOf(found.clock)],
    ["last heartbeat", row.lastHeartbeat ?? "never"],
    ["context hash", row.currentContextHash || "none"],
    ["capabilities", row.capabilities.join(", ") || "none"],
  ];
}

function clockOf({ offsetMs, boundMs, driftPpm }: NonNullable<Inspection["clock"]>): string {
  const offset = `${formatMs(Math.abs(offsetMs))} ${offsetMs < 0 ? "behind" : "ahead"}`;
  return `${offset} ± ${formatMs(boundMs)}, drifting ${Math.round(driftPpm)} ppm`;
}

function currentOf({ current }: Inspection, style: Style): string {
  if (current === undefined) return "none";
  const how = current.suspended ? ", suspended in await" : "";
  return style.yellow(`number ${current.sequence}, for ${formatDuration(current.sinceMs)}${how}`);
}

function summaryFacts({ cluster, sector, lead, coordinator, upAgents }: InspectionReport): Fact[] {
  const activeOf = (up: number, total: number): string => {
    const frozen = upAgents === undefined ? "" : `, ${formatNumber(upAgents.frozen)} frozen`;
    return `${formatNumber(upAgents?.running ?? up)}/${formatNumber(total)} active${frozen}`;
  };
  const pairs: Fact[] = [["lead", lead && leadOf(lead)]];
  if (coordinator !== undefined) {
    const { heldBy, term, home, backup } = coordinator;
    const stands = heldBy === home ? `backup ${backup}` : `as backup of ${home}`;
    pairs.push(["coordinator", `held by ${heldBy}, term ${formatNumber(term)}, ${stands}`]);
  }
  if (cluster !== undefined) {
    const active = activeOf(cluster.activeCount, cluster.agentCount);
    const weak = `${formatNumber(cluster.degradedCount)} slow, ${formatNumber(cluster.unstableCount)} unstable`;
    const [mean, p95] = [cluster.meanImpedance, cluster.p95Impedance].map(formatNumber);
    pairs.push(
      ["cluster", `${active}, ${weak}`],
      ["its impedance", `mean ${mean}, p95 ${p95}`],
      ["slowest", cluster.slowestAgent ?? "not known yet"],
      ["fastest", cluster.fastestAgent ?? "not known yet"],
    );
  }
  if (sector !== undefined) {
    const active = activeOf(sector.activeAgents, sector.totalAgents);
    pairs.push(
      ["sector", `${active}, mean impedance ${formatNumber(sector.meanImpedance)}`],
      ["healthiest", sector.healthiestCluster ?? "not known yet"],
      ["least healthy", sector.sickestCluster ?? "not known yet"],
    );
  }
  return pairs;
}

function leadOf({ heldBy, term, adoptedBy, caresFor }: LeadReport): string {
  const adopted = adoptedBy === undefined ? "" : `; failed, adopted by ${adoptedBy}`;
  const guests = caresFor.length === 0 ? "" : `; also leads ${caresFor.join(", ")}`;
  return `held by ${heldBy ?? "no agent"}, term ${formatNumber(term)}${adopted}${guests}`;
}

/** How a printed state marks what it leaves out: `[Object]`, `... 5 more items`, or `…` at its end. */
const CUT = /\[[A-Z]\w*(?:: null prototype)?\]|\.\.\. \d+ more|…$/;

function ownState({ state, address }: Inspection, style: Style): string {
  if (!("value" in state)) return style.red(`unavailable: ${escapeControls(state.unavailable)}`);
  const text = escapeLines(state.value, "");
  // `browse` opens only the state of a running agent.
  if (state.isStored || !CUT.test(state.value)) return text;
  return `${text}\n${style.yellow(`parts are cut; to open them: browse ${typedAddress(address)} --path KEY --path KEY`)}`;
}
