/** Prometheus metrics of a mesh. The finest label is the sector, so cardinality does not grow with the agents. */

import type { Mesh, WorkerStatus } from "../../api/mesh/mesh-api.ts";
import type { Kpi } from "../../coordination/kpis/kpi.ts";
import { splitCamelCase } from "../../coordination/primitives/values.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import type { KindTable } from "./kind-counts.ts";
import { labelled, MetricsText } from "./metrics-text.ts";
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
  text.counter(
    "mesh_dead_letters_total",
    "Messages that could not be delivered, by reason.",
    labelled("reason", total),
  );
  return text.toString();
}

/** Access control metrics: refusals, sessions and audit log entries. */
export function authorizerMetrics(authorizer: Authorizer): string {
  const text = new MetricsText();
  text.counter(
    "mesh_operator_refusals_total",
    "Commands, logins and requests that were refused, by reason.",
    [...authorizer.refused].map(([reason, count]) => [{ reason }, count]),
  );
  const sessions = authorizer.logins.sessions.list(authorizer.nowMs()).length;
  text.gauge("mesh_operator_sessions", "Logged-in operators.", sessions);
  text.counter("mesh_audit_entries_total", "Audit log entries.", authorizer.entries);
  const { waiting, dropped } = authorizer.unwritten;
  text.gauge("mesh_audit_entries_waiting", "Audit entries waiting to be written.", waiting);
  text.counter("mesh_audit_entries_dropped_total", "Audit entries that were dropped.", dropped);
  return text.toString();
}

function writeNodes(text: MetricsText, mesh: Mesh): void {
  const { nodes: status } = mesh.status();
  if (status === undefined) return;
  const { outage, connected, nodes, copied, unhosted } = status;
  const silent = nodes.filter(({ silentMs }) => silentMs !== undefined).length;
  text.gauge("mesh_node_serving", "1 while this node can serve.", !outage);
  text.gauge("mesh_nats_connected", "1 while this node reaches NATS.", connected);
  text.gauge("mesh_nodes_silent", "Live nodes that this node does not hear.", silent);
  text.gauge("mesh_sectors_unhosted", "Sectors that no node runs.", unhosted);
  if (copied !== undefined)
    text.gauge(
      "mesh_journal_copied",
      "1 while the shared store has this node's journal.",
      copied && !outage,
    );
}

