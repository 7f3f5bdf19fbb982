import { JOURNAL_CONTROL_WORDS } from "../../mailbox/layout.ts";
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

/** The ring of a thread; each side makes its own view. */
export function journalRing(plan: JournalPlan, thread: number): Ring {
  const offset = JOURNAL_CONTROL_WORDS * 4 + thread * ringBytes(plan.ringBytes);
  return new Ring(plan.memory, offset, plan.ringBytes);
}
