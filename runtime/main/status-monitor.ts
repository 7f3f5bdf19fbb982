import type { DeadLetterStore } from "../../actors/inspection/dead-letters.ts";
import type { Incidents } from "../../actors/inspection/incidents.ts";
import type { StatusReader } from "../../actors/inspection/status.ts";
import {
  countChildren,
  countExpectedInactive,
  countFreeNamedRows,
  countIsolated,
  countOutOfService,
} from "../../actors/thread/census.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Peers } from "../../base/api/mesh/peers.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { GlobalStats } from "../../base/coordination/registry/summary.ts";
import { wallSteps } from "../../base/platform/clock.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import type { NodeEndpoint } from "../../features/network/nodes/node-layer.ts";
import type { KpiRecorder } from "../../operations/orchestrator/kpi-recorder.ts";
import type { TaskQueue } from "../../operations/tasks/task-queue.ts";
import type { Freezer } from "../../storage/freeze/freezer.ts";
import type { ConflictFacade } from "../../supervisors/conflicts/conflict-facade.ts";
import type { ConflictShares } from "../../supervisors/conflicts/hourly-conflicts.ts";
import type { AdminActions } from "../../supervisors/healing/admin-actions.ts";
import type { Safeguards } from "../../supervisors/safeguards/safeguards.ts";
import { StallMonitor } from "../../supervisors/stall-monitor.ts";

/** The dependencies of {@link statusMonitor}. */
export interface StatusMonitorParts {
  readonly thread: ThreadContext;
  readonly statusReader: StatusReader;
  readonly deadLetterStore: DeadLetterStore;
  readonly incidents: Incidents;
  readonly conflicts: Pick<ConflictFacade, "storeStatus" | "hourly">;
  readonly peers: Pick<Peers, "isLeader">;
  readonly freezer: Pick<Freezer, "frozen">;
  readonly adminActions: Pick<AdminActions, "requestReport">;
  readonly guards: Safeguards;
  readonly nodes: NodeEndpoint | undefined;
  readonly scores: KpiRecorder;
  readonly taskQueue: Pick<TaskQueue, "counts">;
  state(): MeshStatus["state"];
  stats(): GlobalStats;
  readonly lacksDisk: () => boolean;
}

/** Reports this node's status, and samples it for the KPIs, the stall monitor and the safeguards. */
export interface StatusMonitor {
  /** Takes a sample; called about once a second. */
  tick(): void;
  status(): MeshStatus;
  /** The last hour's conflicts, given this node's status. */
  conflictsLastHour(status: Pick<MeshStatus, "messages">): ConflictShares;
}

/** Creates the monitor. */
export function statusMonitor(main: StatusMonitorParts): StatusMonitor {
  const { thread, statusReader, deadLetterStore, conflicts, freezer, guards, nodes, scores } = main;
  const { clock } = thread.ports;
  const stalls = new StallMonitor({
    view: thread.view,
    incidents: main.incidents,
    lacksStore: () => nodes?.confirmsAnswers === true && !nodes.isCopied(),
    lacksDisk: main.lacksDisk,
    inspect: (row) => main.adminActions.requestReport(row).catch(() => undefined),
  });

  function conflictsLastHour({ messages }: Pick<MeshStatus, "messages">): ConflictShares {
    return {
      own: scores.conflictsLastHour(messages.conflicts) + conflicts.hourly.earlier(),
      departed: conflicts.hourly.departed(),
    };
  }

  return {
    conflictsLastHour,

    tick(): void {
      const state = main.state();
      const { agents, messages } = statusReader.read(state, main.stats());
      // A free row is capacity. Otherwise one quarantined agent would be an outage while few others are loaded.
      // A tree that has no members yet is available too.
      const free = countFreeNamedRows(thread.view) || Number(agents.total === 0);
      // But no free row stands in for a device, a service or a fixed agent.
      const unreachable =
        agents.offline > 0
          ? countExpectedInactive(thread.view).unreachable - statusReader.countUnprobed()
          : 0;
      const outOfService = agents.active < agents.total ? countOutOfService(thread.view) : 0;
      const up = Math.max(0, 1 - (unreachable + outOfService) / Math.max(1, agents.total));
      const availability = Math.min(up, (agents.active + free) / (agents.total + free));
      scores.tick(clock.nowMs(), availability, messages.conflicts);
      const [background, normal, high] = messages.shed;
      const { total } = deadLetterStore.summary();
      const dropped = total["mailbox-full"] + total["dropped-oldest"];
      const traffic = { sent: messages.sent, shed: background + normal + high, dropped };
      stalls.tick(clock.nowMs(), state !== "running" || freezer.frozen.length > 0);
      if (main.state() !== "running") return;
      statusReader.sample();
      const active = Math.min(agents.total, agents.active + (nodes?.inTransit() ?? 0));
      guards.tick(active + free, agents.total + free, traffic);
    },

    status(): MeshStatus {
      const status = statusReader.read(main.state(), main.stats());
      const lastCascadeMs = scores.sinceCascadeMs(clock.nowMs());
      const isolatedAgents = countIsolated(thread.view);
      const { own, departed } = conflictsLastHour(status);
      const step = wallSteps(clock).at(-1);
      const clockStep = step && {
        byMs: step.toMs - step.fromMs,
        atMs: toDateMs(clock, step.noticedMs),
      };
      return {
        ...status,
        ...stalls.status(clock.nowMs()),
        ...defined({ children: countChildren(thread.view) }),
        mode: guards.modes.mode,
        ...(clockStep && { clockStep }),
        ...(isolatedAgents > 0 && { isolatedAgents }),
        // Only one node reports the departed writers, so that the metrics of all nodes can be added.
        conflictsLastHour: own + (main.peers.isLeader() ? departed : 0),
        ...(lastCascadeMs !== undefined && { lastCascadeMs }),
        ...(freezer.frozen.length > 0 && { frozen: freezer.frozen }),
        tasks: main.taskQueue.counts,
        store: conflicts.storeStatus(),
        ...(!guards.threats.isClear && { threats: guards.threats.status() }),
      };
    },
  };
}
