import type { Cycle } from "../../actors/hooks.ts";
import type { TurnRunner } from "../../actors/turn-runner.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The longest time for which a batch runs actions, ms. Nothing else runs meanwhile; later agents take ordinary turns. */
const LONGEST_MS = 100;
/** Turns that end in one commit of the thread. The commit frees the space of the states that they replace. */
const TURNS_PER_COMMIT = 512;

/** The rest of a turn whose action has run in a batch. */
export interface DeferredEnd {
  /** Commits or rolls back, and ends the turn. */
  finish(): void;
}

/** The collaborators of {@link ActBatch}. */
export interface ActBatchParts {
  readonly thread: ThreadContext;
  readonly hooks: { readonly cycle: Cycle };
  readonly turnRunner: TurnRunner;
  /** Called with each part after the batch. */
  readonly onDone: (part: SectorOperation) => void;
}

/**
 * Runs the actions of a thread's named agents back to back at T, ahead of all other turns. Their commits, answers and
 * reports, which take several times as long, follow the last action. No other code runs in between, so work that an
 * action has left behind cannot change a state before its commit.
 */
export class ActBatch {
  /** Actions are running, and may {@link defer} the end of their turns. */
  isOpen = false;
  /** While a deferred turn ends: when its action returned, ms of the mesh clock. */
  actedMs: number | undefined = undefined;
  readonly #parts: ActBatchParts;
  readonly #operations: SectorOperation[] = [];
  readonly #agents: number[] = [];
  readonly #ends: DeferredEnd[] = [];
  readonly #returnedMs: number[] = [];
  readonly #work = (serve: (agent: number) => number): number => this.#run(serve);

  constructor(parts: ActBatchParts) {
    this.#parts = parts;
  }

  /** Adds a part whose T has come. The batch runs later in this cycle, when the thread's other sectors are in it too. */
  addPart(part: SectorOperation): void {
    this.#operations.push(part);
    this.#parts.turnRunner.runFirst(this.#work);
  }

  /** Adds an agent of such a part, whose `act` is in its mailbox. */
  addAgent(agent: number): void {
    this.#agents.push(agent);
  }

  /** Finishes `end` after the last action. */
  defer(end: DeferredEnd): void {
    this.#ends.push(end);
  }

  #run(serve: (agent: number) => number): number {
    const { thread, hooks, onDone } = this.#parts;
    const ends = this.#ends;
    const untilMs = thread.nowMs + LONGEST_MS;
    let turns = 0;
    this.isOpen = true;
    for (const agent of this.#agents.splice(0)) {
      if (thread.nowMs > untilMs) break;
      turns += serve(agent);
      // The turn runner has read the clock when the action returned.
      while (this.#returnedMs.length < ends.length) this.#returnedMs.push(thread.nowMs);
    }
    this.isOpen = false;
    const returnedMs = this.#returnedMs.splice(0);
    for (const [at, end] of ends.splice(0).entries()) {
      if (at > 0 && at % TURNS_PER_COMMIT === 0) hooks.cycle.commit();
      this.actedMs = returnedMs[at];
      end.finish();
    }
    this.actedMs = undefined;
    for (const part of this.#operations.splice(0)) onDone(part);
    return turns;
  }
}
