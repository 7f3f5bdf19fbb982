import type { SendOptions } from "../actor/context.ts";
import type { AllProgress } from "../named/all.ts";
import type { AgentSelection, LeftOut, RefusalReport, SkipCounts } from "./operation-api.ts";

export interface BroadcastOptions<Select extends AgentSelection = string> extends SendOptions {
  /** The agents to send to: an address, an impedance class or a capability. Default: all agents. */
  readonly select?: Select;
  /** An agent that has not answered by then counts as TRANSIT, ms. Default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /**
   * Called with the progress, as for `mesh.all`. `failed` counts conflicts and refusals. The agents of other nodes are
   * counted a sector at a time.
   */
  readonly onProgress?: (progress: AllProgress) => void;
}

export interface BroadcastResult {
  /** Every agent that the selection names: `addressed + skipped`. */
  readonly selected: number;
  readonly addressed: number;
  readonly ready: number;
  readonly conflict: number;
  /** Addressed and neither READY nor in CONFLICT: timed out, failed or `refused`. */
  readonly transit: number;
  /** Agents in `transit` whose handler refused the message. */
  readonly refused: number;
  /** The agents that refused, with their reasons. */
  readonly refusals: readonly RefusalReport[];
  /** Number of agents that were selected but not sent to. */
  readonly skipped: number;
  /** Number of skipped agents by reason. */
  readonly skippedBy: SkipCounts;
  /** The devices that the selection left out; absent if there are none. */
  readonly leftOut?: LeftOut;
  readonly elapsedMs: number;
}
