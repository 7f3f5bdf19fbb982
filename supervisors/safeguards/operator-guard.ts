import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutGuards } from "../../base/api/mesh/cut.ts";
import type {
  Enrolment,
  NearAlarm,
  Operator,
  OperatorAct,
  OperatorSign,
} from "../../base/api/services/trust-types.ts";
import { evictOldest } from "../../base/coordination/primitives/bounded-map.ts";
import { type OperatorAlarm, OperatorWatch } from "../../base/trust/crypto/operator-watch.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";
import type { ThreatLog } from "./threat-log.ts";

/** Maximum suspended operators. Beyond it the earliest suspension is dropped, and the mesh stays frozen. */
const MAX_SUSPENDED = 256;
/** Delay before retrying a freeze that collided with another one, ms. */
const AGAIN_MS = 5;

/** The parts of the mesh that the guard uses. */
export interface OperatorGuardPorts
  extends Pick<
    SafeguardPorts,
    "later" | "nowMs" | "dateMs" | "freeze" | "isPaused" | "isRunning" | "usual"
  > {
  readonly threatLog: ThreatLog;
}

/**
 * Responds to a compromised operator: their commands are refused from then on, and the mesh is frozen until a person
 * has reviewed the threat. The credential is suspended first, so it can freeze the mesh at most once, and a thief
 * cannot refreeze a mesh that people have thawed.
 */
export class OperatorGuard {
  readonly #ports: OperatorGuardPorts;
  readonly #watch: OperatorWatch;
  /** Suspended operators by name, with the id of the threat. */
  readonly #suspended = new Map<string, string>();
  /** The suspended operators who are local to this machine. */
  readonly #local = new Set<string>();
  /** Ids of the threats that keep the mesh frozen. */
  readonly #holds = new Set<string>();
  #freezing = false;

  constructor(ports: OperatorGuardPorts) {
    this.#ports = ports;
    this.#watch = new OperatorWatch(ports.usual?.read());
  }

  /** Saves the operators' baseline; called periodically, and with `isLast` when the mesh stops. */
  saveBaseline(isLast = false): void {
    const { usual, nowMs } = this.#ports;
    usual?.write(() => this.#watch.usual, nowMs(), isLast);
  }

  get suspended(): readonly string[] {
    return [...this.#suspended.keys()];
  }

  /**
   * The suspended operators and their threats, for a cut. Local operators are left out: the person who starts a mesh
   * from the cut is local too, and would never be able to lift the threat.
   */
  snapshot(): CutGuards["suspended"] {
    return [...this.#suspended].filter(([name]) => !this.#local.has(name));
  }

  /** Restores suspensions from a cut. The mesh is not frozen again, because a person chose to start it. */
  adopt(suspended: CutGuards["suspended"]): void {
    for (const [name, threat] of suspended) this.#suspended.set(name, threat);
  }

  get holds(): boolean {
    return this.#holds.size > 0;
  }

  /** Throws MESH_HELD while the mesh is frozen for a threat that has not been lifted. */
  assertCanThaw(): void {
    const [id] = this.#holds;
    if (id === undefined) return;
    throw new MeshError(
      "MESH_HELD",
      `thaw: the mesh is frozen because of ${id}: review it (threats show ${id}) and lift it first ` +
        `(threats lift ${id}, at the console of its machine)`,
    );
  }

  enrol(operator: string, enrolment: Enrolment): void {
    this.#watch.enrol(operator, enrolment);
  }

  /** Checks an operator's action. Throws MESH_SUSPENDED when it must not be carried out. */
  act(act: OperatorAct): void {
    // Read-only commands and emergency freezes are always allowed.
    if (act.kind === "brake" || act.kind === "look") return;
    this.assertNotSuspended(act.who.name);
    const alarm = this.#watch.act(act, this.#ports.dateMs());
    if (alarm === undefined) return;
    this.#answer(act.who, alarm, act.command);
    if (alarm.freezes) this.assertNotSuspended(act.who.name);
  }

  nearAlarm(act: OperatorAct): NearAlarm | undefined {
    return this.#watch.nearAlarm(act, this.#ports.dateMs());
  }

  sign(sign: OperatorSign): void {
    const alarm = this.#watch.sign(sign, this.#ports.dateMs());
    if (alarm !== undefined) this.#answer(sign.who, alarm, sign.sign);
  }

  /** Lifts a threat's hold and suspensions after a person has reviewed it. */
  lift(id: string): void {
    this.#holds.delete(id);
    for (const [name, threat] of this.#suspended) {
      if (threat !== id) continue;
      this.#suspended.delete(name);
      this.#local.delete(name);
      this.#watch.clearActivity(name);
    }
  }

  /** Throws MESH_SUSPENDED when the named operator is suspended. */
  assertNotSuspended(name: string): void {
    const id = this.#suspended.get(name);
    if (id === undefined) return;
    throw new MeshError(
      "MESH_SUSPENDED",
      `${name} is suspended because of ${id} and may only run read-only commands or freeze the whole mesh; see threats show ${id}`,
    );
  }

  #answer(who: Operator, { rule, why, freezes }: OperatorAlarm, last: string): void {
    const { threatLog } = this.#ports;
    const subject = `${who.name} (${who.origin})`;
    const { threat, isNew } = threatLog.enter({
      kind: "orchestrator_compromise",
      subject,
      rule,
      evidence: `${rule}: ${why}; last: ${last}`,
      decision: freezes ? "freeze" : "escalate",
    });
    if (!freezes) {
      const response = "reported only: this is the owner, who has no credential";
      if (isNew) threatLog.respond(threat.id, response, true);
      return;
    }
    if (this.#suspended.get(who.name) === threat.id) return;
    this.#suspended.set(who.name, threat.id);
    if (who.local) this.#local.add(who.name);
    evictOldest(this.#suspended, MAX_SUSPENDED);
    this.#holds.add(threat.id);
    threatLog.respond(threat.id, `${who.name} is suspended`, false);
    this.#freeze(threat.id);
  }

  /** Retries until the mesh is frozen. Another freeze or thaw may be in progress, or a sector may be moving. */
  #freeze(id: string): void {
    const { threatLog, freeze, isPaused, isRunning, later } = this.#ports;
    const done = (): void => {
      this.#freezing = false;
      for (const hold of this.#holds) {
        if (threatLog.get(hold)?.answeredMs === undefined)
          threatLog.respond(hold, "the mesh is frozen, and its state is saved if possible", true);
      }
    };
    if (this.#freezing) return;
    this.#freezing = true;
    const attempt = (): void => {
      if (isPaused()) done();
      else if (this.holds) freeze().then(done, failed);
      else this.#freezing = false;
    };
    const failed = (error: Error): void => {
      if (isPaused()) {
        // Frozen but not saved. Report that, and keep the mesh frozen.
        threatLog.respond(id, String(error.message), false);
        done();
      } else if (isRunning()) later(AGAIN_MS, attempt);
      else this.#freezing = false;
    };
    attempt();
  }
}
