/** The current status of a mesh, as a text box and as a JSON document. */

import type { MeshStatus, WorkerStatus } from "../../base/api/mesh/status-api.ts";
import { modeOf, type OperatingMode } from "../../base/coordination/safeguards/operating-mode.ts";
import { box } from "../terminal/box.ts";
import {
  formatDuration,
  formatMoment,
  formatNumber,
  formatShare,
  present,
  shortened,
} from "../terminal/format.ts";
import { type Style, styleState } from "../terminal/style.ts";
import type { FrozenCounts } from "./barriers.ts";
import { childLines, type FrozenChildren } from "./child-counts.ts";
import { type Concern, concernLines, recommendationFor } from "./concerns.ts";
import { eventCountLine, eventDetailLines } from "./event-backlog.ts";
import { type KindTable, kindLines } from "./kind-counts.ts";
import { describeT, type WaitingOperations } from "./open-operations.ts";
import { describeIncompatible, describeOutage, describeSilence } from "./silent-nodes.ts";

/** The status as `status --json` and the end of `start --json` print it. */
export interface StatusDocument
  extends Omit<MeshStatus, "workers" | "lastCascadeMs">,
    FrozenCounts,
    FrozenChildren {
  readonly mode: OperatingMode;
  readonly conflictsLastHour: number;
  /** How long ago the last cascade ended, ms; null when there was none. */
  readonly lastCascadeMs: number | null;
  /** Number of workers; `workerDetails` lists them. */
  readonly workers: number;
  readonly workerDetails: readonly WorkerStatus[];
  /** Named agents by kind; absent without kinds. */
  readonly kinds?: KindTable;
  /** The named agents, devices and services that need attention, and what to do; absent if there are none. */
  readonly concerns?: readonly Concern[];
  readonly recommendation?: string | null;
  /** Absent if no operation waits for its T. */
  readonly waitingOperations?: WaitingOperations;
}

/** Builds the status document, with defaults for fields that the mesh has not reported. */
export function statusDocument(
  status: MeshStatus,
  kinds?: KindTable,
  concerns: readonly Concern[] = [],
): StatusDocument {
  const { agents, sectors, workers, ...rest } = status;
  return {
    agents,
    sectors,
    ...rest,
    mode: status.mode ?? modeOf(agents.active, agents.total),
    // Without an hourly count, use the total since the start, which can only overestimate.
    conflictsLastHour: status.conflictsLastHour ?? status.messages.conflicts ?? 0,
    lastCascadeMs: status.lastCascadeMs ?? null,
    workers: workers.length,
    workerDetails: workers,
    ...(kinds !== undefined && { kinds }),
    ...(concerns.length > 0 && { concerns, recommendation: recommendationFor(concerns) }),
  };
}

/** No line while there are no tasks. */
function taskLine({ tasks }: StatusDocument): string[] {
  if (tasks === undefined || tasks.waiting + tasks.running === 0) return [];
  return [`Tasks: ${formatNumber(tasks.waiting)} waiting, ${formatNumber(tasks.running)} running`];
}

/** No lines while no operation waits. */
function waitingLines({ waitingOperations: waiting }: StatusDocument): string[] {
  if (waiting === undefined) return [];
  const next = `${shortened(waiting.next.id, SHOWN_ID)} at ${describeT(waiting.next)}`;
  return [`Waiting operations: ${formatNumber(waiting.count)}`, `Next: ${next}`];
}

/** Maximum characters of an operation's id, so that the box fits a terminal. */
const SHOWN_ID = 24;
/** Maximum frozen parts that the box names. */
const SHOWN_FREEZES = 5;

/** Renders the status box. */
export function renderStatus(status: StatusDocument, style: Style): string {
  const { agents, sectors, overflow, stalled, journal, droppedLogLines = 0 } = status;
  const overflowColour = overflow?.isFull === true ? style.red : style.yellow;
  const { running = agents.active, frozen: paused } = status.upAgents ?? {};
  const share = formatShare(running, agents.total);
  const active = present([
    `${formatNumber(running)} / ${formatNumber(agents.total)} active (${share})`,
    paused !== undefined && style.yellow(`${formatNumber(paused)} frozen`),
  ]).join(", ");
  const cascade =
    status.lastCascadeMs === null ? "never" : `${formatDuration(status.lastCascadeMs)} ago`;
  const frozen = (status.frozen ?? []).map(
    ({ scope, sinceMs }) => `Frozen: ${style.yellow(scope)} since ${formatMoment(sinceMs)}`,
  );
  const lines = [
    ...frozen.slice(0, SHOWN_FREEZES),
    frozen.length > SHOWN_FREEZES &&
      `Frozen: and ${formatNumber(frozen.length - SHOWN_FREEZES)} more (--json lists all)`,
    `Agents: ${agents.total === 0 ? "none active" : active}`,
    ...childLines(status, style),
    ...kindLines(status.kinds, status.nodes !== undefined),
    `Sectors: ${formatNumber(sectors.healthy)}/${formatNumber(sectors.total)} healthy`,
    `Mean Impedance: ${formatNumber(status.meanImpedance)}ms`,
    `Conflicts (last hour): ${formatNumber(status.conflictsLastHour)}`,
    `Mode: ${styleState(status.mode, style)}`,
    `Last cascade: ${cascade}`,
    ...waitingLines(status),
    ...circuitLine(status, style),
    ...taskLine(status),
    overflow && `Messages in overflow: ${overflowColour(formatNumber(overflow.messages))}`,
    stalled && `Stalled agents: ${style.red(formatNumber(stalled.count))}`,
    eventCountLine(status, style),
    ...trustLine(status, style),
    journal?.state === "failing" && `Journal: ${style.red("cannot be written")}`,
    droppedLogLines > 0 && `Log lines dropped: ${style.yellow(formatNumber(droppedLogLines))}`,
    ...storeLine(status, style),
    ...nodeLines(status, style),
    ...threatLine(status, style),
  ];
  const { concerns = [], recommendation } = status;
  return present([
    box("MESH-30K STATUS", present(lines), style),
    ...eventDetailLines(status, style),
    ...concernLines(concerns, style),
    typeof recommendation === "string" && `Recommendation: ${recommendation}`,
    status.silent && style.red(describeSilence(status.silent)),
  ]).join("\n");
}

