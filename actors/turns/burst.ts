import { observeOutcome } from "../../base/coordination/registry/profile.ts";
import { isNamedRow, sectorOf } from "../../base/coordination/topology/topology.ts";
import { isThenable } from "../../base/platform/promises.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import { DeferredEnd } from "../cell/turn-end.ts";
import type { Hooks } from "../hooks.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { HandlerCalls } from "./handler-calls.ts";
import { mayRunAtOnce } from "./may-run.ts";
import type { OpenTurns } from "./open-turns.ts";
import { isPlainResult, type PlainTurns } from "./plain-turns.ts";
import type { Prefetch } from "./prefetch.ts";
import type { TurnTimes } from "./turn-times.ts";
import { UnnotedActs } from "./unnoted-acts.ts";

/** The longest time for which the receivers of a few acts may delay the next ones, ms. */
const RECEIVERS_MS = 1;
/** Turns that end in one commit, if other threads wait for what they have sent, or the journal for what they have changed. */
const TURNS_PER_COMMIT = 512;

/** The collaborators of {@link Burst}. */
export interface BurstParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "journal" | "operations" | "turns">;
  readonly cells: CellTable;
  readonly checkpoints: Checkpoints;
  readonly outbox: Outbox;
  readonly calls: HandlerCalls;
  readonly open: OpenTurns;
  readonly times: TurnTimes;
  readonly prefetch: Prefetch;
  /** Undefined in a warm-up. */
  readonly plain: PlainTurns | undefined;
}

/**
 * Runs the acts of idle agents back to back, without their mailboxes.
 *
 * While most acts send something, each of those commits at once, and the receivers on this thread run after every few acts.
 * Any other turn is *held* open, so that the next agent acts sooner. No callback and no receiver runs while a turn is held, so
 * nothing changes a state before its snapshot, and no restart cuts off an act that has run.
 *
 * A held turn has changed nothing that a commit publishes, so the thread may commit at any point. If it dies, its successor
 * repeats exactly the acts whose ends were not committed.
 */
export class Burst {
  /** Until then, an act may end at once, ms of the mesh clock. Later ones need the time that is left for themselves. */
  eagerUntilMs = 0.5;
  /** The turns so far, including those of receivers. */
  turns = 0;
  /** While a held turn ends on the general path: when its act returned, ms of the mesh clock. */
  actedMs: number | undefined = undefined;
  readonly unnoted: UnnotedActs;
  readonly #thread: ThreadContext;
  readonly #hooks: BurstParts["hooks"];
  readonly #cells: CellTable;
  readonly #checkpoints: Checkpoints;
  readonly #outbox: Outbox;
  readonly #calls: HandlerCalls;
  readonly #open: OpenTurns;
  readonly #times: TurnTimes;
  readonly #prefetch: Prefetch;
  readonly #plain: PlainTurns | undefined;
  // The held turns, sorted by sector, and what their acts returned. The arrays begin as arrays of objects, because a
  // change of their kind would discard the compiled loop.
  readonly #held = [{}].slice(1) as AgentCell[];
  readonly #results: unknown[] = [{}].slice(1);
  /** The acts that have sent something, minus those that have not. */
  #sendersLead = 0;
  /** The turns that have ended since the last commit, and whether the general path has ended one. */
  #uncommitted = 0;
  #hasOtherEnds = false;

  constructor(parts: BurstParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#cells = parts.cells;
    this.#checkpoints = parts.checkpoints;
    this.#outbox = parts.outbox;
    this.#calls = parts.calls;
    this.#open = parts.open;
    this.#times = parts.times;
    this.#prefetch = parts.prefetch;
    this.#plain = parts.plain;
    this.unnoted = new UnnotedActs(parts.hooks);
  }

  /** Call before the first act. */
  begin(): void {
    this.turns = this.#sendersLead = this.#uncommitted = 0;
    this.#hasOtherEnds = false;
    this.#thread.runNext.sparesActors = true;
    // Slow receivers that shared a reading of the clock would use up the time of the acts.
    this.#times.beCautious();
  }

