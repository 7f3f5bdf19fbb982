/**
 * The runbook for an unresponsive sector. It only reads and proposes commands. Each step reads fresh state, so it sees
 * the effects of the steps before.
 *
 *   1 is it the sector or the path to it?   2 its coordinator   3 its clusters, one by one
 *   4 is the whole sector failing?          5 follow-up
 *
 * A deliberately frozen sector is not a failure, so the runbook reports the freeze and ends.
 */

import type { Inspection } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { CircuitStatus } from "../../base/api/services/circuit-api.ts";
import type { Frozen } from "../../base/api/services/freeze-api.ts";
import type { Why } from "../../base/api/services/why-api.ts";
import type { ClusterSummary } from "../../base/coordination/registry/summary.ts";
import {
  clusterFails,
  isWidespread,
  SILENT_MS,
} from "../../base/coordination/safeguards/failing-parts.ts";
import { isAtOrBelow } from "../../base/coordination/topology/address.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { workersOf } from "../command/blast-radius.ts";
import type { Step } from "../operator/step-digest.ts";
import { formatDuration, formatNumber, formatShare, HOUR_MS } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import { circuitLine, circuitsAt, frozenAt, frozenLine } from "./barriers.ts";
import { unreachableAgents } from "./concerns.ts";
import { byFrequency } from "./place-report.ts";

/** A command that the runbook recommends. */
export interface Proposal extends Step {
  readonly why: string;
  /** True if only a person may run it, because it depends on facts that the mesh cannot see. */
  readonly person: boolean;
}

/** What a step found. */
export interface Finding {
  readonly step: string;
  readonly state: "ok" | "attention" | "critical";
  readonly found: readonly string[];
  readonly proposals?: readonly Proposal[];
  readonly decide?: readonly string[];
}

const REACHED = "1 Is the sector unresponsive?";
/** Maximum clusters handled in one run. */
const MAX_CLUSTERS = 10;
const MAX_CAUSES = 3;

/**
 * Runs the runbook for the sector `target`. Throws UnknownActorError if it does not exist.
 *
 * An agent is silent after 30 s without a report. A cluster is failing when it is silent or under 80% active, and a
 * sector when over half of its clusters are. With `--yes`, a failing cluster is isolated and then recovered, and a
 * blocked worker is healed. A failing sector is only isolated, because its cause is unknown. Unreachable devices and
 * services do not make their cluster a failing one, because isolating it would only cut off their neighbours. A cluster
 * that is under 80% active only because of them is reported as down.
 */
export async function* walkRunbook(mesh: Mesh, target: string): AsyncGenerator<Finding> {
  const read = (): Promise<Sector> => readSector(mesh, target);
  const frozen = (await read()).frozen.filter(({ scope }) => scope === "all" || scope === target);
  if (frozen.length > 0) {
    const proposals = frozen.map(thawOf);
    yield { step: REACHED, state: "attention", found: frozen.map(frozenLine), proposals };
    return;
  }
  const { worker } = await mesh.inspect(target);
  const nativeCall = checkNativeCall(mesh, worker, REACHED);
  if (nativeCall !== undefined) {
    yield nativeCall;
    return;
  }
  const probe = { ...(await probeWorker(mesh, target, worker)), worker };
  const first = await read();
  yield checkReachable(first, probe);
  yield checkCoordinator(await read(), await mesh.inspect(target), probe);
  yield checkClusters(await read());
  yield checkWhole(await read(), causesIn(mesh, target));
  const { silentMs, active, total } = first;
  yield followUp(await read(), !probe.workerAnswers || silentMs > SILENT_MS || active < total);
}

/** The only finding for a worker that is blocked in a native call, which no repair can interrupt; otherwise undefined. */
export function checkNativeCall(mesh: Mesh, worker: string, step: string): Finding | undefined {
  const { workers, nodes } = mesh.status();
  const status = workersOf(workers, nodes).find(({ name }) => name === worker);
  if (!status?.isInNativeCall) return undefined;
  const caller = status.current === undefined ? "" : ` of ${shownAddress(status.current.address)}`;
  const found = [
    `${worker} is blocked in a native call${caller}, and is replaced when that returns`,
  ];
  const decide = [
    "whether to wait, or to end the program or device access that the call waits for",
  ];
  return { step, state: "critical", found, decide };
}

/** What a sector's agents last wrote to shared memory, and what keeps work from it. */
interface Sector {
  readonly target: string;
  readonly nowMs: number;
  readonly clusters: readonly ClusterSummary[];
  readonly failing: readonly ClusterSummary[];
  /** The clusters that would be failing, if their devices or services that do not answer counted against them. */
  readonly down: readonly ClusterSummary[];
  readonly active: number;
  readonly total: number;
  /** How many of its agents stand for a device or service that does not answer. */
  readonly unreachable: number;
  readonly silentMs: number;
  readonly frozen: readonly Frozen[];
  readonly circuits: readonly CircuitStatus[];
}

