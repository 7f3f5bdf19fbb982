import { countFreeNamedRows, countIsolated } from "../actors/inspection/agent-counts.ts";
import type { KpiRecorder } from "../actors/operations/orchestrator/kpi-recorder.ts";
import type { Clock } from "../api/actor/ports.ts";
import type { MeshStatus } from "../api/mesh/mesh-api.ts";
import { StallMonitor } from "../supervisors/stall-monitor.ts";
import type { MainServices } from "./main-services.ts";

/** Reports this node's status, and samples it for the KPIs, the stall monitor and the safeguards. */
export class StatusMonitor {
  readonly #main: MainServices;
  readonly #scores: KpiRecorder;
  readonly #clock: Clock;
  readonly #stalls: StallMonitor;

  constructor(main: MainServices) {
    this.#main = main;
    this.#scores = main.operations.scores;
    this.#clock = main.thread.ports.clock;
    this.#stalls = new StallMonitor({
      view: main.thread.view,
      onIncident: (incident) => main.incidents.add(incident),
      lacksStore: () => main.nodes?.confirmsAnswers === true && !main.nodes.isCopied(),
      waitsFor: (row) =>
        main.adminActions.requestReport(row).then(
          (reply) => reply?.waitsFor,
          () => undefined,
        ),
    });
  }

  /** Takes a sample; called about once a second. */
  tick(): void {
    const { state, thread, statusReader, deadLetterStore, freezer, guards, nodes } = this.#main;
    const { agents, messages } = statusReader.read(state, this.#main.stats());
    // A free row is capacity. Otherwise one quarantined agent would be an outage while few others are loaded.
    const free = countFreeNamedRows(thread.view);
    const availability = (agents.active + free) / (agents.total + free);
    this.#scores.tick(this.#clock.nowMs(), availability, messages.conflicts);
    const [background, normal, high] = messages.shed;
    const { total } = deadLetterStore.summary();
    const dropped = total["mailbox-full"] + total["dropped-oldest"];
    const traffic = { sent: messages.sent, shed: background + normal + high, dropped };
    this.#stalls.tick(this.#clock.nowMs(), state !== "running" || freezer.frozen.length > 0);
    if (this.#main.state !== "running") return;
    statusReader.sampleScores();
    const active = Math.min(agents.total, agents.active + (nodes?.inTransit() ?? 0));
    guards.tick(active + free, agents.total + free, traffic);
  }

  status(): MeshStatus {
    const { state, thread, statusReader, conflicts, freezer, guards } = this.#main;
    const status = statusReader.read(state, this.#main.stats());
    const lastCascadeMs = this.#scores.sinceCascadeMs(this.#clock.nowMs());
    const isolatedAgents = countIsolated(thread.view);
    return {
      ...status,
      ...this.#stalls.status(this.#clock.nowMs()),
      mode: guards.modes.mode,
      ...(isolatedAgents > 0 && { isolatedAgents }),
      conflictsLastHour: this.#scores.conflictsLastHour(status.messages.conflicts),
      ...(lastCascadeMs !== undefined && { lastCascadeMs }),
      ...(freezer.frozen.length > 0 && { frozen: freezer.frozen }),
      store: conflicts.storeStatus(),
      ...(!guards.threats.isClear && { threats: guards.threats.status() }),
    };
  }
}
