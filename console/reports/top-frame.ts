/** One frame of `top`: mesh and worker activity, and the top rows by a column. */

import { setTimeout as sleep } from "node:timers/promises";
import type { AgentFilter } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { WorkerStatus } from "../../base/api/mesh/status-api.ts";
import type { RankedAgent } from "../../base/api/named/named-agents.ts";
import { SHORTEST_RATE_MS } from "../../base/coordination/primitives/count-rates.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { workersOf } from "../command/blast-radius.ts";
import { formatBytes, formatDuration, formatNumber, formatShare } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import { type AgentRow, agentColumns, delayOf } from "../terminal/row.ts";
import { type Style, styleState } from "../terminal/style.ts";
import { type Columns, tableOf } from "../terminal/table.ts";
import { frozenCountsOf } from "./barriers.ts";
import { ownRestarts, type RestartCounts } from "./restart-counts.ts";
import { renderSilence, type Silence, silenceOfListing } from "./silent-nodes.ts";
import { type StatusDocument, statusDocument } from "./status.ts";
import { GROUP_SORTS, type GroupRow, groupColumns, groupRows } from "./top-groups.ts";

/** What `top` lists. */
export const TOP_LISTS = ["agent", "cluster", "sector"] as const;

/** What `top` lists: single agents, or totals per cluster or sector. */
export type TopList = (typeof TOP_LISTS)[number];

const AGENT_SORTS = [
  "total",
  "impedance",
  "latency",
  "processing",
  "queue",
  "reliability",
  "drift",
  "cpu",
] as const;

type AgentSort = (typeof AGENT_SORTS)[number];

/** These list named agents, with other columns. */
const NAMED_SORTS = ["calls", "size"] as const;

/** A column that something can be sorted by. */
export type TopSort =
  AgentSort | "restarts" | (typeof NAMED_SORTS)[number] | (typeof GROUP_SORTS)[number];

/** All columns of all lists. */
export const TOP_SORTS: readonly TopSort[] = [...new Set([...sortsOf("agent"), ...GROUP_SORTS])];

/** The sort columns of a list, default first. */
export function sortsOf(per: TopList): readonly TopSort[] {
  return per === "agent" ? [...AGENT_SORTS, "restarts", ...NAMED_SORTS] : GROUP_SORTS;
}

/** Options of a frame. */
export interface TopArguments {
  readonly per?: TopList | undefined;
  /** Falls back to total delay if the list has no such column. */
  readonly sort?: TopSort | undefined;
  readonly within?: string | undefined;
  readonly limit?: number | undefined;
}

/** The data of one frame. */
export interface TopFrame extends Silence {
  readonly status: StatusDocument;
  readonly per: TopList;
  readonly sort: TopSort;
  readonly within: string | undefined;
  /** Only one of `agents` and `groups` is filled, depending on `per`. */
  readonly agents: readonly (AgentRow & RestartCounts)[];
  readonly groups: readonly GroupRow[];
  /** In place of `agents`, if the sort is by calls or size. */
  readonly named?: readonly RankedAgent[];
}

/** The worst agent first, whatever the column. */
const RANK: Readonly<Record<AgentSort, (row: AgentRow) => number>> = {
  total: delayOf,
  impedance: (row) => row.impedanceScore,
  latency: (row) => row.currentLatencyMs,
  processing: (row) => row.currentProcessingMs,
  queue: (row) => row.currentQueueDepth,
  reliability: (row) => -row.reliabilityScore,
  drift: (row) => row.driftCoefficient,
  cpu: (row) => row.processorMs ?? 0,
};

/** Reads a frame from shared memory. */
export function topFrame(mesh: Mesh, args: TopArguments): TopFrame {
  const { per = "agent", within, limit = 20 } = args;
  const status = statusOf(mesh);
  if (per === "agent") {
    const sort = sortIn(AGENT_SORTS, args.sort);
    const agents = topRows(mesh.agents(filterOf(mesh, sort, within, limit)), sort, limit);
    return { status, per, sort, within, agents, groups: [] };
  }
  const sort = sortIn(GROUP_SORTS, args.sort);
  const groups = groupRows(mesh, per, sort, within, limit);
  return { status, per, sort, within, agents: [], groups };
}

