import { MeshError } from "../../base/api/actor/errors.ts";
import type { CallOptions, Outcome } from "../orchestrator/open-operations.ts";
import type { OperationResult } from "../orchestrator/operation-entry.ts";
import type { AgendaRecord } from "./agenda-record.ts";

/** The reason with which an operation's callers on this node are sent to the node that leads now. */
export const RESIGNED: MeshError = new MeshError(
  "MESH_NODE_SILENT",
  "this node no longer has the orchestrator's role",
);

/** What the agenda needs from the other nodes. */
export interface AgendaNodes {
  /** Has the orchestrator's node run a call, and follows it from there. */
  submit(record: AgendaRecord, options: CallOptions): Promise<OperationResult>;
  /** Whether this node is sure to have the orchestrator's role at this moment. */
  readonly hasRole: boolean;
  /** Whether the mesh has no other live node. */
  readonly isAlone: boolean;
  /** The encoded items in the shared store: all, or those whose keys `isMeant` accepts. */
  items(isMeant?: (key: string) => boolean): Uint8Array[];
  /** How a record's operation ends on the node that has it; undefined if none has it. Rejects with MESH_NODES_APART. */
  follow(record: AgendaRecord): Promise<Outcome | undefined>;
  /**
   * Ends a record's operation on all nodes, also on those that start later. Resolves with whether it is certain that no agent has
   * acted. Rejects with MESH_NODES_APART.
   */
  withdraw(record: AgendaRecord): Promise<boolean>;
}
