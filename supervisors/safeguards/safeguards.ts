import type { Clock } from "../../base/api/actor/ports.ts";
import type { CutGuards } from "../../base/api/mesh/cut.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import { QUARANTINED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import type { WorkerIncident } from "../supervision-tree.ts";
import { MeshCircuits } from "./circuits.ts";
import { FailureClassifier } from "./failure-classifier.ts";
import { MeshModes } from "./modes.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";
import { ThreatResponder, type Traffic } from "./threat-responder.ts";
import type { StoredThreats } from "./threats-file.ts";

const NO_TRAFFIC: Traffic = Object.freeze({ sent: 0, shed: 0, dropped: 0 });

/** Keeps failures from spreading: circuit breakers, operating modes, failure classification and threat response. */
export class Safeguards {
  readonly circuits: MeshCircuits;
  readonly modes: MeshModes;
  readonly failures: FailureClassifier;
  readonly threats: ThreatResponder;
  readonly #ports: SafeguardPorts;
  /** What the store has, as JSON. */
  #storedThreats = JSON.stringify({ threats: [], suspended: [], quarantined: [] });
  /** Until the store has been read, a write would lose what it has. */
  #isAdopting = true;

  constructor(given: Omit<SafeguardPorts, "nowMs" | "dateMs">) {
    const clock = (): Clock => given.thread.ports.clock;
    const ports = { ...given, nowMs: () => clock().nowMs(), dateMs: () => wallNowMs(clock()) };
    this.#ports = ports;
    this.circuits = new MeshCircuits(ports);
    this.modes = new MeshModes(ports);
    this.failures = new FailureClassifier(ports, this.circuits);
    this.threats = new ThreatResponder(ports, this.circuits);
    ports.listeners.on("threat", () => this.#isAdopting || this.#storeThreats());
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

  /** Called when the mesh stops: withdraws approval requests and saves the operators' baseline and the threats. */
  close(): void {
    this.modes.abandon();
    this.threats.operators.saveBaseline(true);
    this.#storeThreats();
  }

  /** Continues the stored threats, unless a cut has brought some. Call it before the workers start. Throws what the store throws. */
  adoptStoredThreats(): void {
    const stored = this.#ports.threatStore?.read();
    if (stored !== undefined) this.#adoptStored(stored);
    this.#isAdopting = false;
    // At once, because a name whose threat has just ended may return.
    this.#storeThreats();
  }

  #adoptStored({ threats, suspended, quarantined }: StoredThreats): void {
    this.#storedThreats = JSON.stringify({ threats, suspended, quarantined });
    if (!this.threats.isClear) return;
    this.threats.adopt(threats, suspended);
    const { registry, topology } = this.#ports.thread.view;
    for (const row of quarantined.map((address) => indexOfAddress(topology, address)))
      if (this.#isFixed(row) && registry.state[row] !== VACANT_SLOT)
        registry.state[row] = QUARANTINED;
  }

  /** A child does not outlive its process, and a named agent gets another row. */
  #isFixed(row: number): boolean {
    const { topology } = this.#ports.thread.view;
    return row >= 0 && row < topology.agents && !isNamedRow(topology, row);
  }

  /** Stores the open threats if they have changed. After a failure, the next tick tries again. */
  #storeThreats(): void {
    const { threatStore, thread, log } = this.#ports;
    if (threatStore === undefined) return;
    const quarantined = this.threats
      .isolated()
      .filter(({ kind }) => kind === "rogue_agent")
      .map(({ subject }) => subject)
      .filter((address) => this.#isFixed(indexOfAddress(thread.view.topology, address)));
    const stored = { ...this.threats.snapshot(), quarantined };
    const text = JSON.stringify(stored);
    if (text === this.#storedThreats) return;
    try {
      threatStore.write(stored);
      this.#storedThreats = text;
    } catch (error) {
      log.error({ error: String(error) }, "the open threats could not be stored");
    }
  }

  /** Updates all safeguards; called about once a second while the mesh runs. */
  tick(active: number, total: number, traffic: Traffic = NO_TRAFFIC): void {
    this.modes.tick(active, total);
    this.failures.tick();
    this.circuits.tick();
    this.threats.tick(traffic);
    this.#storeThreats();
  }
}
