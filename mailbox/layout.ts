/**
 * The layout of shared memory: each structure's diagram, followed by its offsets. The main thread allocates all shared
 * memory. Sizes are in bytes unless a name says words or cells. Numbers are little-endian, as on both supported
 * platforms (x64, arm64).
 *
 * To avoid false sharing, each writer's words have a separate cache line. A line counts as 128 bytes because x64
 * prefetches 64-byte lines in pairs and some arm64 cores have 128-byte lines.
 */

/** Words in a cell: rings and slots are counted in cells of 64 bytes, the size of a frame header. */
export const CELL_WORDS = 16;
export const CELL_BYTES = 64;

/** Rounds a frame length up to whole cells, in bytes. */
export function inCells(length: number): number {
  return (length + CELL_BYTES - 1) & -CELL_BYTES;
}

/*
 * A ring (one producer thread, one consumer thread)
 *
 *   word 0               32           64            96
 *        ├─ producer ────┼─ consumer ─┼─ consumer ──┼─ cells … ─┤
 *         TAIL            HEAD         ACCEPTED
 *         NEXT_TAIL       SEEN_… f64
 *         NEXT_CYCLE f64  SYNCED
 *         WANTS_ROOM      SYNCED_CYCLE f64
 *         COMMITTED
 *
 * TAIL, HEAD, ACCEPTED and NEXT_TAIL count cells since the ring was created, modulo 2^32. Compare them by difference;
 * the value modulo the capacity is the position. ACCEPTED is written for every frame and read only by a successor, so
 * it is on a different cache line from HEAD, which the producer polls.
 */
/** Cells published: everything below may be read. */
export const RING_TAIL = 0;
/** What TAIL will be when the cycle NEXT_CYCLE is committed; lets a successor finish a dead producer's commit. */
export const RING_NEXT_TAIL = 1;
/** Index in Float64 units of the cycle that NEXT_TAIL belongs to. */
export const RING_NEXT_CYCLE_F64 = 1;
/** 1 while the producer waits for capacity. The consumer clears it and rings when half of the ring is free. */
export const RING_WANTS_ROOM = 4;
/** Two words, by a cycle's parity: the end of the claims that it has committed, published or not. */
export const RING_COMMITTED = 6;
/** Cells released by the consumer: everything below may be overwritten. */
export const RING_HEAD = 32;
/** Float64 index: epoch of the last signed batch consumed, for the consumer's successor; 0 for none. */
export const RING_SEEN_EPOCH_F64 = 17;
/** Float64 index: sequence of that batch. */
export const RING_SEEN_SEQUENCE_F64 = 18;
/** In a journal's ring: cells whose entries are on disk, or no longer need to be. */
export const RING_SYNCED = 40;
/** Float64 index, in a journal's ring: the producer's last cycle whose flush is on disk. */
export const RING_SYNCED_CYCLE_F64 = 21;
/** Cells that the consumer has moved into its custody; runs ahead of HEAD within one drain. */
export const RING_ACCEPTED = 64;
export const RING_CELLS = 96;

/*
 * The control block of a thread
 *
 *   word 0            32                    64             96                128            160
 *        ├─ anyone ───┼─ its own thread ────┼─ main only ──────┼─ counts, even ─┼─ counts, odd ─┤
 *         PARKED       STATE EPOCH TURNS …   COMMAND FREEZE …   f64              f64
 *
 * From word 160 on, the thread logs its stalls (`actors/thread/stalls.ts`).
 */