/** What came of asking the sector's worker. */
type Probe = Pick<Why, "worker" | "workerAnswers" | "blockedBy">;

async function readSector(mesh: Mesh, target: string): Promise<Sector> {
  const clusters = mesh.clusters(target);
  const nowMs = systemClock.dateMs();
  const total = clusters.reduce((sum, { agentCount }) => sum + agentCount, 0);
  const active = clusters.reduce((sum, { activeCount }) => sum + activeCount, 0);
  const unreachable = active < total ? await unreachableAgents(mesh, target) : [];
  const fails = (cluster: ClusterSummary): boolean => {
    const excused = unreachable.filter(({ clusterId }) => clusterId === cluster.clusterId).length;
    return clusterFails({ ...cluster, agentCount: cluster.agentCount - excused }, nowMs);
  };
  const frozen = frozenAt(mesh, target);
  const isFrozen = (address: string): boolean => frozen.some(({ scope }) => scope === address);
  const summary = mesh.sectors().find(({ sectorId }) => sectorId === target);
  const running = clusters.filter(({ clusterId }) => !isFrozen(clusterId));
  return {
    target,
    nowMs,
    clusters,
    failing: running.filter(fails),
    down: running.filter((each) => !fails(each) && clusterFails(each, nowMs)),
    active,
    total,
    unreachable: unreachable.length,
    silentMs: nowMs - (summary?.lastUpdatedMs ?? 0),
    frozen,
    circuits: circuitsAt(mesh, target),
  };
}

/** A sector of named agents may have no agent to ask; its worker's state then has to do. */
async function probeWorker(mesh: Mesh, target: string, worker: string): Promise<Probe> {
  if (mesh.named === undefined) return mesh.why(`${target}/cluster-1/agent-1`);
  const [first] = mesh.agents({ within: target, limit: 1 });
  if (first !== undefined) return mesh.why(first.agentId);
  const { workers, nodes } = mesh.status();
  const { state, current } = workersOf(workers, nodes).find(({ name }) => name === worker) ?? {};
  const workerAnswers = state === "running" || state === "parked" || state === "frozen";
  return { worker, workerAnswers, ...(!workerAnswers && current && { blockedBy: current }) };
}

function checkReachable(
  sector: Sector,
  { worker, workerAnswers: answers, blockedBy }: Probe,
): Finding {
  const { active, total, unreachable, silentMs, frozen, circuits } = sector;
  const found = [
    answers ? `${worker} answers` : `${worker} does NOT answer`,
    `${formatNumber(active)} of ${formatNumber(total)} agents active (${formatShare(active, total)})`,
    `its coordinator reported ${agoOf(silentMs)}`,
  ];
  if (blockedBy !== undefined) {
    const { address, sinceMs } = blockedBy;
    found.push(`${worker} is blocked by ${shownAddress(address)} for ${formatDuration(sinceMs)}`);
  }
  const isSilent = silentMs > SILENT_MS;
  if (answers && !isSilent && active < total)
    found.push("the sector is reachable: individual agents in it are failing");
  if (unreachable > 0)
    found.push(`devices or services down: ${formatNumber(unreachable)} (agents --remote --worst)`);
  if (answers && isSilent) found.push("its worker answers, but its coordinator does not report");
  found.push(...frozen.map(frozenLine), ...circuits.map(circuitLine));
  const isWhole = active === total && frozen.length === 0 && circuits.length === 0;
  const state = !answers || isSilent ? "critical" : isWhole ? "ok" : "attention";
  const decide = circuits.map(
    ({ target: address }) => `whether its cause is gone: circuits reset ${address}`,
  );
  return { step: REACHED, state, found, proposals: frozen.map(thawOf), decide };
}

function checkCoordinator(sector: Sector, inspected: Inspection, probe: Probe): Finding {
  const step = "2 Its coordinator";
  const { target, silentMs } = sector;
  const { coordinator, worker } = inspected;
  if (coordinator === undefined) {
    const found = [
      `${worker} does not answer: other nodes take its sectors when its lease expires`,
    ];
    return { step, state: "critical", found, decide: [`what is blocking ${worker}`] };
  }
  const { heldBy, home, backup } = coordinator;
  const found = [`${heldBy} coordinates it; its home is ${home}, its backup ${backup}`];
  const works = probe.workerAnswers && silentMs <= SILENT_MS;
  if (works && heldBy === home) return { step, state: "ok", found };
  if (works) {
    found.push("the backup has taken over");
    const proposals = [recovery(target, "its home worker coordinates it again")];
    return { step, state: "attention", found, proposals };
  }
  found.push(`silent for ${formatDuration(silentMs)}`);
  const proposals = [
    probe.workerAnswers
      ? recovery(target, "its coordinator is restarted")
      : recovery(probe.worker, "a successor takes over its agents, leads and messages"),
  ];
  const decide = [
    `what blocked the original: inspect ${target}, why on the agent that blocks its worker`,
  ];
  return { step, state: "critical", found, proposals, decide };
}

