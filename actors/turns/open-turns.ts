import { isThenable } from "../../base/platform/promises.ts";
import { CONTROL_CURRENT, CONTROL_CYCLES } from "../../mailbox/layout.ts";
import type { AgentCell } from "../cell/cell.ts";
import { Commit } from "../cell/commit.ts";
import { watchSuspendedState } from "../cell/lost-changes.ts";
import { DeferredEnd } from "../cell/turn-end.ts";
import type { Hooks } from "../hooks.ts";
import type { UnsentMessages } from "../sending/unsent-messages.ts";
import type { ThreadContext } from "../thread/context.ts";
import { AwaitingTurns } from "./awaiting-turns.ts";
import { type Outcome, type TurnOutcomes, WAITS } from "./turn-outcomes.ts";
import type { TurnTimes } from "./turn-times.ts";

type OpenTurnsHooks = Pick<Hooks, "cycle" | "freezeGate" | "journal" | "timings" | "turns">;

/** Takes a turn from the return of its handler to its end, and holds it while it waits: for a promise, its sends or the journal. */
export class OpenTurns {
  readonly #thread: ThreadContext;
  readonly #hooks: OpenTurnsHooks;
  readonly #times: TurnTimes;
  readonly #outcomes: TurnOutcomes;
  readonly #unsentMessages: UnsentMessages;
  readonly #suspensions = new AwaitingTurns((cell, slot, value, error, isAtOnce) =>
    this.#resume(cell, slot, value, error, isAtOnce && error === undefined),
  );
  /** Continuations of the turns that wait for their sends to go out. */
  readonly #unsent = new WeakMap<AgentCell, () => void>();

  constructor(
    thread: ThreadContext,
    hooks: OpenTurnsHooks,
    times: TurnTimes,
    outcomes: TurnOutcomes,
    unsent: UnsentMessages,
  ) {
    this.#unsentMessages = unsent;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#times = times;
    this.#outcomes = outcomes;
  }

  /** Turns that await a promise. */
  get suspended(): number {
    return this.#suspensions.size;
  }

  /** Ends a turn whose handler has thrown. */
  threw(cell: AgentCell, error: unknown): void {
    this.#thread.view.control[CONTROL_CURRENT] = 0;
    this.#measure(cell);
    this.#times.catchUp();
    if (cell.alive) this.#outcomes.fail(cell, error);
  }

  /** Ends or suspends a turn whose handler has returned `result`. */
  returned(cell: AgentCell, result: unknown): void {
    // The turn itself may have ended the incarnation (a child's escalation), which consumed its message.
    if (!cell.alive) {
      if (isThenable(result)) result.then(undefined, ignore);
      return;
    }
    if (isThenable(result)) {
      this.suspend(cell, result);
      return;
    }
    let outcome: Outcome;
    try {
      outcome = this.#outcomes.commit(cell, result);
    } catch (error) {
      this.#measure(cell);
      this.#outcomes.fail(cell, error);
      return;
    }
    this.#thread.ports.failpoint?.("staged-tells-sent");
    if (outcome === WAITS) {
      this.waitToCommit(cell, result);
      return;
    }
    this.#measure(cell);
    this.#outcomes.complete(cell, result, outcome);
  }

  /** Holds a turn whose handler has returned `result`, until its waiting sends have gone out. */
  waitToCommit(cell: AgentCell, result: unknown): void {
    this.hold(cell);
    this.#whenSent(cell, result);
  }

  #measure(cell: AgentCell): void {
    this.#times.end(cell.self, cell.extras?.measured === undefined);
  }

  /** Suspends the turn until the promise settles. */
  suspend(cell: AgentCell, promise: PromiseLike<unknown>): void {
    this.hold(cell);
    this.#awaitPromise(cell);
    this.#suspensions.begin(cell, cell.slot, promise);
  }

  /** Suspends the turn of a plain tell. If its handler has awaited nothing, it is timed like one that is not `async`. */
  suspendPlain(cell: AgentCell, promise: PromiseLike<unknown>): void {
    this.#holdSince(cell, this.#times.suspendedInRun(cell.self));
    this.#awaitPromise(cell);
    this.#suspensions.beginInCycle(cell, cell.slot, promise);
  }

  #awaitPromise(cell: AgentCell): void {
    if (cell.extras !== undefined) {
      cell.extras.isSettled = false;
      watchSuspendedState(this.#thread, cell);
    }
    if (cell.stagedIn !== undefined) this.#unsentMessages.sendWhenWaiting(cell);
  }

  /** The turns of a cycle are over. */
  endCycle(): void {
    this.#suspensions.endCycle();
  }

  /** Blocks the agent's other turns until this one resumes. */
  hold(cell: AgentCell): void {
    this.#holdSince(cell, this.#times.suspended(cell.self));
  }

  #holdSince(cell: AgentCell, nowMs: number): void {
    const { registry } = this.#thread.view;
    cell.busy = true;
    if (cell.extras?.laters !== undefined) cell.extras.mayHoldChanges = true;
    registry.currentSinceMs[cell.self] = nowMs;
    if (cell.slot !== 0) registry.currentMessage[cell.self] = this.#sequenceOf(cell.slot);
  }

  /** Runs the rest of a turn after {@link hold}. `returned` is what its handler returned. */
  finish(cell: AgentCell, returned: unknown): void {
    const { slot } = cell;
    let result: unknown;
    try {
      result = returned instanceof DeferredEnd ? returned.finish() : returned;
    } catch (error) {
      this.#resume(cell, slot, undefined, error ?? new Error("threw without a reason"));
      return;
    }
    if (isThenable(result)) this.#suspensions.begin(cell, slot, result);
    else this.#resume(cell, slot, result, undefined);
  }

  #resume(cell: AgentCell, slot: number, value: unknown, error: unknown, isAtOnce = false): void {
    // The incarnation may have ended meanwhile: its message was dealt with then.
    if (!cell.alive || cell.slot !== slot || !cell.busy) return;
    const { view } = this.#thread;
    const { freezeGate } = this.#hooks;
    if (freezeGate.isFrozen) {
      cell.more.isSettled = true;
      freezeGate.whenRunning(() => this.#resume(cell, slot, value, error));
      return;
    }
    const lastMs = this.#thread.nowMs;
    const nowMs = isAtOnce ? lastMs : this.#thread.refreshClock();
    // Continuations run between cycles, and a long run of them is both a backlog and progress.
    this.#thread.stalls?.busy(nowMs);
    view.control[CONTROL_CYCLES]++;
    // Also before its tells leave, which nothing would keep a repeat of the turn from sending again.
    if (this.#outcomes.lacksRoom(cell, value)) {
      this.#whenRoom(cell, value, error);
      return;
    }
    let outcome: Outcome | undefined;
    try {
      if (error === undefined) outcome = this.#commitResumed(cell, value);
    } catch (thrown) {
      this.#resume(cell, slot, undefined, thrown ?? new Error("threw without a reason"));
      return;
    }
    if (outcome === WAITS) {
      if (cell.sendsWaiting > 0) this.#whenSent(cell, value);
      else this.#whenRoom(cell, value, undefined);
      return;
    }
    if (isAtOnce) this.#times.settled(cell.self, cell.extras?.measured === undefined);
    else this.#measureResumed(cell, error !== undefined, lastMs, nowMs);
    view.registry.currentSinceMs[cell.self] = 0;
    cell.busy = false;
    if (outcome === undefined) this.#outcomes.fail(cell, error);
    else this.#outcomes.complete(cell, value, outcome);
    const laters = cell.extras?.laters;
    if (laters !== undefined) {
      laters.hasChangedSinceSuspension = undefined;
      for (const next of laters.afterTurn.splice(0)) next();
    }
    this.#hooks.turns.wake(cell.self);
    this.#thread.nudge();
  }

  /** `lastMs` is the reading of the clock before the continuations that have just run. */
  #measureResumed(cell: AgentCell, hasFailed: boolean, lastMs: number, nowMs: number): void {
    const { registry } = this.#thread.view;
    const sinceMs = registry.currentSinceMs[cell.self];
    const continuedMs = (nowMs - lastMs) / (this.#suspensions.size + 1);
    this.#times.resumed(cell.self, nowMs, continuedMs, cell.extras?.measured === undefined);
    const isLate = cell.deadlineMs <= nowMs;
    if (hasFailed && isLate) registry.abandonedSinceMs[cell.self] = sinceMs;
    const wasCutShort = isLate || cell.extras?.controller?.signal.aborted === true;
    if (!hasFailed || wasCutShort)
      this.#hooks.timings.ended(cell.self, cell.slot, sinceMs, wasCutShort);
  }

  /** Between cycles a long run of sends commits on its way, which must not part those of a turn from its snapshot. */
  #commitResumed(cell: AgentCell, value: unknown): Outcome {
    const hasSends = value instanceof Commit ? value.sends !== undefined : cell.hasStagedTells;
    return hasSends
      ? this.#hooks.cycle.withoutCommit(() => this.#outcomes.commit(cell, value))
      : this.#outcomes.commit(cell, value);
  }

  /** Resumes the turn once its end fits into the journal's ring. */
  #whenRoom(cell: AgentCell, value: unknown, error: unknown): void {
    const { slot, more } = cell;
    more.isSettled = true;
    this.#hooks.journal?.whenRoom(() => this.#resume(cell, slot, value, error));
  }

  /** Completes the turn once its waiting sends have gone out. */
  #whenSent(cell: AgentCell, value: unknown): void {
    const { slot } = cell;
    this.#unsent.set(cell, () => this.#resume(cell, slot, value, undefined));
  }

  /**
   * Called when a cell's last waiting send has gone out. The turn must end in the same cycle: a death in between would
   * redeliver its message and repeat its sends.
   */
  onSendsDone(cell: AgentCell): void {
    const end = this.#unsent.get(cell);
    this.#unsent.delete(cell);
    end?.();
  }

  #sequenceOf(slot: number): number {
    return this.#thread.view.custody.sequenceOf(slot) % 2 ** 32;
  }
}

function ignore(): void {}
