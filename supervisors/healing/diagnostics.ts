import type { StatusReader } from "../../actors/inspection/status.ts";
import { addressIn, isName, rowIn } from "../../actors/thread/addresses.ts";
import { childRows } from "../../actors/thread/census.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { DeadLetters } from "../../base/api/mesh/dead-letter-api.ts";
import type { WorkerStatus } from "../../base/api/mesh/status-api.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import type { HealFinding } from "../../base/api/services/heal-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { downReason } from "../../base/coordination/registry/agent-health.ts";
import {
  isUp,
  QUARANTINED,
  STOPPED,
  VACANT_SLOT,
} from "../../base/coordination/registry/agent-state.ts";
import {
  addressOf,
  clusterAddress,
  indexOfAddress,
  isAtOrBelow,
  isTreeSelection,
  sectorAddress,
  withoutTreeName,
} from "../../base/coordination/topology/address.ts";
import { splitAtClusters } from "../../base/coordination/topology/growth-plan.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { clusterOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import { type AgentRange, selectRange } from "../../operations/orchestrator/selection.ts";
import type { MeshCircuits } from "../safeguards/circuits.ts";

/** A turn that has run longer than this blocks its worker, and `heal` replaces the worker, ms. */
const BLOCKED_MS = 1000;

/** Targets that mean the whole mesh. */
export const WHOLE_MESH: ReadonlySet<string> = new Set(["auto", "mesh", "orchestrator"]);

/** What an examination reads. */
export interface ExaminationPorts {
  readonly thread: ThreadContext;
  readonly status: Pick<StatusReader, "services" | "isUnprobed">;
  readonly workers: () => readonly WorkerStatus[];
  readonly deadLetters: DeadLetters;
  readonly circuits: () => MeshCircuits;
}

/** The scope of a heal: agent ranges, each within one sector, and the workers that run them. */
export interface HealScope {
  readonly target: string;
  readonly ranges: readonly AgentRange[];
  readonly threads: ReadonlySet<number>;
  /** Where to look for breakers: the target, or for a worker the sectors that it runs. */
  readonly places: readonly string[];
}

/** The problems found in a scope. */
export interface Diagnosis {
  readonly findings: readonly HealFinding[];
  /** Workers to replace, and workers to wait for. */
  readonly replace: readonly number[];
  readonly awaited: readonly number[];
  /** Clusters with work to do. */
  readonly sick: readonly AgentRange[];
  /** The rows of the quarantined children. */
  readonly children: readonly number[];
  /** Breakers to close: those at or below the scope, unless a threat holds them. */
  readonly circuits: readonly string[];
  /** Other breakers that keep operations and tasks from the scope. */
  readonly left: readonly string[];
}

/** The thread of a name like `worker-1`; undefined for other names. Throws UnknownActorError if there is none. */
export function threadOfWorker(
  name: string,
  threads: number,
  given: string = name,
): number | undefined {
  const worker = /^worker-(\d+)$/.exec(name);
  if (worker === null) return undefined;
  const thread = Number(worker[1]);
  if (thread >= 1 && thread < threads) return thread;
  throw new UnknownActorError(given, `worker-1 to worker-${threads - 1}`);
}

/** The scope of `kind:key` or `kind:*`, which have no breakers of their own. */
function namedScope(view: ThreadView, target: string): HealScope {
  const { topology, placement, names } = view;
  const isKind = keyOfName(target) === "*";
  const rows = isKind ? names?.rowsOfKind(kindOfName(target)) : [rowIn(view, target)];
  if (rows === undefined || rows[0] === -1)
    throw new UnknownActorError(
      target,
      isKind ? "a kind of this mesh" : "a named agent that is active",
    );
  return {
    target,
    ranges: rows.map((row) => ({ from: row, to: row + 1 })),
    threads: new Set(rows.map((row) => placement[row]).filter((thread) => thread !== 0)),
    places: rows.map((row) => addressOf(topology, row)),
  };
}

/** The scope of a role or a group on this node. Only a group has its clusters' breakers. */
function roleScope({ topology, placement }: ThreadView, target: string): HealScope {
  const ranges = selectRange(topology, target).filter(({ from }) => placement[from] !== 0);
  const isGroup = topology.tree?.layout.some(({ name }) => name === target);
  return {
    target,
    ranges,
    threads: new Set(ranges.map(({ from }) => placement[from])),
    places: ranges.map(({ from }) =>
      isGroup ? clusterAddress(topology, clusterOf(topology, from)) : addressOf(topology, from),
    ),
  };
}

/**
 * Parses a target: `auto`, a case-insensitive address, a role, a name, `kind:*` or `worker-1`. Throws UnknownActorError for
 * anything else.
 */
export function scopeOf({ view, plan }: ThreadContext, given: string): HealScope {
  if (isName(view, given)) return namedScope(view, given);
  const { topology, placement } = view;
  if (isTreeSelection(topology, given)) return roleScope(view, given);
  const target = indexOfAddress(topology, given) < 0 ? given.toLowerCase() : given;
  const all = selectRange(topology, "orchestrator");
  const thread = threadOfWorker(target, plan.threads, given);
  if (thread !== undefined) {
    const ranges = all.filter(({ from }) => placement[from] === thread);
    const places = ranges.map(({ from }) => sectorAddress(sectorOf(topology, from)));
    return { target, ranges, threads: new Set([thread]), places };
  }
  const isMesh = WHOLE_MESH.has(target);
  const named = isMesh ? all : selectRange(topology, target);
  if (named[0].from >= topology.spawnBase && !childRows(view).includes(named[0].from))
    throw new UnknownActorError(given, "a child that has not stopped");
  // Remote sectors are placed on thread 0 here, and are healed by their own node.
  const ranges = named.filter(({ from }) => placement[from] !== 0);
  if (!isMesh && ranges.length === 0)
    throw new MeshError("MESH_NODE_SILENT", `heal: ${target} is migrating to another node`);
  const threads = new Set(ranges.map(({ from }) => placement[from]));
  const name = isMesh ? "mesh" : target;
  return { target: name, ranges, threads, places: [name] };
}

