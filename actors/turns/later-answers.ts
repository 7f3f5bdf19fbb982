import { describeError, summaryOf, thrownMessage } from "../../base/api/actor/error-details.ts";
import type { Later, LaterOutcome } from "../../base/api/actor/later.ts";
import { isRefusal, type RefusalError, reasonOf, refuse } from "../../base/api/actor/refusal.ts";
import { asResult, isConflict, type Result } from "../../base/api/actor/result.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../mailbox/frame.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { firstNameAt } from "../../mailbox/origin-id.ts";
import type { AgentCell } from "../cell/cell.ts";
import { closeLater, type LaterEnd, OpenLater, openLater } from "../cell/open-laters.ts";
import { warnOncePerWorker } from "../cell/warn-once.ts";
import type { Hooks } from "../hooks.ts";
import { suspendWait } from "../messaging/ask-cycles.ts";
import { failureText, MAX_REASON } from "../messaging/failure-text.ts";
import type { PayloadReader } from "../messaging/payload-reader.ts";
import type { Asker, ReplyRouter } from "../messaging/reply-router.ts";
import { type LaterStatesParts, saveChanges } from "./later-states.ts";

const AT_LIMIT =
  "the agent owes its limit of answers from later(), so its turn awaits the promise and it takes no other message. If that " +
  "promise needs an answer from this agent, the asks time out. Raise mailbox.maxMessages, or keep fewer asks open";

/** The collaborators of {@link LaterAnswers}. */
export interface LaterAnswersParts extends LaterStatesParts {
  readonly hooks: Pick<Hooks, "conflicts" | "freezeGate" | "journal" | "supervisor">;
  readonly replyRouter: ReplyRouter;
  readonly payloadReader: PayloadReader;
}

/** What a message's sender gets from a `later`. Only the first call counts. */
interface Recipient {
  /** Takes the outcome, and returns what delivers it. */
  prepare(outcome: LaterOutcome): () => void;
  fail(error: unknown): void;
  /** Whether the answer would show something that a crash would undo. */
  needsDisk(): boolean;
  /** Called at the message's deadline. */
  expire(): void;
}

/**
 * Follows the promises that turns have returned with `later`: saves their changes, and answers their asks. Such a turn has
 * committed, so the duty to answer is only in this heap, and dies with the worker.
 */
export class LaterAnswers {
  readonly #parts: LaterAnswersParts;
  /** The results of `later` whose promises their turns have awaited. */
  readonly #awaited = new WeakSet<Later>();

  constructor(parts: LaterAnswersParts) {
    this.#parts = parts;
  }

  /**
   * If the agent owes as many answers as its mailbox holds messages: what the turn has to await, which then gives `later`
   * again. Its work has begun, so it cannot be refused.
   */
  waitAtLimit(cell: AgentCell, later: Later): Promise<Later> | undefined {
    const limit = this.#parts.thread.plan.bounds.maxMessages;
    const isFull = (cell.extras?.laters?.owed ?? 0) >= limit;
    if (!isFull || this.#awaited.has(later)) return undefined;
    this.#awaited.add(later);
    warnOncePerWorker(cell, AT_LIMIT, { limit });
    const same = (): Later => later;
    return later.promise.then(same, same);
  }

  /** Takes over the message of the cell's open turn. With `isDurable`, an answer waits until its changes are on disk. */
  follow(cell: AgentCell, { promise }: Later, isDurable: boolean): OpenLater {
    const { thread, hooks } = this.#parts;
    const { wheel, view } = thread;
    const isAsk = view.custody.kindOf(cell.slot) === FrameKind.ASK;
    const [, sequence, createdMs] = firstNameAt(view.custody, cell.slot + SLOT_FRAME);
    const source = view.custody.sourceOf(cell.slot);
    const later = new OpenLater(cell, promise, isAsk ? [source, sequence, createdMs] : undefined);
    if (isAsk) later.wait = suspendWait(thread, cell.slot);
    const laters = openLater(later);
    const recipient = isAsk ? this.#asker(cell, laters) : this.#teller(cell, source);
    later.isAskedByAgent = isAsk && source !== view.topology.orchestrator;
    if (source === cell.self && isTellOfHandler(view.custody.typeOf(cell.slot)))
      later.ownTell = { message: this.#parts.payloadReader.decodeSlot(cell.slot) };
    if (isAsk) later.fail = recipient.fail;
    else if (!Number.isFinite(later.deadlineMs)) later.release();
    const onTimer = (): void => {
      later.abort();
      recipient.expire();
    };
    const { deadlineMs } = later;
    const timer = Number.isFinite(deadlineMs) ? wheel.schedule(deadlineMs, { onTimer }, 0) : 0;
    const close = (end: LaterEnd): void => {
      if (timer !== 0) wheel.cancel(timer);
      closeLater(later, end);
    };
    // No closure of this method may refer to `promise`, or it would never be collected.
    later.onCollected = (): void =>
      hooks.freezeGate.whenRunning(() => {
        if (!cell.alive) return;
        recipient.expire();
        close("lost");
      });
    const settle = (end: LaterEnd, deliver: () => void): void => {
      saveChanges(this.#parts, later, isDurable, (error) => {
        if (error !== undefined) recipient.fail(error);
        else if (isDurable || recipient.needsDisk()) this.#whenOnDisk(deliver);
        else deliver();
        close(error === undefined ? end : "lost");
      });
    };
    const onSettled = (end: LaterEnd, deliver: () => void): void => {
      later.onCollected = undefined;
      hooks.freezeGate.whenRunning(() => cell.alive && settle(end, deliver));
    };
    promise.then(
      (outcome) =>
        onSettled(isRefusal(outcome) ? "refused" : "resolved", recipient.prepare(outcome)),
      (error) =>
        onSettled(isRefusal(error) ? "refused" : "rejected", () =>
          recipient.fail(error ?? new Error("rejected without a reason")),
        ),
    );
    return later;
  }

  #whenOnDisk(deliver: () => void): void {
    const { thread, hooks } = this.#parts;
    if (hooks.journal === undefined) deliver();
    else hooks.journal.onDisk(() => hooks.freezeGate.whenRunning(deliver));
    thread.nudge();
  }

