/**
 * The wire format: a fixed little-endian header of 64 bytes, then the payload. Hot paths write the fields directly into
 * shared memory at the offsets below, without building an object.
 *
 *   byte 0        4      5          6       8        12       16          24         32
 *        ├ length ┼ kind ┼ priority ┼ flags ┼ target ┼ source ┼ operation ┼ sequence ┤
 *          i32      u8     u8         u16     i32      i32      f64         f64
 *
 *   byte 32        40         48        56        60     64
 *        ├ created ┼ deadline ┼ release ┼ payload ┼ hash ┤
 *          f64       f64        f64       i32       i32
 *
 * `priority` holds the priority in bits 0–1 and, in an ANSWER or ACK, the trinary state + 1 in bits 2–3. Times are ms
 * of the mesh clock; a deadline of 0 means never. `payload` is the number of bytes after the header or, with flag
 * REFERENCE, the position in the source thread's payload store. `release` carries an inline number when flag NUMBER is
 * set, and otherwise a child's or member's stamp, a caller's tier or an event's sector. HEARTBEAT and ACK frames have their own layout from offset 16 on.
 */

export const FRAME_BYTES = 64;

/** Word (Int32) offsets. */
export const FRAME_LENGTH = 0;
/** kind | priority << 8 | flags << 16 */
export const FRAME_TYPE = 1;
export const FRAME_TARGET = 2;
export const FRAME_SOURCE = 3;
export const FRAME_PAYLOAD = 14;
export const FRAME_HASH = 15;
/** Word offset of the payload. */
export const FRAME_DATA = 16;
/** Length of a BATCH frame, bytes (`batch.ts`). */
export const BATCH_BYTES = 128;

/** Float64 offsets. */
export const FRAME_OPERATION_F64 = 2;
export const FRAME_SEQUENCE_F64 = 3;
export const FRAME_CREATED_F64 = 4;
export const FRAME_DEADLINE_F64 = 5;
export const FRAME_RELEASE_F64 = 6;

export const FrameKind = {
  PADDING: 1,
  /** Header of the frames that are published together: see `batch.ts`. */
  BATCH: 2,
  // 3 and 4 are unused. The numbers are in journals and go to other nodes.
  TELL: 5,
  ASK: 6,
  /** Answers an ASK: `operation` is the ask's id, the trinary state is in `priority`. */
  ANSWER: 7,
  /** Asks a sector's coordinator to deliver a message to the agents in a bitmap: see `operation-frame.ts`. */
  OPERATION: 8,
  /** A sector's report on its part of an operation, in fixed binary: see `operation-frame.ts`. */
  ACK: 9,
  /** FREEZE, THAW, CIRCUIT, DRAIN, SUPERVISE: `operation` is the verb. */
  CONTROL: 10,
  /** A signal (death watch) for an agent. */
  SIGNAL: 11,
  /** An undeliverable message, sent to main's dead-letter store. */
  DEAD_LETTER: 12,
  /** A failure and the supervisor's decision, sent to main. */
  INCIDENT: 13,
  /** One agent's answer to an operation, or several (`packed-responses.ts`), sent to main: `operation` is its id. */
  RESPONSE: 14,
  /** A turn that ended in CONFLICT, reported to main: see `conflict-reporter.ts`. */
  CONFLICT: 15,
  /** Receipts of finished messages, one Float64 each, sent to main: see flag RECEIPT. */
  RECEIPTS: 16,
  /** An event of `ctx.emit`, sent to main. */
  EVENT: 17,
  /** A task of `ctx.delegate`, sent to main; without a payload, its abort. `operation` is the id of the ask that waits. */
  DELEGATION: 18,
} as const;
export const MAX_FRAME_KIND = 18;

/** Flags, in the upper half of FRAME_TYPE. */
export const FrameFlag = {
  /** No payload: the message is undefined. */
  NOTHING: 1,
  /** The message is the number in `release`. */
  NUMBER: 2,
  /** The payload is in the source thread's payload store. */
  REFERENCE: 4,
  /** Not redelivered if the thread that has it in custody dies. */
  VOLATILE: 8,
  /** The handler failed: the payload of this ANSWER is the reason. */
  FAILED: 16,
  /** A TELL that waits for its T: see `embargo.ts`. It shares the bit of FAILED, which only an ANSWER has. */
  EMBARGOED: 16,
  /** An ASK that a lost node may have handled already. It shares that bit too: see {@link repeatFlagOf}. */
  REPEATED: 16,
  /** The target could not take the message: the payload of this ANSWER is the reason. */
  REFUSED: 32,
  /** An ASK that is a delegated task, which its agent may hand back. It shares the bit of REFUSED, which no ASK has. */
  TASK: 32,
  /** A TELL or EVENT that a stored state may record as sent: see `worker-flush.ts`. Neither is ever REFUSED. */
  MARKED: 32,
  /** Delivered before, to a thread that died. */
  REDELIVERED: 64,
  /** An ASK that is a liveness probe. The runtime answers it in the agent's turn without calling the handler. */
  PROBE: 256,
  /** An EVENT that an act has emitted. It shares the bit of PROBE, which only an ASK has. */
  OF_ACT: 256,
  /** The last 25 bytes of the frame, after the payload, identify the sender's trace span. Not for an OPERATION. */
  TRACED: 512,
  /** Main is notified when the message finishes, with any outcome: `operation` is the receipt. Not for an ASK. */
  RECEIPT: 1024,
  /** The message is in the frozen file that all nodes start from, so the node that runs its agent already has it. */
  SHARED: 2048,
  /** The payload includes its keys or shapes and holds only the sender's value, so another node can decode it. */
  KEYED: 4096,
  /** The last 24 bytes of the frame, after the payload, are its origin id (`origin-id.ts`). Never with TRACED. */
  NAMED: 8192,
  /**
   * The message is journaled, or about to be: `operation` is its journal origin (`journal-entry.ts`). An ANSWER with this flag
   * may show changes that are not on disk yet.
   */
  DURABLE: 128,
  /**
   * A durable message that will be sent again if this node loses its lease before the server has the journal entry:
   * the turn of a durable message sent it, or (with NAMED) another node did. The sends of a named agent have it too,
   * because its action is void as a whole, and so do those that may show a change which the takeover undoes.
   * See `features/network/nodes/replication/fenced-turns.ts`.
   */
  PROVISIONAL: 16384,
  /** A TELL from an agent's own timer, whose key is `operation`. It is void once the timer has ended: see `cell-timers.ts`. */
  TIMER: 32768,
} as const;

