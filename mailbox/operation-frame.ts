/**
 * The body of an OPERATION frame, which the orchestrator sends to one sector's coordinator:
 *
 *   word 16      18         20       22      23     24     25     26       28        36
 *        ├ close ┼ ready by ┼ weight ┼ flags ┼ gate ┼ low  ┼ high ┼ root ──┼ digest ┼ map ─ … ┤
 *          f64     f64        f64      i32     i32    u32    u32    f64      8 × i32
 *
 * - The header's `release` is T, the time at which agents should be READY, in ms of the mesh clock; 0 means as soon as
 *   possible.
 * - `close` is the time of the sector's final report.
 * - `ready by` is the probability to plan with, and `weight` is the payload's weight.
 * - `root` is the number of the first attempt. An agent still working on that attempt is not asked again.
 * - `low` and `high` are the capability bits that an agent needs.
 * - `digest` is the SHA-256 of the payload.
 * - `map` has one bit per agent in the sector, set if it is addressed. With flag CARRIED, the progress bitmaps follow
 *   in the same order as in an ACK.
 */
export const OPERATION_CLOSE_F64 = 8;
export const OPERATION_READY_BY_F64 = 9;
export const OPERATION_WEIGHT_F64 = 10;
export const OPERATION_FLAGS = 22;
/** Index of the operation's gate (`actors/thread/wave-gate.ts`), or −1. */
export const OPERATION_GATE = 23;
export const OPERATION_REQUIRES_LOW = 24;
export const OPERATION_REQUIRES_HIGH = 25;
export const OPERATION_ROOT_F64 = 13;
export const OPERATION_DIGEST = 28;
export const DIGEST_WORDS = 8;
export const OPERATION_MAP = 36;

/** Bits of {@link OPERATION_FLAGS}. */
export const OperationFlag = {
  /** Agents READY before T hold their result and act at T. */
  HOLD: 1,
  /** Nothing is sent to agents before enough sectors have confirmed. */
  WAVE: 2,
  /** The report has a row for each agent. */
  ROWS: 4,
  /** The agents' answers are returned too. */
  ANSWERS: 8,
  /** A straggler's request may be hedged to an idle peer. */
  HEDGE: 16,
  /** Read-only: the turn's state is not saved. */
  LOOKS: 32,
  /** Each agent's outcome is written to the journal, with the agent's state. */
  JOURNALED: 64,
  /** Resumed from another process: the progress bitmaps follow the bitmap of addressed agents. */
  CARRIED: 128,
  /** Its reports pass through another node or wait for the shared store, so they may arrive too late. */
  RELAYED: 256,
  /** The mesh chose T (`earliest-quorum`), not the caller. */
  EARLIEST: 512,
  /** So many agents hold that they are sent to early, and their sectors report before T. */
  LARGE: 1024,
  /** Resumed from the journal. Its devices were found by name, and may have acted while the mesh was down. */
  RECOVERED: 2048,
  /** It also addresses agents that are unavailable when it starts. Each agent's routes and state at its send decide. */
  ROUTED_AT_SEND: 4096,
  /** Resumed after its T. At each agent, later operations wait for it. */
  OVERDUE: 8192,
  /** An earlier process may have run some of its acts, so its turns are marked as redelivered. */
  MAY_REPEAT: 16384,
} as const;

/** The upper half of the flags is how long before T the acts run, in whole ms. */
const AHEAD_SHIFT = 16;

/** The flags of an operation whose acts run `aheadMs` before T. */
export function aheadFlags(aheadMs: number): number {
  return aheadMs << AHEAD_SHIFT;
}

/** How long before T the acts of an operation with these flags run, ms. */
export function aheadMsOf(flags: number): number {
  return flags >>> AHEAD_SHIFT;
}

/*
 * The body of an ACK: a sector's report on its part of an operation. A report on many agents spans several frames, each
 * covering a range of bitmap words. The last frame has flag LAST.
 *
 *   word 16      17      18          19     20         21      22        24      26
 *        ├ flags ┼ first ┼ map words ┼ rows ┼ clusters ┼ term ─┼ planned ┼ taken ┼ maps … ┼ rows of f32 … ┤
 *                                                                f64       f64
 *
 * `first` is the first bitmap word that the frame covers, and `term` is the reporting coordinator's term. `taken` is
 * when the coordinator received the operation and `planned` when the sector's leads did, in ms of the mesh clock. The
 * bitmaps are: done, conflict, failed, skipped, acted. One row follows per addressed agent in those words, with the
 * `ROW_…` columns. Without a T, a row holds only the READY error.
 */
export const REPORT_FLAGS = 16;
export const REPORT_FIRST = 17;
export const REPORT_MAP_WORDS = 18;
export const REPORT_ROWS = 19;
/** Clusters whose lead has handed the operation to at least one agent. */
export const REPORT_CLUSTERS = 20;
/** Term of the sector's coordinator. Reports from an earlier term are ignored. */
export const REPORT_TERM = 21;
export const REPORT_PLANNED_F64 = 11;
export const REPORT_TAKEN_F64 = 12;
export const REPORT_MAPS = 26;

/** Bits of {@link REPORT_FLAGS}. */
export const ReportFlag = {
  /** The last frame of this report. */
  LAST: 1,
  /** The sector has finished or timed out. Only a LATE report may follow. */
  FINAL: 2,
  /** Reports agents that finished after the final report. */
  LATE: 4,
  /** The sector stays open after its close time, because its requests for the reports of acts have queued. */
  QUEUED: 8,
  /** Acts have waited because the node's lease had ended. */
  NO_LEASE: 16,
} as const;

/** Columns in a row. Times are ms; NaN means no value. */
export const ROW_FLOATS = 6;

/** Floats per row, depending on whether the operation has a T. */
export function rowFloats(timed: boolean): number {
  return timed ? ROW_FLOATS : 1;
}
/** Planned lead time before T. For a skipped agent, the lead time it would have needed. */
export const ROW_LEAD = 0;
/** The lead time of a device that was skipped because it was still offline at T. */
export const ABSENT_LEAD: number = Number.POSITIVE_INFINITY;
export const ROW_PROCESSING = 1;
/** Probability of READY by T when it was sent. */
export const ROW_CONFIDENCE = 2;
/** Actual minus planned send time. */
export const ROW_RELEASE_ERROR = 3;
/** READY time minus T; without a T, minus the creation time. */
export const ROW_READY_ERROR = 4;
/** Act time minus T. */
export const ROW_ACT_ERROR = 5;