/** The frame of named agents by calls or size; undefined for another sort. Rejects as `ranking` does. */
export function namedFrame(
  mesh: Mesh,
  { per = "agent", sort, within, limit }: TopArguments,
): Promise<TopFrame> | undefined {
  const by = NAMED_SORTS.find((each) => each === sort);
  if (by === undefined || per !== "agent") return undefined;
  const ranking = mesh.named?.ranking({ by, kind: within?.replace(/:\*$/, ""), limit });
  return Promise.resolve(ranking ?? []).then((named) => ({
    status: statusOf(mesh),
    per,
    sort: by,
    within,
    agents: [],
    groups: [],
    named,
  }));
}

/**
 * The frame of the agents that have restarted, or of those with a name; undefined for any other. Only an agent's own node has
 * its restarts and its children, and the name of a named agent.
 */
export function listedFrame(
  mesh: Mesh,
  { per = "agent", sort: wanted, within, limit = 20 }: TopArguments,
): Promise<TopFrame> | undefined {
  if (per !== "agent" || (wanted !== "restarts" && within === undefined)) return undefined;
  const sort = wanted === "restarts" ? wanted : sortIn(AGENT_SORTS, wanted);
  const filter =
    sort === "restarts"
      ? { ...defined({ within }), restarts: true, limit }
      : filterOf(mesh, sort, within, limit);
  return mesh.listAgents(filter).then((rows) => ({
    status: statusOf(mesh),
    per,
    sort,
    within,
    agents: sort === "restarts" ? rows : topRows(rows, sort, limit),
    groups: [],
    ...silenceOfListing(mesh, rows),
  }));
}

function statusOf(mesh: Mesh): StatusDocument {
  return { ...statusDocument(mesh.status()), ...frozenCountsOf(mesh) };
}

/** Like {@link topFrame}, for one-off callers. Samples twice if needed, because rates require two readings. */
export async function measuredFrame(mesh: Mesh, args: TopArguments): Promise<TopFrame> {
  const frame = topFrame(mesh, args);
  const { groups } = frame;
  // Groups on other nodes never have a rate, so one known rate is enough.
  if (groups.length === 0 || groups.some((row) => row.handledPerS !== null)) return frame;
  await sleep(SHORTEST_RATE_MS + 50);
  return topFrame(mesh, args);
}

function sortIn<Sort extends TopSort>(sorts: readonly Sort[], wanted: TopSort | undefined): Sort {
  return sorts.find((sort) => sort === wanted) ?? sorts[0];
}

/** The mesh sorts by total delay itself. For other columns, all rows are read on the main thread, which does not block agents. */
function filterOf(
  mesh: Mesh,
  sort: AgentSort,
  within: string | undefined,
  limit: number,
): AgentFilter {
  const place = { ...defined({ within }), children: true };
  return sort === "total"
    ? { ...place, slow: true, limit }
    : { ...place, limit: mesh.topology.rows };
}

function topRows(rows: readonly AgentRow[], sort: AgentSort, limit: number): readonly AgentRow[] {
  if (sort === "total") return rows;
  return rows.toSorted((one, other) => RANK[sort](other) - RANK[sort](one)).slice(0, limit);
}

/** Renders a frame. */
export function renderFrame(frame: TopFrame, style: Style): string {
  const { per } = frame;
  const { workerDetails, nodes } = frame.status;
  const list = <Row>(rows: readonly Row[], columns: Columns<Row>): string => {
    const marked = Object.entries(columns).map(([heading, cell]) => [
      heading.toLowerCase().startsWith(frame.sort) ? `${heading}▼` : heading,
      cell,
    ]);
    return tableOf(rows, `no ${per} matches`, style, Object.fromEntries(marked));
  };
  const page = [
    ...summaryLines(frame, style),
    "",
    ...workersOf(workerDetails, nodes).map((worker) => workerLine(worker, style)),
    "",
    frame.named !== undefined
      ? list(frame.named, namedColumns(frame.sort))
      : per === "agent"
        ? list(frame.agents, columnsFor(frame.sort, style))
        : list(frame.groups, groupColumns(per, style)),
  ].join("\n");
  return renderSilence(page, frame, style);
}

