/** The lines of the health check about whether the agents, workers and nodes are up. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { BY_OPERATOR } from "../../base/api/services/incident-api.ts";
import { workersOf } from "../command/blast-radius.ts";
import { checkLine } from "../terminal/check-line.ts";
import { DAY_MS, formatDuration, formatNumber, formatShare, present } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { frozenCountsOf } from "./barriers.ts";
import { firstFew, firstLine, type HealthLine } from "./health-line.ts";
import { describeIncompatible, describeOutage } from "./silent-nodes.ts";
import { statusDocument } from "./status.ts";

/** Below this share of active agents the mesh counts as unavailable. */
const AVAILABLE = 0.95;

/** The mode, and the share of active agents. `unreachable` is the number of devices and services that are down. */
export function modeLine(mesh: Mesh, unreachable: number): HealthLine {
  const status = mesh.status();
  const { agents, sectors, frozen = [] } = status;
  const { mode } = statusDocument(status);
  const degraded = agents.degraded > 0 ? `, ${formatNumber(agents.degraded)} of them degraded` : "";
  const running = frozenCountsOf(mesh).upAgents?.running ?? agents.active;
  const share =
    agents.total === 0 ? "no agent" : `${formatShare(running, agents.total)} of the agents`;
  const active = `${mode}, ${share} active${degraded}`;
  if (frozen[0]?.isForSnapshot) return checkLine("mesh", "ok", `${mode}, paused for a snapshot`);
  if (frozen.length > 0) {
    const scopes = frozen.map(({ scope }) => shownAddress(scope));
    const fix = frozen[0].scope === "all" ? "thaw" : `thaw ${typedAddress(frozen[0].scope)}`;
    return checkLine("mesh", "attention", `${active}; frozen: ${firstFew(scopes)}`, fix);
  }
  const found = `${active}; ${formatNumber(sectors.healthy)} of ${formatNumber(sectors.total)} sectors healthy`;
  // A named agent is in its sector by chance, and a device or service that is down is no incident of that sector.
  const isOfSector =
    agents.active + unreachable < agents.total &&
    (mesh.named === undefined || sectors.healthy < sectors.total);
  const unhealthy = isOfSector ? sickestSector(mesh) : undefined;
  const fix = unhealthy === undefined ? "agents --state offline" : `incident ${unhealthy}`;
  if (agents.active < AVAILABLE * agents.total) return checkLine("mesh", "critical", found, fix);
  return checkLine("mesh", sectors.healthy < sectors.total ? "attention" : "ok", found, fix);
}

function sickestSector(mesh: Mesh): string | undefined {
  const [worst] = mesh
    .sectors()
    .filter(({ totalAgents, activeAgents }) => activeAgents < totalAgents)
    .sort((a, b) => a.activeAgents / a.totalAgents - b.activeAgents / b.totalAgents);
  return worst?.sectorId;
}

/** An unreachable device or service is no churn: the mesh has not lost its agent, and another line reports it. */
export async function churnLine(
  mesh: Mesh,
  nowMs: number,
  unreachable: number,
): Promise<HealthLine> {
  const { agents, children, restarts, uptimeMs } = mesh.status();
  const quarantined = agents.quarantined + (children?.quarantined ?? 0);
  const offline = Math.max(0, agents.offline - unreachable);
  const besides = unreachable > 0 ? ` besides the ${formatNumber(unreachable)} unreachable` : "";
  const lastDay = mesh.incidents().filter(({ atMs }) => atMs > nowMs - DAY_MS);
  const restarted = lastDay.filter(({ decision }) => decision === "restart").length;
  const fromMs = nowMs - Math.max(DAY_MS, uptimeMs);
  const [outages] = await Promise.allSettled([mesh.devices?.services?.outages({ fromMs })]);
  const ofServices =
    outages.status === "fulfilled"
      ? (outages.value ?? []).flatMap((outage) => outage.restarts)
      : [];
  const servicesWithin = (ms: number): number =>
    ofServices.filter(({ atMs }) => atMs > nowMs - ms).length;
  const found =
    `${formatNumber(offline)} offline${besides}, ${formatNumber(quarantined)} quarantined; ` +
    `${formatNumber(restarted + servicesWithin(DAY_MS))} restarts in the last day, ` +
    `${formatNumber(restarts.agents + servicesWithin(uptimeMs))} since the start` +
    (outages.status === "rejected"
      ? ", without those of services, whose outages cannot be read"
      : "");
  const fix = quarantined > 0 ? "agents --state quarantined" : "agents --state offline";
  // Children come and go with their work, so their share says nothing about availability.
  const lost = offline + agents.quarantined;
  if (lost > (1 - AVAILABLE) * agents.total) return checkLine("churn", "critical", found, fix);
  return checkLine("churn", offline + quarantined > 0 ? "attention" : "ok", found, fix);
}

