import type { Gather } from "./gather.ts";

/** Rows that an operation keeps for attempts that it has yet to send. */
interface Hold {
  readonly lists: readonly Int32Array[];
  /** Built by the first question, so that a mesh whose agents never change does not pay for it. */
  rows?: ReadonlySet<number>;
}

/**
 * Knows the rows that operations which have begun still address. Operations name agents by row, so such a row must get no new
 * owner.
 */
export class AddressedRows {
  readonly #agentsPerSector: number;
  readonly #running: () => Iterable<Gather>;
  readonly #holds = new Set<Hold>();

  constructor(agentsPerSector: number, running: () => Iterable<Gather>) {
    this.#agentsPerSector = agentsPerSector;
    this.#running = running;
  }

  /** Counts the rows of `lists` as addressed until `work` has settled. Returns `work`. */
  during<T>(lists: readonly Int32Array[], work: Promise<T>): Promise<T> {
    const hold = { lists };
    const release = (): unknown => this.#holds.delete(hold);
    this.#holds.add(hold);
    work.then(release, release);
    return work;
  }

  /** Whether an operation may still send to this row or report on it. Takes a step for each open operation. */
  has(row: number): boolean {
    const sector = Math.floor(row / this.#agentsPerSector);
    const bit = row - sector * this.#agentsPerSector;
    for (const { shares } of this.#running()) if (shares.get(sector)?.addresses(bit)) return true;
    for (const hold of this.#holds) {
      hold.rows ??= new Set(hold.lists.flatMap((list) => [...list]));
      if (hold.rows.has(row)) return true;
    }
    return false;
  }
}
