import type { CellTable, Range } from "../../actors/cell/cell-table.ts";
import type { Hooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Burst } from "../../actors/turns/burst.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import { popCount } from "../../base/coordination/primitives/bitmap.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { PendingActs } from "./pending-acts.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The longest time for which a batch begins acts, ms. Little else runs meanwhile; later agents take ordinary turns. */
const LONGEST_MS = 500;
/** How long one check that a part may act is relied on, ms. */
const RECHECK_MS = 0.5;
/** The time for which receivers in mailboxes may delay a batch's acts, or the ends of its turns and its reports, ms. */
const RECEIVERS_MS = 100;
/** Effects go ahead of later acts for this share of the time that is left to begin acting. The rest is for the acts alone. */
const EAGER_SHARE = 1 / 4;
const WORD_BITS = 32;

/** What {@link ActBatchParts.messageOf} returns if a part's agents need the checks of an ordinary turn. */
export const NO_MESSAGE: unique symbol = Symbol("no message");

/** The collaborators of {@link ActBatch}. */
export interface ActBatchParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "journal">;
  readonly cells: CellTable;
  readonly turnRunner: TurnRunner;
  readonly pendingActs: PendingActs;
  /** The part's message, or {@link NO_MESSAGE}. All agents may share it only if it is frozen. */
  readonly messageOf: (part: SectorOperation) => unknown;
  /** Takes an agent that has no `act`, or cannot run it in the batch. */
  readonly actLater: (part: SectorOperation, bit: number) => void;
  /** Called with each part after the batch. */
  readonly onDone: (part: SectorOperation) => void;
}

/** A part whose T has come, and the bitmap of its agents that the batch has yet to reach. */
interface Due {
  readonly part: SectorOperation;
  readonly agents: Int32Array;
}

/**
 * Takes the parts whose T has come through a {@link Burst}, ahead of all other turns. It checks that each part may still act,
 * and lets each sector's receivers run as soon as the sector's turns have ended. Reports follow the last act.
 */
export class ActBatch {
  /** The part whose acts are running. Their turns may return a `DeferredEnd`. */
  part: SectorOperation | undefined = undefined;
  readonly #parts: ActBatchParts;
  readonly #thread: ThreadContext;
  readonly #burst: Burst;
  /** The parts that have agents to reach, and the others. */
  readonly #due: Due[] = [];
  readonly #reached: SectorOperation[] = [];
  #untilMs = 0.5;
  #receiversLeftMs = 0.5;
  /** The batch continues in the next cycle once this many turns await a promise. */
  #mostSuspended = 0;
  /** The thread's sequence number before this cycle's acts. */
  #sequenceBefore = 0.5;
  readonly #work = (mostSuspended: number): number => this.#run(mostSuspended);
  readonly #afterSector = (sector: number): void => this.#serveSector(sector);

  constructor(parts: ActBatchParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#burst = parts.turnRunner.burst;
  }

  /** Whether no part is in the batch. */
  get isIdle(): boolean {
    return this.#due.length === 0;
  }

  /** See {@link Burst.actedMs}. */
  get actedMs(): number | undefined {
    return this.#burst.actedMs;
  }