/** The flags of a TELL that the journal has, or gets if it still waits at the next flush. */
export const JOURNALED: number = FrameFlag.DURABLE | FrameFlag.MARKED;

const KIND_AND_MARKED = 0xff | (FrameFlag.MARKED << 16);
const MARKED_TELL = FrameKind.TELL | (FrameFlag.MARKED << 16);

/** The flag REPEATED if a header's type word is that of a repeated ask, and otherwise 0. */
export function repeatFlagOf(type: number): number {
  return frameKind(type) === FrameKind.ASK ? frameFlags(type) & FrameFlag.REPEATED : 0;
}

/** Whether a header's type word is that of a marked tell. */
export function isMarkedTell(type: number): boolean {
  return (type & KIND_AND_MARKED) === MARKED_TELL;
}

/** Whether a header's type word is that of a durable or a marked tell. */
export function isJournaledTell(type: number): boolean {
  return frameKind(type) === FrameKind.TELL && (frameFlags(type) & JOURNALED) !== 0;
}

/** The `source` of a frame that comes from outside the mesh. */
export const NOBODY = -1;

/** Packs the second word of a header. */
export function frameType(kind: number, priority: number, flags: number): number {
  return kind | (priority << 8) | (flags << 16);
}

/** The {@link FrameKind} in a header's type word. */
export function frameKind(type: number): number {
  return type & 0xff;
}

/** The priority, 0 to 3, in a header's type word. */
export function framePriority(type: number): number {
  return (type >>> 8) & 3;
}

/** The trinary state (1, 0 or −1) of an ANSWER or ACK. */
export function frameTrinary(type: number): number {
  return ((type >>> 10) & 3) - 1;
}

/** The priority byte of an ANSWER or ACK. */
export function answerPriority(priority: number, trinary: number): number {
  return priority | ((trinary + 1) << 2);
}

/** The {@link FrameFlag} bits in a header's type word. */
export function frameFlags(type: number): number {
  return type >>> 16;
}

/**
 * Whether a message's TTL pauses while the mesh is frozen. It does not for asks from outside or for operations, which
 * end at the caller's timeout or at a wall-clock T.
 */
export function ttlPausesWhenFrozen(kind: number, source: number, outside: number): boolean {
  return kind !== FrameKind.OPERATION && !(kind === FrameKind.ASK && source === outside);
}

/**
 * Validates a frame header and returns a description of the fault, or undefined. `rows` bounds the actor indices. The
 * ring has already checked that the length is within the published range.
 */
export function frameFault(words: Int32Array, at: number, rows: number): string | undefined {
  const length = words[at + FRAME_LENGTH];
  const type = words[at + FRAME_TYPE];
  const kind = type & 0xff;
  const isKnown =
    kind >= FrameKind.TELL
      ? kind <= MAX_FRAME_KIND
      : kind === FrameKind.PADDING || kind === FrameKind.BATCH;
  if (!isKnown) return `unknown kind ${kind}`;
  if (length < FRAME_BYTES) return `length ${length} is less than a header`;
  if (kind === FrameKind.BATCH) {
    return length === BATCH_BYTES
      ? undefined
      : `header of a batch of ${length} bytes, not ${BATCH_BYTES}`;
  }
  const target = words[at + FRAME_TARGET];
  if (target < 0 || target >= rows) return `target ${target} is outside 0..${rows - 1}`;
  const source = words[at + FRAME_SOURCE];
  if (source < NOBODY || source >= rows) return `source ${source} is outside -1..${rows - 1}`;
  if (saysOutcome(kind) && ((type >>> 10) & 3) === 3) {
    return "a trinary state of 2";
  }
  const flags = type >>> 16;
  if (
    carriesPayload(kind) &&
    (flags & (FrameFlag.NOTHING | FrameFlag.NUMBER | FrameFlag.REFERENCE)) === 0
  ) {
    const payload = words[at + FRAME_PAYLOAD];
    if (payload < 0 || payload > length - FRAME_BYTES) {
      return `payload of ${payload} bytes in a frame of ${length}`;
    }
  }
  return undefined;
}

function saysOutcome(kind: number): boolean {
  return kind === FrameKind.ANSWER || kind === FrameKind.ACK || kind === FrameKind.RESPONSE;
}

function carriesPayload(kind: number): boolean {
  return kind >= FrameKind.TELL && kind !== FrameKind.ACK && kind !== FrameKind.CONTROL;
}
