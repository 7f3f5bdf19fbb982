import type { OperatingMode } from "../../coordination/operating-mode.ts";

export type { OperatingMode };

/** How the mesh stands (spec 6.3), and what it therefore does not do. */
export interface ModeStatus {
  readonly mode: OperatingMode;
  readonly description: string;
  /** All that are in force, those of milder modes first. */
  readonly restrictions: readonly string[];
  /** Since when, ms of the mesh clock. */
  readonly sinceMs: number;
  /** Share of the agents that are active, as of the last look. */
  readonly activeRate: number;
  /** Share of the agents for which circuit breakers refuse traffic, as of the last look; absent when it is 0. */
  readonly isolatedRate?: number;
  /** Set by an operator, who alone ends it. */
  readonly forced: boolean;
  /** Operations that wait for a better mode. */
  readonly queued: number;
}

/** The mode has changed. */
export interface ModeEvent {
  readonly from: OperatingMode;
  readonly to: OperatingMode;
  readonly atMs: number;
  readonly activeRate: number;
  readonly forced: boolean;
  readonly restrictions: readonly string[];
  /** People are to look at it now: DEGRADED_SEVERE and EMERGENCY. */
  readonly alert: boolean;
}

/**
 * The operating mode of a mesh: it follows from the share of active agents unless an operator sets it. Of several nodes
 * all are in one mode; a change rejects with MESH_NODES_APART while the others cannot be told.
 *
 * A better mode is taken when the share has been two points above its threshold for 5 s. Agents that ended by
 * `ctx.stop()` on this node, and agents that are still joining, do not count as missing. From DEGRADED_MODERATE on,
 * operations avoid sectors with 95% or fewer active agents while there are others. Messages between agents are
 * restricted only at priority 0, and inspection and repair work in every mode.
 */
export interface Modes {
  status(): ModeStatus;
  /** Takes a mode and keeps it until {@link auto}. InvalidOptionError when there is no such mode. */
  set(mode: OperatingMode): Promise<ModeStatus>;
  /** Follows the share of active agents again, from the mode of this moment. */
  auto(): Promise<ModeStatus>;
}

/** What a person is asked to consent to. */
export interface ApprovalRequest {
  /** `cascade`, `scatter`, `broadcast`, `delegate`, `pipeline` or `ask`. */
  readonly operation: string;
  /** Agents that it names. */
  readonly agents: number;
  readonly priority: number;
  readonly mode: OperatingMode;
  /** Aborts when nobody waits for the answer: whoever wanted it has given up, the mode has changed, the mesh stops. */
  readonly signal: AbortSignal;
}

/** What a mesh needs of the people who operate it, and of whoever keeps its state. */
export interface OperatorOptions {
  /**
   * Asked for consent where a mode requires it; without it such operations are refused.
   *
   * `createMesh` defaults to a question in the human inbox, with ten minutes to decide. Without approval the operation
   * rejects with MESH_APPROVAL. A change of mode withdraws the question, and the operation is judged again.
   */
  readonly approve?: (request: ApprovalRequest) => Promise<boolean>;
  /**
   * Called once when the mode becomes DEGRADED_SEVERE or worse: writes the state of the mesh to disk.
   *
   * By default a cut is written to the data directory, if there is one. While a part is frozen nothing is saved, and an
   * incident says so.
   */
  readonly preserve?: (mode: OperatingMode) => Promise<void>;
}