function checkClusters({ target, nowMs, clusters, failing, down }: Sector): Finding {
  const step = "3 Its clusters, one by one";
  const named = failing.slice(0, MAX_CLUSTERS);
  const found = named.map(
    ({ clusterId, activeCount, agentCount, lastUpdatedMs }) =>
      `${clusterId}: ${formatNumber(activeCount)} of ${formatNumber(agentCount)} active, reported ${agoOf(nowMs - lastUpdatedMs)}`,
  );
  for (const { clusterId, activeCount, agentCount } of down.slice(0, MAX_CLUSTERS))
    found.push(
      `${clusterId}: ${formatNumber(agentCount - activeCount)} of ${formatNumber(agentCount)} agents are down, because their devices or services do not answer`,
    );
  if (failing.length === 0 && down.length > 0) {
    found.push(
      `${formatNumber(clusters.length - down.length)} of ${formatNumber(clusters.length)} clusters are working`,
    );
    const decide = ["why they do not answer: agents --remote --worst"];
    return { step, state: "attention", found, decide };
  }
  if (failing.length === 0) {
    const all = `${formatNumber(clusters.length)} clusters are working`;
    return { step, state: "ok", found: [all] };
  }
  if (isWidespread(failing.length, clusters.length)) {
    found.push("too many to handle one by one: see step 4");
    return { step, state: "critical", found };
  }
  const proposals = named.flatMap(({ clusterId }) => [
    isolation(target, clusterId, "operations and delegations go to healthy clusters"),
    recovery(clusterId, "its agents are restarted"),
  ]);
  const decide = named.map(
    ({ clusterId }) => `when ${clusterId} is healthy again: circuits reset ${clusterId}`,
  );
  return { step, state: "critical", found, proposals, decide };
}

function checkWhole(
  { target, clusters, failing, down }: Sector,
  causes: readonly string[],
): Finding {
  const step = "4 Does the whole sector fail?";
  const found = [
    `${formatNumber(failing.length)} of ${formatNumber(clusters.length)} clusters fail`,
    ...(down.length > 0
      ? [`in ${formatNumber(down.length)} others, devices or services are down`]
      : []),
    ...causes,
  ];
  if (!isWidespread(failing.length, clusters.length)) {
    const isMostlyDown = isWidespread(failing.length + down.length, clusters.length);
    return { step, state: isMostlyDown ? "attention" : "ok", found };
  }
  const proposals = [
    isolation(target, target, "operations and tasks skip the sector until its cause is known"),
    { ...recovery(target, "only when its cause is gone"), person: true },
  ];
  const cause =
    causes.length > 0
      ? "what the errors above have in common"
      : "no error was recorded: look for an external cause";
  const decide = [
    `the common cause (network, a bad configuration, a dependency): ${cause}`,
    `when it is fixed and the sector is healthy: circuits reset ${target}`,
  ];
  return { step, state: "critical", found, proposals, decide };
}

function followUp(sector: Sector, wasUnhealthy: boolean): Finding {
  const { active, total, failing, frozen, circuits } = sector;
  const kept = [...frozen.map(frozenLine), ...circuits.map(circuitLine)];
  const isWell = active === total && failing.length === 0 && kept.length === 0;
  const found = [
    `${formatNumber(active)} of ${formatNumber(total)} agents active now`,
    ...kept,
    isWell ? "the sector is healthy" : "not resolved: run the runbook again in a minute",
  ];
  const decide = wasUnhealthy
    ? [
        "write down what was learned",
        "whether thresholds have to change: heartbeat, watchdog, breakers",
        "whether it has happened before: kpis --by day",
      ]
    : [];
  return { step: "5 Afterwards", state: isWell ? "ok" : "attention", found, decide };
}

/** Errors of the last hour in the sector, the most frequent first. */
function causesIn(mesh: Mesh, target: string): readonly string[] {
  const sinceMs = systemClock.dateMs() - HOUR_MS;
  const errors = mesh
    .incidents()
    .filter(
      ({ atMs, subject }) =>
        atMs >= sinceMs && subject !== target && isAtOrBelow(mesh.topology, subject, target),
    )
    .map(({ error }) => error.split("\n")[0]);
  return byFrequency(errors)
    .slice(0, MAX_CAUSES)
    .map(([error, count]) => `${formatNumber(count)} × ${error.slice(0, 100)}`);
}

function isolation(sector: string, target: string, why: string): Proposal {
  const reason = `incident ${sector}`;
  return { command: "circuits", args: { action: "trip", target, reason }, why, person: false };
}

function recovery(target: string, why: string): Proposal {
  return { command: "heal", args: { target }, why, person: false };
}

/** Proposes a thaw for a person to run, because the mesh does not know the reason for the freeze. */
export function thawOf({ scope }: Frozen): Proposal {
  const args = scope === "all" ? {} : { scope };
  return { command: "thaw", args, why: "once the operator who froze it agrees", person: true };
}

function agoOf(silentMs: number): string {
  return silentMs > 10 * 365 * 24 * HOUR_MS ? "never" : `${formatDuration(silentMs)} ago`;
}