/** Blocked workers, and those lost in the last day. */
export function workerLine(mesh: Mesh, nowMs: number): HealthLine {
  const { workers, restarts, nodes } = mesh.status();
  const blocked = workersOf(workers, nodes).filter(({ state }) => state === "blocked");
  const lost = mesh
    .incidents()
    .filter(({ atMs, decision }) => decision === "replace-worker" && atMs > nowMs - DAY_MS);
  const [last] = lost;
  const found =
    `${formatNumber(lost.length)} lost in the last day, ${formatNumber(restarts.workers)} since the start` +
    (last === undefined ? "" : `; last ${shownAddress(last.subject)}: ${firstLine(last.error)}`);
  if (blocked.length > 0) {
    const { name, current, isInNativeCall } = blocked[0];
    if (isInNativeCall) {
      const caller = current === undefined ? "" : ` of ${shownAddress(current.address)}`;
      const what = `${name} is blocked in a native call${caller}, and its agents are offline until that returns`;
      return checkLine("workers", "critical", `${what}; ${found}`, "logs --level error");
    }
    const fix = current === undefined ? `heal ${name}` : `why ${typedAddress(current.address)}`;
    return checkLine("workers", "critical", `${name} is blocked; ${found}`, fix);
  }
  const unwanted = lost.find(({ error }) => error !== BY_OPERATOR);
  const fix =
    unwanted !== undefined && !/(^|\/)worker-\d+$/.test(unwanted.subject)
      ? `why ${typedAddress(unwanted.subject)}`
      : "heal auto --dry-run";
  return checkLine("workers", unwanted === undefined ? "ok" : "attention", found, fix);
}

/** Empty for a single-process mesh. */
export function nodeLines(mesh: Mesh): readonly HealthLine[] {
  const { nodes: seen, sectors } = mesh.status();
  if (seen === undefined) return [];
  const { nodes, lost, unhosted, connected, outage, expected = 1, incompatible = [] } = seen;
  const isShort = lost.length > 0 && nodes.length < expected;
  const silent = nodes.filter(({ silentMs }) => silentMs !== undefined);
  const found = present([
    `${formatNumber(nodes.length)} run the mesh`,
    ...silent.map(({ name, silentMs = 0 }) => `${name} silent for ${formatDuration(silentMs)}`),
    ...lost.map(
      ({ name, isTakenOver }) => `${name} ${isTakenOver ? "was lost and taken over" : "lost"}`,
    ),
    ...incompatible.map(describeIncompatible),
    isShort && `${formatNumber(expected)} are expected`,
    unhosted > 0 &&
      `no node runs ${formatNumber(unhosted)} of ${formatNumber(sectors.total)} sectors`,
    !connected &&
      (seen.messaging === "postgres"
        ? "the database carries no messages"
        : "no NATS server answers"),
    outage && describeOutage(outage),
  ]).join("; ");
  const isCut = silent.length > 0 || unhosted > 0 || !connected || outage !== undefined;
  const needsAttention = isShort || lost.some(({ isTakenOver }) => !isTakenOver);
  const isMixed = incompatible.length > 0;
  const grade = isCut || isMixed ? "critical" : needsAttention ? "attention" : "ok";
  return [checkLine("nodes", grade, found, "status")];
}
