/** Prometheus metrics of a mesh. The finest labels are the sector or role, the action and the service, so cardinality does not grow with the agents. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { NodesStatus } from "../../base/api/mesh/node-api.ts";
import type { WorkerStatus } from "../../base/api/mesh/status-api.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import type { Kpi } from "../../base/coordination/kpis/kpi.ts";
import { splitCamelCase } from "../../base/coordination/primitives/values.ts";
import { MODES } from "../../base/coordination/safeguards/operating-mode.ts";
import { systemClock } from "../../base/platform/clock.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { actionMetrics } from "./action-metrics.ts";
import { type KindTable, kindsOf } from "./kind-counts.ts";
import { type Families, familiesText, histogramText, labelled } from "./metrics-text.ts";
import { type StatusDocument, statusDocument } from "./status.ts";
import { roleFamilies, scheduleFamilies } from "./tree-metrics.ts";

/** Per-sector metrics are omitted for a mesh with more sectors than this. */
export const MAX_SECTORS = 1_000;
/** Upper bounds of the arrival error buckets, ms. `Histogram.countsBelow` is exact for these values. */
const ERROR_BOUNDS_MS = [1, 2.5, 5, 10, 25, 50, 100, 200, 400, 800, 1_600, 3_200, 6_400];
const NO_CHILDREN = { total: 0, active: 0, degraded: 0, offline: 0, quarantined: 0 };
const LEVELS = ["cluster", "sector", "global"] as const;
const STATES = ["OPEN", "HALF_OPEN"] as const;

/** The text of `/metrics`, except for access control. Never waits long for a worker or the store. */
export async function allMetricsOf(mesh: Mesh): Promise<string> {
  const [kinds, actions = ""] = await Promise.all([
    kindsOf(mesh),
    mesh.named && actionMetrics(mesh.named),
  ]);
  return metricsOf(mesh, kinds) + actions;
}

/** The metrics that are in shared memory, and the numbers of agents by kind. */
export function metricsOf(mesh: Mesh, kinds: KindTable = {}): string {
  // Report only this node's counts, because a scraper sums them over all nodes.
  const status = statusDocument(mesh.status("node"));
  const { nodes, workers, backups } = mesh.status();
  const families = familiesText({
    ...agentFamilies(status),
    ...messageFamilies(status),
    ...eventFamilies(status),
    ...safeguardFamilies(mesh, status),
    ...(nodes && nodeFamilies(nodes)),
    ...kindFamilies(kinds),
    ...serviceFamilies(mesh),
    ...workerFamilies(workers),
    ...sectorFamilies(mesh),
    ...roleFamilies(mesh.live),
    ...scheduleFamilies(mesh),
    ...kpiFamilies(mesh),
    mesh_backup_age_seconds: [
      "Age of the last backup, on any node.",
      backups?.last && Math.max(0, systemClock.dateMs() - backups.last.takenMs) / 1_000,
    ],
    mesh_backup_failing: [
      "Whether the latest scheduled backup failed or was incomplete.",
      backups?.schedule && backups.failure !== undefined,
    ],
  });
  const { sumMs, ...errors } = mesh.live.arrivalErrorsBelow(ERROR_BOUNDS_MS);
  const arrivals = histogramText(
    "mesh_arrival_error_seconds",
    "How far from T agents were READY.",
    ERROR_BOUNDS_MS.map((ms) => ms / 1_000),
    { ...errors, sum: sumMs / 1_000 },
  );
  const letters = labelled("reason", mesh.deadLetters.summary("node").total);
  const deadLetters = familiesText({
    mesh_dead_letters_total: ["Messages that could not be delivered, by reason.", letters],
  });
  return families + arrivals + deadLetters;
}

/** Access control metrics: refusals, sessions and audit log entries. */
export function authorizerMetrics(authorizer: Authorizer): string {
  const sessions = authorizer.logins.sessions.list(authorizer.nowMs()).length;
  const { waiting, dropped } = authorizer.unwritten;
  return familiesText({
    mesh_operator_refusals_total: [
      "Commands, logins and requests that were refused, by reason.",
      [...authorizer.refused].map(([reason, count]) => [{ reason }, count]),
    ],
    mesh_operator_sessions: ["Logged-in operators.", sessions],
    mesh_audit_entries_total: ["Audit log entries.", authorizer.entries],
    mesh_audit_entries_waiting: ["Audit entries waiting to be written.", waiting],
    mesh_audit_entries_dropped_total: ["Audit entries that were dropped.", dropped],
  });
}

function nodeFamilies({ outage, connected, nodes, copied, unhosted }: NodesStatus): Families {
  const silent = nodes.filter(({ silentMs }) => silentMs !== undefined).length;
  return {
    mesh_node_serving: ["1 while this node can serve.", !outage],
    mesh_nats_connected: [
      "1 while this node reaches NATS, or listens on PostgreSQL instead.",
      connected,
    ],
    mesh_nodes_silent: ["Live nodes that this node does not hear.", silent],
    mesh_sectors_unhosted: ["Sectors that no node runs.", unhosted],
    mesh_journal_copied: ["1 while the shared store has this node's journal.", copied && !outage],
  };
}

