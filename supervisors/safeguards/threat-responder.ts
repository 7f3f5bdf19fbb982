import type { Request } from "../../actors/thread/control-requests.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutGuards } from "../../base/api/mesh/cut.ts";
import type { IsolatedPart } from "../../base/api/mesh/node-api.ts";
import type {
  LiftOptions,
  Threat,
  ThreatStatus,
  Threats,
} from "../../base/api/services/threat-api.ts";
import type {
  Enrolment,
  NearAlarm,
  OperatorAct,
  OperatorSign,
} from "../../base/api/services/trust-types.ts";
import { QUARANTINED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { isGoneAddress, isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { AnomalyTree, type Escalation } from "../../base/coordination/safeguards/anomaly-tree.ts";
import { ImpedanceWatch } from "../../base/coordination/safeguards/impedance-watch.ts";
import { RateWatch } from "../../base/coordination/safeguards/rate-watch.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import {
  clusterOf,
  coordinatorOf,
  leadOf,
  sectorOf,
} from "../../base/coordination/topology/topology.ts";
import type { Accused } from "../../base/trust/authority/forgery-detector.ts";
import type { WorkerIncident } from "../supervision-tree.ts";
import type { MeshCircuits } from "./circuits.ts";
import { OperatorGuard } from "./operator-guard.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";
import { ThreatLog } from "./threat-log.ts";

/** The threat kind for each level of the supervision tree. */
const KIND_OF = {
  agent: "rogue_agent",
  cluster: "cluster_compromise",
  sector: "sector_compromise",
} as const;
/** Shedding that lasts fewer consecutive ticks is backpressure on a burst, not a flood. */
const SHEDDING_TICKS = 3;
/** Maximum length of a reason, characters. */
const MAX_REASON = 500;
const REMOVED = "its subject was removed";
/** The subject of a worker's threat. */
const WORKER = /^worker-\d+$/;

/** Cumulative message counts over all threads. */
export interface Traffic {
  readonly sent: number;
  /** Refused by load shedding at the sender, and never sent. */
  readonly shed: number;
  /** Sent, and dropped at full mailboxes. */
  readonly dropped: number;
}

/** Detects, responds to and reports the six kinds of threat (`ThreatKind`), on main. */
export class ThreatResponder implements Threats {
  readonly #ports: SafeguardPorts;
  readonly #circuits: MeshCircuits;
  readonly #threatLog: ThreatLog;
  readonly operators: OperatorGuard;
  readonly #anomalies: AnomalyTree;
  readonly #impedance: ImpedanceWatch;
  readonly #rate = new RateWatch();
  /** The part isolated for each threat, by threat id. */
  readonly #places = new Map<string, Escalation>();
  #last: Traffic = { sent: 0, shed: 0, dropped: 0 };
  /** Consecutive ticks in which sends were shed. */
  #sheddingTicks = 0;
  /** Cumulative messages dropped, or shed for longer than a burst lasts. */
  #refused = 0;

  constructor(ports: SafeguardPorts, circuits: MeshCircuits) {
    this.#circuits = circuits;
    this.#ports = ports;
    const { topology } = ports.thread.view;
    const onThreat = (threat: Threat): void => ports.listeners.emit("threat", threat);
    this.#threatLog = new ThreatLog({ ...ports, onThreat });
    this.operators = new OperatorGuard({ ...ports, threatLog: this.#threatLog });
    this.#anomalies = new AnomalyTree(topology);
    this.#impedance = new ImpedanceWatch(topology.clusters);
    ports.thread.departures.onAgent((index) => this.#forget({ level: "agent", index }));
    ports.thread.departures.onCluster((index) => this.#forget({ level: "cluster", index }));
  }

  /** Ends the threats of an agent or cluster that has left. */
  #forget(left: Escalation): void {
    this.#anomalies.clearFindings(left);
    for (const [id, { level, index }] of this.#places) {
      if (level !== left.level || index !== left.index) continue;
      this.#places.delete(id);
      const threat = this.#threatLog.get(id);
      const how = { state: "over", liftedMs: this.#ports.dateMs(), reason: REMOVED } as const;
      if (threat?.state === "open") this.#threatLog.close(threat, how);
    }
  }

  status(): ThreatStatus {
    return {
      open: this.#threatLog.openThreats().length,
      found: this.#threatLog.found,
      weightsLocked: this.#ports.thread.view.routes.areWeightsLocked,
      held: this.operators.holds,
      suspended: this.operators.suspended,
    };
  }

  /** The open threats, for a cut. Floods are left out: they end on their own and do not apply to another process. */
  snapshot(): Pick<CutGuards, "threats" | "suspended"> {
    const threats = this.#threatLog
      .openThreats()
      .filter(({ kind }) => kind !== "denial_of_service");
    return { threats, suspended: this.operators.snapshot() };
  }

  /** Restores the threats of a cut and reapplies their responses. */
  adopt(threats: CutGuards["threats"], suspended: CutGuards["suspended"]): void {
    for (const threat of threats) {
      this.#threatLog.adopt(threat);
      const { id, kind, subject } = threat;
      if (this.#isGone(threat)) {
        this.#threatLog.close(threat, {
          state: "over",
          liftedMs: this.#ports.dateMs(),
          reason: REMOVED,
        });
        continue;
      }
      if (kind === "timing_attack") this.#ports.routes.lockWeights(true);
      const place = this.#placeOf(threat);
      if (place === undefined) continue;
      this.#places.set(id, place);
      if (place.level !== "agent") this.#circuits.hold(subject, `THREAT ${id}: ${kind}`);
    }
    this.operators.adopt(suspended);
  }

  /** The process may have ended between the removal of a threat's subject and the end of that threat. */
  #isGone({ kind, subject }: Threat): boolean {
    const isPlace = kind === KIND_OF.cluster || (kind === KIND_OF.agent && !WORKER.test(subject));
    return isPlace && isGoneAddress(this.#ports.thread.view, subject);
  }

  /** The parts that this node isolates for a threat, except agents that have since been replaced. */
  isolated(): readonly IsolatedPart[] {
    const { state } = this.#ports.thread.view.registry;
    return [...this.#places].flatMap(([id, { level, index }]) => {
      const threat = this.#threatLog.get(id);
      if (threat === undefined || (level === "agent" && state[index] !== QUARANTINED)) return [];
      const { kind, subject, evidence } = threat;
      return [{ kind, subject, evidence: evidence[0] }];
    });
  }

  /** Continues another node's isolations in a sector that is starting here. */
  inherit(parts: readonly IsolatedPart[]): void {
    const { state } = this.#ports.thread.view.registry;
    for (const part of parts) {
      const place = this.#placeOf(part);
      if (place === undefined) continue;
      const { threat } = this.#threatLog.enter(part);
      if (place.level !== "agent") this.#isolate(threat, place);
      else if (state[place.index] !== VACANT_SLOT) state[place.index] = QUARANTINED;
      this.#places.set(threat.id, place);
      const response = "its sector came from another node, and it stays isolated";
      this.#threatLog.respond(threat.id, response, true);
    }
  }

  /** Hands a sector's isolations to the node that now runs the sector. */
  pass(sector: number): void {
    const { topology } = this.#ports.thread.view;
    for (const { kind, subject } of this.isolated()) {
      const threat = this.#threatLog.open(kind, subject);
      if (threat === undefined) continue;
      if (sectorOf(topology, indexOfAddress(topology, subject)) !== sector) continue;
      this.#places.delete(threat.id);
      this.#circuits.pass(subject);
      const reason = "its sector runs on another node, which isolates it";
      this.#threatLog.close(threat, { state: "over", liftedMs: this.#ports.dateMs(), reason });
    }
  }

  /** The agent, cluster or sector that a threat isolates. */
  #placeOf({ kind, subject }: Pick<Threat, "kind" | "subject">): Escalation | undefined {
    const { topology } = this.#ports.thread.view;
    const index = indexOfAddress(topology, subject);
    if (index < 0) return undefined;
    if (kind === "rogue_agent") return { level: "agent", index };
    if (kind === "cluster_compromise")
      return { level: "cluster", index: clusterOf(topology, index) };
    if (kind === "sector_compromise") return { level: "sector", index: sectorOf(topology, index) };
    return undefined;
  }

  /** True if no threat has ever been found. */
  get isClear(): boolean {
    return this.#threatLog.list().length === 0;
  }

  list(): readonly Threat[] {
    return this.#threatLog.list();
  }

  show(id: string): Threat | undefined {
    return this.#threatLog.get(id);
  }

  act(act: OperatorAct): void {
    this.operators.act(act);
  }

  nearAlarm(act: OperatorAct): NearAlarm | undefined {
    return this.operators.nearAlarm(act);
  }

  sign(sign: OperatorSign): void {
    this.operators.sign(sign);
  }

  enrol(operator: string, enrolment: Enrolment): void {
    this.operators.enrol(operator, enrolment);
  }

  async lift(id: string, { by, reason }: LiftOptions): Promise<Threat> {
    const threat = this.#threatLog.get(id);
    if (threat?.state !== "open")
      throw new MeshError("MESH_NO_THREAT", `no threat ${id} is open; see the list of threats`);
    if (by.trim() === "")
      throw new MeshError(
        "MESH_NO_PERSON",
        `${id}: expected the name of the person lifting it, got nothing`,
      );
    this.operators.assertNotSuspended(by);
    const closed = this.#threatLog.close(threat, {
      state: "lifted",
      liftedMs: this.#ports.dateMs(),
      liftedBy: by,
      ...(reason !== undefined && { reason: reason.slice(0, MAX_REASON) }),
    });
    this.operators.lift(id);
    if (threat.kind === "timing_attack") this.#ports.routes.lockWeights(false);
    this.#release(threat);
    return closed;
  }

  /** Checks a worker's incident for Byzantine behavior. */
  checkIncident({ class: failure, decision, subject, error }: WorkerIncident): void {
    const isStrong = decision === "quarantine";
    if (failure !== "BYZANTINE_BEHAVIOR" || !(isStrong || decision === "watch")) return;
    if (isVacantPlace(this.#ports.thread.view, subject)) return;
    const evidence = `BYZANTINE_BEHAVIOR: ${error}`;
    for (const escalation of this.#anomalies.note(subject, isStrong, this.#ports.nowMs())) {
      // Until now its worker only watched the agent.
      if (!isStrong && escalation.level === "agent")
        this.#command(subject, { verb: "quarantine", reason: error, failure });
      this.#escalate(escalation, evidence);
    }
  }

  #command(row: number, request: Request): void {
    this.#ports.outbox.posts.control(row, 0, request);
    this.#ports.thread.nudge();
  }

  /**
   * Handles a worker whose signatures do not verify, whether forged or damaged in transit: the worker is replaced, and
   * with it the signing key. Its agents are not harmed, so an attacker gains little by framing a worker.
   */
  forged({ thread, count }: Accused): void {
    const { threat } = this.#threatLog.enter({
      kind: "rogue_agent",
      subject: thread === 0 ? "orchestrator" : `worker-${thread}`,
      evidence: `${count} batches or messages of its thread within 60 s were forged, damaged or not its own`,
      decision: thread === 0 ? "escalate" : "replace-worker",
    });
    if (thread !== 0)
      this.#ports.replace(thread, `${threat.id}: its signatures failed verification`);
    const response =
      thread === 0
        ? "reported only: the process itself cannot be replaced"
        : "replaced by another thread with another session key";
    this.#threatLog.respond(threat.id, response, true);
  }

  /** Checks for timing attacks and floods; called about once a second while the mesh runs. */
  tick(traffic: Traffic): void {
    this.#checkImpedance();
    this.#checkTraffic(traffic);
    this.operators.saveBaseline();
  }

  #escalate(escalation: Escalation, evidence: string): void {
    const { topology } = this.#ports.thread.view;
    const { level, index } = escalation;
    const kind = KIND_OF[level];
    if (level === "agent") {
      const subject = addressOf(topology, index);
      // The quarantine already has its own incident.
      const { threat } = this.#threatLog.enter({ kind, subject, evidence });
      this.#places.set(threat.id, escalation);
      // The worker reported the quarantine, so it has already happened.
      this.#threatLog.respond(threat.id, `quarantined; heal ${subject} replaces it`, true);
      return;
    }
    const [role, response] =
      level === "cluster"
        ? [leadOf(topology, index), "another of its agents leads it, in a new term"]
        : [coordinatorOf(topology, index), "its coordinator is retired: a new term begins"];
    const found = { kind, subject: addressOf(topology, role), evidence };
    const { threat, isNew } = this.#threatLog.enter({ ...found, decision: "isolate" });
    if (!isNew) return;
    this.#isolate(threat, escalation);
    // Removes the role's holder. Its decisions that have not been carried out become void.
    this.#ports.thread.refreshClock();
    this.#command(role, { verb: "kill" });
    this.#threatLog.respond(threat.id, response, true);
  }

  /** Blocks all messages into and out of the part until a person lifts the threat. */
  #isolate({ id, kind, subject }: Threat, place: Escalation): void {
    this.#places.set(id, place);
    this.#circuits.hold(subject, `THREAT ${id}: ${kind}`);
    this.#threatLog.respond(id, `its circuit is open and stays so`, false);
  }

  #release({ id, subject }: Threat): void {
    const place = this.#places.get(id);
    this.#places.delete(id);
    if (place === undefined) return;
    this.#anomalies.clearFindings(place);
    if (place.level !== "agent") this.#circuits.release(subject);
  }

  #checkImpedance(): void {
    const { thread, routes } = this.#ports;
    const move = this.#impedance.check(thread.view.reports, this.#ports.nowMs());
    if (move === undefined || thread.view.routes.areWeightsLocked) return;
    const { way, moved, reports, clusters } = move;
    const evidence =
      `${moved} of ${reports} reports of ${clusters} clusters within 10 s are far ${way} than usual, ` +
      "which the mesh's own measurements do not confirm";
    const what = { kind: "timing_attack", subject: "mesh", evidence } as const;
    const { threat } = this.#threatLog.enter({ ...what, decision: "lock-weights" });
    routes.lockWeights(true);
    const response = "impedance weights are locked: self-reported timings are ignored";
    this.#threatLog.respond(threat.id, response, true);
  }

  #checkTraffic(traffic: Traffic): void {
    const shed = traffic.shed - this.#last.shed;
    const dropped = traffic.dropped - this.#last.dropped;
    this.#last = traffic;
    this.#sheddingTicks = shed > 0 ? this.#sheddingTicks + 1 : 0;
    const refused = dropped + (this.#sheddingTicks >= SHEDDING_TICKS ? shed : 0);
    this.#refused += refused;
    const alert = this.#rate.check(traffic.sent + traffic.shed, this.#refused, this.#ports.nowMs());
    if (alert?.state === "ends") {
      const threat = this.#threatLog.open("denial_of_service", "mesh");
      if (threat !== undefined)
        this.#threatLog.close(threat, { state: "over", liftedMs: this.#ports.dateMs() });
    } else if (alert?.state === "begins") {
      const evidence =
        `${Math.round(alert.rate)} messages a second, usually ${Math.round(alert.usual)} at most, ` +
        `and no capacity for ${refused} of them`;
      const what = { kind: "denial_of_service", subject: "mesh", evidence } as const;
      const entered = this.#threatLog.enter({ ...what, decision: "shed" });
      const response =
        "when mailboxes are full, low priorities and the heaviest senders are refused first";
      this.#threatLog.respond(entered.threat.id, response, true);
    }
  }
}
