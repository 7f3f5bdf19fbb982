import type { DeadLetterStore } from "../../../../actors/inspection/dead-letters.ts";
import type { Incidents } from "../../../../actors/inspection/incidents.ts";
import type { MessageTraces } from "../../../../actors/inspection/message-traces.ts";
import type { Cut } from "../../../../base/api/mesh/cut.ts";
import type { AgentListFilter, ListedAgent } from "../../../../base/api/mesh/inspection-api.ts";
import type { MeshListeners } from "../../../../base/api/mesh/mesh-listeners.ts";
import type { MeshServices } from "../../../../base/api/mesh/mesh-services.ts";
import type { MeshStatus } from "../../../../base/api/mesh/status-api.ts";
import type { ReloadOptions, ReloadResult } from "../../../../base/api/services/reload-api.ts";
import type { Agenda } from "../../../../operations/agenda/agenda.ts";
import type { Entrance } from "../../../../operations/agenda/entrance.ts";
import type { PastOperations } from "../../../../operations/history/past-operations.ts";
import type { KpiRecorder } from "../../../../operations/orchestrator/kpi-recorder.ts";
import type { MeshRoutes } from "../../../../operations/orchestrator/mesh-routes.ts";
import type { OpenOperations } from "../../../../operations/orchestrator/open-operations.ts";
import type { ScatterGather } from "../../../../operations/orchestrator/scatter-gather.ts";
import type { MeshTasks } from "../../../../operations/tasks/mesh-tasks.ts";
import type { Freezer } from "../../../../storage/freeze/freezer.ts";
import type { UnfinishedOperations } from "../../../../storage/unfinished-operations.ts";
import type { ConflictShares } from "../../../../supervisors/conflicts/hourly-conflicts.ts";
import type { AdminActions } from "../../../../supervisors/healing/admin-actions.ts";
import type { MeshCircuits } from "../../../../supervisors/safeguards/circuits.ts";
import type { MeshModes } from "../../../../supervisors/safeguards/modes.ts";
import type { ThreatResponder } from "../../../../supervisors/safeguards/threat-responder.ts";
import type { Scaling } from "../../../../supervisors/scaling/scaling.ts";
import type { LocalInbox } from "./inbox-takeover.ts";

/** Module reloads on this node. */
export interface LocalReloads {
  /** Paths of the modules that match `name`. */
  filesOf(name: string | undefined): readonly string[];
  /**
   * Reloads modules. `agree` gets the reason why the new version failed here, if it did, and resolves with a reason to
   * roll back, or with undefined to keep the version.
   */
  reload(
    name?: string,
    options?: ReloadOptions,
    agree?: (why: string | undefined) => Promise<string | undefined>,
  ): Promise<readonly ReloadResult[]>;
}

/** Lists the agents that this node's registry has. */
export interface AgentRows {
  /** Whether the mesh has named agents. */
  readonly hasNamed: boolean;
  /** `isWanted` chooses, for each sector's address, whether to list its named agents and whether its others. It does not apply to children. */
  list(
    filter: AgentListFilter,
    isWanted?: (sector: string, isNamed: boolean) => boolean,
  ): readonly ListedAgent[];
}

/** The services of this node alone: all that the distributed services use of the runtime. */
export interface LocalServices extends MeshServices {
  readonly circuits: MeshCircuits;
  readonly threats: ThreatResponder;
  readonly scale: Scaling;
  readonly tasks: MeshTasks;
  readonly deadLetters: DeadLetterStore;
  readonly route: MeshRoutes;
  readonly traces: MessageTraces;
  readonly freezer: Freezer;
  readonly reloads: LocalReloads;
  readonly events: MeshListeners;
  readonly admin: Pick<AdminActions, "rowsOf" | "inspect" | "topology">;
  readonly agentRows: AgentRows;
  /** Resolves when {@link agentRows} has the services of the sectors that run here. */
  ensureServiceRows(): Promise<void>;
  readonly modes: MeshModes;
  readonly incidents: Incidents;
  readonly scores: KpiRecorder;
  readonly past: PastOperations;
  readonly gathers: ScatterGather;
  readonly operations: OpenOperations;
  readonly agenda: Agenda;
  readonly entrance: Entrance;
  readonly unfinished: UnfinishedOperations;
  /** The cut that this node starts from together with the other nodes. */
  readonly sharedCut: Cut | undefined;
  /** Whether all nodes keep their conflicts and operation history in one database. */
  hasSharedStore(): boolean;
  readonly storedInbox: LocalInbox;
  state(): MeshStatus["state"];
  status(): MeshStatus;
  /** The last hour's conflicts, given this node's status. */
  conflictsLastHour(status: Pick<MeshStatus, "messages">): ConflictShares;
}
