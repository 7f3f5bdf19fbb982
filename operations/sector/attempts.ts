import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Ended sector parts that are remembered; the oldest is evicted first. */
const MAX_REMEMBERED = 10_000;

/** An agent's outcome in an operation; NOTHING if it failed or was never asked. */
const Outcome = { NOTHING: 0, READY: 1, ACTED: 2, CONFLICT: 3 } as const;

/** The outcomes of one sector's agents over all attempts of an operation. */
export class PriorOutcomes {
  readonly #outcomes: Uint8Array;

  constructor(agents: number) {
    this.#outcomes = new Uint8Array(agents);
  }

  /** Records an attempt's outcome at agent `bit`: +1, −1, or 0 for a failure. */
  note(bit: number, trinary: number): void {
    const { NOTHING, READY, CONFLICT } = Outcome;
    this.#outcomes[bit] = trinary === 1 ? READY : trinary === -1 ? CONFLICT : NOTHING;
  }

  noteActed(bit: number): void {
    this.#outcomes[bit] = Outcome.ACTED;
  }

  /** Merges an attempt's outcomes so far. */
  learn({ progress }: SectorOperation): void {
    for (let bit = 0; bit < this.#outcomes.length; bit++) {
      const trinary = progress.trinary(bit);
      if (trinary === 0) continue;
      this.note(bit, trinary);
      if (trinary === 1 && !progress.isHolding(bit)) this.noteActed(bit);
    }
  }

  /** +1 or −1; 0 if the agent still has to be asked. */
  trinary(bit: number): -1 | 0 | 1 {
    const outcome = this.#outcomes[bit];
    if (outcome === Outcome.NOTHING) return 0;
    return outcome === Outcome.CONFLICT ? -1 : 1;
  }

  hasActed(bit: number): boolean {
    return this.#outcomes[bit] === Outcome.ACTED;
  }
}

/**
 * Deduplicates retries of an operation at this thread's sectors. An agent may finish after the result was built, or
 * while a retry is already running. Its outcome is kept under the first attempt's number, so the work is not repeated.
 */
export class Attempts {
  readonly #known = new Map<string, PriorOutcomes>();

  /** Begins a retry. `others` may include earlier attempts that are still running. */
  begin(part: SectorOperation, others: Iterable<SectorOperation>): void {
    if (part.root === part.operation) return;
    const known = this.#priorOutcomesOf(part);
    for (const other of others) {
      if (other.known !== undefined || other.root !== part.root) continue;
      if (other.sector !== part.sector) continue;
      known.learn(other);
      other.known = known;
    }
    part.known = known;
  }

  /** Remembers an ended part's outcomes for a retry, if they may have come too late for its result. */
  end(part: SectorOperation, nowMs: number): void {
    const isInTime = !part.late && !part.leavesOut && nowMs < part.closeMs;
    const isAllReported = isInTime && !part.has(OperationFlag.RELAYED);
    if (part.known !== undefined || isAllReported) return;
    this.#priorOutcomesOf(part).learn(part);
  }

  #priorOutcomesOf(part: SectorOperation): PriorOutcomes {
    const key = keyOf(part);
    const known = this.#known.get(key) ?? new PriorOutcomes(part.agents);
    setNewest(this.#known, key, known, MAX_REMEMBERED);
    return known;
  }
}

function keyOf({ root, sector }: SectorOperation): string {
  return `${root} ${sector}`;
}
