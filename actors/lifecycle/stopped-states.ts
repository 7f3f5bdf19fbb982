import { describeError, summaryOf } from "../../base/api/actor/error-details.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import type { Hooks } from "../hooks.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { ThreadContext } from "../thread/context.ts";

const NOT_SAVED = "what stopped() changed in the state is not saved";

/** The collaborators of {@link StoppedStates}. */
export interface StoppedStatesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "freezeGate" | "lifecycle">;
  readonly cells: CellTable;
  readonly checkpoints: Checkpoints;
}

/** Saves the changes of one call of `stopped`. Neither method throws. */
export interface StateSaver {
  /** Call when the hook has returned: the state then commits in one cycle with the hook's sends. */
  onReturned(): void;
  /** Call when the hook's promise has resolved. */
  onResolved(): void;
}

/**
 * Saves the state after a `stopped` hook that has sent, so that a batch that it has cleared is not sent again. Any other
 * hook may empty the state only to free its resources, which must not delete what is stored.
 */
export class StoppedStates {
  readonly #parts: StoppedStatesParts;

  constructor(parts: StoppedStatesParts) {
    this.#parts = parts;
  }

  /** Call before the hook. Undefined if the agent's state does not outlast its stop. */
  saverOf(cell: AgentCell): StateSaver | undefined {
    const { hooks, checkpoints } = this.#parts;
    const { behavior, parent } = cell;
    if (parent >= 0 || behavior.snapshot === undefined || !checkpoints.isKept(behavior))
      return undefined;
    const saveBetweenCycles = (): void => {
      this.#save(cell);
      hooks.cycle.commitBetweenCycles();
    };
    return {
      onReturned: () => {
        if (cell.more.hasSentAtStop) this.#save(cell);
      },
      onResolved: () => {
        if (!cell.more.hasSentAtStop) return;
        const isMeshStopping = hooks.lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING;
        if (isMeshStopping) saveBetweenCycles();
        else hooks.freezeGate.whenRunning(saveBetweenCycles);
      },
    };
  }

  #save(cell: AgentCell): void {
    const { thread, cells, checkpoints } = this.#parts;
    const isReplaced = cells.cellOf(cell.self) !== cell;
    const reason = isReplaced ? "the agent was restarted or removed" : cell.more.unsavedReason;
    if (reason !== undefined) {
      cell.log.warn({}, `${NOT_SAVED}, because ${reason}`);
      return;
    }
    try {
      checkpoints.take(cell, true);
      thread.nudge();
    } catch (error) {
      const exception = describeError(error);
      cell.log.warn({ error: summaryOf(exception), exception }, NOT_SAVED);
    }
  }
}
