/** Prometheus metrics of a mesh. The finest label is the sector, so cardinality does not grow with the agents. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { Kpi } from "../../coordination/kpis/kpi.ts";
import { splitCamelCase } from "../../coordination/primitives/values.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import type { KindTable } from "./kind-counts.ts";
import { MetricsText } from "./metrics-text.ts";
import { type StatusDocument, statusDocument } from "./status.ts";

/** Per-sector metrics are omitted for a mesh with more sectors than this. */
export const MAX_SECTORS = 1_000;
/** Upper bounds of the arrival error buckets, ms. `Histogram.countsBelow` is exact for these values. */
const ERROR_BOUNDS_MS = [1, 2.5, 5, 10, 25, 50, 100, 200, 400, 800, 1_600, 3_200, 6_400];
const LEVELS = ["cluster", "sector", "global"] as const;
const STATES = ["OPEN", "HALF_OPEN"] as const;
const MODES = ["FULL", "DEGRADED_LIGHT", "DEGRADED_MODERATE", "DEGRADED_SEVERE", "EMERGENCY"];

/** The text of `/metrics`. */
export function metricsOf(mesh: Mesh, kinds: KindTable = {}): string {
  const text = new MetricsText();
  writeStatus(text, mesh);
  writeNodes(text, mesh);
  writeKinds(text, kinds);
  writeWorkers(text, mesh);
  writeSectors(text, mesh);
  writeKpis(text, mesh);
  const { total } = mesh.deadLetters.summary("node");
  text.family(
    "mesh_dead_letters_total",
    "counter",
    "Messages that could not be delivered, by reason.",
    Object.entries(total).map(([reason, count]) => [{ reason }, count]),
  );
  return text.toString();
}

/** Access control metrics: refusals, sessions and audit log entries. */
export function authorizerMetrics(authorizer: Authorizer): string {
  const text = new MetricsText();
  text.family(
    "mesh_operator_refusals_total",
    "counter",
    "Commands, logins and requests that were refused, by reason.",
    [...authorizer.refused].map(([reason, count]) => [{ reason }, count]),
  );
  const sessions = authorizer.logins.sessions.list(authorizer.nowMs()).length;
  text.one("mesh_operator_sessions", "gauge", "Logged-in operators.", sessions);
  text.one("mesh_audit_entries_total", "counter", "Audit log entries.", authorizer.entries);
  const { waiting, dropped } = authorizer.unwritten;
  text.one("mesh_audit_entries_waiting", "gauge", "Audit entries waiting to be written.", waiting);
  text.one(
    "mesh_audit_entries_dropped_total",
    "counter",
    "Audit entries that were dropped.",
    dropped,
  );
  return text.toString();
}

function writeNodes(text: MetricsText, mesh: Mesh): void {
  const { nodes: status } = mesh.status();
  if (status === undefined) return;
  const { outage, connected, nodes, copied, unhosted } = status;
  const silent = nodes.filter(({ silentMs }) => silentMs !== undefined).length;
  text.one("mesh_node_serving", "gauge", "1 while this node can serve.", Number(!outage));
  text.one("mesh_nats_connected", "gauge", "1 while this node reaches NATS.", Number(connected));
  text.one("mesh_nodes_silent", "gauge", "Live nodes that this node does not hear.", silent);
  text.one("mesh_sectors_unhosted", "gauge", "Sectors that no node runs.", unhosted);
  if (copied !== undefined)
    text.one(
      "mesh_journal_copied",
      "gauge",
      "1 while the shared store has this node's journal.",
      Number(copied && !outage),
    );
}

