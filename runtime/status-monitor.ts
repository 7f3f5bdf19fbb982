import { countFreeNamedRows, countIsolated } from "../actors/inspection/agent-counts.ts";
import type { MeshStatus } from "../api/mesh/mesh-api.ts";
import { StallMonitor } from "../supervisors/stall-monitor.ts";
import type { MainServices } from "./main-services.ts";

/** Reports this node's status, and samples it for the KPIs, the stall monitor and the safeguards. */
export interface StatusMonitor {
  /** Takes a sample; called about once a second. */
  tick(): void;
  status(): MeshStatus;
}

/** Creates the monitor, once `main` has all its other services. */
export function statusMonitor(main: MainServices): StatusMonitor {
  const { thread, statusReader, deadLetterStore, conflicts, freezer, guards, nodes } = main;
  const { scores } = main.operations;
  const { clock } = thread.ports;
  const stalls = new StallMonitor({
    view: thread.view,
    incidents: main.incidents,
    lacksStore: () => nodes?.confirmsAnswers === true && !nodes.isCopied(),
    waitsFor: (row) =>
      main.adminActions.requestReport(row).then(
        (reply) => reply?.waitsFor,
        () => undefined,
      ),
  });

  return {
    tick(): void {
      const { state } = main;
      const { agents, messages } = statusReader.read(state, main.stats());
      // A free row is capacity. Otherwise one quarantined agent would be an outage while few others are loaded.
      const free = countFreeNamedRows(thread.view);
      const availability = (agents.active + free) / (agents.total + free);
      scores.tick(clock.nowMs(), availability, messages.conflicts);
      const [background, normal, high] = messages.shed;
      const { total } = deadLetterStore.summary();
      const dropped = total["mailbox-full"] + total["dropped-oldest"];
      const traffic = { sent: messages.sent, shed: background + normal + high, dropped };
      stalls.tick(clock.nowMs(), state !== "running" || freezer.frozen.length > 0);
      if (main.state !== "running") return;
      statusReader.sampleScores();
      const active = Math.min(agents.total, agents.active + (nodes?.inTransit() ?? 0));
      guards.tick(active + free, agents.total + free, traffic);
    },

    status(): MeshStatus {
      const status = statusReader.read(main.state, main.stats());
      const lastCascadeMs = scores.sinceCascadeMs(clock.nowMs());
      const isolatedAgents = countIsolated(thread.view);
      return {
        ...status,
        ...stalls.status(clock.nowMs()),
        mode: guards.modes.mode,
        ...(isolatedAgents > 0 && { isolatedAgents }),
        conflictsLastHour: scores.conflictsLastHour(status.messages.conflicts),
        ...(lastCascadeMs !== undefined && { lastCascadeMs }),
        ...(freezer.frozen.length > 0 && { frozen: freezer.frozen }),
        store: conflicts.storeStatus(),
        ...(!guards.threats.isClear && { threats: guards.threats.status() }),
      };
    },
  };
}
