import type { AgentList } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { NodeOutage, NodesStatus } from "../../base/api/mesh/node-api.ts";
import { checkLine } from "../terminal/check-line.ts";
import { formatDuration, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import type { HealthLine } from "./health-line.ts";

/** The nodes missing from a multi-node answer. */
export interface Silence {
  /** One message per unresponsive or lost node; absent if all answered. */
  readonly silent?: readonly string[];
}

/**
 * Lists unresponsive and lost nodes. Empty for a single-process mesh. With PostgreSQL, a node that was taken over is
 * not listed, because its stored dead letters and its conflicts are part of the answer.
 */
export function silenceOf(nodes: NodesStatus | undefined): Silence {
  const isCovered = nodes?.sharedStore === "postgres";
  const lost = (nodes?.lost ?? []).filter(({ isTakenOver }) => !(isTakenOver && isCovered));
  const silent = [
    ...(nodes?.nodes ?? []).flatMap(({ name, silentMs }) =>
      silentMs === undefined ? [] : [`${name} has not answered for ${formatDuration(silentMs)}`],
    ),
    ...lost.map(({ name, sinceMs }) => `${name} is lost since ${formatMoment(sinceMs)}`),
  ];
  return silent.length === 0 ? {} : { silent };
}

/** The nodes whose named agents a list lacks. Only its own node knows a named agent, until another takes it over. */
export function silenceOfListing(mesh: Mesh, rows: AgentList): Silence {
  const nodes = mesh.named && mesh.status().nodes;
  const known = silenceOf(
    nodes && { ...nodes, lost: nodes.lost.filter((node) => !node.isTakenOver) },
  );
  // A node misses a request before the status calls it silent.
  const silent = known.silent ?? rows.silent;
  return silent === undefined ? {} : { silent };
}

/** The distinct messages of all the answers that a report is made of. */
export function silenceAmong(...answers: readonly Silence[]): Silence {
  const silent = [...new Set(answers.flatMap((answer) => answer.silent ?? []))];
  return silent.length === 0 ? {} : { silent };
}

/** Says that an answer is partial, and why. */
export function describeSilence(silent: readonly string[]): string {
  return `${silent.join("; ")}: this answer leaves them out`;
}

/** Appends to a page a warning about nodes whose data may be missing. */
export function renderSilence(page: string, { silent }: Silence, style: Style): string {
  if (silent === undefined) return page;
  return `${page}\n${style.red(describeSilence(silent))}`;
}

/** The line of the health check for a partial list of devices and services; empty if the list is whole. */
export function unlistedLines({ silent }: Silence): readonly HealthLine[] {
  if (silent === undefined) return [];
  return [checkLine("remote agents", "attention", describeSilence(silent), "status")];
}

/** Why this node cannot serve. */
export function describeOutage({ of, isLocal, needsRestart }: NodeOutage): string {
  if (needsRestart)
    return "the database has lost commits, as after a restore, and calls fail: restart this process";
  if (of === "restore")
    return "a role has restored none of its states on this node: fix `restore`, or start the previous release";
  const fault = `this node cannot reach ${of === "nats" ? "NATS" : "the shared store"}`;
  return `${fault}, and ${isLocal ? "sends its clients away" : "calls wait"}`;
}

/** Names a node of another protocol, and the fix. */
export function describeIncompatible(name: string): string {
  return `${name} runs an incompatible release of mesh-30k: stop it, and start it with this one`;
}