/** Diagnoses a part of the mesh from shared memory alone, without sending messages. */
export function diagnose(ports: ExaminationPorts, scope: HealScope): Diagnosis {
  const { view } = ports.thread;
  const findings: HealFinding[] = [];
  const replace: number[] = [];
  const awaited: number[] = [];
  const workers = ports.workers();
  for (const thread of scope.threads) {
    const status = workers[thread - 1];
    const problem = problemOf(status);
    if (problem === undefined) continue;
    const remedy = problem === "restarting" ? "wait" : "replace-worker";
    (remedy === "wait" ? awaited : replace).push(thread);
    findings.push({ subject: status.name, problem, remedy });
  }
  const away = new Set([...replace, ...awaited]);
  const sick: AgentRange[] = [];
  const inScope = new Uint8Array(view.topology.rows);
  for (const { from, to } of scope.ranges) inScope.fill(1, from, to);
  const ofTopology = scope.ranges.filter(({ from }) => from < view.topology.agents);
  for (const part of ofTopology.flatMap((range) => splitAtClusters(view.topology, range))) {
    const found = examineCluster(ports, part, away.has(view.placement[part.from]));
    if (found.some(({ problem }) => problem !== "unreachable")) sick.push(part);
    findings.push(...found);
  }
  // Any other child that is down waits for its restart. One whose worker is away ends with that worker.
  const children = childRows(view).filter(
    (row) =>
      view.registry.state[row] === QUARANTINED &&
      (inScope[row] | inScope[view.routes.homeOf(row)]) === 1 &&
      !away.has(view.placement[row]),
  );
  for (const row of children) findings.push(findingOf(addressIn(view, row), QUARANTINED));
  const { circuits, left } = examineBreakers(view.topology, ports.circuits(), scope);
  for (const subject of circuits)
    findings.push({ subject, problem: "circuit-open", remedy: "reset-circuit" });
  for (const subject of left)
    findings.push({ subject, problem: "circuit-open", remedy: "leave-open" });
  const held = ports.deadLetters.list({ reason: "poison", limit: 1000 });
  for (const subject of new Set(held.map(({ target }) => target))) {
    if (!withoutTreeName(view.topology, subject).startsWith("sector-")) continue;
    const [{ from }] = selectRange(view.topology, subject);
    if (inScope[from] === 1) findings.push({ subject, problem: "poison-held", remedy: "none" });
  }
  return { findings, replace, awaited, sick, children, circuits, left };
}

/** The problems of agents in one cluster. `isAway` means that their worker is down: most come back with it. */
function examineCluster(
  { thread: { view }, status }: ExaminationPorts,
  { from, to }: AgentRange,
  isAway: boolean,
): HealFinding[] {
  const { topology, registry, roleTable } = view;
  const findings: HealFinding[] = [];
  const cluster = clusterOf(topology, from);
  if (roleTable.adopterOf(cluster) >= 0) {
    const subject = clusterAddress(topology, cluster);
    findings.push({ subject, problem: "adopted", remedy: "bring-home" });
  }
  for (let agent = from; agent < to; agent++) {
    const state = registry.state[agent];
    if (status.isUnprobed(agent)) continue;
    if (downReason(registry, agent) === "unreachable") {
      const error = view.lastErrors.of(agent)?.message;
      const subject = addressIn(view, agent);
      findings.push({
        subject,
        problem: "unreachable",
        remedy: status.services?.isRestartable(subject) ? "restart" : "check-remote",
        ...defined({ error }),
      });
      continue;
    }
    if (isUp(state) || state === VACANT_SLOT) continue;
    if (isAway && state !== QUARANTINED && state !== STOPPED) continue;
    findings.push(findingOf(addressIn(view, agent), state));
  }
  return findings;
}

function examineBreakers(
  topology: Topology,
  breakers: MeshCircuits,
  { places }: HealScope,
): Pick<Diagnosis, "circuits" | "left"> {
  const circuits: string[] = [];
  const left: string[] = [];
  for (const { target } of breakers.list()) {
    const isInside = places.some((place) => isWithin(topology, place, target));
    if (isInside && breakers.heldFor(target) === undefined) circuits.push(target);
    else if (isInside || places.some((place) => isWithin(topology, target, place)))
      left.push(target);
  }
  return { circuits, left };
}

/** Whether the address is the place or below it. */
export function isWithin(topology: Topology, place: string, address: string): boolean {
  if (place === "mesh" || place === "orchestrator") return true;
  return isAtOrBelow(topology, address, place);
}

function findingOf(subject: string, state: number): HealFinding {
  if (state === QUARANTINED) return { subject, problem: "quarantined", remedy: "replace" };
  return { subject, problem: state === STOPPED ? "stopped" : "offline", remedy: "restart" };
}

/** What is wrong with a worker. It is `blocked` if it has been in one turn long enough to be replaced. */
export function problemOf(status: WorkerStatus): "blocked" | "restarting" | "given-up" | undefined {
  const { state, current, isInNativeCall } = status;
  // A worker in a native call has been terminated already, and its successor starts when the call returns.
  if (state === "restarting" || state === "starting" || isInNativeCall) return "restarting";
  if (state === "stopped") return "given-up";
  return state === "blocked" && (current?.sinceMs ?? 0) > BLOCKED_MS ? "blocked" : undefined;
}
