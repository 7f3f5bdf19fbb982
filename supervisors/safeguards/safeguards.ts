import type { Clock } from "../../api/actor/ports.ts";
import type { CutGuards } from "../../api/mesh/cut.ts";
import type { Incident } from "../../api/services/incident-api.ts";
import { QUARANTINED } from "../../coordination/registry/agent-state.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { WorkerIncident } from "../supervision-tree.ts";
import { MeshCircuits } from "./circuits.ts";
import { FailureClassifier } from "./failure-classifier.ts";
import { MeshModes } from "./modes.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";
import { ThreatResponder, type Traffic } from "./threat-responder.ts";

const NO_TRAFFIC: Traffic = Object.freeze({ sent: 0, shed: 0, dropped: 0 });

/** Keeps failures from spreading: circuit breakers, operating modes, failure classification and threat response. */
export class Safeguards {
  readonly circuits: MeshCircuits;
  readonly modes: MeshModes;
  readonly failures: FailureClassifier;
  readonly threats: ThreatResponder;
  readonly #ports: SafeguardPorts;

  constructor(given: Omit<SafeguardPorts, "nowMs" | "dateMs">) {
    const clock = (): Clock => given.thread.ports.clock;
    const ports = { ...given, nowMs: () => clock().nowMs(), dateMs: () => wallNowMs(clock()) };
    this.#ports = ports;
    this.circuits = new MeshCircuits(ports);
    this.modes = new MeshModes(ports);
    this.failures = new FailureClassifier(ports, this.circuits);
    this.threats = new ThreatResponder(ports, this.circuits);
    const byName = /^worker-(\d+)$/;
    ports.listeners.on("workerLost", ({ worker, reason }) =>
      this.failures.workerLost(Number(byName.exec(worker)?.[1]), reason),
    );
  }

  /** The safeguards in force, for a cut. */
  snapshot(): CutGuards {
    const { forced, mode } = this.modes.status();
    return {
      circuits: this.circuits.snapshot(),
      ...(forced && { mode }),
      ...this.threats.snapshot(),
    };
  }

  /** Restores the safeguards of a cut. */
  adopt({ circuits, mode, threats, suspended }: CutGuards): void {
    this.circuits.adopt(circuits);
    if (mode !== undefined) this.modes.take(mode, true);
    this.threats.adopt(threats, suspended);
  }

  /** Classifies a worker's incident and checks it for signs of an attack. Returns the incident to list. */
  take(incident: WorkerIncident): Incident {
    const listed = this.failures.take(incident);
    this.threats.checkIncident(incident);
    return listed;
  }

  /** Called when the mesh stops: withdraws approval requests and saves the operators' baseline. */
  close(): void {
    this.modes.abandon();
    this.threats.operators.saveBaseline(true);
  }

  /** Called at the stop of a mesh without other nodes: warns of the open threats and quarantines, which are not stored. */
  warnOfLifted(): void {
    const { thread, log } = this.#ports;
    const { registry, topology } = thread.view;
    const states = registry.state.subarray(0, topology.agents);
    const quarantined = states.filter((state) => state === QUARANTINED).length;
    const threats = this.threats
      .snapshot()
      .threats.map(({ kind, subject }) => `${kind} of ${subject}`);
    if (quarantined + threats.length === 0) return;
    const text =
      "this stop lifts the open threats and quarantines: their agents run again at the next start, unless that is from a frozen file";
    log.warn({ threats, quarantined }, text);
  }

  /** Updates all safeguards; called about once a second while the mesh runs. */
  tick(active: number, total: number, traffic: Traffic = NO_TRAFFIC): void {
    this.modes.tick(active, total);
    this.failures.tick();
    this.circuits.tick();
    this.threats.tick(traffic);
  }
}