function writeStatus(text: MetricsText, mesh: Mesh): void {
  // Report only this node's counts, because a scraper sums them over all nodes.
  const status = statusDocument(mesh.status("node"));
  const { agents, sectors, messages, restarts } = status;
  const { total, ...states } = agents;
  text.gauge("mesh_agents_expected", "Agents in the mesh.", total);
  text.gauge(
    "mesh_agents",
    "Agents by state; degraded ones are active as well.",
    labelled("state", states),
  );
  text.gauge("mesh_sectors_expected", "Sectors in the mesh.", sectors.total);
  text.gauge("mesh_sectors_healthy", "Sectors with over 95 % active.", sectors.healthy);
  text.gauge("mesh_impedance_mean", "Mean impedance, 0 to 1000.", status.meanImpedance);
  text.gauge("mesh_impedance_p95", "p95 of impedance, 0 to 1000.", status.p95Impedance);
  text.counter("mesh_heartbeats_total", "Agent heartbeats.", status.heartbeats);
  const { inFlight, shed, ...counted } = messages;
  text.counter(
    "mesh_messages_total",
    "Messages by outcome.",
    Object.entries(counted).map(([what, count]) => [{ what: splitCamelCase(what, "_") }, count]),
  );
  text.counter(
    "mesh_messages_shed_total",
    "Messages that were shed under pressure, by priority.",
    (shed ?? []).map((count, priority) => [{ priority: String(priority) }, count]),
  );
  text.gauge("mesh_messages_in_flight", "Messages accepted and not finished.", inFlight);
  const { overflow, stalled } = status;
  text.gauge("mesh_overflow_messages", "Messages beyond their mailboxes.", overflow?.messages ?? 0);
  text.gauge("mesh_overflow_bytes", "Bytes of those messages.", overflow?.bytes ?? 0);
  text.gauge(
    "mesh_agents_stalled",
    "Agents whose messages wait without progress.",
    stalled?.count ?? 0,
  );
  text.gauge("mesh_messages_lost", "Messages unaccounted for; should be 0.", status.lost);
  text.gauge("mesh_conflicts_last_hour", "Conflicts of the last hour.", status.conflictsLastHour);
  text.counter("mesh_restarts_total", "Restarts of agents and of workers.", [
    [{ of: "agent" }, restarts.agents],
    [{ of: "worker" }, restarts.workers],
  ]);
  text.gauge(
    "mesh_mode",
    "The operating mode: 1 for the current mode.",
    MODES.map((mode) => [{ mode }, mode === status.mode]),
  );
  const circuits = mesh.circuits.list();
  text.gauge(
    "mesh_breakers",
    "Circuit breakers that are not closed, by level and state.",
    LEVELS.flatMap((level) =>
      STATES.map((state) => {
        const fits = circuits.filter((one) => one.level === level && one.state === state);
        return [{ level, state }, fits.length] as const;
      }),
    ),
  );
  const { trust } = status;
  text.counter("mesh_batches_signed_total", "Batches signed by threads.", trust?.signed);
  text.counter("mesh_batches_verified_total", "Batches verified.", trust?.verified);
  text.counter(
    "mesh_refused_total",
    "Batches and messages that were refused, by reason.",
    labelled("reason", trust?.refused ?? {}),
  );
  writeDisk(text, status);
  writeStore(text, status);
  writeThreats(text, mesh);
  text.gauge("mesh_up", "1 while the mesh runs.", status.state === "running");
  text.gauge(
    "mesh_frozen_scopes",
    "Frozen scopes; the whole mesh counts as one.",
    status.frozen?.length ?? 0,
  );
  text.gauge("mesh_uptime_seconds", "Time since the mesh started.", status.uptimeMs / 1_000);
}

function writeKinds(text: MetricsText, kinds: KindTable): void {
  const entries = Object.entries(kinds);
  text.gauge(
    "mesh_named_agents_active",
    "Named agents in this node's memory, by kind.",
    entries.map(([kind, { active }]) => [{ kind }, active]),
  );
  text.gauge(
    "mesh_named_agents_stored",
    "Named agents in the store, by kind; the same on all nodes.",
    entries.map(([kind, { stored }]) => [{ kind }, stored ?? undefined]),
  );
}

function writeDisk(text: MetricsText, { journal, droppedLogLines = 0 }: StatusDocument): void {
  text.counter(
    "mesh_log_lines_dropped_total",
    "Log lines that could not be written.",
    droppedLogLines,
  );
  const failing = journal && journal.state === "failing";
  text.gauge("mesh_journal_failing", "1 while the journal cannot be written.", failing);
}

function writeStore(text: MetricsText, { store }: StatusDocument): void {
  text.gauge(
    "mesh_store_reachable",
    "1 while the conflict log's store is writable.",
    store?.reachable,
  );
  text.gauge("mesh_store_waiting", "Conflict log entries waiting to be written.", store?.waiting);
  text.gauge(
    "mesh_store_lost",
    "Conflicts that are only counted until the log is writable again.",
    store?.lost,
  );
}

function writeThreats(text: MetricsText, mesh: Mesh): void {
  const { open, found, weightsLocked, held, suspended } = mesh.threats.status();
  text.gauge("mesh_threats_open", "Open threats.", open);
  text.counter("mesh_threats_total", "Threats detected, by kind.", labelled("kind", found));
  text.gauge(
    "mesh_weights_locked",
    "1 while agents' self-reported timing is ignored.",
    weightsLocked,
  );
  text.gauge("mesh_held", "1 while the mesh is frozen because of a threat.", held);
  text.gauge(
    "mesh_operators_suspended",
    "Suspended operators (read-only access).",
    suspended.length,
  );
}

