import { MeshError } from "../../actors/errors.ts";
import type { Log } from "../../actors/ports.ts";
import {
  addressOf,
  clusterAddress,
  indexOfAddress,
  sectorAddress,
} from "../../coordination/address.ts";
import { QUARANTINED, VACANT_SEAT } from "../../coordination/agent-state.ts";
import { AnomalyTree, type Escalation } from "../../coordination/anomaly-tree.ts";
import { ImpedanceWatch } from "../../coordination/impedance-watch.ts";
import { RateWatch } from "../../coordination/rate-watch.ts";
import type { RouteTable } from "../../coordination/routes.ts";
import { clusterOf, coordinatorOf, leadOf, sectorOf } from "../../coordination/topology.ts";
import type { Enrolment, OperatorAct, OperatorSign } from "../../trust/operator-watch.ts";
import type { CutGuards } from "../api/cut.ts";
import type { Incident } from "../api/incident-api.ts";
import type { IsolatedPart } from "../api/node-api.ts";
import type { LiftOptions, Threat, ThreatStatus, Threats } from "../api/threat-api.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import type { ShardIncident } from "../dispatch/failures.ts";
import type { Later } from "../machine/later.ts";
import type { Accused } from "../trust/accused-threads.ts";
import type { MeshCircuits } from "./circuits.ts";
import { OperatorGuard } from "./operator-guard.ts";
import { type Found, ThreatBook } from "./threat-book.ts";
import type { UsualActsFile } from "./usual-acts.ts";

/** Threats by their subject's place in the tree. */
const KIND_OF = {
  agent: "rogue_agent",
  cluster: "cluster_compromise",
  sector: "sector_compromise",
} as const;
/** Sends that are refused in fewer looks in a row are backpressure on a burst, and no flood. */
const SHEDDING_LOOKS = 3;
/** Characters of a reason. */
const MOST_REASON = 500;

/** What the desk needs of its mesh. */
export interface ThreatDeskPorts {
  readonly dispatcher: Dispatcher;
  readonly circuits: MeshCircuits;
  readonly routes: RouteTable;
  readonly log: Log;
  readonly later: Later;
  readonly onIncident: (incident: Incident) => void;
  readonly onThreat: (threat: Threat) => void;
  /** Freezes the whole mesh and preserves its state. */
  readonly freeze: () => Promise<unknown>;
  readonly standsStill: () => boolean;
  readonly isRunning: () => boolean;
  readonly usual?: UsualActsFile | undefined;
  /** Ends a worker; a successor takes over. */
  readonly replace: (thread: number, reason: string) => void;
}

/** Messages so far, over all threads. */
export interface Traffic {
  readonly sent: number;
  /** Refused by their senders' flood gates, never sent. */
  readonly shed: number;
  /** Sent, and dropped at full mailboxes. */
  readonly dropped: number;
}

/** The six threats of spec 9.2 on main: what is found comes in, what is done about it goes out, and all is told. */
export class ThreatDesk implements Threats {
  readonly #ports: ThreatDeskPorts;
  readonly #book: ThreatBook;
  readonly #operators: OperatorGuard;
  readonly #anomalies: AnomalyTree;
  readonly #impedance: ImpedanceWatch;
  readonly #rate = new RateWatch();
  /** What is isolated because of a threat, by its id. */
  readonly #places = new Map<string, Escalation>();
  #last: Traffic = { sent: 0, shed: 0, dropped: 0 };
  /** Looks in a row that found more sends refused. */
  #sheddingLooks = 0;
  /** Messages so far that were dropped, or refused for longer than a burst lasts. */
  #refused = 0;

