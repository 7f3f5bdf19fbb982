/** Saves what the continuations of `later` have changed in the state. */

import type { AgentCell } from "../cell/cell.ts";
import { type Checkpoints, SnapshotError } from "../cell/checkpoints.ts";
import { lostChangeError, noteChangesLost } from "../cell/lost-changes.ts";
import type { OpenLater } from "../cell/open-laters.ts";
import type { Hooks } from "../hooks.ts";
import type { ActorLifecycle } from "../lifecycle/actor-lifecycle.ts";
import { resumeWait } from "../messaging/ask-cycles.ts";
import type { ThreadContext } from "../thread/context.ts";

/** How often a save is tried again while an asynchronous `restore` runs, ms. */
const RESTORE_POLL_MS = 5;

/** The collaborators of {@link saveChanges}. */
export interface LaterStatesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "freezeGate" | "journal" | "supervisor">;
  readonly checkpoints: Checkpoints;
  readonly lifecycle: ActorLifecycle;
}

/**
 * Saves the state for a `later` that has settled, as soon as no turn is open. Then calls `done`, with an error if its
 * changes may be lost. With `isDurable` the snapshot goes to the disk at once. Calls nothing if the incarnation ends first.
 */
export function saveChanges(
  parts: LaterStatesParts,
  later: OpenLater,
  isDurable: boolean,
  done: (error?: unknown) => void,
): void {
  const { thread, hooks, checkpoints } = parts;
  const { cell } = later;
  const retry = (): void =>
    hooks.freezeGate.whenRunning(() => saveChanges(parts, later, isDurable, done));
  if (!cell.alive) return;
  if (cell.behavior.snapshot === undefined) done();
  else if (later.mayHaveLostChange || later.hasChangedOldState?.() === true)
    done(lostChangeError(cell));
  else if (cell.busy && cell.slot === 0) {
    thread.wheel.schedule(thread.refreshClock() + RESTORE_POLL_MS, { onTimer: retry }, 0);
    thread.nudge();
  } else if (isDurable && hooks.journal?.hasRoom === false) hooks.journal.whenRoom(retry);
  else if (cell.slot === 0) takeSnapshot(parts, cell, isDurable, done);
  else if (dependsOnOpenTurn(checkpoints, later)) waitForTurn(thread, later, retry);
  else {
    // The snapshot from the start of the open turn has the changes, but the journal may not.
    checkpoints.commitSnapshot(cell.self, checkpoints.slotOf(cell.self), isDurable);
    thread.nudge();
    done();
  }
}

/**
 * Whether the state has unsaved changes that the `later` may have made, or that its answer may show outside the mesh. It must
 * not wait otherwise, because the open turn may be waiting for its asker.
 */
function dependsOnOpenTurn(
  checkpoints: Checkpoints,
  { cell, isRelay, isAskedByAgent }: OpenLater,
): boolean {
  if (isRelay || checkpoints.isCurrent(cell)) return false;
  return !isAskedByAgent || cell.more.laters?.hasChangedSinceSuspension?.() !== false;
}

/** Calls `retry` when the open turn has ended. If that turn waits for the asker, the asker gets the error of a cycle. */
function waitForTurn(thread: ThreadContext, later: OpenLater, retry: () => void): void {
  const suspend = later.wait && resumeWait(thread, later.wait, (error) => later.fail?.(error));
  later.cell.more.laters?.afterTurn.push(() => {
    suspend?.();
    retry();
  });
}

function takeSnapshot(
  { thread, hooks, checkpoints, lifecycle }: LaterStatesParts,
  cell: AgentCell,
  isDurable: boolean,
  done: (error?: unknown) => void,
): void {
  thread.nudge();
  try {
    checkpoints.take(cell, isDurable);
  } catch (error) {
    // As for a turn: a state that cannot be encoded is rolled back, and a hook that throws is a failure.
    done(error);
    if (!(error instanceof SnapshotError)) {
      hooks.supervisor.fail(cell, error);
      return;
    }
    hooks.supervisor.rolledBack(cell, error);
    noteChangesLost(cell);
    lifecycle.starter.reloadState(cell);
    return;
  }
  done();
}

/** Call before a turn that begins while promises are open, so that its rollback keeps their changes. */
export function saveBeforeTurn(checkpoints: Checkpoints, cell: AgentCell): void {
  if (cell.behavior.snapshot === undefined) return;
  try {
    checkpoints.take(cell);
  } catch {
    // The turn's own snapshot meets the same error, and reports it.
    cell.more.mayHoldChanges = true;
  }
}