function writeWorkers(text: MetricsText, mesh: Mesh): void {
  const { workers } = mesh.status();
  const each = (value: (worker: WorkerStatus) => number | boolean) =>
    workers.map((worker) => [{ worker: worker.name }, value(worker)] as const);
  const up = each(({ state }) => state === "running" || state === "parked");
  const agents = each((worker) => worker.agents);
  const turns = each((worker) => worker.turns);
  const restarts = each((worker) => worker.restarts);
  const ages = each(({ current }) => (current?.sinceMs ?? 0) / 1_000);
  text.gauge("mesh_worker_up", "1 while the worker is running turns.", up);
  text.gauge("mesh_worker_agents", "Agents of a worker.", agents);
  text.counter("mesh_worker_turns_total", "Turns; wraps at 2^32.", turns);
  text.counter("mesh_worker_restarts_total", "Restarts of a worker.", restarts);
  text.gauge("mesh_worker_turn_seconds", "Age of the running turn; 0 for none.", ages);
}

function writeSectors(text: MetricsText, mesh: Mesh): void {
  const queues = mesh.live.loads("sector");
  const sum = (of: "messages" | "bytes"): number =>
    queues.reduce((all, queue) => all + queue[of], 0);
  text.gauge("mesh_mailbox_messages", "Messages waiting.", sum("messages"));
  text.gauge("mesh_mailbox_bytes", "Bytes waiting.", sum("bytes"));
  if (queues.length > MAX_SECTORS) return;
  text.gauge(
    "mesh_sector_mailbox_messages",
    "Messages waiting at the agents of a sector.",
    queues.map(({ address, messages }) => [{ sector: address }, messages]),
  );
  const sectors = mesh.sectors();
  text.gauge(
    "mesh_sector_active_agents",
    "Active agents of a sector.",
    sectors.map(({ sectorId, activeAgents }) => [{ sector: sectorId }, activeAgents]),
  );
  text.gauge(
    "mesh_sector_impedance_mean",
    "Mean impedance of a sector, 0 to 1000.",
    sectors.map(({ sectorId, meanImpedance }) => [{ sector: sectorId }, meanImpedance]),
  );
}

function writeKpis(text: MetricsText, mesh: Mesh): void {
  const kpis = mesh.kpis();
  const indicators = Object.values(kpis).filter(isIndicator);
  const lastHour = Object.values(kpis.lastHour).filter(isIndicator);
  const samples = (of: readonly Kpi[], figure: "value" | "target") =>
    of.map(({ name, unit, [figure]: value }) =>
      unit === "ms"
        ? ([{ kpi: name, unit: "seconds" }, value && value / 1_000] as const)
        : ([{ kpi: name, unit: "share" }, value] as const),
    );
  text.gauge(
    "mesh_kpi",
    "Key performance indicators since the start: shares, or seconds.",
    samples(indicators, "value"),
  );
  text.gauge(
    "mesh_kpi_target",
    "Targets of the key performance indicators.",
    samples(indicators, "target"),
  );
  text.gauge(
    "mesh_kpi_met",
    "1 when the target is met; absent while nothing has been measured.",
    indicators.map((kpi) => [{ kpi: kpi.name }, kpi.met]),
  );
  text.gauge(
    "mesh_kpi_last_hour",
    "The same indicators over the last hour.",
    samples(lastHour, "value"),
  );
  text.gauge(
    "mesh_kpi_skipped_share",
    "Share of the selected agents that a rate leaves out, over the last hour.",
    lastHour.map((kpi) => [{ kpi: kpi.name }, kpi.skippedShare]),
  );
  text.gauge(
    "mesh_operations_out",
    "Operations in flight; at most eight.",
    mesh.live.operations().length,
  );
  text.counter("mesh_operations_ended_total", "Operations ended.", mesh.live.endedCount);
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
