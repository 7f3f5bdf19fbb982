/** The wording of the dashboard's events. */

import { describeSkips } from "../../base/api/mesh/skip-counts.ts";
import { BY_OPERATOR, type Incident } from "../../base/api/services/incident-api.ts";
import type { LiveEvent, OperationEnd } from "../../base/api/services/live-api.ts";
import type { FeedEvent } from "../dashboard/wire.ts";
import { codeOf } from "../terminal/exit.ts";
import { formatCount, formatDuration, formatNumber } from "../terminal/format.ts";

/** What one event says. */
export type Report = Omit<FeedEvent, "id" | "atMs" | "count" | "isWidespread">;

/** The name of an operation's schedule, or else its id. */
export type NameOf = (operationId: string) => string;

const DECISIONS: Partial<Record<Incident["decision"], string>> = {
  restart: "failed, restarting",
  "replace-worker": "worker lost, replacing it",
  stop: "failed and stopped",
  "keep-state": "not restored, and stopped",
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

/** The report of an event of `mesh.live`. */
export function reportOf({ name, detail }: LiveEvent, nameOf: NameOf): Report {
  switch (name) {
    case "restart":
      return {
        kind: "restart",
        severity: "info",
        title: "restarted on request",
        subject: detail.address,
        detail: formatCount(detail.restarted, "agent"),
      };
    case "workerBack":
      return {
        kind: "restart",
        severity: "info",
        title: "worker is back",
        subject: detail.worker,
        detail: `after ${formatDuration(detail.afterMs)}, ${formatCount(detail.redelivered, "message")} redelivered`,
      };
    case "circuit": {
      const { action, targetId, reason } = detail;
      return { kind: "breaker", ...BREAKERS[action], subject: targetId, detail: reason };
    }
    case "quorumMissed":
      return {
        kind: "quorum",
        severity: "failure",
        title: `${detail.kind} missed its quorum`,
        subject: nameOf(detail.operationIds[0]),
        detail: `${readyOf(detail.ready, detail.addressed)}: ${detail.reason}`,
      };
    case "operationEnded":
      return endReport(detail);
    case "caughtUp":
      return {
        kind: "operation",
        severity: detail.ready === detail.selected ? "info" : "warning",
        title: detail.ready === detail.selected ? "caught up" : "catch-up incomplete",
        subject: nameOf(detail.id),
        detail: readyOf(detail.ready, detail.selected),
      };
    case "poison":
      return {
        kind: "incident",
        severity: "failure",
        title: "poison message set aside",
        subject: detail.target,
        detail: "its workers died while they handled it; dead-letters has the message",
      };
    case "mode": {
      const severity = detail.to === "FULL" ? "info" : "warning";
      return { kind: "mesh", severity, title: `mode ${detail.to}`, detail: `was ${detail.from}` };
    }
    case "frozen":
      return { kind: "mesh", severity: "warning", title: "frozen", subject: detail.scope };
    case "thawed":
      return { kind: "mesh", severity: "info", title: "thawed", subject: detail.scope };
  }
}

/** The report of an incident. An operator's kill is no failure. */
export function incidentReport({ subject, error, decision }: Incident): Report {
  const kind = decision === "restart" || decision === "replace-worker" ? "restart" : "incident";
  if (error === BY_OPERATOR) return { kind, severity: "warning", title: error, subject };
  const title = DECISIONS[decision] ?? `incident (${decision})`;
  return { kind, severity: "failure", title, subject, detail: error };
}

/** The end of an operation that has waited for its T, which no caller on the page is told. */
function endReport({ id, schedule, result, error }: OperationEnd): Report {
  const about = { kind: "operation", subject: schedule ?? id } as const;
  if (result === undefined)
    return codeOf(error) === "MESH_CANCELLED"
      ? { ...about, severity: "info", title: "operation cancelled" }
      : { ...about, severity: "failure", title: "operation failed", detail: error?.message ?? "" };
  const { status, ready, selected, skippedBy = {} } = result;
  const skipped = describeSkips(skippedBy, formatNumber);
  return {
    ...about,
    severity: ready === selected ? "info" : "warning",
    title: `operation ended: ${status}`,
    detail: `${readyOf(ready, selected)}${skipped && `; skipped: ${skipped}`}`,
  };
}

function readyOf(ready: number, all: number): string {
  return `${formatNumber(ready)} of ${formatNumber(all)} READY`;
}