/** Empty while all breakers are closed. */
function circuitLine(status: StatusDocument, style: Style): string[] {
  const { openCircuits, isolatedAgents, agents } = status;
  if (openCircuits === undefined) return [];
  const open = Object.entries(openCircuits).filter(([, count]) => count > 0);
  const words = open.map(([level, count]) => `${formatNumber(count)} ${level}`);
  const line = `Circuits not closed: ${style.red(words.join(", "))}`;
  if (isolatedAgents === undefined) return [line];
  const refused = `${formatNumber(isolatedAgents)} agents (${formatShare(isolatedAgents, agents.total)})`;
  return [line, `Refused by breakers: ${style.red(refused)}`];
}

/** Empty for a local conflict log that is writable. */
function storeLine({ store }: StatusDocument, style: Style): string[] {
  if (store === undefined || (store.reachable && store.kind !== "postgres")) return [];
  const { kind, node, waiting, trouble } = store;
  const name = node === undefined ? kind : `${kind}, ${node}`;
  if (trouble === undefined) return [`Store: ${name}`];
  const since = formatMoment(trouble.sinceMs);
  return [
    `Store: ${name}, ${style.red("unreachable")} since ${since}, ${formatNumber(waiting)} entries queued`,
  ];
}

/** Maximum nodes listed by name. */
const SHOWN_NODES = 8;

/** Empty for a single-process mesh. */
function nodeLines({ nodes, sectors }: StatusDocument, style: Style): string[] {
  if (nodes === undefined) return [];
  const { nodes: all, lost, unhosted, connected, copied, outage, incompatible = [] } = nodes;
  const lines = all.slice(0, SHOWN_NODES).map(({ name, here, sectors: own, ...node }) => {
    const way = node.latencyMs === undefined ? "" : `, ${node.latencyMs.toFixed(1)}ms latency`;
    const role = node.orchestrator ? ", orchestrator" : "";
    const leaves = node.state === "draining" ? `, ${style.yellow("leaves")}` : "";
    const silence =
      node.silentMs === undefined
        ? ""
        : `, ${style.red(`has not answered for ${formatDuration(node.silentMs)}`)}`;
    const what = `${formatNumber(own)} sectors${here ? ", here" : way}${role}${leaves}${silence}`;
    return `Node ${name}: ${what}`;
  });
  if (all.length > SHOWN_NODES)
    lines.push(`and ${formatNumber(all.length - SHOWN_NODES)} more nodes`);
  for (const { name, sinceMs, isTakenOver } of lost.slice(-SHOWN_NODES)) {
    const since = `lost since ${formatMoment(sinceMs)}`;
    lines.push(`Node ${name}: ${isTakenOver ? `${since}, taken over` : style.red(since)}`);
  }
  for (const name of incompatible.slice(0, SHOWN_NODES))
    lines.push(style.red(`Node ${describeIncompatible(name)}`));
  if (unhosted > 0)
    lines.push(
      style.red(`No node runs ${formatNumber(unhosted)} of ${formatNumber(sectors.total)} sectors`),
    );
  if (outage) lines.push(style.red(`Outage: ${describeOutage(outage)}`));
  else if (!connected)
    lines.push(
      style.red(
        `No ${nodes.messaging === "postgres" ? "database" : "NATS server"} answers: this node is alone`,
      ),
    );
  else if (copied === false)
    lines.push(style.yellow("Its journal is not replicated to the server yet"));
  return lines;
}

/** Empty while no threat is open. */
function threatLine({ threats }: StatusDocument, style: Style): string[] {
  if (threats === undefined || threats.open === 0) return [];
  const { open, held, weightsLocked, suspended } = threats;
  const what = [
    `${formatNumber(open)} open`,
    ...(held ? ["frozen until lifted"] : []),
    ...(weightsLocked ? ["impedance weights locked"] : []),
    ...(suspended.length > 0 ? [`${formatNumber(suspended.length)} suspended`] : []),
  ];
  return [`Threats: ${style.red(what.join(", "))}`];
}

/** Empty unless a signature check has refused something. */
function trustLine({ trust }: StatusDocument, style: Style): string[] {
  if (trust === undefined) return [];
  const refused = Object.values(trust.refused).reduce((sum, count) => sum + count, 0);
  if (refused === 0) return [];
  const word = style.red(`${formatNumber(refused)} refused`);
  return [`Trust: ${trust.level}, ${formatNumber(trust.verified)} batches verified, ${word}`];
}
