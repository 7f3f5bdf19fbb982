import { thrownMessage } from "../../base/api/actor/error-details.ts";
import type { Result } from "../../base/api/actor/result.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../mailbox/frame.ts";
import { declareTuple } from "../../mailbox/values/small-writer.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import { type Commit, DURABLE_CALL, type PendingSend } from "../cell/commit.ts";
import type { Hooks } from "../hooks.ts";
import type { ReplyRouter } from "../messaging/reply-router.ts";
import type { Outbox } from "../sending/outbox.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";

/** The collaborators of {@link TurnCommit}. */
export interface TurnCommitParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "journal" | "operations">;
  readonly checkpoints: Checkpoints;
  readonly outbox: Outbox;
  readonly replyRouter: ReplyRouter;
}

/** Makes a turn all or nothing. Every turn's change, tells, answer and events take effect here, or are dropped here. */
export class TurnCommit {
  readonly #thread: ThreadContext;
  readonly #hooks: TurnCommitParts["hooks"];
  readonly #checkpoints: Checkpoints;
  readonly #outbox: Outbox;
  readonly #replyRouter: ReplyRouter;

  constructor(parts: TurnCommitParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#checkpoints = parts.checkpoints;
    this.#outbox = parts.outbox;
    this.#replyRouter = parts.replyRouter;
  }

  /**
   * Commits the cell's open turn with the open cycle. `saves` says whether its state may have changed, and `action` is set
   * for a named agent. Throws what the snapshot or the answer throws, before anything has taken effect.
   *
   * Returns false if its tells, or its end, have to wait for the journal or a thaw. Call it again in the cycle in which that
   * wait ends.
   */
  commitTurn(cell: AgentCell, saves: boolean, answer?: Result, action?: Commit): boolean {
    const checkpoints = this.#checkpoints;
    const { self } = cell;
    // Without tells, nothing takes effect before the answer, so it need not be encoded twice.
    if (answer !== undefined && cell.hasStagedTells) this.#checkAnswer(cell, answer);
    let snapshot = 0;
    if (action?.snapshot !== undefined) snapshot = checkpoints.prepareBinary(self, action.snapshot);
    else if (saves) snapshot = checkpoints.prepare(cell);
    if (action === undefined) checkpoints.noteChange(cell, snapshot);

    if (cell.hasStagedTells) this.#outbox.staged.sendTells(cell);
    if (action?.sends !== undefined) this.#sendCalls(cell, action);
    if (cell.sendsWaiting > 0 || (cell.busy && this.lacksRoom(cell, action))) {
      this.#putOff(cell, snapshot, action);
      return false;
    }

    const isDurable = action === undefined ? cell.handlers.isDurable : action.isDurable;
    if (cell.isMarked) this.#hooks.journal?.flush?.mark(self);
    if (answer !== undefined) this.#answer(cell, answer, isDurable, snapshot);
    if (snapshot !== 0) {
      // An operation's outcome brings the cycle's flush, and that has the states of fixed agents.
      const isFlushed = action === undefined && this.#isOperation(cell);
      const isJournaled = isDurable || (!isFlushed && this.needsJournal(cell, cell.slot));
      checkpoints.commitSnapshot(self, snapshot, isDurable, isJournaled);
      action?.listener?.onSnapshot(cell.state);
    }
    if (cell.stagedIn !== undefined) this.#outbox.staged.sendAll(cell);
    return true;
  }

  /** Apart from {@link commitTurn}, which V8 compiles less well with a loop in it. */
  #putOff(cell: AgentCell, snapshot: number, action: Commit | undefined): void {
    this.#checkpoints.discard(cell.self, snapshot);
    // A crash may now repeat the turn.
    for (const send of action?.unrecorded?.splice(0) ?? []) this.#outbox.record(cell, send);
  }

  #isOperation({ slot }: AgentCell): boolean {
    return this.#thread.view.custody.kindOf(slot) === FrameKind.OPERATION;
  }

  /** Drops the events of a turn that does not commit, and its tells that have not left. */
  dropTurn(cell: AgentCell): void {
    this.#outbox.unsent.withdrawTells(cell);
    this.#outbox.staged.drop(cell);
  }

  /** Whether the end of the turn for the message in `slot` goes to the journal in its own cycle. */
  needsJournal(cell: AgentCell, slot: number): boolean {
    const type = this.#thread.view.custody.typeOf(slot);
    return (
      (frameFlags(type) & FrameFlag.DURABLE) !== 0 ||
      cell.handlers.isDurable ||
      (frameKind(type) === FrameKind.OPERATION && this.#hooks.operations.isJournaled(slot))
    );
  }

  /** Whether the journal's ring has no space for the end of a suspended turn. Any other turn begins only if it has. */
  lacksRoom(cell: AgentCell, action: Commit | undefined): boolean {
    const { journal } = this.#hooks;
    if (journal === undefined) return false;
    return (
      (action?.snapshot !== undefined || this.needsJournal(cell, cell.slot)) && !journal.hasRoom
    );
  }

  #checkAnswer({ slot, self }: AgentCell, answer: Result): void {
    const kind = this.#thread.view.custody.kindOf(slot);
    const isSent =
      kind === FrameKind.OPERATION
        ? this.#hooks.operations.respondentOf(slot, self, answer) >= 0
        : kind === FrameKind.ASK;
    if (isSent) this.#replyRouter.copyOf(answer.state === 1 ? answer.value : answer.conflict);
  }

  #answer(cell: AgentCell, answer: Result, isDurable: boolean, snapshot: number): void {
    const { slot, self, isMarked } = cell;
    const kind = this.#thread.view.custody.kindOf(slot);
    try {
      if (kind === FrameKind.OPERATION) this.#hooks.operations.respond(slot, self, answer);
      else if (kind !== FrameKind.ASK) return;
      else if (isDurable || isMarked) this.#replyRouter.answer(slot, answer, isDurable);
      else this.#replyRouter.answerRead(slot, answer);
    } catch (error) {
      this.#checkpoints.discard(self, snapshot);
      throw error;
    }
  }

  /** Sends a named agent's one-way calls, once. */
  #sendCalls(cell: AgentCell, action: Commit): void {
    const sends = action.sends as readonly PendingSend[];
    action.sends = undefined;
    action.unrecorded = [];
    cell.defersTells = false;
    for (const send of sends) {
      const { target, message, options, isTuple } = send;
      try {
        if (isTuple) declareTuple(message as unknown[]);
        if (options === DURABLE_CALL && this.#outbox.tellUnrecorded(cell, send)) {
          action.unrecorded.push(send);
          cell.extras?.tap?.noteSend(cell, "tell", target, message);
        } else if (cell.tell(target, message, options).status === "rejected")
          throw new Error("it was rejected");
      } catch (error) {
        const { view, ports } = this.#thread;
        const actor = addressIn(view, cell.self);
        const fields = { actor, target, error: thrownMessage(error, 500) };
        ports.log.error(fields, "a message of a committed action was not sent");
      }
    }
  }
}