  /** The sender of the open turn's ask. */
  #asker(cell: AgentCell, laters: { owed: number }): Recipient {
    const { thread, hooks, replyRouter } = this.#parts;
    const asker = replyRouter.askerOf(cell.slot);
    let isOwed = true;
    laters.owed++;
    const once = (send: () => void): void => {
      if (!isOwed) return;
      isOwed = false;
      laters.owed--;
      thread.refreshClock();
      send();
      thread.nudge();
    };
    const fail = (error: unknown): void => once(() => this.#fail(asker, error));
    return {
      prepare: (outcome) => {
        try {
          // A held answer may refer to the state, which other turns change meanwhile.
          const mayWait = cell.behavior.snapshot !== undefined || hooks.journal !== undefined;
          const isHeld = mayWait && !isRefusal(outcome) && outcome?.state === 1;
          const kept = isHeld ? { ...outcome, value: replyRouter.copyOf(outcome.value) } : outcome;
          return () => once(() => this.#answer(asker, kept));
        } catch (error) {
          return () => fail(error);
        }
      },
      fail,
      needsDisk: () => replyRouter.needsDisk(asker.agent, asker.row),
      // The asker's timeout may be later than the message's TTL.
      expire: () => once(() => replyRouter.answerAsker(asker, 0, 0, undefined)),
    };
  }

  /** For a message that nobody awaits: a failure or a conflict would otherwise go unnoticed. */
  #teller(cell: AgentCell, source: number): Recipient {
    const fail = (error: unknown): void => warn(cell, error, "the promise of later() failed");
    return {
      prepare: (outcome) => () => {
        if (isRefusal(outcome)) fail(outcome);
        else this.#noteConflict(cell.self, source, "tell", outcome);
      },
      fail,
      needsDisk: () => false,
      expire() {},
    };
  }

  /** A conflict that an ask has brought was logged by the agent that reported it. */
  #noteConflict(agent: number, source: number, via: "ask" | "tell", outcome: LaterOutcome): void {
    if (!isConflict(outcome)) return;
    const { thread, hooks } = this.#parts;
    thread.counters.counts[Count.CONFLICTS]++;
    hooks.conflicts.unsent(agent, source, via, undefined, outcome.conflict);
    thread.touch();
    thread.nudge();
  }

  #answer(asker: Asker, outcome: LaterOutcome): void {
    const { replyRouter } = this.#parts;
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
      this.#noteConflict(asker.agent, asker.row, "ask", outcome);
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

function isTellOfHandler(type: number): boolean {
  return frameKind(type) === FrameKind.TELL && (frameFlags(type) & FrameFlag.TIMER) === 0;
}

function warn(cell: AgentCell, error: unknown, text: string): void {
  const exception = describeError(error);
  cell.host.thread.ports.log.warn(
    { actor: cell.label, error: summaryOf(exception), exception },
    text,
  );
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