  /**
   * Adds the agents in a bitmap of the part, whose T has come. The batch runs later in this cycle, when the thread's
   * other sectors are in it too.
   */
  add(part: SectorOperation, agents: Int32Array): void {
    const { nowMs, hiddenClasses } = this.#thread;
    const burst = this.#burst;
    if (this.#due.length === 0) {
      this.#untilMs = burst.eagerUntilMs = nowMs + LONGEST_MS;
      this.#receiversLeftMs = RECEIVERS_MS;
    }
    const leftMs = Math.min(LONGEST_MS, this.#parts.pendingActs.endMs(part) - nowMs);
    burst.eagerUntilMs = Math.min(burst.eagerUntilMs, nowMs + leftMs * EAGER_SHARE);
    // Another attempt, or a hedging agent, must see each outcome at once.
    if (part.known !== undefined || part.has(OperationFlag.HEDGE)) burst.eagerUntilMs = 0;
    part.isInBatch = true;
    this.#due.push(hiddenClasses.keep("due", { part, agents }));
    this.#parts.turnRunner.runFirst(this.#work);
  }

  /** Returns the number of turns. */
  #run(mostSuspended: number): number {
    const burst = this.#burst;
    // A stable sort, so each agent's operations keep their order.
    const due = this.#due.sort((a, b) => a.part.sector - b.part.sector);
    this.#mostSuspended = mostSuspended;
    this.#sequenceBefore = this.#thread.sequence;
    burst.begin();
    while (due.length > 0 && this.#act(due[0])) {
      const { part } = due.shift() as Due;
      this.#reached.push(part);
      if (!burst.isHolding && this.#thread.nowMs < burst.eagerUntilMs)
        this.#serveSector(part.sector);
    }
    burst.endHeld(this.#afterSector);
    burst.end();
    burst.unnoted.noteAll();
    if (due.length > 0) this.#parts.turnRunner.runFirst(this.#work);
    else this.#end();
    return burst.turns;
  }

  /** True if it has reached all agents of the part. */
  #act({ part, agents }: Due): boolean {
    const { hooks, turnRunner, messageOf, actLater } = this.#parts;
    const thread = this.#thread;
    const burst = this.#burst;
    let message: unknown;
    let checkMs = 0;
    for (let word = 0; word < agents.length; word++) {
      // Nothing holds any more if the part was cancelled or handed off.
      while (agents[word] !== 0 && part.holding > 0) {
        burst.unnoted.reserve(WORD_BITS);
        // The acts need the journal's ring more than their effects do.
        const isRingTight = hooks.journal?.isHalfFull === true;
        if (isRingTight) burst.eagerUntilMs = 0;
        if (thread.nowMs >= checkMs || isRingTight) {
          message = thread.nowMs < this.#untilMs ? messageOf(part) : NO_MESSAGE;
          checkMs = Object.isFrozen(message) ? thread.nowMs + RECHECK_MS : 0;
        }
        const bits = message === NO_MESSAGE ? 0 : mayAct(part, word, agents[word]);
        const first = part.firstAgent + WORD_BITS * word;
        this.part = part;
        const taken = bits ^ burst.acts(part.slot, message, first, bits, checkMs);
        this.part = undefined;
        const lowest = agents[word] & -agents[word];
        agents[word] ^= taken === 0 ? lowest : taken;
        part.standing += popCount(taken);
        if (taken === 0) actLater(part, WORD_BITS * word + 31 - Math.clz32(lowest));
        else if (burst.commitIfDue()) this.#serveArrivals();
        if (turnRunner.suspended >= this.#mostSuspended) return false;
      }
    }
    return true;
  }

  /** A receiver that fails restarts agents of its own sector only, so it cuts off no held turn. */
  #serveSector(sector: number): void {
    if (this.#due[0]?.part.sector === sector) return;
    // Until something has been sent, the mailboxes have only other work, which must not delay timers and lanes.
    if (this.#thread.sequence === this.#sequenceBefore) return;
    const { agentsPerSector } = this.#thread.view.topology;
    const from = sector * agentsPerSector;
    this.#serve({ from, to: from + agentsPerSector }, false);
  }

  /** Handles what the acts of other workers have sent so far. */
  #serveArrivals(): void {
    const { hooks, cells } = this.#parts;
    if (this.#burst.isHolding || this.#thread.nowMs >= this.#burst.eagerUntilMs) return;
    if (hooks.cycle.drainWorkers() > 0) this.#serve(cells.range, true);
  }

  #serve(agents: Range, sparesActors: boolean): void {
    const fromMs = this.#thread.nowMs;
    const latestMs = this.#due.length > 0 ? this.#burst.eagerUntilMs : Number.POSITIVE_INFINITY;
    const untilMs = Math.min(latestMs, fromMs + this.#receiversLeftMs);
    const { turnRunner } = this.#parts;
    this.#burst.turns += turnRunner.serveBrief(agents, untilMs, this.#mostSuspended, sparesActors);
    this.#receiversLeftMs -= this.#thread.nowMs - fromMs;
  }

  #end(): void {
    // A crash repeats the acts whose outcomes are not on disk.
    this.#parts.hooks.journal?.writeNow();
    for (const part of this.#reached.splice(0)) {
      part.isInBatch = false;
      this.#parts.onDone(part);
    }
  }
}

/** Those of `bits`, which are one word of a part's bitmap, that may act in a row. */
function mayAct({ known }: SectorOperation, word: number, bits: number): number {
  if (known === undefined) return bits;
  // An earlier attempt may run an act at any time, so each agent is checked just before its own.
  const lowest = bits & -bits;
  return known.hasActed(WORD_BITS * word + 31 - Math.clz32(lowest)) ? 0 : lowest;
}