function writeStatus(text: MetricsText, mesh: Mesh): void {
  // Report only this node's counts, because a scraper sums them over all nodes.
  const status = statusDocument(mesh.status("node"));
  const { agents, sectors, messages, restarts } = status;
  const { total, ...states } = agents;
  text.one("mesh_agents_expected", "gauge", "Agents in the mesh.", total);
  text.family(
    "mesh_agents",
    "gauge",
    "Agents by state; degraded ones are active as well.",
    Object.entries(states).map(([state, count]) => [{ state }, count]),
  );
  text.one("mesh_sectors_expected", "gauge", "Sectors in the mesh.", sectors.total);
  text.one("mesh_sectors_healthy", "gauge", "Sectors with over 95 % active.", sectors.healthy);
  text.one("mesh_impedance_mean", "gauge", "Mean impedance, 0 to 1000.", status.meanImpedance);
  text.one("mesh_impedance_p95", "gauge", "p95 of impedance, 0 to 1000.", status.p95Impedance);
  text.one("mesh_heartbeats_total", "counter", "Agent heartbeats.", status.heartbeats);
  const { inFlight, shed, ...counted } = messages;
  text.family(
    "mesh_messages_total",
    "counter",
    "Messages by outcome.",
    Object.entries(counted).map(([what, count]) => [{ what: splitCamelCase(what, "_") }, count]),
  );
  text.family(
    "mesh_messages_shed_total",
    "counter",
    "Messages that were shed under pressure, by priority.",
    (shed ?? []).map((count, priority) => [{ priority: String(priority) }, count]),
  );
  text.one("mesh_messages_in_flight", "gauge", "Messages accepted and not finished.", inFlight);
  const { overflow, stalled } = status;
  text.one(
    "mesh_overflow_messages",
    "gauge",
    "Messages beyond their mailboxes.",
    overflow?.messages ?? 0,
  );
  text.one("mesh_overflow_bytes", "gauge", "Bytes of those messages.", overflow?.bytes ?? 0);
  text.one(
    "mesh_agents_stalled",
    "gauge",
    "Agents whose messages wait without progress.",
    stalled?.count ?? 0,
  );
  text.one("mesh_messages_lost", "gauge", "Messages unaccounted for; should be 0.", status.lost);
  text.one(
    "mesh_conflicts_last_hour",
    "gauge",
    "Conflicts of the last hour.",
    status.conflictsLastHour,
  );
  text.family("mesh_restarts_total", "counter", "Restarts of agents and of workers.", [
    [{ of: "agent" }, restarts.agents],
    [{ of: "worker" }, restarts.workers],
  ]);
  text.family(
    "mesh_mode",
    "gauge",
    "The operating mode: 1 for the current mode.",
    MODES.map((mode) => [{ mode }, mode === status.mode ? 1 : 0]),
  );
  const circuits = mesh.circuits.list();
  text.family(
    "mesh_breakers",
    "gauge",
    "Circuit breakers that are not closed, by level and state.",
    LEVELS.flatMap((level) =>
      STATES.map((state) => {
        const fits = circuits.filter((one) => one.level === level && one.state === state);
        return [{ level, state }, fits.length] as const;
      }),
    ),
  );
  const { trust } = status;
  text.one("mesh_batches_signed_total", "counter", "Batches signed by threads.", trust?.signed);
  text.one("mesh_batches_verified_total", "counter", "Batches verified.", trust?.verified);
  text.family(
    "mesh_refused_total",
    "counter",
    "Batches and messages that were refused, by reason.",
    Object.entries(trust?.refused ?? {}).map(([reason, count]) => [{ reason }, count]),
  );
  writeDisk(text, status);
  writeStore(text, status);
  writeThreats(text, mesh);
  text.one("mesh_up", "gauge", "1 while the mesh runs.", status.state === "running" ? 1 : 0);
  text.one(
    "mesh_frozen_scopes",
    "gauge",
    "Frozen scopes; the whole mesh counts as one.",
    status.frozen?.length ?? 0,
  );
  text.one("mesh_uptime_seconds", "gauge", "Time since the mesh started.", status.uptimeMs / 1_000);
}

function writeKinds(text: MetricsText, kinds: KindTable): void {
  const entries = Object.entries(kinds);
  text.family(
    "mesh_named_agents_active",
    "gauge",
    "Named agents in this node's memory, by kind.",
    entries.map(([kind, { active }]) => [{ kind }, active]),
  );
  text.family(
    "mesh_named_agents_stored",
    "gauge",
    "Named agents in the store, by kind; the same on all nodes.",
    entries.map(([kind, { stored }]) => [{ kind }, stored ?? undefined]),
  );
}

function writeDisk(text: MetricsText, { journal, droppedLogLines = 0 }: StatusDocument): void {
  text.one(
    "mesh_log_lines_dropped_total",
    "counter",
    "Log lines that could not be written.",
    droppedLogLines,
  );
  if (journal === undefined) return;
  const failing = Number(journal.state === "failing");
  text.one("mesh_journal_failing", "gauge", "1 while the journal cannot be written.", failing);
}

function writeStore(text: MetricsText, { store }: StatusDocument): void {
  text.one(
    "mesh_store_reachable",
    "gauge",
    "1 while the conflict log's store is writable.",
    store && (store.reachable ? 1 : 0),
  );
  text.one(
    "mesh_store_waiting",
    "gauge",
    "Conflict log entries waiting to be written.",
    store?.waiting,
  );
  text.one(
    "mesh_store_lost",
    "gauge",
    "Conflicts that are only counted until the log is writable again.",
    store?.lost,
  );
}

function writeThreats(text: MetricsText, mesh: Mesh): void {
  const { open, found, weightsLocked, held, suspended } = mesh.threats.status();
  text.one("mesh_threats_open", "gauge", "Open threats.", open);
  text.family(
    "mesh_threats_total",
    "counter",
    "Threats detected, by kind.",
    Object.entries(found).map(([kind, count]) => [{ kind }, count]),
  );
  text.one(
    "mesh_weights_locked",
    "gauge",
    "1 while agents' self-reported timing is ignored.",
    weightsLocked ? 1 : 0,
  );
  text.one("mesh_held", "gauge", "1 while the mesh is frozen because of a threat.", held ? 1 : 0);
  text.one(
    "mesh_operators_suspended",
    "gauge",
    "Suspended operators (read-only access).",
    suspended.length,
  );
}

