/**
 * A durable or marked tell whose turn returns `later` stays in custody and in the journal until its promise has settled, so
 * a crash redelivers it. If the turn itself has changed the state or sent something, a repeat would do that twice. The
 * message then carries a record of that, and becomes a dead letter instead.
 */

import type { Custody } from "../../mailbox/custody.ts";
import { FrameFlag, isJournaledTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import type { LaterEnd } from "../cell/open-laters.ts";
import type { Hooks } from "../hooks.ts";
import type { ActorLifecycle } from "../lifecycle/actor-lifecycle.ts";
import type { DeadLetterRouter } from "../messaging/dead-letter-router.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { SendDeduplicator } from "../sending/send-deduplicator.ts";
import type { ThreadContext } from "../thread/context.ts";

const { FAILED, REFUSED } = DeadLetterCode;
const UNCERTAIN =
  "messages became the dead letter uncertain, because a crash or a stop cut off their later() after their turn had changed or sent something";

/** In `hash` of such a message. No tell needs that field after its turn has begun. */
const IN_LATER = 1;

function markAsInLater({ words }: Custody, slot: number): void {
  Frame.clearFlags(words, slot + SLOT_FRAME, FrameFlag.EMBARGOED);
  Frame.setHash(words, slot + SLOT_FRAME, IN_LATER);
}

/** On a replacement worker: whether the promise of this message was open, so that it may have ended the worker. Call it once. */
export function wasInLater({ words }: Custody, slot: number): boolean {
  const at = slot + SLOT_FRAME;
  if (!isJournaledTell(Frame.type(words, at)) || Frame.hash(words, at) !== IN_LATER) return false;
  Frame.setHash(words, at, 0);
  return true;
}

/** The collaborators of {@link LaterMessages}. */
export interface LaterMessagesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "journal">;
  readonly checkpoints: Checkpoints;
  readonly lifecycle: ActorLifecycle;
  readonly deduplicator: SendDeduplicator;
  readonly deadLetterRouter: DeadLetterRouter;
}

/** Finishes the messages of turns that return `later`. */
export class LaterMessages {
  readonly #parts: LaterMessagesParts;

  constructor(parts: LaterMessagesParts) {
    this.#parts = parts;
  }

  /** Call before the turn of a journaled tell. False if the message has become a dead letter instead. */
  admits(cell: AgentCell, slot: number): boolean {
    const { thread, deduplicator, deadLetterRouter } = this.#parts;
    const type = thread.view.custody.typeOf(slot);
    if (!deduplicator.mayBeOpen(type) || !deduplicator.hasHadEffects(cell.self, slot)) return true;
    thread.drops.note(UNCERTAIN, cell.label);
    deadLetterRouter.deadLetter(slot, DeadLetterCode.UNCERTAIN);
    return false;
  }

  /** Call before a turn that has returned `later` commits. */
  beforeCommit(cell: AgentCell): void {
    if (
      this.#isKept(cell) &&
      (cell.stagedIn !== undefined || this.#parts.checkpoints.hasChanged(cell))
    )
      this.#parts.deduplicator.noteEffects(cell);
  }

  /**
   * Call after that commit. Finishes the turn's message, or returns the function that does.
   */
  keep(cell: AgentCell): ((end: LaterEnd) => void) | undefined {
    const { thread, hooks, lifecycle, deduplicator, deadLetterRouter } = this.#parts;
    const { slot, self } = cell;
    if (!this.#isKept(cell)) {
      this.#finish(slot, true);
      return undefined;
    }
    const dropRecords = deduplicator.outlastTurn(cell);
    const endAttempt = hooks.journal?.attempts?.outlastTurn(self);
    markAsInLater(thread.view.custody, slot);
    return (end) => {
      endAttempt?.();
      // The next start has the message and its records.
      if (end === "lost" && lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING) return;
      hooks.journal?.flush?.mark(self);
      // Thousands of promises may settle at once, and only the end of an unhandled message can wait for space.
      if (end === "resolved") this.#finish(slot, hooks.journal?.hasRoom === true);
      else deadLetterRouter.deadLetter(slot, end === "refused" ? REFUSED : FAILED);
      dropRecords(end === "resolved");
      thread.nudge();
    };
  }

  #finish(slot: number, isHandled: boolean): void {
    this.#parts.thread.counters.counts[Count.HANDLED]++;
    this.#parts.hooks.cycle.finish(slot, isHandled);
  }

  #isKept({ slot }: AgentCell): boolean {
    const { thread, hooks } = this.#parts;
    return hooks.journal !== undefined && isJournaledTell(thread.view.custody.typeOf(slot));
  }
}
