import { type AgentRange, selectRange } from "../../actors/operations/orchestrator/selection.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError, UnknownActorError } from "../../api/actor/errors.ts";
import type { DeadLetters, WorkerStatus } from "../../api/mesh/mesh-api.ts";
import type { HealFinding } from "../../api/services/heal-api.ts";
import {
  isUp,
  QUARANTINED,
  STOPPED,
  VACANT_SLOT,
} from "../../coordination/registry/agent-state.ts";
import { clusterAddress, sectorAddress } from "../../coordination/topology/address.ts";
import { sectorOf } from "../../coordination/topology/topology.ts";

/** A turn that has run longer than this blocks its worker, and `heal` replaces the worker, ms. */
const BLOCKED_MS = 1000;

/** Targets that mean the whole mesh. */
export const WHOLE_MESH: ReadonlySet<string> = new Set(["auto", "mesh", "orchestrator"]);

/** A circuit breaker that healing leaves open. */
export interface LeftCircuit {
  readonly address: string;
  readonly why: string;
}

/** The circuit breaker operations that healing needs. */
export interface HealCircuits {
  /** Addresses of the non-closed breakers at or below any of these places (`mesh`, or an address). */
  open(places: readonly string[]): readonly string[];
  /** Other breakers that block traffic to these places, and why they stay open. */
  left(places: readonly string[]): readonly LeftCircuit[];
  /** Closes a breaker. */
  reset(address: string): void | Promise<void>;
}

/** What an examination reads. */
export interface ExaminationPorts {
  readonly thread: ThreadContext;
  readonly workers: () => readonly WorkerStatus[];
  readonly deadLetters: DeadLetters;
  readonly circuits: () => HealCircuits | undefined;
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
  readonly circuits: readonly string[];
  readonly left: readonly LeftCircuit[];
}

/** Diagnoses a part of the mesh from shared memory alone, without sending messages. */
export class Diagnostics {
  readonly #ports: ExaminationPorts;

  constructor(ports: ExaminationPorts) {
    this.#ports = ports;
  }

  /** Parses a target: `auto`, a case-insensitive address or `worker-1`. Throws UnknownActorError for anything else. */
  scopeOf(given: string): HealScope {
    const { view, plan } = this.#ports.thread;
    const { topology, placement } = view;
    const target = given.toLowerCase();
    const all = selectRange(topology, "orchestrator");
    const worker = /^worker-(\d+)$/.exec(target);
    if (worker !== null) {
      const thread = Number(worker[1]);
      if (thread < 1 || thread >= plan.threads)
        throw new UnknownActorError(given, `worker-1 to worker-${plan.threads - 1}`);
      const ranges = all.filter(({ from }) => placement[from] === thread);
      const places = ranges.map(({ from }) => sectorAddress(sectorOf(topology, from)));
      return { target, ranges, threads: new Set([thread]), places };
    }
    const isMesh = WHOLE_MESH.has(target);
    const named = isMesh ? all : selectRange(topology, target);
    if (named[0].from >= topology.agents)
      throw new UnknownActorError(given, "auto, a sector, a cluster, an agent or a worker");
    // Remote sectors are placed on thread 0 here, and are healed by their own node.
    const ranges = named.filter(({ from }) => placement[from] !== 0);
    if (!isMesh && ranges.length === 0)
      throw new MeshError("MESH_NODE_SILENT", `heal: ${target} is migrating to another node`);
    const threads = new Set(ranges.map(({ from }) => placement[from]));
    const name = isMesh ? "mesh" : target;
    return { target: name, ranges, threads, places: [name] };
  }

  diagnose(scope: HealScope): Diagnosis {
    const findings: HealFinding[] = [];
    const replace: number[] = [];
    const awaited: number[] = [];
    const workers = this.#ports.workers();
    for (const thread of scope.threads) {
      const status = workers[thread - 1];
      const problem = problemOf(status);
      if (problem === undefined) continue;
      const remedy = problem === "restarting" ? "wait" : "replace-worker";
      (remedy === "wait" ? awaited : replace).push(thread);
      findings.push({ subject: status.name, problem, remedy });
    }
    const away = new Set([...replace, ...awaited]);
    const sick = scope.ranges.flatMap((range) => this.#examine(range, away, findings));
    const circuits = this.#ports.circuits()?.open(scope.places) ?? [];
    for (const subject of circuits)
      findings.push({ subject, problem: "circuit-open", remedy: "reset-circuit" });
    const left = this.#ports.circuits()?.left(scope.places) ?? [];
    for (const { address } of left)
      findings.push({ subject: address, problem: "circuit-open", remedy: "leave-open" });
    this.#findPoison(scope, findings);
    return { findings, replace, awaited, sick, circuits, left };
  }

  /** Whether a worker has been in one turn long enough to be replaced. */
  isBlocked(thread: number): boolean {
    return problemOf(this.#ports.workers()[thread - 1]) === "blocked";
  }

  /** The clusters that need repair, clipped to the range. */
  #examine(
    range: AgentRange,
    away: ReadonlySet<number>,
    findings: HealFinding[],
  ): readonly AgentRange[] {
    const { topology, registry, placement, roleTable } = this.#ports.thread.view;
    const { agentsPerCluster } = topology;
    const sick: AgentRange[] = [];
    // Agents of a worker that is down come back with it.
    const isAway = away.has(placement[range.from]);
    for (let from = range.from; from < range.to; ) {
      const cluster = Math.floor(from / agentsPerCluster);
      const to = Math.min(range.to, (cluster + 1) * agentsPerCluster);
      const before = findings.length;
      if (roleTable.adopterOf(cluster) >= 0) {
        const subject = clusterAddress(topology, cluster);
        findings.push({ subject, problem: "adopted", remedy: "bring-home" });
      }
      for (let agent = from; agent < to; agent++) {
        const state = registry.state[agent];
        if (isUp(state) || state === VACANT_SLOT) continue;
        if (isAway && state !== QUARANTINED && state !== STOPPED) continue;
        findings.push(findingOf(addressIn(this.#ports.thread.view, agent), state));
      }
      if (findings.length > before) sick.push({ from, to });
      from = to;
    }
    return sick;
  }

  #findPoison({ ranges }: HealScope, findings: HealFinding[]): void {
    const { topology } = this.#ports.thread.view;
    const held = this.#ports.deadLetters.list({ reason: "poison", limit: 1000 });
    const targets = new Set(held.map(({ target }) => target));
    for (const subject of targets) {
      if (!subject.startsWith("sector-")) continue;
      const [{ from }] = selectRange(topology, subject);
      if (ranges.some((range) => from >= range.from && from < range.to))
        findings.push({ subject, problem: "poison-held", remedy: "none" });
    }
  }
}

function findingOf(subject: string, state: number): HealFinding {
  if (state === QUARANTINED) return { subject, problem: "quarantined", remedy: "replace" };
  return { subject, problem: state === STOPPED ? "stopped" : "offline", remedy: "restart" };
}

function problemOf(status: WorkerStatus): "blocked" | "restarting" | "given-up" | undefined {
  const { state, current } = status;
  if (state === "restarting" || state === "starting") return "restarting";
  if (state === "stopped") return "given-up";
  return state === "blocked" && (current?.sinceMs ?? 0) > BLOCKED_MS ? "blocked" : undefined;
}
