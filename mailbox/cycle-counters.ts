import { fence } from "./fence.ts";
import {
  CONTROL_COMMITTED_F64,
  CONTROL_COUNTS_F64,
  COUNT_COUNT,
  COUNTS_STRIDE,
  Count,
} from "./layout.ts";

/**
 * A thread's counters and cycle number. The single store in {@link commitCounters} commits the counters together with
 * everything that the cycle stamped in custody.
 */
export class CycleCounters {
  /** Counters including the open cycle, indexed by {@link Count}. */
  readonly counts: Float64Array = new Float64Array(COUNT_COUNT);
  /** The open cycle: the one after the last committed. */
  cycle: number;
  readonly #control: Float64Array;

  /** Resumes from the last commit in this control block. */
  constructor(control: Float64Array) {
    this.#control = control;
    const committed = control[CONTROL_COMMITTED_F64];
    readCounts(control, this.counts);
    // As a small integer while it is one: read from doubles, it would be boxed in every field that keeps it.
    this.cycle = (committed < 2 ** 30 ? committed | 0 : committed) + 1;
  }

  get committed(): number {
    return this.cycle - 1;
  }

  /** Writes the counters to the buffer that the open cycle's commit will switch to. */
  prepare(): void {
    const at = CONTROL_COUNTS_F64 + parity(this.cycle) * COUNTS_STRIDE;
    for (let i = 0; i < COUNT_COUNT; i++) this.#control[at + i] = this.counts[i];
  }

  /**
   * Commits the open cycle and opens the next. Other threads must see this cycle's counters, then its number, and only
   * then the next cycle's counters, which overwrite those of the cycle before.
   */
  commitCounters(): void {
    fence();
    this.#control[CONTROL_COMMITTED_F64] = this.cycle++;
    fence();
  }
}

/** Copies a control block's committed counters into `into`. Lock-free and safe on any thread. */
export function readCounts(control: Float64Array, into: Float64Array): void {
  for (let attempt = 0; attempt < 8; attempt++) {
    const committed = control[CONTROL_COMMITTED_F64];
    const at = CONTROL_COUNTS_F64 + parity(committed) * COUNTS_STRIDE;
    // The order is the cycle's number, its counters, and the number again.
    fence();
    for (let i = 0; i < COUNT_COUNT; i++) into[i] = control[at + i];
    fence();
    // The buffer just read is stable until the next commit, after which the writer may reuse it.
    if (control[CONTROL_COMMITTED_F64] === committed) return;
  }
}

export { Count };

/** 0 or 1. Avoids `%`, which calls into the C library for numbers beyond 32 bits. */
function parity(cycle: number): number {
  return cycle - Math.floor(cycle / 2) * 2;
}
