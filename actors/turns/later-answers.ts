import { describeError, summaryOf, thrownMessage } from "../../api/actor/error-details.ts";
import { deadlineError, type MeshError } from "../../api/actor/errors.ts";
import type { Later, LaterOutcome } from "../../api/actor/later.ts";
import { isRefusal, type RefusalError, reasonOf, refuse } from "../../api/actor/refusal.ts";
import { asResult, isConflict, type Result } from "../../api/actor/result.ts";
import { FrameFlag } from "../../mailbox/frame.ts";
import { Count } from "../../mailbox/layout.ts";
import type { AgentCell, OwedAnswer } from "../cell/cell.ts";
import { countLater } from "../cell/open-laters.ts";
import type { Hooks } from "../hooks.ts";
import { failureText, MAX_REASON } from "../messaging/failure-text.ts";
import type { Asker, ReplyRouter } from "../messaging/reply-router.ts";
import type { ThreadContext } from "../thread/context.ts";

/** The collaborators of {@link LaterAnswers}. */
export interface LaterAnswersParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "conflicts" | "freezeGate" | "journal">;
  readonly replyRouter: ReplyRouter;
}

/**
 * Answers the asks whose turns have returned `later`. Such a turn has committed and its message is finished, so the duty to
 * answer is only in this heap, and dies with the worker.
 */
export class LaterAnswers {
  readonly #parts: LaterAnswersParts;

  constructor(parts: LaterAnswersParts) {
    this.#parts = parts;
  }

  /** The refusal for a further ask, if the agent owes as many answers as its mailbox holds messages. */
  refusalFor(cell: AgentCell): RefusalError | undefined {
    const { maxMessages } = this.#parts.thread.plan.bounds;
    if ((cell.extras?.owedAnswers?.size ?? 0) < maxMessages) return undefined;
    const text = `${cell.label} owes ${maxMessages} answers of later() already, its limit (mailbox.maxMessages)`;
    return refuse("MESH_LATER_LIMIT", text);
  }

  /** For a message that nobody awaits: a failure would otherwise go unnoticed. */
  watch(cell: AgentCell, { promise }: Later): void {
    const warn = (error: unknown): void => {
      const exception = describeError(error);
      if (cell.alive)
        cell.log.warn({ error: summaryOf(exception), exception }, "the promise of later() failed");
    };
    countLater(cell, promise);
    promise.then((outcome) => isRefusal(outcome) && warn(outcome), warn);
  }

  /** Takes over the ask of the cell's open turn. With `isDurable`, the answer waits until that turn is on disk. */
  owe(cell: AgentCell, { promise }: Later, isDurable: boolean): void {
    const { thread, hooks, replyRouter } = this.#parts;
    const { more, deadlineMs } = cell;
    const { controller } = more;
    const asker = replyRouter.askerOf(cell.slot);
    more.owedAnswers ??= new Set();
    const owed = more.owedAnswers;
    const onTimer = (): void => {
      owed.delete(answer);
      controller?.abort(deadlineError());
      // The asker's timeout may be later than the message's TTL.
      replyRouter.answerAsker(asker, 0, 0, undefined);
    };
    const timer = Number.isFinite(deadlineMs)
      ? thread.wheel.schedule(deadlineMs, { onTimer }, 0)
      : 0;
    const settle = (send: () => void): void => {
      if (!owed.delete(answer)) return;
      if (timer !== 0) thread.wheel.cancel(timer);
      thread.refreshClock();
      send();
      thread.nudge();
    };
    const answer: OwedAnswer = {
      abandon: (error: MeshError) => {
        controller?.abort(error);
        settle(() => this.#fail(asker, error));
      },
    };
    owed.add(answer);
    countLater(cell, promise);
    const { journal } = hooks;
    const written =
      isDurable && journal ? new Promise<void>((resolve) => journal.onDisk(resolve)) : undefined;
    const whenSafe = async (send: () => void): Promise<void> => {
      if (written !== undefined) await written;
      hooks.freezeGate.whenRunning(() => settle(send));
    };
    promise.then(
      (outcome) => whenSafe(() => this.#answer(asker, outcome)),
      (error) => whenSafe(() => this.#fail(asker, error ?? new Error("rejected without a reason"))),
    );
  }

  #answer(asker: Asker, outcome: LaterOutcome): void {
    const { thread, hooks, replyRouter } = this.#parts;
    try {
      if (isRefusal(outcome)) throw outcome;
      if (outcome?.state === 0) {
        replyRouter.answerAsker(asker, 0, 0, undefined);
        return;
      }
      const result: Result = asResult(outcome);
      replyRouter.answerAsker(
        asker,
        result.state,
        0,
        result.state === 1 ? result.value : result.conflict,
      );
      // A conflict that an ask has brought was logged by the agent that reported it.
      if (result.state === 1 || !isConflict(outcome)) return;
      thread.counters.counts[Count.CONFLICTS]++;
      hooks.conflicts.unsent(asker.agent, asker.row, "ask", undefined, result.conflict);
    } catch (error) {
      this.#fail(asker, error);
    }
  }

  #fail(asker: Asker, error: unknown): void {
    const { maxPayloadBytes } = this.#parts.thread.plan;
    const payload = isRefusal(error)
      ? reasonOf(error, maxPayloadBytes)
      : failureText(thrownMessage(error, MAX_REASON), error, maxPayloadBytes);
    this.#parts.replyRouter.answerAsker(asker, 0, FrameFlag.FAILED, payload);
  }
}

/** What a turn returns for the outcome of `later`, in an operation. An agent cannot return TRANSIT. */
export function answerOrRefusal(outcome: LaterOutcome): unknown {
  const isTransit = !isRefusal(outcome) && outcome?.state === 0;
  return isTransit
    ? refuse("MESH_TIMEOUT", "the answer that later() passes on did not come in time")
    : outcome;
}

/** What a turn returns for a rejection of `later`, in an operation: it must restart nothing. */
export function asRefusal(error: unknown): RefusalError {
  return isRefusal(error) ? error : refuse("MESH_AGENT_FAILED", thrownMessage(error, MAX_REASON));
}
