import type { AgentCell } from "../../actors/cell/cell.ts";
import type { Hooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { NOT_DEFERRED, type TurnRunner } from "../../actors/turns/turn-runner.ts";
import { isNamedRow } from "../../coordination/topology/topology.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The longest time for which a batch begins acts, ms. Little else runs meanwhile; later agents take ordinary turns. */
const LONGEST_MS = 500;
/** How long one check that a part may act is relied on, ms. */
const RECHECK_MS = 0.5;
/** Turns that end in one commit of the thread. The commit frees the space of the states that they replace. */
const TURNS_PER_COMMIT = 512;

/** The time for which receivers may delay the ends of a batch's turns, and with them its reports, ms. */
const RECEIVERS_MS = 100;

/** What {@link ActBatchParts.messageOf} returns if a part's agents need the checks of an ordinary turn. */
export const NO_MESSAGE: unique symbol = Symbol("no message");

/** The collaborators of {@link ActBatch}. */
export interface ActBatchParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "journal">;
  readonly turnRunner: TurnRunner;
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
 * Runs the acts of a thread's idle agents back to back at T, ahead of all other turns and without their mailboxes.
 * Their effects (`staged-effects.ts`), snapshots, answers and reports take several times as long, and follow the last act. No
 * callback runs in between, so work that an act has left behind cannot change a state before its snapshot.
 *
 * A turn whose end is deferred has changed nothing that a commit publishes, so the thread may commit at any point. If
 * it dies, its successor repeats exactly the acts whose ends were not committed.
 */
export class ActBatch {
  /** The part whose acts are running. Their turns may return a `DeferredEnd`. */
  part: SectorOperation | undefined = undefined;
  /** While a deferred turn ends: when its act returned, ms of the mesh clock. */
  actedMs: number | undefined = undefined;
  readonly #parts: ActBatchParts;
  readonly #due: Due[] = [];
  /** The number of parts in `#due` whose agents have all been reached. */
  #reached = 0;
  #untilMs = 0.5;
  #turns = 0;
  #uncommitted = 0;
  // The deferred turns, and what their acts returned. The arrays begin as arrays of objects, because a change of their
  // kind would discard the compiled loop.
  readonly #cells = [{}].slice(1) as AgentCell[];
  readonly #results: unknown[] = [{}].slice(1);
  /** By sector: no deferred turn of its agents is before this index. Several operations may have the same T. */
  readonly #sectorFrom = new Map<number, number>();
  /** That index for the sector of {@link part}. A restart may end any agent of the sector. */
  #from = 0;
  readonly #finishSector = (): void => this.#finishDeferred(this.#from, false);
  readonly #work = (mostSuspended: number): number => this.#run(mostSuspended);

  constructor(parts: ActBatchParts) {
    this.#parts = parts;
  }

  /**
   * Adds the agents in a bitmap of the part, whose T has come. The batch runs later in this cycle, when the thread's
   * other sectors are in it too.
   */
  add(part: SectorOperation, agents: Int32Array): void {
    const { thread, turnRunner } = this.#parts;
    if (this.#due.length === 0) this.#untilMs = thread.nowMs + LONGEST_MS;
    part.isInBatch = true;
    this.#due.push(thread.hiddenClasses.keep("due", { part, agents }));
    turnRunner.runFirst(this.#work);
  }

  /** Returns the number of turns. Once `mostSuspended` turns await a promise, the batch continues in the next cycle. */
  #run(mostSuspended: number): number {
    const due = this.#due;
    this.#turns = 0;
    while (this.#reached < due.length && this.#act(due[this.#reached], mostSuspended))
      this.#reached++;
    this.part = undefined;
    // With two parts in a sector, its deferred turns are not next to each other.
    const isOrdered = this.#reached === due.length && this.#sectorFrom.size === due.length;
    if (isOrdered) this.#finishBySector(mostSuspended);
    else this.#finishDeferred(0, true);
    this.#sectorFrom.clear();
    this.#uncommitted = 0;
    if (this.#reached < due.length) this.#parts.turnRunner.runFirst(this.#work);
    else this.#end();
    return this.#turns;
  }

  /** True if it has reached all agents of the part. */
  #act({ part, agents }: Due, mostSuspended: number): boolean {
    const { thread, hooks, turnRunner, messageOf, actLater } = this.#parts;
    const { topology } = thread.view;
    const { firstAgent, sector, slot } = part;
    this.part = part;
    this.#from = Math.min(this.#cells.length, this.#sectorFrom.get(sector) ?? this.#cells.length);
    this.#sectorFrom.set(sector, this.#from);
    let message: unknown;
    let checkMs = 0;
    for (let word = 0; word < agents.length; word++) {
      // Nothing holds any more if the part was cancelled or handed off.
      while (agents[word] !== 0 && part.holding > 0) {
        const lowest = agents[word] & -agents[word];
        const bit = 32 * word + 31 - Math.clz32(lowest);
        agents[word] ^= lowest;
        if (thread.nowMs >= checkMs) {
          message = thread.nowMs < this.#untilMs ? messageOf(part) : NO_MESSAGE;
          checkMs = Object.isFrozen(message) ? thread.nowMs + RECHECK_MS : 0;
        }
        const cell = turnRunner.idleCell(firstAgent + bit);
        // An earlier attempt may have run the act since this one began.
        const hasActed = part.known?.hasActed(bit) === true;
        if (message === NO_MESSAGE || cell?.behavior.act === undefined || hasActed) {
          actLater(part, bit);
          continue;
        }
        part.standing++;
        this.#turns++;
        const isNamed = isNamedRow(topology, cell.self);
        const result = turnRunner.act(cell, slot, message, isNamed, this.#finishSector);
        if (result !== NOT_DEFERRED) {
          this.#cells.push(cell);
          this.#results.push(result);
          continue;
        }
        this.#countEnd();
        if (hooks.journal?.hasRoom === false) checkMs = 0;
        if (turnRunner.suspended >= mostSuspended) return false;
      }
    }
    return true;
  }

  /**
   * Ends the deferred turns, and lets each sector's receivers run as soon as its turns have ended. That halves their wait. A
   * receiver that fails restarts agents of its own sector only, so it cuts off no deferred turn.
   */
  #finishBySector(mostSuspended: number): void {
    const { thread, turnRunner } = this.#parts;
    const starts = [...this.#sectorFrom.values()];
    let leftMs = RECEIVERS_MS;
    for (const [i, { part }] of this.#due.entries()) {
      this.#finish(starts[i], starts[i + 1] ?? this.#cells.length, true);
      if (part.aheadMs > 0 || leftMs <= 0 || turnRunner.suspended >= mostSuspended) continue;
      const fromMs = thread.nowMs;
      this.#turns += turnRunner.serveBrief(part.firstAgent, part.agents, fromMs + leftMs);
      leftMs -= thread.nowMs - fromMs;
    }
    this.#cells.length = this.#results.length = 0;
  }

  #finishDeferred(from: number, mayCommit: boolean): void {
    this.#finish(from, this.#cells.length, mayCommit);
    this.#cells.length = this.#results.length = from;
  }

  #finish(from: number, to: number, mayCommit: boolean): void {
    const { thread, turnRunner } = this.#parts;
    const { currentSinceMs } = thread.view.registry;
    const cells = this.#cells;
    const results = this.#results;
    for (let i = from; i < to; i++) {
      const { alive, self } = cells[i];
      if (alive) {
        this.actedMs = currentSinceMs[self];
        // The other agents' acts must not be learned as this one's processing time.
        currentSinceMs[self] = thread.nowMs;
      }
      turnRunner.finishAct(cells[i], results[i]);
      if (mayCommit) this.#countEnd();
    }
    this.actedMs = undefined;
  }

  #countEnd(): void {
    if (++this.#uncommitted < TURNS_PER_COMMIT) return;
    this.#uncommitted = 0;
    this.#parts.hooks.cycle.commitCycle();
  }

  #end(): void {
    this.#reached = 0;
    // A crash repeats the acts whose outcomes are not on disk.
    this.#parts.hooks.journal?.writeNow();
    for (const { part } of this.#due.splice(0)) {
      part.isInBatch = false;
      this.#parts.onDone(part);
    }
  }
}
