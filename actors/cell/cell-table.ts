import type { AgentCell } from "./cell.ts";
import { ChildIndex } from "./child-index.ts";

/** Indices [from, to). */
export interface Range {
  readonly from: number;
  readonly to: number;
}

const NONE: Range = { from: 0, to: 0 };
const PAGE_BITS = 8;
const PAGE_ROWS = 1 << PAGE_BITS;

/** The cells of a thread's agents, and which of them spawned which. */
export class CellTable {
  /** Replaced by {@link open}. */
  children: ChildIndex = new ChildIndex(0, 0);
  readonly #cells: (AgentCell | undefined)[] = [];
  /** Pages of the spawn range, created on first use. */
  readonly #spawned: ((AgentCell | undefined)[] | undefined)[] = [];
  #range: Range = NONE;
  #spawnFrom = 0;

  /** Sets the rows of this thread's topology agents, and the spawn range. */
  open(range: Range, spawned: Range): void {
    this.#range = range;
    // Named agents take scattered rows, and V8 turns an array with large gaps into a hash table.
    while (this.#cells.length < range.to - range.from) this.#cells.push(undefined);
    this.#spawnFrom = spawned.from;
    this.children = new ChildIndex(spawned.from, spawned.to);
  }

  /** The topology agents that run on this thread. */
  get range(): Range {
    return this.#range;
  }

  /** The live or last incarnation; undefined before the first. */
  cellOf(agent: number): AgentCell | undefined {
    return agent < this.#range.to ? this.#cells[agent - this.#range.from] : this.#childCell(agent);
  }

  /** The parent of a spawned child, and so on up to an agent of the topology. Empty for any other agent. */
  *ancestorsOf(agent: number): Iterable<number> {
    for (let row = this.cellOf(agent)?.parent ?? -1; row >= 0; row = this.cellOf(row)?.parent ?? -1)
      yield row;
  }

  /** Whether the agent has a live incarnation. */
  isAlive(agent: number): boolean {
    return this.cellOf(agent)?.alive === true;
  }

  #childCell(row: number): AgentCell | undefined {
    const slot = row - this.#spawnFrom;
    return slot < 0 ? undefined : this.#spawned[slot >> PAGE_BITS]?.[slot & (PAGE_ROWS - 1)];
  }

  /** Replaces an agent's cell; undefined removes it. */
  set(agent: number, cell: AgentCell | undefined): void {
    if (agent < this.#range.to) {
      this.#cells[agent - this.#range.from] = cell;
      return;
    }
    const slot = agent - this.#spawnFrom;
    const page = this.#spawned[slot >> PAGE_BITS] ?? new Array(PAGE_ROWS).fill(undefined);
    this.#spawned[slot >> PAGE_BITS] = page;
    page[slot & (PAGE_ROWS - 1)] = cell;
  }

  /** The topology agents that have a live incarnation. */
  *living(): Iterable<AgentCell> {
    for (const cell of this.#cells) if (cell?.alive === true) yield cell;
  }

  /** The cells of the topology agents, from the last row to the first. The table may change meanwhile. */
  *reversed(): Iterable<AgentCell> {
    for (let i = this.#cells.length - 1; i >= 0; i--) {
      const cell = this.#cells[i];
      if (cell !== undefined) yield cell;
    }
  }
}
