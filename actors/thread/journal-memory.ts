import { ringDoorbell } from "../../mailbox/doorbell.ts";
import {
  CopyState,
  JOURNAL_CONTROL_WORDS,
  JOURNAL_COPY_STATE,
  JOURNAL_DRAIN_REQUESTED,
  JOURNAL_REQUESTED,
} from "../../mailbox/layout.ts";
import { Ring, ringBytes } from "../../mailbox/ring.ts";
import type { JournalPlan } from "./memory.ts";

/** Bytes of shared memory between the threads and the journal's writer. */
export function journalBytes(threads: number, capacityBytes: number): number {
  return JOURNAL_CONTROL_WORDS * 4 + threads * ringBytes(capacityBytes);
}

/** The control words that the journal's writer shares with all threads. */
export function journalControl(plan: JournalPlan): Int32Array {
  return new Int32Array(plan.memory, 0, JOURNAL_CONTROL_WORDS);
}

/** The control words as doubles. */
export function journalDoubles(control: Int32Array): Float64Array {
  return new Float64Array(control.buffer, control.byteOffset, JOURNAL_CONTROL_WORDS / 2);
}

/** Has the writer write and sync everything that the threads have published so far. */
export function requestWrite(control: Int32Array): void {
  Atomics.store(control, JOURNAL_REQUESTED, 1);
  ringDoorbell(control);
}

/** Has the writer empty the workers' rings into its own memory. */
export function requestDrain(control: Int32Array): void {
  Atomics.store(control, JOURNAL_DRAIN_REQUESTED, 1);
  ringDoorbell(control);
}

/** Whether a takeover undoes what the shared store lacks, and nothing may show that before the store has it. */
export function needsCopy(control: Int32Array): boolean {
  return Atomics.load(control, JOURNAL_COPY_STATE) !== CopyState.OPTIONAL;
}

/** Whether {@link needsCopy} holds, and the shared store may lack entries that are reported as on disk. */
export function isCopyBehind(control: Int32Array): boolean {
  return Atomics.load(control, JOURNAL_COPY_STATE) === CopyState.BEHIND;
}

/** The ring of a thread; each side makes its own view. */
export function journalRing(plan: JournalPlan, thread: number): Ring {
  const offset = JOURNAL_CONTROL_WORDS * 4 + thread * ringBytes(plan.ringBytes);
  return new Ring(plan.memory, offset, plan.ringBytes);
}
