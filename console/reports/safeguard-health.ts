/** The lines of the health check about the safeguards: threats, circuit breakers, routes and keys. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { isNameIn } from "../command/named-call.ts";
import { checkLine } from "../terminal/check-line.ts";
import { DAY_MS, formatDuration, formatNumber } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { avoidedRegions, trippedCircuits } from "./barriers.ts";
import { firstFew, type HealthLine, NAMED } from "./health-line.ts";

/** Keys that cannot be renewed become critical this many days before they expire. */
const LAST_DAYS_OF_KEYS = 3;

/** A threat stays open until an operator lifts it, even if the mesh has contained it. */
export function threatLine(mesh: Mesh): HealthLine {
  const open = mesh.threats.list().filter(({ state }) => state === "open");
  if (open.length === 0) return checkLine("threats", "ok", "none open");
  const named = open.slice(0, NAMED).map(({ kind, subject }) => `${kind} from ${subject}`);
  const found = `${formatNumber(open.length)} open: ${named.join(", ")}`;
  return checkLine("threats", "critical", found, `threats show ${open[0].id}`);
}

/** The open circuit breakers, and those of the last day. */
export function breakerLine(mesh: Mesh): HealthLine {
  const tripped = trippedCircuits(mesh);
  const earlier = earlierBreakers(mesh);
  if (tripped.length === 0)
    return checkLine("breakers", "ok", earlier === "" ? "none tripped" : `none open now${earlier}`);
  const names = tripped.map(({ target, state }) => `${shownAddress(target)} ${state}`);
  const avoided = tripped.find(({ target }) => isNameIn(mesh, target));
  const until = avoided ? `; avoided until \`route allow ${typedAddress(avoided.target)}\`` : "";
  const found = `${formatNumber(tripped.length)} tripped: ${firstFew(names)}${until}${earlier}`;
  const wide = tripped.find(({ level, isAgent }) => level !== "cluster" && !isAgent);
  const grade = wide === undefined ? "attention" : "critical";
  return checkLine(
    "breakers",
    grade,
    found,
    `circuits show ${typedAddress((wide ?? tripped[0]).target)}`,
  );
}

/** The breakers that have closed in the last day, newest first, to follow those that are open; empty without any. */
function earlierBreakers(mesh: Mesh): string {
  const periods = (mesh.kpis().breakers ?? [])
    .toReversed()
    .map(({ target, openMs }) => `${shownAddress(target)} for ${formatDuration(openMs)}`);
  if (periods.length === 0) return "";
  return `; ${formatNumber(periods.length)} tripped in the last day: ${firstFew(periods)}`;
}

/** Empty unless a sector or cluster is routed around. */
export function routeLines(mesh: Mesh): readonly HealthLine[] {
  const avoided = avoidedRegions(mesh);
  if (avoided.length === 0) return [];
  const found = `routed around: ${firstFew(avoided.map(({ target }) => target))}`;
  return [checkLine("routes", "attention", found, avoided[0].command)];
}

/** Empty unless keys are stored. Ephemeral keys are renewed for as long as the process runs. */
export function keyLines(mesh: Mesh, nowMs: number): readonly HealthLine[] {
  const { endMs, nextRotationMs = 0, rotationError } = mesh.status().trust ?? {};
  if (endMs === undefined) return [];
  const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
  const why = rotationError === undefined ? "" : `: ${rotationError}`;
  const expired = `expired, so no signed messages are delivered${why}`;
  if (nowMs >= endMs) return [checkLine("keys", "critical", expired, "keys rotate")];
  if (rotationError === undefined)
    return [checkLine("keys", "ok", `renewed automatically from ${dayOf(nextRotationMs)}`)];
  const found = `due, but renewal failed; delivery of signed messages stops on ${dayOf(endMs)}${why}`;
  const grade = endMs - nowMs < LAST_DAYS_OF_KEYS * DAY_MS ? "critical" : "attention";
  return [checkLine("keys", grade, found, "keys rotate")];
}