function writeWorkers(text: MetricsText, mesh: Mesh): void {
  const { workers } = mesh.status();
  const each = (
    name: string,
    type: "gauge" | "counter",
    help: string,
    value: (worker: (typeof workers)[number]) => number,
  ): void =>
    text.family(
      name,
      type,
      help,
      workers.map((worker) => [{ worker: worker.name }, value(worker)]),
    );
  each("mesh_worker_up", "gauge", "1 while the worker is running turns.", ({ state }) =>
    state === "running" || state === "parked" ? 1 : 0,
  );
  each("mesh_worker_agents", "gauge", "Agents of a worker.", ({ agents }) => agents);
  each("mesh_worker_turns_total", "counter", "Turns; wraps at 2^32.", ({ turns }) => turns);
  each(
    "mesh_worker_restarts_total",
    "counter",
    "Restarts of a worker.",
    ({ restarts }) => restarts,
  );
  each("mesh_worker_turn_seconds", "gauge", "Age of the running turn; 0 for none.", (worker) =>
    worker.current === undefined ? 0 : worker.current.sinceMs / 1_000,
  );
}

function writeSectors(text: MetricsText, mesh: Mesh): void {
  const queues = mesh.live.loads("sector");
  const sum = (of: (queue: (typeof queues)[number]) => number): number =>
    queues.reduce((all, queue) => all + of(queue), 0);
  text.one(
    "mesh_mailbox_messages",
    "gauge",
    "Messages waiting.",
    sum(({ messages }) => messages),
  );
  text.one(
    "mesh_mailbox_bytes",
    "gauge",
    "Bytes waiting.",
    sum(({ bytes }) => bytes),
  );
  if (queues.length > MAX_SECTORS) return;
  const named = queues.map((queue) => [{ sector: queue.address }, queue] as const);
  text.family(
    "mesh_sector_mailbox_messages",
    "gauge",
    "Messages waiting at the agents of a sector.",
    named.map(([labels, { messages }]) => [labels, messages]),
  );
  const sectors = mesh.sectors();
  text.family(
    "mesh_sector_active_agents",
    "gauge",
    "Active agents of a sector.",
    sectors.map(({ sectorId, activeAgents }) => [{ sector: sectorId }, activeAgents]),
  );
  text.family(
    "mesh_sector_impedance_mean",
    "gauge",
    "Mean impedance of a sector, 0 to 1000.",
    sectors.map(({ sectorId, meanImpedance }) => [{ sector: sectorId }, meanImpedance]),
  );
}

function writeKpis(text: MetricsText, mesh: Mesh): void {
  const kpis = mesh.kpis();
  const indicators = Object.values(kpis).filter(isIndicator);
  const lastHour = Object.values(kpis.lastHour).filter(isIndicator);
  text.family(
    "mesh_kpi",
    "gauge",
    "Key performance indicators since the start: shares, or seconds.",
    indicators.map((kpi) => [{ kpi: kpi.name, unit: unitOf(kpi) }, inUnit(kpi, kpi.value)]),
  );
  text.family(
    "mesh_kpi_target",
    "gauge",
    "Targets of the key performance indicators.",
    indicators.map((kpi) => [{ kpi: kpi.name, unit: unitOf(kpi) }, inUnit(kpi, kpi.target)]),
  );
  text.family(
    "mesh_kpi_met",
    "gauge",
    "1 when the target is met; absent while nothing has been measured.",
    indicators.map((kpi) => [
      { kpi: kpi.name },
      kpi.met === undefined ? undefined : Number(kpi.met),
    ]),
  );
  text.family(
    "mesh_kpi_last_hour",
    "gauge",
    "The same indicators over the last hour.",
    lastHour.map((kpi) => [{ kpi: kpi.name, unit: unitOf(kpi) }, inUnit(kpi, kpi.value)]),
  );
  text.family(
    "mesh_kpi_skipped_share",
    "gauge",
    "Share of the selected agents that a rate leaves out, over the last hour.",
    lastHour.map((kpi) => [{ kpi: kpi.name }, kpi.skippedShare]),
  );
  text.one(
    "mesh_operations_out",
    "gauge",
    "Operations in flight; at most eight.",
    mesh.live.operations().length,
  );
  text.one("mesh_operations_ended_total", "counter", "Operations ended.", mesh.live.endedCount);
  const { count, sumMs, below } = mesh.live.arrivalErrorsBelow(ERROR_BOUNDS_MS);
  text.histogram(
    "mesh_arrival_error_seconds",
    "How far from T agents were READY.",
    ERROR_BOUNDS_MS.map((ms) => ms / 1_000),
    below,
    count,
    sumMs / 1_000,
  );
}

function isIndicator(member: unknown): member is Kpi {
  return typeof member === "object" && member !== null && "sense" in member;
}

function unitOf({ unit }: Kpi): string {
  return unit === "ms" ? "seconds" : "share";
}

function inUnit({ unit }: Kpi, value: number | undefined): number | undefined {
  return value === undefined || unit !== "ms" ? value : value / 1_000;
}
