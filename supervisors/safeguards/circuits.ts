import { isSilent } from "../../actors/messaging/silent-agents.ts";
import { isName, rowIn } from "../../actors/thread/addresses.ts";
import { sectorOfName } from "../../actors/thread/names.ts";
import { MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { CircuitBreakerMessage } from "../../base/api/actor/message.ts";
import type { CutCircuit } from "../../base/api/mesh/cut.ts";
import type { CircuitStatus, Circuits } from "../../base/api/services/circuit-api.ts";
import type { CircuitFailure, Unanswered } from "../../base/api/services/circuit-failure.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import { isGoneAddress, isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import type { CircuitState } from "../../base/coordination/safeguards/breaker.ts";
import {
  BREAKER_SETTINGS,
  BreakerTree,
  type CircuitChange,
  type CircuitPlace,
} from "../../base/coordination/safeguards/breaker-tree.ts";
import { FailingAgents } from "../../base/coordination/safeguards/failing-agents.ts";
import {
  addressOf,
  clusterAddress,
  sectorAddress,
} from "../../base/coordination/topology/address.ts";
import { clusterOf, kindOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { RemoteEvidence } from "./remote-evidence.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";

/** Time that a probed agent has to answer, ms. */
const PROBE_MS = 5_000;
/** Agents probed in a cluster; and clusters of a sector, or sectors of the mesh, with one probe each. */
const CLUSTER_PROBES = 3;
const WIDE_PROBES = 30;

/** The reason of a breaker that was opened by hand without one. */
export const TRIPPED_BY_OPERATOR = "tripped by the operator";

const ACTIONS: Readonly<Record<CircuitState, CircuitBreakerMessage["action"]>> = {
  OPEN: "OPEN",
  HALF_OPEN: "HALF_OPEN",
  CLOSED: "CLOSE",
};

/**
 * A mesh's circuit breakers, on main. They count failures, and mark in shared memory the agents that operations
 * and tasks skip. Open breakers are probed with real messages.
 */
export class MeshCircuits implements Circuits {
  readonly #ports: SafeguardPorts;
  readonly #tree: BreakerTree;
  readonly #agents: FailingAgents;
  readonly #remotes: RemoteEvidence;
  /** While HALF_OPEN, one agent in this many is let through. */
  readonly #stride: number;
  #rotation = 0;
  /** The breakers that are held open, by address, with the reason. */
  readonly #held = new Map<string, string>();
  /** Addresses of manually opened breakers, until they close. */
  readonly #manuallyOpened = new Set<string>();
  /** The state of the mesh-wide breaker as reported by the node that owns it, if that is another node. */
  #followed: CircuitState = "CLOSED";

  constructor(ports: SafeguardPorts) {
    this.#ports = ports;
    this.#stride = Math.max(1, Math.round(1 / (ports.breakers.share ?? BREAKER_SETTINGS.share)));
    const { topology, registry } = ports.thread.view;
    const agents = new FailingAgents(registry, topology.agents);
    this.#agents = agents;
    const windowMs = ports.breakers.windowMs ?? BREAKER_SETTINGS.windowMs;
    const remotes = new RemoteEvidence(ports.thread.view, agents, windowMs);
    this.#remotes = remotes;
    const hasBystander = remotes.hasBystander.bind(remotes);
    const onChange = (change: CircuitChange): void => this.#changed(change);
    const probe = (place: CircuitPlace, id: number): void => {
      const isHeld = this.#held.has(this.#addressOf(place));
      const probed = isHeld ? Promise.resolve(false) : this.#probe(place);
      probed.then((ok) => this.#tree.probed(place, id, ok, this.#ports.nowMs()));
    };
    const isLeader = (): boolean => ports.peers.isLeader();
    this.#tree = new BreakerTree(
      topology,
      { onChange, probe, agents, hasBystander, isLeader },
      ports.breakers,
    );
    ports.thread.departures.onAgent((agent) => {
      agents.forget(agent);
      this.#tree.forgetAgent(agent);
    });
    ports.thread.departures.onCluster((cluster) => this.#forgetCluster(cluster));
  }

  #forgetCluster(index: number): void {
    const place = { level: "cluster", index } as const;
    if (this.#held.delete(this.#addressOf(place))) this.#ports.routes.seal(place, false);
    this.#remotes.forgetCluster(index);
    this.#tree.forgetCluster(index, this.#ports.nowMs());
  }

  /** Counts a failure, or forwards it to the node that runs its sector. True when it was counted here. */
  report(failure: CircuitFailure): boolean {
    if (this.#isHere(failure)) return this.take(failure);
    this.#ports.peers.reportFailure(this.#sectorOf(failure), failure);
    return false;
  }

  /**
   * Counts a failure that any node found; failures of spawned children open no breaker. False when the sector is remote
   * or the evidence is lacking: the agents only waited for their worker, or most of the sector is healthy.
   */
  take(failure: CircuitFailure): boolean {
    if (!this.#isHere(failure)) return false;
    const { of, index, reason, handled, missedProbe, unanswered } = failure;
    const nowMs = this.#ports.nowMs();
    if (unanswered !== undefined && !this.#blame(unanswered, nowMs)) return false;
    if (of === "agent") {
      if (isVacantPlace(this.#ports.thread.view, index)) return false;
      this.#agents.failed(index, nowMs, handled);
      if (missedProbe) this.#agents.missedProbe(index, nowMs);
      this.#remotes.agentFailed(index, nowMs);
      this.#tree.fail(index, nowMs, reason);
    } else if (of === "cluster") {
      this.#remotes.clusterFailed(index, nowMs);
      this.#tree.failCluster(index, nowMs, reason);
    } else {
      const sector = { level: "sector", index } as const;
      if (!this.#tree.isFailing(sector, nowMs)) return false;
      this.#tree.trip(sector, nowMs, reason);
    }
    return true;
  }

  /** Marks the agents that were at fault as failing; false when there are too few of them. */
  #blame({ agents, least, waitedMs }: Unanswered, nowMs: number): boolean {
    const silent = agents.filter((agent) => isSilent(this.#ports.thread, agent, waitedMs));
    if (silent.length < least) return false;
    for (const agent of silent) this.#agents.failed(agent, nowMs);
    return true;
  }

  #isHere(failure: CircuitFailure): boolean {
    const { topology, placement } = this.#ports.thread.view;
    const sector = this.#sectorOf(failure);
    return sector < 0 || placement[sector * topology.agentsPerSector] !== 0;
  }

  #sectorOf({ of, index }: CircuitFailure): number {
    const { topology } = this.#ports.thread.view;
    if (of === "agent") return sectorOf(topology, index);
    return of === "cluster" ? Math.floor(index / topology.clustersPerSector) : index;
  }

  /**
   * Holds the breaker of a cluster or sector open, and blocks all outside traffic to its agents. Probes do not close it
   * until it is released.
   */
  hold(address: string, reason: string): void {
    this.#held.set(address, reason);
    const place = this.#placeOf(address);
    const { routes } = this.#ports;
    routes.seal(place, true);
    // If it was already open, the marks may still be those of the node that ran the sector before.
    if (!this.#tree.trip(place, this.#ports.nowMs(), reason))
      routes.setCircuit(place, "OPEN", 0, this.#stride);
  }

  /**
   * Drops a hold because the sector has moved to another node. Local senders see the breaker as open until that node
   * reports its state.
   */
  pass(address: string): void {
    if (!this.#held.delete(address)) return;
    const place = this.#placeOf(address);
    this.#tree.reset(place, this.#ports.nowMs(), "its sector runs on another node");
    this.#ports.routes.setCircuit(place, "OPEN", 0, this.#stride);
  }

  /** Releases and closes a held breaker. */
  release(address: string): void {
    if (!this.#held.delete(address)) return;
    const place = this.#placeOf(address);
    this.#ports.routes.seal(place, false);
    this.#tree.reset(place, this.#ports.nowMs(), "THREAT: lifted by a person");
  }

  /** The breakers that are not closed, for a cut. */
  snapshot(): readonly CutCircuit[] {
    const nowMs = this.#ports.dateMs();
    return this.list().map(({ target, state, reason = "", dueMs = nowMs }) => ({
      target,
      reason,
      probeInMs: state === "OPEN" ? Math.max(0, dueMs - nowMs) : 0,
    }));
  }

  /** Opens the breakers that were not closed in a cut. */
  adopt(circuits: readonly CutCircuit[]): void {
    for (const { target, reason, probeInMs } of circuits)
      if (!isGoneAddress(this.#ports.thread.view, target))
        this.#tree.trip(this.#placeOf(target), this.#ports.nowMs(), reason, probeInMs);
  }

  /** Sets the number of sectors that are OPEN on other nodes. */
  setElsewhere(count: number): void {
    this.#tree.setElsewhere(count, this.#ports.nowMs());
  }

  /** Mirrors the mesh-wide breaker from the node that owns it; undefined means closed. */
  follow(circuit: CircuitStatus | undefined): void {
    const { state, openings } = circuit ?? { state: "CLOSED", openings: 0 };
    if (state === this.#followed) return;
    this.#followed = state;
    const attempt = Math.max(0, openings - 1);
    this.#ports.routes.setCircuit({ level: "global", index: 0 }, state, attempt, this.#stride);
  }

  /** Probes and closes the breakers that are due; called about once a second. */
  tick(): void {
    this.#agents.sample(this.#ports.nowMs());
    this.#remotes.noteGoodProbes();
    for (const place of this.#tree.list()) {
      const address = this.#addressOf(place);
      if (this.#held.has(address) || this.#manuallyOpened.has(address)) continue;
      if (this.#remotes.isRefuted(place, this.#tree.circuit(place).sinceMs))
        this.#tree.reset(place, this.#ports.nowMs(), "a probe was answered");
    }
    this.#tree.tick(this.#ports.nowMs());
  }

  /** The reason why a breaker is held open; undefined when it is not held. */
  heldFor(address: string): string | undefined {
    return this.#held.get(address);
  }

  list(): readonly CircuitStatus[] {
    return this.#tree.list().map((place) => this.#statusOf(place));
  }

  state(address: string): CircuitStatus {
    return this.#statusOf(this.#placeOf(address, true));
  }

  async trip(address: string, reason: string = TRIPPED_BY_OPERATOR): Promise<CircuitStatus> {
    const place = this.#placeOf(address);
    if (this.#tree.trip(place, this.#ports.nowMs(), reason))
      this.#manuallyOpened.add(this.#addressOf(place));
    return this.#statusOf(place);
  }

  async reset(address: string): Promise<CircuitStatus> {
    const place = this.#placeOf(address);
    if (this.#held.has(address))
      throw new MeshError(
        "MESH_HELD",
        `${address}: its circuit is held open for a threat: lift the threat first`,
      );
    this.#tree.reset(place, this.#ports.nowMs(), "reset by the operator");
    return this.#statusOf(place);
  }

  #placeOf(address: string, ofAgents = false): CircuitPlace {
    const { topology } = this.#ports.thread.view;
    const index = rowIn(this.#ports.thread.view, address);
    // Without a row on this node, only a named agent's sector is known.
    if (index < 0 && ofAgents && isName(this.#ports.thread.view, address))
      return { level: "sector", index: sectorOfName(address, topology.sectors) };
    const kind = index < 0 ? undefined : kindOf(topology, index);
    if (kind === "orchestrator") return { level: "global", index: 0 };
    if (kind === "coordinator") return { level: "sector", index: sectorOf(topology, index) };
    if (kind === "lead" || (ofAgents && kind === "agent"))
      return { level: "cluster", index: clusterOf(topology, index) };
    throw new UnknownActorError(
      address,
      "a cluster, a sector or the orchestrator: nothing else has a circuit",
    );
  }

  #addressOf({ level, index }: CircuitPlace): string {
    const { topology } = this.#ports.thread.view;
    if (level === "global") return addressOf(topology, topology.orchestrator);
    return level === "cluster" ? clusterAddress(topology, index) : sectorAddress(index);
  }

  #statusOf(place: CircuitPlace): CircuitStatus {
    const { clock } = this.#ports.thread.ports;
    const circuit = this.#tree.circuit(place);
    const reason = this.#tree.reason(place);
    const target = this.#addressOf(place);
    return {
      level: place.level,
      target,
      state: circuit.state,
      sinceMs: toDateMs(clock, circuit.sinceMs),
      failures: circuit.failures(this.#ports.nowMs()),
      openings: circuit.openings,
      ...(reason !== undefined && { reason }),
      ...(this.#manuallyOpened.has(target) && { byHand: true }),
      ...(Number.isFinite(circuit.dueMs) && { dueMs: toDateMs(clock, circuit.dueMs) }),
    };
  }

  #changed(change: CircuitChange): void {
    const { routes, log, listeners } = this.#ports;
    const { level, to, reason } = change;
    const atMs = toDateMs(this.#ports.thread.ports.clock, change.atMs);
    routes.setCircuit(change, to, change.attempt, this.#stride);
    const targetId = this.#addressOf(change);
    if (to === "CLOSED") this.#manuallyOpened.delete(targetId);
    const timestamp = new Date(atMs).toISOString();
    const message = `circuit of ${targetId}: ${change.from} → ${to}`;
    const event = `CIRCUIT_BREAKER_${to}`;
    log.warn({ event, scope: level, [`${level}_id`]: targetId, timestamp, reason }, message);
    const action = ACTIONS[to];
    listeners.emit("circuit", { type: "CIRCUIT", action, scope: level, targetId, reason, atMs });
  }

  /** Probes some of the breaker's agents; true when at least half of them answer. */
  async #probe(place: CircuitPlace): Promise<boolean> {
    const agents = this.#probed(place);
    const { requests } = this.#ports;
    const signs = await Promise.all(agents.map((agent) => requests.probe(agent, PROBE_MS)));
    const alive = signs.filter(Boolean).length;
    return alive > 0 && 2 * alive >= agents.length;
  }

  #probed({ level, index }: CircuitPlace): readonly number[] {
    const { agentsPerCluster, agentsPerSector, clustersPerSector, sectors } =
      this.#ports.thread.view.topology;
    if (level === "cluster")
      return this.#active(index * agentsPerCluster, agentsPerCluster, CLUSTER_PROBES);
    const [from, parts, size] =
      level === "sector"
        ? [index * agentsPerSector, clustersPerSector, agentsPerCluster]
        : [0, sectors, agentsPerSector];
    const length = Math.min(parts, WIDE_PROBES);
    return Array.from({ length }, (_, i) => this.#active(from + i * size, size, 1)).flat();
  }

  /** Up to `count` active agents of a range, starting at a different agent each time. */
  #active(from: number, size: number, count: number): readonly number[] {
    const { state } = this.#ports.thread.view.registry;
    const found: number[] = [];
    const first = this.#rotation++;
    for (let i = 0; i < size && found.length < count; i++) {
      const agent = from + ((first + i) % size);
      if (state[agent] === ACTIVE) found.push(agent);
    }
    return found;
  }
}