  /** Call when no turn is held any more. */
  end(): void {
    this.#thread.runNext.sparesActors = false;
  }

  /** Ends a rehearsal: forgets the held turns, and the acts that no operation has counted. */
  abandon(): void {
    this.#forgetHeld(0);
    this.unnoted.clear();
    this.end();
  }

  /** Whether a turn is held. */
  get isHolding(): boolean {
    return this.#held.length > 0;
  }

  /** The agent's cell, if an urgent message would get its turn at once and unchecked. */
  idleCell(agent: number): AgentCell | undefined {
    const cell = this.#cells.cellOf(agent);
    const isIdle = mayRunAtOnce(cell, this.#thread.view) && !this.#thread.mailboxes.isUrgent(agent);
    return isIdle ? cell : undefined;
  }

  /**
   * Runs the acts of the operation in `slot` for the agents in `bits`, a bitmap whose lowest bit is row `first`. Returns the
   * bits that are left. It stops at an agent that cannot act now, once `untilMs` has passed, and after a turn that the
   * general path has taken over. Operations must come in the order of their sectors.
   */
  acts(slot: number, message: unknown, first: number, bits: number, untilMs: number): number {
    const thread = this.#thread;
    let left = bits;
    this.#prefetch.rows(first, bits);
    while (left !== 0) {
      const lowest = left & -left;
      const agent = first + 31 - Math.clz32(lowest);
      const cell = this.idleCell(agent);
      if (cell?.handlers.act === undefined) break;
      left ^= lowest;
      if (!this.#act(cell, slot, message) || thread.nowMs >= untilMs) break;
    }
    this.turns += this.runReceivers();
    return left;
  }

  /** False if the general path has taken the turn over. */
  #act(cell: AgentCell, slot: number, message: unknown): boolean {
    const thread = this.#thread;
    const { sequence } = thread;
    const isNamed = isNamedRow(thread.view.topology, cell.self);
    this.turns++;
    this.#calls.setClass(cell.self, WorkClass.TIMED);
    this.#calls.enter(cell, slot, false);
    cell.defersTells = !isNamed;
    let result: unknown;
    try {
      result = cell.handlers.act?.(cell.state, message, cell.plainContext());
    } catch (error) {
      this.#beforeGeneralPath(cell, true);
      this.#open.threw(cell, error);
      return false;
    }
    this.#calls.leave();
    const sends = cell.stagedIn !== undefined;
    this.#sendersLead += sends ? 1 : -1;
    const isEager = thread.nowMs < this.eagerUntilMs && this.#sendersLead > 0 && sends;
    if (isEager && this.#isPlain(cell, result)) return this.#endAtOnce(cell, result);
    const mayWait = isNamed
      ? result instanceof DeferredEnd
      : thread.sequence === sequence && changedOnlyState(cell) && !isThenable(result);
    if (mayWait && cell.alive) {
      this.#hold(cell, result);
      return true;
    }
    this.#beforeGeneralPath(cell, !isNamed && cell.extras?.stopping === true);
    this.#open.returned(cell, result);
    return false;
  }

  #isPlain(cell: AgentCell, result: unknown): boolean {
    return (
      this.#plain !== undefined &&
      isPlainResult(result) &&
      !cell.isNamed &&
      !cell.handlers.isDurable &&
      this.#calls.leavesNothing(cell)
    );
  }

  /** False if the general path has taken the turn over. */
  #endAtOnce(cell: AgentCell, result: unknown): boolean {
    const thread = this.#thread;
    const { self, slot, handlers } = cell;
    this.#times.endAct(self);
    const actedMs = thread.nowMs;
    if (this.#held.length > 0) {
      this.#endHeld(0, this.#held.length);
      this.#forgetHeld(0);
      // One of them has failed, and restarted this agent.
      if (!cell.alive) return false;
    }
    const saves = handlers.snapshot !== undefined && !this.#hooks.operations.isReadOnly(slot);
    this.#uncommitted++;
    thread.runNext.isOpen = true;
    if (!(this.#plain as PlainTurns).commit(cell, saves, result)) return false;
    thread.runNext.isOpen = false;
    observeOutcome(thread.view.registry, self, true);
    this.unnoted.add(slot, self, actedMs);
    cell.closeTurn();
    return true;
  }

  #hold(cell: AgentCell, result: unknown): void {
    // Thousands of them would survive the next garbage collection.
    cell.turnEnvelope = undefined;
    this.#open.hold(cell);
    this.#held.push(cell);
    this.#results.push(result);
  }

  /** A restart may end any agent of the sector, so with `mayRestart` its held turns end first. That must not commit. */
  #beforeGeneralPath({ self }: AgentCell, mayRestart: boolean): void {
    this.#outbox.closeRunNext();
    this.#uncommitted++;
    this.#hasOtherEnds = true;
    if (!mayRestart) return;
    const held = this.#held;
    let from = held.length;
    while (from > 0 && this.#sectorOf(held[from - 1].self) === this.#sectorOf(self)) from--;
    this.#endHeld(from, held.length);
    this.#forgetHeld(from);
  }

  #sectorOf(agent: number): number {
    return sectorOf(this.#thread.view.topology, agent);
  }

  /** Runs the messages of the `RunNextQueue`, or moves them into their mailboxes. Returns the number of turns. */
  runReceivers(): number {
    const { runNext, nowMs } = this.#thread;
    if (runNext.isEmpty) return 0;
    const mayRun = this.#held.length === 0 && this.#hooks.journal?.flush?.holdsTurns !== true;
    const turns = mayRun ? (this.#plain?.runQueue(nowMs + RECEIVERS_MS) ?? 0) : 0;
    this.#outbox.closeRunNext();
    this.#times.catchUp();
    return turns;
  }

  /** Ends all held turns. `afterSector` is called when a sector has none left. */
  endHeld(afterSector: (sector: number) => void): void {
    const held = this.#held;
    for (let i = 0; i < held.length; i++) {
      const sector = this.#sectorOf(held[i].self);
      this.#endHeld(i, i + 1);
      this.commitIfDue();
      if (i + 1 === held.length || this.#sectorOf(held[i + 1].self) !== sector) afterSector(sector);
    }
    this.#forgetHeld(0);
  }

  #endHeld(from: number, to: number): void {
    const thread = this.#thread;
    const { currentSinceMs } = thread.view.registry;
    for (let i = from; i < to; i++) {
      const cell = this.#held[i];
      // A restart may have ended it.
      if (!cell.alive) continue;
      this.actedMs = currentSinceMs[cell.self];
      // The other agents' acts must not be learned as this one's processing time.
      currentSinceMs[cell.self] = thread.nowMs;
      this.#open.finish(cell, this.#results[i]);
      this.#uncommitted++;
      this.#hasOtherEnds = true;
    }
    this.actedMs = undefined;
  }

  #forgetHeld(from: number): void {
    this.#held.length = this.#results.length = from;
  }

  /** Commits if enough turns have ended, or if that frees needed space: the states that they have replaced. True if it did. */
  commitIfDue(): boolean {
    const { view, dirty } = this.#thread;
    const isAwaited = this.#uncommitted >= TURNS_PER_COMMIT && (dirty || this.#hasOtherEnds);
    const isTight =
      this.#uncommitted >= 32 && !view.custody.hasShareLeft(1 / 2, this.#checkpoints.words);
    if (!isAwaited && !isTight) return false;
    this.#uncommitted = 0;
    this.#hasOtherEnds = false;
    this.#hooks.cycle.commitCycle();
    return true;
  }
}

/** Whether an open turn that has sent nothing but staged tells has also left no send waiting, no timer or child to save, and no stop. */
function changedOnlyState({ extras, effects, sendsWaiting }: AgentCell): boolean {
  return sendsWaiting === 0 && (extras?.sends ?? effects) === undefined && !extras?.stopping;
}