function columnsFor(sort: TopSort, style: Style): Columns<TopFrame["agents"][number]> {
  if (sort === "restarts") return withRestartsColumn(agentColumns(style));
  if (sort !== "cpu") return agentColumns(style);
  const { AGENT, ...others } = agentColumns(style);
  return { AGENT, CPU: { right: ({ processorMs = 0 }) => formatDuration(processorMs) }, ...others };
}

/** The columns with the restarts of an agent and of its children after its address, where a narrow terminal still shows them. */
export function withRestartsColumn<Row extends AgentRow>({
  AGENT,
  ...others
}: Columns<Row>): Columns<Row & RestartCounts> {
  return {
    AGENT,
    RESTARTS: { right: (row) => formatNumber(ownRestarts(row)) },
    "OF CHILDREN": { right: ({ childRestarts = 0 }) => formatNumber(childRestarts) },
    ...others,
  };
}

function namedColumns(sort: TopSort): Columns<RankedAgent> {
  return {
    AGENT: ({ name }) => shownAddress(name),
    CALLS: { right: ({ calls }) => formatNumber(calls) },
    ERRORS: { right: ({ errors }) => formatNumber(errors) },
    ...(sort === "size" && { SIZE: { right: ({ bytes = 0 }: RankedAgent) => formatBytes(bytes) } }),
  };
}

function summaryLines({ status, within }: TopFrame, style: Style): string[] {
  const { agents, messages, restarts } = status;
  const { running = agents.active, frozen } = status.upAgents ?? {};
  const share = formatShare(running, agents.total);
  const where = within === undefined ? "" : `, showing ${shownAddress(within)}`;
  return [
    `${style.bold("MESH-30K")} ${styleState(status.mode, style)}, up ${formatDuration(status.uptimeMs)}${where}`,
    `agents ${formatNumber(running)} / ${formatNumber(agents.total)} active (${share}), ` +
      (frozen === undefined ? "" : `${formatNumber(frozen)} frozen, `) +
      `${formatNumber(agents.degraded)} degraded, ${formatNumber(agents.offline)} offline, ` +
      `${formatNumber(agents.quarantined)} quarantined`,
    `impedance mean ${formatNumber(status.meanImpedance)}, p95 ${formatNumber(status.p95Impedance)}; ` +
      `heartbeats ${formatNumber(status.heartbeats)}; restarts ${formatNumber(restarts.agents)} agents, ` +
      `${formatNumber(restarts.workers)} workers`,
    `messages ${formatNumber(messages.accepted)} accepted, ${formatNumber(messages.handled)} handled, ` +
      `${formatNumber(messages.inFlight)} in flight, ${formatNumber(messages.deadLettered)} dead letters, ` +
      `${formatNumber(status.lost)} lost`,
  ];
}

function workerLine(worker: WorkerStatus, style: Style): string {
  const name = `${worker.name.padEnd(9)} `;
  const state = styleState(worker.state, style) + " ".repeat(Math.max(0, 11 - worker.state.length));
  const counts =
    `${formatNumber(worker.agents)} agents, ${formatNumber(worker.turns)} turns, ` +
    `${formatNumber(worker.restarts)} restarts`;
  const { current } = worker;
  const doing =
    current === undefined
      ? ""
      : `, ${shownAddress(current.address)} for ${formatDuration(current.sinceMs)}`;
  const heap = worker.heapBytes === undefined ? "" : `, heap ${formatBytes(worker.heapBytes)}`;
  return `${name}${state}${counts}${heap}${doing}`;
}
