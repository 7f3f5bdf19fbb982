/** The dashboard's event stream: what the mesh reports, as short lines, with repeats merged. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { MeshEvents } from "../../api/mesh/mesh-events.ts";
import { describeSkips } from "../../api/mesh/skip-counts.ts";
import { BY_OPERATOR, type Incident } from "../../api/services/incident-api.ts";
import type { OperationEnd } from "../../api/services/live-api.ts";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { type FeedEvent, KEPT_PER_KIND } from "../dashboard/wire.ts";
import { codeOf } from "../terminal/exit.ts";
import { formatCount, formatDuration, formatNumber } from "../terminal/format.ts";

/** Equal events within this time of the first become one event with a count, ms. */
const MERGE_MS = 5_000;
const MAX_DETAIL_CHARACTERS = 300;

type Report = Omit<FeedEvent, "id" | "atMs" | "count" | "isWidespread">;

interface Entry {
  event: FeedEvent;
  /** The log's version when the event last changed. */
  version: number;
}

const DECISIONS: Partial<Record<Incident["decision"], string>> = {
  restart: "failed, restarting",
  "replace-worker": "worker lost, replacing it",
  stop: "failed and stopped",
  quarantine: "quarantined",
  escalate: "escalated",
  continue: "unhandled error in agent code",
  retry: "not answering, retrying",
  "route-around": "routed around",
  isolate: "isolated",
  promote: "role taken over",
};

const BREAKERS = {
  OPEN: { severity: "failure", title: "breaker opened" },
  HALF_OPEN: { severity: "warning", title: "breaker half-open" },
  CLOSE: { severity: "info", title: "breaker closed" },
} as const;

/** Listens to a mesh until {@link close}. It has no timer, so an idle mesh pays nothing for it. */
export class EventLog {
  /** Failures of agents and workers so far; what an operator killed is not counted. */
  failures = 0;
  /** Grows whenever an event is added or repeated. */
  version = 0;
  readonly #nowMs: () => number;
  /** By kind, oldest first. */
  readonly #entries = new Map<FeedEvent["kind"], Entry[]>();
  readonly #subscriptions: (() => void)[] = [];

  constructor(mesh: Mesh, nowMs: () => number) {
    this.#nowMs = nowMs;
    // An operation that has missed its window fails while the mesh starts, before any server listens.
    for (const { id, failure, endedMs } of mesh.live.endedOperations())
      if (failure !== undefined) this.#add(failureOf(id, id, failure), endedMs);
    const on = <E extends keyof MeshEvents>(name: E, report: (of: MeshEvents[E]) => Report): void =>
      void this.#subscriptions.push(mesh.on(name, (detail) => this.#add(report(detail))));
    on("incident", (incident) => {
      const report = reportOf(incident);
      if (report.severity === "failure") this.failures++;
      return report;
    });
    on("restart", ({ address, restarted }) => ({
      kind: "restart",
      severity: "info",
      title: "restarted on request",
      subject: address,
      detail: formatCount(restarted, "agent"),
    }));
    on("workerBack", ({ worker, afterMs, redelivered }) => ({
      kind: "restart",
      severity: "info",
      title: "worker is back",
      subject: worker,
      detail: `after ${formatDuration(afterMs)}, ${formatCount(redelivered, "message")} redelivered`,
    }));
    on("circuit", ({ action, targetId, reason }) => ({
      kind: "breaker",
      ...BREAKERS[action],
      subject: targetId,
      detail: reason,
    }));
    on("quorumMissed", ({ kind, operationIds, ready, addressed, reason }) => ({
      kind: "quorum",
      severity: "failure",
      title: `${kind} missed its quorum`,
      detail: `${formatNumber(ready)} of ${formatNumber(addressed)} READY: ${reason}`,
      operationIds,
    }));
    this.#subscriptions.push(mesh.live.watchEnds((event) => this.#add(endOf(event))));
    on("mode", ({ from, to }) => ({
      kind: "mesh",
      severity: to === "FULL" ? "info" : "warning",
      title: `mode ${to}`,
      detail: `was ${from}`,
    }));
    on("frozen", ({ scope }) => ({
      kind: "mesh",
      severity: "warning",
      title: "frozen",
      subject: scope,
    }));
    on("thawed", ({ scope }) => ({
      kind: "mesh",
      severity: "info",
      title: "thawed",
      subject: scope,
    }));
  }

  /** The events that were added or repeated after `version`; all that are kept for 0. */
  since(version: number): FeedEvent[] {
    return [...this.#entries.values()]
      .flat()
      .filter((entry) => entry.version > version)
      .map(({ event }) => event);
  }

  /** Stops listening. */
  close(): void {
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe();
  }

  #add(report: Report, atMs: number = this.#nowMs()): void {
    const version = ++this.version;
    const detail = firstLine(report.detail ?? "");
    const entries = getOrCreate(this.#entries, report.kind, () => []);
    // Only with the newest of its kind: "opened, closed, opened" must not end on "closed".
    const last = entries.at(-1);
    const isRepeat =
      last !== undefined &&
      report.operationIds === undefined &&
      last.event.title === report.title &&
      last.event.detail === detail &&
      atMs - last.event.atMs < MERGE_MS;
    if (isRepeat) {
      const { event } = last;
      const isWidespread = event.isWidespread || event.subject !== report.subject;
      last.event = { ...event, count: event.count + 1, isWidespread };
      last.version = version;
      return;
    }
    const event = { ...report, detail, id: version, atMs, count: 1, isWidespread: false };
    if (entries.push({ event, version }) > KEPT_PER_KIND) entries.shift();
  }
}

function reportOf({ subject, error, decision }: Incident): Report {
  const kind = decision === "restart" || decision === "replace-worker" ? "restart" : "incident";
  if (error === BY_OPERATOR) return { kind, severity: "warning", title: error, subject };
  const title = DECISIONS[decision] ?? `incident (${decision})`;
  return { kind, severity: "failure", title, subject, detail: error };
}

/** Every role may read the feed, and a stack trace is for operators only. */
function firstLine(text: string): string {
  const [line] = text.slice(0, MAX_DETAIL_CHARACTERS + 1).split("\n", 1);
  return line.length > MAX_DETAIL_CHARACTERS ? `${line.slice(0, MAX_DETAIL_CHARACTERS)}…` : line;
}

function failureOf(id: string, subject: string, detail: string): Report {
  const title = "operation failed";
  return { kind: "operation", severity: "failure", title, subject, detail, operationIds: [id] };
}

/** The end of an operation that has waited for its T, which no caller on the page is told. */
function endOf({ id, schedule, result, error }: OperationEnd): Report {
  const about = { kind: "operation", subject: schedule ?? id, operationIds: [id] } as const;
  if (result === undefined) {
    const isCancelled = codeOf(error) === "MESH_CANCELLED";
    if (isCancelled) return { ...about, severity: "info", title: "operation cancelled" };
    return failureOf(id, about.subject, error?.message ?? "");
  }
  const { status, ready, selected, skippedBy = {} } = result;
  const skipped = describeSkips(skippedBy, formatNumber);
  return {
    ...about,
    severity: ready === selected ? "info" : "warning",
    title: `operation ended: ${status}`,
    detail: `${formatNumber(ready)} of ${formatNumber(selected)} READY${skipped && `; skipped: ${skipped}`}`,
  };
}