export const CONTROL_WORDS = 448;
/** 1 while the thread sleeps or is about to. Any other thread that resets it to 0 must notify. */
export const CONTROL_PARKED = 0;
/** A {@link ThreadState}. */
export const CONTROL_STATE = 32;
/** Incarnation of the thread, from 1. Frames and slots of an older incarnation are stale. */
export const CONTROL_EPOCH = 33;
/** Turns begun, modulo 2^32. */
export const CONTROL_TURNS = 34;
/** Index + 1 of the agent whose turn or `init` runs synchronously now; 0 in between. */
export const CONTROL_CURRENT = 35;
/** Slot (word offset) of that turn's message, or of the message whose failure caused that `init`; 0 if none. */
export const CONTROL_CURRENT_SLOT = 36;
/** Agents made ready since this incarnation of the thread began. */
export const CONTROL_BOOTED = 37;
/** Duty cycles begun, modulo 2^32. With TURNS, it shows the watchdog whether the thread makes progress. */
export const CONTROL_CYCLES = 38;
/** Index + 1 of the agent whose suspended turn was last resumed by an answer or a timer. Only for its processor time. */
export const CONTROL_RESUMED = 39;
/** Number of the freeze for which the thread is paused; 0 while it runs. */
export const CONTROL_FROZEN = 44;
/** The freeze number once the thread's lanes are empty; negative if custody has no space for what is left; else 0. */
export const CONTROL_QUIET = 45;
/** Number of timers, spawned children and events that a frozen thread could not save, and that the cut therefore lacks. */
export const CONTROL_UNKEPT = 46;
/** Float64 index, within the control block, of the last committed cycle. */
export const CONTROL_COMMITTED_F64 = 20;
/** Float64 index: when the current turn or cycle began, ms of the mesh clock. */
export const CONTROL_SINCE_F64 = 21;
/**
 * Float64 index: the thread's Lamport clock as of its last commit. Written before the commit's frames become visible,
 * so their reader sees a value at least as high as their timestamps.
 */
export const CONTROL_LAMPORT_F64 = 24;
/**
 * Index + 1 of the agent whose continuation runs now, while a death is traced; otherwise 0. Negative if the code was
 * reached through a socket or the like, which other agents may share.
 */
export const CONTROL_TRACED = 50;
/** The thread's `threadId`; 0 until it starts. */
export const CONTROL_THREAD_ID = 47;
/** The operating system's id of the thread, or 0; see `base/platform/core-waits.ts`. */
export const CONTROL_SYSTEM_THREAD_ID = 51;
/** Promises of `later` that have not settled; see `actors/cell/open-laters.ts`. */
export const CONTROL_OPEN_LATERS = 52;
/** What main asks of the thread: a {@link Command}. */
export const CONTROL_COMMAND = 64;
/** Number of the freeze that COMMAND refers to, from 1. */
export const CONTROL_FREEZE = 65;
/** Float64 index: how long the mesh was frozen, ms. Written before COMMAND returns to RUN. */
export const CONTROL_STOOD_F64 = 33;
/** 1 while main waits for a terminated thread that has not ended, because it is in a native call. */
export const CONTROL_STUCK = 68;
/** Float64 index of the counters of even cycles; those of odd cycles are {@link COUNTS_STRIDE} further on. */
export const CONTROL_COUNTS_F64 = 48;
export const COUNTS_STRIDE = 16;
/** Float64 index: when a worker's current backlog began, ms of the mesh clock; 0 when it has caught up. */
export const CONTROL_BUSY_SINCE_F64 = 80;
/** Float64 index: the main thread's last liveness pulse, ms of the mesh clock; 0 before the first, and on workers. */
export const CONTROL_PULSE_F64 = 81;
/** Float64 index: stalls logged so far. */
export const CONTROL_STALL_COUNT_F64 = 82;
/** Float64 index: the T that a worker waits for or had last, ms of the mesh clock. A hint for background work. */
export const CONTROL_ARRIVAL_F64 = 83;
/** Float64 index: the processor time that a worker's thread took to load the runtime, ms. It shows the machine's speed. */
export const CONTROL_START_MS_F64 = 84;
/** Float64 index, on the main thread: the time that other processes add to the workers' work, as a multiple of it. */
export const CONTROL_CONTENTION_F64 = 85;
/** Float64 index, on the main thread: the workers' slowdown that a missed operation has shown; 0 without one. */
export const CONTROL_SEEN_SLOWDOWN_F64 = 86;
/** Float64 index, on the main thread: when this node's lease ends, ms of the mesh clock; 0 in a mesh without nodes. */
export const CONTROL_LEASE_END_F64 = 87;
/** Float64 indices, on the main thread: start and end of the last debugger pause, ms of the mesh clock. */
export const CONTROL_DEBUG_FROM_F64 = 88;
export const CONTROL_DEBUG_UNTIL_F64 = 89;
/** Float64 index, on the main thread: how many times its limit the backlog of events has, rounded down. */
export const CONTROL_EVENT_FILL_F64 = 90;
/** Float64 index, on the main thread: the number of the app's listeners of events. */
export const CONTROL_LISTENERS_F64 = 91;
/** Float64 index of a ring with the start and end of the last {@link STALLS_KEPT} stalls, ms of the mesh clock. */
export const CONTROL_STALLS_F64 = 96;
export const STALLS_KEPT = 64;

