import type { OperationKind } from "../../base/coordination/kpis/operation-record.ts";
import type { ActsAheadPorts } from "./acts-ahead.ts";
import type { PlannerPorts } from "./attempt-planner.ts";
import type { Ended } from "./ended.ts";
import type { Gather } from "./gather.ts";
import type { OpenOperations } from "./open-operations.ts";
import type { ReachedAgents } from "./reached-agents.ts";

/** Dependencies of {@link Orchestrator}. */
export interface OrchestratorPorts extends PlannerPorts, Pick<ActsAheadPorts, "isAdapter"> {
  readonly open: OpenOperations;
  readonly reached: ReachedAgents;
  /** Whether the whole mesh has been frozen at any time since `sinceMs` of the mesh clock. */
  readonly wasFrozenSince: (sinceMs: number) => boolean;
  /** Called with everything gathered when an operation has ended. */
  readonly ended: (gather: Gather) => void;
  /** Records a finished operation, made of these attempts, in the KPIs. */
  readonly score: (kind: OperationKind, attempts: readonly Ended[], othersSkipped: number) => void;
}