  constructor(ports: ThreatDeskPorts) {
    this.#ports = ports;
    const { topology } = ports.dispatcher.view;
    const nowMs = (): number => this.#nowMs();
    const { log, onIncident, onThreat } = ports;
    const book = new ThreatBook({ log, nowMs, onIncident, onThreat });
    this.#book = book;
    const { later, freeze, standsStill, isRunning, usual } = ports;
    this.#operators = new OperatorGuard({
      book,
      later,
      nowMs,
      freeze,
      standsStill,
      isRunning,
      usual,
    });
    this.#anomalies = new AnomalyTree(topology);
    this.#impedance = new ImpedanceWatch(topology.clusters);
  }

  status(): ThreatStatus {
    return {
      open: this.#book.openOnes().length,
      found: this.#book.found,
      weightsLocked: this.#ports.dispatcher.view.routes.areWeightsLocked,
      held: this.#operators.holds,
      suspended: this.#operators.suspended,
    };
  }

  /** What nobody has lifted, for a cut. Floods end by themselves, and are not of this mesh when it is another's. */
  carried(): Pick<CutGuards, "threats" | "suspended"> {
    const threats = this.#book.openOnes().filter(({ kind }) => kind !== "denial_of_service");
    return { threats, suspended: this.#operators.carried() };
  }

  /** Puts in force again what is done about threats that were found in another process. */
  adopt(threats: CutGuards["threats"], suspended: CutGuards["suspended"]): void {
    for (const threat of threats) {
      this.#book.adopt(threat);
      const { id, kind, subject } = threat;
      if (kind === "timing_attack") this.#ports.routes.lockWeights(true);
      const place = this.#placeOf(threat);
      if (place === undefined) continue;
      this.#places.set(id, place);
      if (place.level !== "agent") this.#ports.circuits.hold(subject, `THREAT ${id}: ${kind}`);
    }
    this.#operators.adopt(suspended);
  }

  /** What is isolated here for a threat: not who was replaced since. */
  isolated(): readonly IsolatedPart[] {
    const { state } = this.#ports.dispatcher.view.registry;
    return [...this.#places].flatMap(([id, { level, index }]) => {
      const threat = this.#book.get(id);
      if (threat === undefined || (level === "agent" && state[index] !== QUARANTINED)) return [];
      const { kind, subject, evidence } = threat;
      return [{ kind, subject, evidence: evidence[0] }];
    });
  }

  /** Goes on isolating what another node did, whose sector begins here. */
  inherit(parts: readonly IsolatedPart[]): void {
    const { state } = this.#ports.dispatcher.view.registry;
    for (const part of parts) {
      const place = this.#placeOf(part);
      if (place === undefined) continue;
      const { threat } = this.#enter(part);
      if (place.level !== "agent") this.#isolate(threat, place);
      else if (state[place.index] !== VACANT_SEAT) state[place.index] = QUARANTINED;
      this.#places.set(threat.id, place);
      this.#book.respond(
        threat.id,
        "its sector came from another node, and it stays isolated",
        true,
      );
    }
  }

  /** A sector is another node's from now on, which goes on isolating what this one did. */
  pass(sector: number): void {
    const { topology } = this.#ports.dispatcher.view;
    for (const { kind, subject } of this.isolated()) {
      const threat = this.#book.open(kind, subject);
      if (threat === undefined) continue;
      if (sectorOf(topology, indexOfAddress(topology, subject)) !== sector) continue;
      this.#places.delete(threat.id);
      this.#ports.circuits.pass(subject);
      const reason = "its sector is another node's, which isolates it";
      this.#book.close(threat, { state: "over", liftedMs: this.#nowMs(), reason });
    }
  }

  /** What is isolated because of it. */
  #placeOf({ kind, subject }: Pick<Threat, "kind" | "subject">): Escalation | undefined {
    const { topology } = this.#ports.dispatcher.view;
    const index = indexOfAddress(topology, subject);
    if (index < 0) return undefined;
    if (kind === "rogue_agent") return { level: "agent", index };
    if (kind === "cluster_compromise")
      return { level: "cluster", index: clusterOf(topology, index) };
    if (kind === "sector_compromise") return { level: "sector", index: sectorOf(topology, index) };
    return undefined;
  }

  /** Whether any was ever found. */
  get isClear(): boolean {
    return this.#book.list().length === 0;
  }

  list(): readonly Threat[] {
    return this.#book.list();
  }

  show(id: string): Threat | undefined {
    return this.#book.get(id);
  }

  act(act: OperatorAct): void {
    this.#operators.act(act);
  }

  sign(sign: OperatorSign): void {
    this.#operators.sign(sign);
  }

  enrol(operator: string, enrolment: Enrolment): void {
    this.#operators.enrol(operator, enrolment);
  }

  /** MeshError MESH_HELD while the mesh is to stay frozen. */
  mayThaw(): void {
    this.#operators.mayThaw();
  }

  async lift(id: string, { by, reason }: LiftOptions): Promise<Threat> {
    const threat = this.#book.get(id);
    if (threat?.state !== "open")
      throw new MeshError("MESH_NO_THREAT", `no threat ${id} is open; see the list of threats`);
    if (by.trim() === "")
      throw new MeshError(
        "MESH_NO_PERSON",
        `${id}: expected the name of who lifts it, got nothing`,
      );
    this.#operators.mustBeTrusted(by);
    const closed = this.#book.close(threat, {
      state: "lifted",
      liftedMs: this.#nowMs(),
      liftedBy: by,
      ...(reason !== undefined && { reason: reason.slice(0, MOST_REASON) }),
    });
    this.#operators.lift(id);
    if (threat.kind === "timing_attack") this.#ports.routes.lockWeights(false);
    this.#release(id);
    return closed;
  }

  /** A shard's incident, on its way to the list of incidents. */
  noticed({ class: failure, decision, subject, error }: ShardIncident): void {
    const isStrong = decision === "quarantine";
    if (failure !== "BYZANTINE_BEHAVIOR" || !(isStrong || decision === "watch")) return;
    const evidence = `BYZANTINE_BEHAVIOR: ${error}`;
    for (const escalation of this.#anomalies.note(subject, isStrong, this.#nowMs())) {
      if (!isStrong && escalation.level === "agent") this.#quarantine(subject, error);
      this.#escalate(escalation, evidence);
    }
  }

  /** One anomaly too many: its shard has only watched it until now. */
  #quarantine(agent: number, reason: string): void {
    const { dispatcher } = this.#ports;
    const failure = "BYZANTINE_BEHAVIOR";
    dispatcher.outbox.control(agent, 0, { verb: "quarantine", reason, failure });
    dispatcher.nudge();
  }

  /**
   * What a worker has signed does not hold, or somebody damages it on its way: the worker is replaced, and with it the
   * key that signed. Its agents are no worse for it, so that whoever frames a worker gains little.
   */
  forged({ thread, count }: Accused): void {
    const { threat } = this.#enter({
      kind: "rogue_agent",
      subject: thread === 0 ? "orchestrator" : `worker-${thread}`,
      evidence: `${count} batches or messages of its thread within 60 s were forged, damaged or not its own`,
      decision: thread === 0 ? "escalate" : "replace-worker",
    });
    if (thread === 0) {
      this.#book.respond(threat.id, "told only: the process itself cannot be replaced", true);
      return;
    }
    this.#ports.replace(thread, `${threat.id}: what it signed does not hold`);
    this.#book.respond(threat.id, "replaced by another thread with another session key", true);
  }

  /** Looks at what grows by itself; called about once a second while the mesh runs. */
  tick(traffic: Traffic): void {
    this.#lookAtImpedance();
    this.#lookAtTraffic(traffic);
    this.#operators.keepUsual();
  }

  close(): void {
    this.#operators.keepUsual(true);
  }

  #nowMs(): number {
    return this.#ports.dispatcher.ports.clock.nowMs();
  }

  #escalate(escalation: Escalation, evidence: string): void {
    const { topology } = this.#ports.dispatcher.view;
    const { level, index } = escalation;
    const kind = KIND_OF[level];
    switch (level) {
      case "agent": {
        const subject = addressOf(topology, index);
        // The quarantine is an incident of its own already.
        const { threat } = this.#enter({ kind, subject, evidence });
        this.#places.set(threat.id, escalation);
        // Its shard says that it is done: that is how it is known.
        this.#book.respond(threat.id, `quarantined; heal ${subject} replaces it`, true);
        return;
      }
      case "cluster": {
        const subject = clusterAddress(topology, index);
        const { threat, isNew } = this.#enter({ kind, subject, evidence, decision: "isolate" });
        if (!isNew) return;
        this.#isolate(threat, escalation);
        this.#retire(leadOf(topology, index));
        this.#book.respond(threat.id, "another of its agents leads it, in a new term", true);
        return;
      }
      case "sector": {
        const subject = sectorAddress(index);
        const { threat, isNew } = this.#enter({ kind, subject, evidence, decision: "isolate" });
        if (!isNew) return;
        this.#isolate(threat, escalation);
        this.#retire(coordinatorOf(topology, index));
        this.#book.respond(threat.id, "its coordinator is retired: a new term begins", true);
        return;
      }
    }
  }

  #enter(found: Found): { threat: Threat; isNew: boolean } {
    return this.#book.enter(found);
  }

  /** No agent outside gets anything in, none inside anything out, until a person lifts it. */
  #isolate({ id, kind, subject }: Threat, place: Escalation): void {
    this.#places.set(id, place);
    this.#ports.circuits.hold(subject, `THREAT ${id}: ${kind}`);
    this.#book.respond(id, `its circuit is open and stays so`, false);
  }

  /** Whoever holds the role holds it no more; what they have decided and is not done is void. */
  #retire(role: number): void {
    const { dispatcher } = this.#ports;
    dispatcher.nowMs = this.#nowMs();
    dispatcher.outbox.control(role, 0, { verb: "kill" });
    dispatcher.nudge();
  }

  #release(id: string): void {
    const place = this.#places.get(id);
    this.#places.delete(id);
    if (place === undefined) return;
    this.#anomalies.forgive(place);
    const { topology } = this.#ports.dispatcher.view;
    if (place.level === "cluster")
      this.#ports.circuits.release(clusterAddress(topology, place.index));
    if (place.level === "sector") this.#ports.circuits.release(sectorAddress(place.index));
  }

  #lookAtImpedance(): void {
    const { dispatcher, routes } = this.#ports;
    const move = this.#impedance.look(dispatcher.view.reports, this.#nowMs());
    if (move === undefined || dispatcher.view.routes.areWeightsLocked) return;
    const { way, moved, reports, clusters } = move;
    const evidence =
      `${moved} of ${reports} reports of ${clusters} clusters within 10 s are far ${way} than usual, ` +
      "and the mesh has not seen it";
    const what = { kind: "timing_attack", subject: "mesh", evidence } as const;
    const { threat } = this.#enter({ ...what, decision: "lock-weights" });
    routes.lockWeights(true);
    const response =
      "impedance weights are locked: what agents say of their own timing does not count";
    this.#book.respond(threat.id, response, true);
  }

  #lookAtTraffic(traffic: Traffic): void {
    const shed = traffic.shed - this.#last.shed;
    const dropped = traffic.dropped - this.#last.dropped;
    this.#last = traffic;
    this.#sheddingLooks = shed > 0 ? this.#sheddingLooks + 1 : 0;
    const refused = dropped + (this.#sheddingLooks >= SHEDDING_LOOKS ? shed : 0);
    this.#refused += refused;
    const news = this.#rate.look(traffic.sent + traffic.shed, this.#refused, this.#nowMs());
    if (news === undefined) return;
    const threat = this.#book.open("denial_of_service", "mesh");
    if (news.state === "ends") {
      if (threat !== undefined)
        this.#book.close(threat, { state: "over", liftedMs: this.#nowMs() });
      return;
    }
    const { rate, usual } = news;
    if (news.state === "begins") {
      const evidence =
        `${Math.round(rate)} messages a second, usually ${Math.round(usual)} at most, ` +
        `and no room for ${refused} of them`;
      const what = { kind: "denial_of_service", subject: "mesh", evidence } as const;
      const entered = this.#enter({ ...what, decision: "shed" });
      const response =
        "low priorities are refused first where there is no room, and whoever sends most";
      this.#book.respond(entered.threat.id, response, true);
    }
  }
}