export const ThreadState = { STARTING: 0, RUNNING: 1, STOPPING: 2, STOPPED: 3, LOST: 4 } as const;
export const Command = { RUN: 0, FREEZE: 1, STOP: 2 } as const;

/**
 * A thread's counters since the mesh started, across its incarnations. They are double-buffered by cycle parity, so the
 * single store that commits a cycle also switches to its counters. Invariant: accepted = handled + expired +
 * deadLettered + inFlight.
 */
export const Count = {
  /** Messages taken into custody. */
  ACCEPTED: 0,
  /** Messages whose turn ended: READY, CONFLICT or failed. */
  HANDLED: 1,
  EXPIRED: 2,
  DEAD_LETTERED: 3,
  /** Messages in custody now. */
  IN_FLIGHT: 4,
  /** Messages sent: put on a lane, or into this thread's own custody. */
  SENT: 5,
  HEARTBEATS: 6,
  /** Agents restarted. */
  RESTARTS: 7,
  /** Malformed frames that were rejected, plus missing batches. */
  CORRUPT: 8,
  /** Messages delivered again after the death of the thread. */
  REDELIVERED: 9,
  /** Turns that ended in CONFLICT. */
  CONFLICTS: 10,
  /** Rank of the next accepted message. Anything that a dead thread accepted after its last commit has a later rank. */
  NEXT_RANK: 11,
  /** Messages refused under overload, by priority 0 to 2. */
  SHED: 12,
  /** Messages that now wait to follow their agents to another node. */
  FORWARDING: 15,
} as const;
export const COUNT_COUNT = 16;

/*
 * Custody of a thread: its accepted but unfinished messages, its agents' checkpoints, and payloads that are stored once
 * for many targets.
 *
 *   word 0           CHUNKS_AT              first chunk, on a multiple of 256 KiB
 *        ├─ spare ───┼─ class of chunk 0… ──┼─ chunk 0 (256 KiB) ─┼─ chunk 1 …
 *
 * A chunk holds slots of one size class (128 B · 2^class). Its table word is class + 1, plus 12 if the chunk belongs to
 * the urgent reserve, or 0 if the chunk is unused. A slot:
 *
 *   word 0      2      3        4      5          6       7     8       10
 *        ├ STAMP┼ spare┼ DEATHS ┼ LANE ┼ POSITION ┼ OWNER ┼ AUX ┼ ORDER ┼ frame: header, payload
 *          f64                                                    f64
 *
 * A checkpoint has its bytes in place of the frame, so that of a few fields fits the smallest slot.
 */
export const CUSTODY_CHUNK_BYTES: number = 256 * 1024;
export const CUSTODY_CHUNKS_AT = 32;
/** Smallest slot, two cache lines: its own header, a frame header and 24 bytes of payload. */
export const CUSTODY_MIN_SLOT_BYTES = 128;

/**
 * Float64 index in the slot: cycle · 8 + {@link SlotState}, so that one store changes both. A state stamped by an
 * uncommitted cycle is rolled back (see `custody.ts`). Cycle 0 always counts as committed.
 */
export const SLOT_STAMP_F64 = 0;
/** How many threads died while this message ran. */
export const SLOT_DEATHS = 3;
/** The incoming lane that brought the frame, −1 when it was sent on this thread. */
export const SLOT_LANE = 4;
/** End of the frame in that lane, in cells. */
export const SLOT_POSITION = 5;
/** Index of a checkpoint's agent, or of a message's target. */
export const SLOT_OWNER = 6;
/** For a payload: its reference count. For an operation: word offset of its bitmaps. For a checkpoint: its bytes. For a marked tell: the cycle that has journaled it. For an ask: whether its turn has notes. */
export const SLOT_AUX = 7;
/** Float64 index in the slot: rank in the order of acceptance. */
export const SLOT_ORDER_F64 = 4;
export const SLOT_FRAME = 10;
export const SLOT_HEADER_BYTES = 40;

/** The type word of a RESOURCE slot that has a turn's note: see `turn-notes.ts`. */
export const NOTE_TYPE = -1;

