/** When an ordinary action stops one of its calls, and when it stops waiting for one. */
import type { AskOptions } from "../../../../base/api/actor/context.ts";
import type { MeshError } from "../../../../base/api/actor/errors.ts";
import { undecided } from "../../calls/undecided-errors.ts";
import type { Wait } from "../operation.ts";
import type { OpenCall } from "../ordinary/open-call.ts";
import type { Run, RunParts } from "../run.ts";
import type { ChildRef, Entry } from "../stored/records.ts";
import { notBegunError, notFinishedError } from "./call-timeouts.ts";

/** How long an action waits for the outcome of a call after that call's timeout, ms. It exceeds an action's default deadline. */
const OUTCOME_WAIT_MS = 600_000;

/** What limits an action's call. */
export interface CallLimits extends Pick<AskOptions, "signal"> {
  /** The default timeout, which covers only the wait for the call to begin, ms. */
  readonly beginMs: number;
  /** The timeout that the program chose, ms. It covers the whole call, and its end is stored in the entry's `dueMs`. */
  readonly timeoutMs: number | undefined;
}

/** The timeout of the call's ask, ms. A call whose outcome the action can get is waited for beyond its own timeout. */
export function answerTimeoutMs(wait: Wait, { beginMs, timeoutMs = beginMs }: CallLimits): number {
  return wait.history.isRecording(wait) && timeoutMs > 0 ? timeoutMs + OUTCOME_WAIT_MS : timeoutMs;
}

/** Stops or withdraws the call when it reaches a limit. Returns the function to call when the call has ended. */
export function watchLimits(
  run: Run,
  wait: Wait,
  open: OpenCall,
  called: ChildRef,
  { signal, beginMs, timeoutMs }: CallLimits,
): () => void {
  const entry = wait.entry as Entry;
  const stop = (): void => {
    // A rerun must know that an answer which says "cancelled" is this stop's doing.
    entry.isStopping = true;
    run.touch(entry);
    void run.storage.flushSoon();
    open.stop(signal?.aborted ? signal.reason : notFinishedError(called, timeoutMs));
  };
  const onTimeout = (): void => {
    if (!wait.history.isRecording(wait)) return;
    if (timeoutMs === undefined) open.withdraw(notBegunError(called, beginMs));
    else stop();
  };
  const { dueMs = Number.POSITIVE_INFINITY } = entry;
  const leftMs = Math.min(timeoutMs ?? beginMs, dueMs - run.wallMs());
  if (entry.isStopping || signal?.aborted || (open.wasSent && leftMs <= 0)) stop();
  const cancelTimer = Number.isFinite(leftMs) ? run.later(leftMs, onTimeout) : undefined;
  signal?.addEventListener("abort", stop, { once: true });
  return () => {
    entry.isStopping &&= undefined;
    cancelTimer?.();
    signal?.removeEventListener("abort", stop);
  };
}

/** Ends the action past any `catch`, which would undo what came before a call that may still succeed. Returns the error. */
export function giveUp({ thread }: RunParts, run: Run, { name }: Entry): MeshError {
  const subject = `its call ${JSON.stringify(name)}, which may still take effect`;
  const fix = "call this action with an idempotencyKey or one-way";
  const error = run.isMeshStopping
    ? run.refuse("MESH_STOPPED", `was stopped during ${subject}. To have it continue, ${fix}`)
    : run.refuse(
        "MESH_CALL_UNCERTAIN",
        `has got no outcome of ${subject}. To wait longer, give that call a timeoutMs, or ${fix}`,
      );
  // Its own caller has usually stopped waiting.
  const { row } = run.transaction.activation;
  thread.supervisor.reportIncident({ agent: row, text: error.message, decision: "abort" });
  return undecided(error);
}