function agentFamilies(status: StatusDocument): Families {
  const { agents, sectors } = status;
  const { total, ...states } = agents;
  const { total: _, ...ofChildren } = status.children ?? NO_CHILDREN;
  return {
    mesh_agents_expected: ["Agents in the mesh.", total],
    mesh_agents: ["Agents by state; degraded ones are active as well.", labelled("state", states)],
    mesh_children: ["Spawned children of this node, by state.", labelled("state", ofChildren)],
    mesh_sectors_expected: ["Sectors in the mesh.", sectors.total],
    mesh_sectors_healthy: ["Sectors with over 95 % active.", sectors.healthy],
    mesh_impedance_mean: ["Mean impedance, 0 to 1000.", status.meanImpedance],
    mesh_impedance_p95: ["p95 of impedance, 0 to 1000.", status.p95Impedance],
    mesh_heartbeats_total: ["Agent heartbeats.", status.heartbeats],
  };
}

function messageFamilies(status: StatusDocument): Families {
  const { messages, overflow, stalled } = status;
  const { inFlight, shed, ...counted } = messages;
  return {
    mesh_messages_total: [
      "Messages by outcome.",
      Object.entries(counted).map(([what, count]) => [{ what: splitCamelCase(what, "_") }, count]),
    ],
    mesh_messages_shed_total: [
      "Messages that were shed under pressure, by priority.",
      (shed ?? []).map((count, priority) => [{ priority: String(priority) }, count]),
    ],
    mesh_messages_in_flight: ["Messages accepted and not finished.", inFlight],
    mesh_overflow_messages: ["Messages beyond their mailboxes.", overflow?.messages ?? 0],
    mesh_overflow_bytes: ["Bytes of those messages.", overflow?.bytes ?? 0],
    mesh_agents_stalled: ["Agents whose messages wait without progress.", stalled?.count ?? 0],
    mesh_messages_lost: ["Messages unaccounted for; should be 0.", status.lost],
    mesh_conflicts_last_hour: ["Conflicts of the last hour.", status.conflictsLastHour],
  };
}

/** There is no counter of failed calls: the status has their number only while events wait, so a scrape would miss some. */
function eventFamilies({ events }: StatusDocument): Families {
  const { waiting = 0, failing = 0, oldest, hasListener = true, isFull = false } = events ?? {};
  return {
    mesh_events_waiting: ["Events of ctx.emit that a listener has not finished.", waiting],
    mesh_events_oldest_seconds: ["Age of the oldest of those.", (oldest?.ageMs ?? 0) / 1_000],
    mesh_events_failing_agents: ["Agents whose next event a listener has failed on.", failing],
    mesh_events_backlog_full: ["1 while a full backlog refuses turns.", isFull && hasListener],
    mesh_events_without_listener: ["1 while events wait for a first listener.", !hasListener],
  };
}

function safeguardFamilies(mesh: Mesh, status: StatusDocument): Families {
  const { restarts, trust, journal, store, droppedLogLines = 0 } = status;
  const { open, found, weightsLocked, held, suspended } = mesh.threats.status();
  const circuits = mesh.circuits.list();
  const failing = journal && journal.state === "failing";
  return {
    mesh_restarts_total: [
      "Restarts of agents and of workers.",
      labelled("of", { agent: restarts.agents, worker: restarts.workers }),
    ],
    mesh_mode: [
      "The operating mode: 1 for the current mode.",
      MODES.map(({ mode }) => [{ mode }, mode === status.mode]),
    ],
    mesh_breakers: [
      "Circuit breakers that are not closed, by level and state.",
      LEVELS.flatMap((level) =>
        STATES.map((state) => {
          const fits = circuits.filter((one) => one.level === level && one.state === state);
          return [{ level, state }, fits.length] as const;
        }),
      ),
    ],
    mesh_batches_signed_total: ["Batches signed by threads.", trust?.signed],
    mesh_batches_verified_total: ["Batches verified.", trust?.verified],
    mesh_refused_total: [
      "Batches and messages that were refused, by reason.",
      labelled("reason", trust?.refused ?? {}),
    ],
    mesh_log_lines_dropped_total: ["Log lines that could not be written.", droppedLogLines],
    mesh_journal_failing: ["1 while the journal cannot be written.", failing],
    mesh_store_reachable: ["1 while the conflict log's store is writable.", store?.reachable],
    mesh_store_waiting: ["Conflict log entries waiting to be written.", store?.waiting],
    mesh_store_lost: [
      "Conflicts that are only counted until the log is writable again.",
      store?.lost,
    ],
    mesh_threats_open: ["Open threats.", open],
    mesh_threats_total: ["Threats detected, by kind.", labelled("kind", found)],
    mesh_weights_locked: ["1 while agents' self-reported timing is ignored.", weightsLocked],
    mesh_held: ["1 while the mesh is frozen because of a threat.", held],
    mesh_operators_suspended: ["Suspended operators (read-only access).", suspended.length],
    mesh_up: ["1 while the mesh runs.", status.state === "running"],
    mesh_frozen_scopes: [
      "Frozen scopes; the whole mesh counts as one.",
      status.frozen?.length ?? 0,
    ],
    mesh_uptime_seconds: ["Time since the mesh started.", status.uptimeMs / 1_000],
  };
}

