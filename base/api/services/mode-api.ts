import type { OperatingMode } from "../../coordination/safeguards/operating-mode.ts";

export type { OperatingMode };

/** The operating mode and its restrictions. */
export interface ModeStatus {
  readonly mode: OperatingMode;
  readonly description: string;
  /** All restrictions in force, those of milder modes first. */
  readonly restrictions: readonly string[];
  /** Since when, ms since the epoch. */
  readonly sinceMs: number;
  /** Share of the agents that are active, as of the last check. */
  readonly activeRate: number;
  /** Share of the agents that are behind open circuit breakers, as of the last check; absent when it is 0. */
  readonly isolatedRate?: number;
  /** Agents whose device or service is down. They lower `activeRate`, but do not restrict the mode. Absent when 0. */
  readonly unreachable?: number;
  /** An operator set the mode, and it stays until an operator changes it. */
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
  /** The mode needs immediate attention: DEGRADED_SEVERE or EMERGENCY. */
  readonly alert: boolean;
}

/**
 * The operating mode of a mesh: it follows from the share of active agents unless an operator sets it. All nodes share
 * one mode; a change rejects with MESH_NODES_APART while the other nodes are unreachable.
 *
 * A mode that no operator has set restricts nothing while fewer than ten agents are down or behind open breakers. Work
 * that waits for a better mode rejects with MESH_MODE at its timeout.
 *
 * A better mode is taken when the share has been two points above its threshold for 5 s. Agents that ended by
 * `ctx.stop()` on this node, and agents that are still joining, do not count as missing. From DEGRADED_MODERATE on,
 * operations avoid sectors with 95% or fewer active agents while there are others. Messages between agents are
 * restricted only at priority 0, and inspection and repair work in every mode.
 */
export interface Modes {
  status(): ModeStatus;
  /** Forces a mode until {@link auto} is called. InvalidOptionError for an unknown mode. */
  set(mode: OperatingMode): Promise<ModeStatus>;
  /** Returns to choosing the mode by the share of active agents, starting from the current mode. */
  auto(): Promise<ModeStatus>;
}

/** An operation that needs a person's approval. */
export interface ApprovalRequest {
  /** `cascade`, `scatter`, `broadcast`, `delegate`, `pipeline` or `ask`. */
  readonly operation: string;
  /** Number of agents that it selects. */
  readonly agents: number;
  readonly priority: number;
  readonly mode: OperatingMode;
  /** Aborts when the answer is no longer needed: the caller gave up, the mode changed or the mesh is stopping. */
  readonly signal: AbortSignal;
}

/** Callbacks for approving operations and saving state while the mesh is degraded. */
export interface OperatorOptions {
  /**
   * Called when the mode requires approval for an operation; without it such operations are refused.
   *
   * `createMesh` defaults to a question in the human inbox, with ten minutes to decide. Without approval the operation
   * rejects with MESH_APPROVAL. A change of mode withdraws the question, and the operation is judged again.
   */
  readonly approve?: (request: ApprovalRequest) => Promise<boolean>;
  /**
   * Called once when the mode becomes DEGRADED_SEVERE or worse: writes the state of the mesh to disk.
   *
   * By default a mesh snapshot is written to the data directory, if there is one. While a part is frozen nothing is
   * saved, and an incident says so.
   */
  readonly preserve?: (mode: OperatingMode) => Promise<void>;
}
