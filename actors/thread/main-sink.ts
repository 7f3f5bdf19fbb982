import type { FrameMemory } from "../../mailbox/ring.ts";

/** Frames that only the main thread understands: reports, incidents, dead letters. */
export interface MainSink {
  onReport(ring: FrameMemory, word: number): void;
  onResponse(agent: number, operation: number, trinary: number, value: unknown): void;
  onIncidents(incidents: readonly unknown[]): void;
  onDeadLetter(words: Int32Array, doubles: Float64Array, word: number, message: unknown): void;
  onConflict(agent: number, report: unknown): void;
  /** An agent has called `ctx.emit`. */
  onEvent?(ring: FrameMemory, word: number): void;
  /** An agent has called `ctx.delegate`, and waits with the ask `id`. Without a request, it has given up. */
  onDelegation?(agent: number, id: number, request: unknown): void;
  /** An ask from main timed out after `waitedMs`. */
  onSilence?(agent: number, waitedMs: number): void;
}
