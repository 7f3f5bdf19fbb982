import type { Behavior } from "../../base/api/actor/behavior.ts";
import { rowsInUse } from "../../base/coordination/registry/registry.ts";
import { SlotState } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { AgentCell } from "../cell/cell.ts";
import { CellExtras } from "../cell/cell-extras.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ThreadView } from "../thread/memory.ts";
import { type Lines, NOBODY, understudiesOf } from "./understudies.ts";

/** The understudies that act, one word of a bitmap, and those that only receive. */
export const ACTORS = 32;
const RECEIVERS = 4;
const ROWS = ACTORS + RECEIVERS;
/** The thread's agents among which the behaviors to copy are found, and the most of each sort. */
const SEARCHED_AGENTS = 256;
const MAX_MODELS = 2;
/** The longest value that understudies store and tell, bytes. */
const MAX_VALUE_BYTES = 256;
/** A turn's time that lets a receiver run next, ms. */
const BRIEF_MS = 0.001;

/** A number for each of the encoder's branches. Two are equal, for a snapshot that does not change. */
const NUMBERS = [0, 0, 1, -1, 200, 30_000, 3_000_000, 0.5];
/** More shapes than V8 tells apart, so that the first message of a new one discards no code of the encoder. */
const STRANGERS = [{ cue: 0 }, { prop: 0 }, { wing: 0 }, { prompt: 0 }, { curtain: 0 }];

/** The collaborators of {@link Cast}. */
export interface CastParts {
  readonly thread: ThreadContext;
  readonly cells: CellTable;
  readonly checkpoints: Checkpoints;
}

/** The understudies of one rehearsal. They borrow the thread's last rows for children, which no other code has seen in use. */
export class Cast {
  /** The first actor's row. */
  readonly first: number;
  readonly actors: readonly AgentCell[];
  readonly receivers: readonly AgentCell[];
  /** What they store and tell. */
  readonly values: readonly unknown[];
  readonly #parts: CastParts;

  /** Understudies for the thread's agents; undefined if none acts, or no rows are free. `message` is the operation's. */
  static of(parts: CastParts, message: unknown): Cast | undefined {
    const { actors, others } = findModels(parts);
    const first = firstFreeRow(parts.thread.view);
    if (actors.length === 0 || first === undefined) return undefined;
    return new Cast(parts, first, actors, others.length > 0 ? others : actors, message);
  }

  private constructor(
    parts: CastParts,
    first: number,
    actors: readonly AgentCell[],
    receivers: readonly AgentCell[],
    message: unknown,
  ) {
    const { codec } = parts.thread;
    const snapshots = [...actors, ...receivers].map(({ self }) => smallSnapshotOf(parts, self));
    // A value that is small has its shape in the mesh's table already, so a rehearsal adds only that of an event.
    const isSmall = (value: unknown): boolean => codec.isSmall(value, MAX_VALUE_BYTES);
    const records = [message, ...snapshots, ...STRANGERS].filter((each) => each && isSmall(each));
    this.#parts = parts;
    this.first = first;
    this.values = NUMBERS.flatMap((number, i) => (i < 2 ? [number] : [number, ...records]));
    this.actors = this.#enter(first, ACTORS, actors);
    this.receivers = this.#enter(first + ACTORS, RECEIVERS, receivers);
  }

  #enter(first: number, count: number, models: readonly AgentCell[]): AgentCell[] {
    const { hiddenClasses } = this.#parts.thread;
    const behaviors = models.flatMap(({ handlers }) => understudiesOf(handlers));
    return Array.from({ length: count }, (_, i) => {
      const cell = new AgentCell(models[0].host, first + i, behaviors[i % behaviors.length]);
      cell.state = { values: this.values, turns: i, target: NOBODY } satisfies Lines;
      cell.hasReceived = true;
      // An agent has them once it has awaited something.
      if (i % 3 === 0) cell.extras = hiddenClasses.keep("extras", new CellExtras());
      this.#parts.cells.set(cell.self, cell);
      return cell;
    });
  }

  /** Sets the target of each actor. */
  direct(targetOf: (actor: number) => number): void {
    for (const [i, { state }] of this.actors.entries()) (state as Lines).target = targetOf(i);
  }

  /** After a scene: ends the open turns, drops the waiting messages, and makes the snapshots look committed. */
  reset(): void {
    const { thread, checkpoints } = this.#parts;
    const { mailboxes, runQueue, view } = thread;
    for (const cell of [...this.actors, ...this.receivers]) {
      const { self } = cell;
      cell.busy = false;
      cell.closeTurn();
      view.registry.currentSinceMs[self] = 0;
      runQueue.turnMs[self] = BRIEF_MS;
      for (let slot = mailboxes.pop(self); slot !== EMPTY; slot = mailboxes.pop(self))
        view.custody.recycle(slot);
      // A successor frees them, like those of any child that it does not restore.
      if (checkpoints.has(self))
        view.custody.stamp(checkpoints.slotOf(self), SlotState.CHECKPOINT, 0);
    }
  }

  /** Gives the rows back, with nothing that their first child could inherit. */
  leave(): void {
    const { thread, cells, checkpoints } = this.#parts;
    const { registry, markedIn } = thread.view;
    for (let row = this.first; row < this.first + ROWS; row++) {
      cells.set(row, undefined);
      checkpoints.leave(row);
      registry.handled[row] = markedIn[row] = thread.runQueue.turnMs[row] = 0;
    }
  }
}

/** Agents with different behaviors that the fast paths take: those that act, and the others. */
function findModels({ cells }: CastParts): { actors: AgentCell[]; others: AgentCell[] } {
  const { from, to } = cells.range;
  const byBehavior = new Map<Behavior, AgentCell>();
  const end = Math.min(to, from + SEARCHED_AGENTS);
  for (let agent = from; agent < end; agent++) {
    const cell = cells.cellOf(agent);
    if (cell === undefined || cell.isNamed) continue;
    if (!cell.handlers.isDurable && !cell.handlers.isGuarded) byBehavior.set(cell.behavior, cell);
  }
  const models = (acts: boolean): AgentCell[] =>
    [...byBehavior.values()]
      .filter(({ handlers }) => (handlers.act !== undefined) === acts)
      .slice(0, MAX_MODELS);
  return { actors: models(true), others: models(false) };
}

function smallSnapshotOf({ checkpoints }: CastParts, agent: number): unknown {
  const isSmall = checkpoints.has(agent) && checkpoints.bytesOf(agent).length <= MAX_VALUE_BYTES;
  return isSmall ? checkpoints.snapshotOf(agent) : undefined;
}

function firstFreeRow({ placement, registry, thread }: ThreadView): number | undefined {
  const first = placement.lastIndexOf(thread) + 1 - ROWS;
  return first >= rowsInUse(registry) && placement[first] === thread ? first : undefined;
}