export const SlotState = {
  FREE: 0,
  /** A waiting or running message. It stays QUEUED until the cycle that ends its turn is committed. */
  QUEUED: 1,
  /** A message whose turn has ended. */
  DONE: 2,
  /** An agent's snapshot. */
  CHECKPOINT: 3,
  /** A payload for many targets. */
  PAYLOAD: 4,
  /** An agent's timer, child, watch or open send: see `actor-resource.ts`. */
  RESOURCE: 5,
  /** A message that was sent, and waits for its lane. */
  OUTGOING: 6,
  /** An outgoing message that has left. */
  GONE: 7,
} as const;

/*
 * The journal's shared memory: the writer's control words, then a ring from each thread to the writer
 *
 *   word 0          32                              64
 *        ├ PARKED … ┼ STATE  ERRNO  BATCHES … ──────┼ ring of thread 0 ┼ ring of thread 1 ┼ …
 *         anyone      the writer only, but COPIED
 *
 * PARKED has the same offset as in a control block, so the doorbell functions work on it. A ring's SYNCED marks how far
 * its entries are on disk. The writer releases a worker's entries as soon as it has copied them, and main's only then.
 */
/** What main asks of the writer: a {@link Command}. */
export const JOURNAL_COMMAND = 1;
/** 1 if a thread has asked for a write since the writer began its last batch. */
export const JOURNAL_REQUESTED = 2;
/** 1 if a worker has asked for its ring to be emptied, which needs no write. */
export const JOURNAL_DRAIN_REQUESTED = 3;
/** When a turn last had to wait for space in a ring, ms of the mesh clock. */
export const JOURNAL_HELD_F64 = 2;
/** How often an operation that is not journaled has met a change that the disk lacked, modulo 2^32. */
export const JOURNAL_SHOWN = 6;
/** See `storage/journal/trial-lock.ts`. */
export const JOURNAL_TRIAL_UNTIL = 7;
/** A {@link JournalState}. */
export const JOURNAL_STATE = 32;
/** While FAILING: the system error number, positive. */
export const JOURNAL_ERRNO = 33;
/** Batches on disk since the writer began, modulo 2^32. */
export const JOURNAL_BATCHES = 34;
/** Bytes of all segments, in KiB. */
export const JOURNAL_KIB = 35;
/** 1 if shutdown left any of a thread's journal entries unwritten. */
export const JOURNAL_UNSAVED = 36;
/** See `actors/thread/retry-lock.ts`. */
export const JOURNAL_RETRY_LOCK = 37;
/** The latest value of {@link JOURNAL_COMPACTIONS_ASKED} for which the writer has rewritten the whole journal. */
export const JOURNAL_COMPACTIONS_DONE = 38;
/** See `storage/journal/flush-barrier.ts`. */
export const JOURNAL_BARRIER = 39;
/** The usual time of the last syncs, ms. */
export const JOURNAL_SYNC_MS_F64 = 20;
/** When the running sync began, ms of the mesh clock; 0 if none is running. */
export const JOURNAL_SYNC_SINCE_F64 = 21;
/** Bytes of all batches since the writer began. */
export const JOURNAL_WRITTEN_F64 = 22;
/** Written by main: batches replicated to another machine; `EVERYTHING` if nothing has to wait for replication. */
export const JOURNAL_COPIED = 48;
/** Sentinel for {@link JOURNAL_COPIED}: every batch counts as replicated. */
export const EVERYTHING = -1;
/** Written by main: 1 while finished messages may be needed again, which delays compaction. */
export const JOURNAL_RETAINS = 49;
/** Written by main: the number of times that it has asked for the whole journal to be rewritten. */
export const JOURNAL_COMPACTIONS_ASKED = 50;
/** Written by main: a {@link CopyState}. */
export const JOURNAL_COPY_STATE = 51;
/** Whether a change counts only once the shared store has it, and if so, whether the store has all that is reported as on disk. */
export const CopyState = { OPTIONAL: 0, WHOLE: 1, BEHIND: 2 } as const;
export const JOURNAL_CONTROL_WORDS = 64;

export const JournalState = {
  STARTING: 0,
  RUNNING: 1,
  /** Writes are failing. New entries wait in the rings while the writer retries. */
  FAILING: 2,
  STOPPED: 3,
} as const;
