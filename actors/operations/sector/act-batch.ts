import type { Cycle } from "../../hooks.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { DeferredEnd } from "../../turn-end.ts";
import type { TurnRunner } from "../../turns/turn-runner.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The longest time for which a batch runs actions, ms. Nothing else runs meanwhile; later agents take ordinary turns. */
const LONGEST_MS = 250;
/** How long one check that a part may act is relied on, ms. */
const RECHECK_MS = 0.5;
/** Turns that end in one commit of the thread. The commit frees the space of the states that they replace. */
const TURNS_PER_COMMIT = 512;

/** The collaborators of {@link ActBatch}. */
export interface ActBatchParts {
  readonly thread: ThreadContext;
  readonly hooks: { readonly cycle: Cycle };
  readonly turnRunner: TurnRunner;
  /** The part's message; undefined if its agents need the checks of an ordinary turn. */
  readonly messageOf: (part: SectorOperation) => unknown;
  /** Gives an agent an ordinary turn instead. */
  readonly actLater: (part: SectorOperation, bit: number) => void;
  /** Called with each part after the batch. */
  readonly onDone: (part: SectorOperation) => void;
}

/**
 * Runs the actions of a thread's idle named agents back to back at T, ahead of all other turns and without their
 * mailboxes. Their commits, answers and reports, which take several times as long, follow the last action. No other code
 * runs in between, so work that an action has left behind cannot change a state before its commit.
 */
export class ActBatch {
  /** The part whose actions are running. Their turns may return a {@link DeferredEnd}. */
  part: SectorOperation | undefined = undefined;
  /** While a deferred turn ends: when its action returned, ms of the mesh clock. */
  actedMs: number | undefined = undefined;
  readonly #parts: ActBatchParts;
  readonly #due: { readonly part: SectorOperation; readonly bits: readonly number[] }[] = [];
  /** It begins as an array of objects, because a change of its kind would discard the compiled loop at the first T. */
  readonly #ends = [{}].slice(1) as DeferredEnd[];
  readonly #work = (): number => this.#run();

  constructor(parts: ActBatchParts) {
    this.#parts = parts;
  }

  /** Adds agents whose T has come. The batch runs later in this cycle, when the thread's other sectors are in it too. */
  add(part: SectorOperation, bits: readonly number[]): void {
    this.#due.push({ part, bits });
    this.#parts.turnRunner.runFirst(this.#work);
  }

  #run(): number {
    const { thread, onDone } = this.#parts;
    const due = this.#due.splice(0);
    const untilMs = thread.nowMs + LONGEST_MS;
    let turns = 0;
    for (const { part, bits } of due) turns += this.#act(part, bits, untilMs);
    this.part = undefined;
    this.#finish(this.#ends.splice(0));
    for (const { part } of due) onDone(part);
    return turns;
  }

  #act(part: SectorOperation, bits: readonly number[], untilMs: number): number {
    const { thread, turnRunner, messageOf, actLater } = this.#parts;
    const { firstAgent, slot } = part;
    this.part = part;
    let message: unknown;
    let checkMs = 0;
    let turns = 0;
    // Nothing holds any more if the part was cancelled or handed off.
    for (let i = 0; i < bits.length && part.holding > 0; i++) {
      if (thread.nowMs >= checkMs) {
        message = thread.nowMs < untilMs ? messageOf(part) : undefined;
        checkMs = thread.nowMs + RECHECK_MS;
      }
      const cell = turnRunner.idleCell(firstAgent + bits[i]);
      if (message === undefined || cell === undefined) {
        actLater(part, bits[i]);
        continue;
      }
      part.standing++;
      turns++;
      const end = turnRunner.act(cell, slot, message);
      if (end !== undefined) this.#ends.push(end);
    }
    return turns;
  }

  #finish(ends: readonly DeferredEnd[]): void {
    const { thread, hooks, turnRunner } = this.#parts;
    const { currentSinceMs } = thread.view.registry;
    for (let i = 0; i < ends.length; i++) {
      const { alive, self } = ends[i].cell;
      if (i > 0 && i % TURNS_PER_COMMIT === 0) hooks.cycle.commitCycle();
      if (!alive) continue;
      this.actedMs = currentSinceMs[self];
      // The other agents' actions must not be learned as this one's processing time.
      currentSinceMs[self] = thread.nowMs;
      turnRunner.finishAct(ends[i]);
    }
    this.actedMs = undefined;
  }
}