function kindFamilies(kinds: KindTable): Families {
  const entries = Object.entries(kinds);
  return {
    mesh_named_agents_active: [
      "Named agents in this node's memory, by kind.",
      entries.map(([kind, { active }]) => [{ kind }, active]),
    ],
    mesh_named_agents_stored: [
      "Named agents in the store, by kind; the same on all nodes.",
      entries.map(([kind, { stored }]) => [{ kind }, stored ?? undefined]),
    ],
  };
}

function serviceFamilies({ devices }: Mesh): Families {
  const states = Array.from(devices?.services?.states() ?? [], ([name, state]) => {
    const labels = { kind: kindOfName(name), key: keyOfName(name) };
    return [labels, state === "unknown" ? undefined : state === "up"] as const;
  });
  return { mesh_service_up: ["1 while a service that this node probes is up.", states] };
}

function workerFamilies(workers: readonly WorkerStatus[]): Families {
  const each = (value: (worker: WorkerStatus) => number | boolean) =>
    workers.map((worker) => [{ worker: worker.name }, value(worker)] as const);
  const up = each(({ state }) => state === "running" || state === "parked");
  const ages = each(({ current }) => (current?.sinceMs ?? 0) / 1_000);
  return {
    mesh_worker_up: ["1 while the worker is running turns.", up],
    mesh_worker_agents: ["Agents of a worker.", each((worker) => worker.agents)],
    mesh_worker_turns_total: ["Turns; wraps at 2^32.", each((worker) => worker.turns)],
    mesh_worker_restarts_total: ["Restarts of a worker.", each((worker) => worker.restarts)],
    mesh_worker_turn_seconds: ["Age of the running turn; 0 for none.", ages],
  };
}

function sectorFamilies(mesh: Mesh): Families {
  const queues = mesh.live.loads("sector");
  const sum = (of: "messages" | "bytes"): number =>
    queues.reduce((all, queue) => all + queue[of], 0);
  const totals: Families = {
    mesh_mailbox_messages: ["Messages waiting.", sum("messages")],
    mesh_mailbox_bytes: ["Bytes waiting.", sum("bytes")],
  };
  // A sector of a tree is only a place, whose agents change with the tree.
  if (queues.length > MAX_SECTORS || mesh.topology.tree !== undefined) return totals;
  const sectors = mesh.sectors();
  return {
    ...totals,
    mesh_sector_mailbox_messages: [
      "Messages waiting at the agents of a sector.",
      queues.map(({ address, messages }) => [{ sector: address }, messages]),
    ],
    mesh_sector_active_agents: [
      "Active agents of a sector.",
      sectors.map(({ sectorId, activeAgents }) => [{ sector: sectorId }, activeAgents]),
    ],
    mesh_sector_impedance_mean: [
      "Mean impedance of a sector, 0 to 1000.",
      sectors.map(({ sectorId, meanImpedance }) => [{ sector: sectorId }, meanImpedance]),
    ],
  };
}

function kpiFamilies(mesh: Mesh): Families {
  const kpis = mesh.kpis();
  const indicators = Object.values(kpis).filter(isIndicator);
  const lastHour = Object.values(kpis.lastHour).filter(isIndicator);
  const samples = (of: readonly Kpi[], figure: "value" | "target") =>
    of.map(({ name, unit, [figure]: value }) =>
      unit === "ms"
        ? ([{ kpi: name, unit: "seconds" }, value && value / 1_000] as const)
        : ([{ kpi: name, unit: "share" }, value] as const),
    );
  return {
    mesh_kpi: [
      "Key performance indicators since the start: shares, or seconds.",
      samples(indicators, "value"),
    ],
    mesh_kpi_target: ["Targets of the key performance indicators.", samples(indicators, "target")],
    mesh_kpi_met: [
      "1 when the target is met; absent while nothing has been measured.",
      indicators.map((kpi) => [{ kpi: kpi.name }, kpi.met]),
    ],
    mesh_kpi_last_hour: ["The same indicators over the last hour.", samples(lastHour, "value")],
    mesh_kpi_skipped_share: [
      "Share of the selected agents that a rate leaves out, over the last hour.",
      lastHour.map((kpi) => [{ kpi: kpi.name }, kpi.skippedShare]),
    ],
    mesh_operations_out: [
      "Operations in flight; at most eight.",
      mesh.live.operations().filter(({ isWaiting }) => !isWaiting).length,
    ],
    mesh_operations_ended_total: ["Operations ended.", mesh.live.endedCount],
  };
}

function isIndicator(member: unknown): member is Kpi {
  return typeof member === "object" && member !== null && "sense" in member;
}
