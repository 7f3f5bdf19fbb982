import { extendedDeadline } from "../../../actors/thread/debugger-pauses.ts";
import type { TimerId, TimerTarget } from "../../../actors/thread/timer-wheel.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { wallOffsetMs } from "../../../base/platform/clock.ts";
import { undecided } from "../calls/undecided-errors.ts";
import type { Run } from "../runs/run.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";

/** Time that an action gets to end after its signal has aborted, ms. */
export const GRACE_MS = 2000;
/** Time that a run gets instead of `GRACE_MS`, while it awaits steps or calls that may be compensating, ms. */
const COMPENSATION_MS = 300_000;

/**
 * The deadline of an action that awaits something. When the deadline passes, the action's signal aborts and an incident
 * is reported. An action that continues regardless is abandoned, so that its agent can take other calls.
 */
export class ActionDeadline implements TimerTarget {
  readonly #thread: NamedThread;
  readonly #transaction: Transaction;
  readonly #abandon: (reason: unknown) => void;
  readonly #sinceMs: number;
  #timer: TimerId = 0;
  #isReported = false;
  #isEnded = false;
  #abortedMs = 0;
  #error: MeshError | undefined;

  /**
   * `leastMs` is the time until which the caller waits, ms of the mesh clock. The deadline is never earlier, so
   * Infinity means no deadline.
   */
  constructor(
    thread: NamedThread,
    transaction: Transaction,
    leastMs: number,
    abandon: (reason: unknown) => void,
  ) {
    this.#thread = thread;
    this.#transaction = transaction;
    this.#abandon = abandon;
    this.#sinceMs = thread.context.nowMs;
    transaction.waits.deadline = this;
    const { kind } = transaction;
    const run = transaction.run as Run | undefined;
    const dueMs = Math.max(leastMs, this.#sinceMs + kind.deadlineMs);
    if (run?.storage.log?.record.isPastDeadline)
      this.#awaitEnd(this.#errorAt(this.#sinceMs), this.#sinceMs);
    else if (kind.definition.deadlineMs === undefined || dueMs >= Number.MAX_SAFE_INTEGER)
      this.#wakeAt(dueMs);
    else this.#beginStored(run, dueMs);
  }

  /**
   * Starts a deadline that the kind set with `deadlineMs`. It is stored with the run, so a replay gets only the time
   * that is left.
   */
  #beginStored(run: Run | undefined, dueMs: number): void {
    const offsetMs = wallOffsetMs(this.#thread.ports.clock);
    const storedMs = run?.storage.log?.record.deadlineAtMs;
    const deadlineAtMs = storedMs ?? dueMs + offsetMs;
    this.#transaction.waits.deadlineAtMs = deadlineAtMs;
    if (storedMs === undefined) run?.storage.amend({ deadlineAtMs });
    if (deadlineAtMs - offsetMs <= this.#sinceMs) this.#abort(this.#sinceMs);
    else this.#wakeAt(storedMs === undefined ? dueMs : storedMs - offsetMs);
  }

  /** Ends the turn while its action still waits. */
  endTurn(reason: unknown): void {
    this.#abandon(reason);
  }

  /**
   * Stops the timer. Returns false if it was stopped before, which means that the action was abandoned and its outcome
   * must be ignored.
   */
  end(): boolean {
    if (this.#isEnded) return false;
    this.#isEnded = true;
    if (this.#timer !== 0) this.#thread.wheel.cancel(this.#timer);
    return true;
  }

  onTimer(dueMs: number, nowMs: number): void {
    const transaction = this.#transaction;
    this.#timer = 0;
    if (!transaction.cell.alive) return;
    const resumedMs = extendedDeadline(this.#thread.view.threadDoubles[0], this.#sinceMs, dueMs);
    if (resumedMs > nowMs) {
      this.#wakeAt(resumedMs, dueMs);
    } else if (this.#error !== undefined) {
      transaction.isAbandoned = !this.#isCompensating(nowMs);
      const hasOpenCalls = Boolean((transaction.run as Run | undefined)?.ordinaryCalls.size);
      if (transaction.isAbandoned)
        this.#abandon(hasOpenCalls ? undecided(this.#error) : this.#error);
      else this.#wakeAt(nowMs + GRACE_MS);
    } else if (!this.#isPostponed(nowMs)) {
      this.#abort(nowMs);
    }
  }

  /** Whether the action is a run that, after its deadline, still awaits steps or calls that may undo its work. */
  #isCompensating(nowMs: number): boolean {
    const run = this.#transaction.run as Run | undefined;
    return (
      run?.isRun === true && run.history.isWaiting && nowMs < this.#abortedMs + COMPENSATION_MS
    );
  }

  /**
   * Postpones the default deadline while the action sleeps or awaits a call or signal, because those have their own time limits.
   * Returns whether it did. A kind's explicit `deadlineMs` is never postponed.
   */
  #isPostponed(nowMs: number): boolean {
    const { kind, waits } = this.#transaction;
    const run = this.#transaction.run as Run | undefined;
    const isWaiting = waits.open > 0 || Boolean(run?.awaitedSignals.length);
    const dueMs = (isWaiting ? Math.max(nowMs, waits.untilMs) : waits.untilMs) + kind.deadlineMs;
    if (kind.definition.deadlineMs !== undefined || dueMs <= nowMs) return false;
    const isQueued = this.#thread.view.registry.isQueued[this.#transaction.activation.row] === 1;
    if (!this.#isReported && !isQueued) {
      const text = `${this.#describe(nowMs)}, and continues because it sleeps or calls; set the kind's deadlineMs to limit that`;
      this.#report(text, "watch");
      this.#isReported = true;
    }
    this.#wakeAt(dueMs);
    return true;
  }

  #abort(nowMs: number): void {
    const { cell } = this.#transaction;
    const error = this.#errorAt(nowMs);
    this.#report(error.message, "abort");
    this.#awaitEnd(error, nowMs);
    const run = this.#transaction.run as Run | undefined;
    if (run?.isRun) run.history.interrupt(error, false);
    else {
      // Reading `cell.signal` creates the signal, so that an action which first reads it later finds it aborted.
      if (!cell.signal.aborted) cell.more.controller?.abort(error);
      cell.ownTimers?.rejectSleeps(error);
    }
  }

  #awaitEnd(error: MeshError, nowMs: number): void {
    this.#error = error;
    this.#abortedMs = nowMs;
    this.#transaction.waits.isPastDeadline = true;
    this.#wakeAt(nowMs + GRACE_MS);
  }

  #errorAt(nowMs: number): MeshError {
    const { deadlineMs } = this.#transaction.kind;
    const text = `${this.#describe(nowMs)}, and is aborted; if it needs longer, raise the kind's deadlineMs (${deadlineMs})`;
    return new MeshError("MESH_DEADLINE", text);
  }

  #describe(nowMs: number): string {
    const { action, activation, cell } = this.#transaction;
    const waitsFor = cell.extras?.waitsFor === undefined ? "" : ` (${cell.extras.waitsFor})`;
    const run = this.#transaction.run as Run | undefined;
    const open = run?.stored?.record.status === "open" ? run.stored.record : undefined;
    const tookMs =
      open?.failures === 0 ? (run as Run).wallMs() - open.startedMs : nowMs - this.#sinceMs;
    return `the action ${action} of ${activation.name} has run for ${Math.round(tookMs)} ms${waitsFor}`;
  }

  #report(text: string, decision: "watch" | "abort"): void {
    const { row } = this.#transaction.activation;
    this.#thread.supervisor.reportIncident({ agent: row, text, decision });
  }

  #wakeAt(atMs: number, dueMs = atMs): void {
    if (atMs < Number.MAX_SAFE_INTEGER)
      this.#timer = this.#thread.wheel.schedule(atMs, this, dueMs);
  }
}
