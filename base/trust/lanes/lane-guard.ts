import {
  BATCH_BYTES,
  BATCH_COUNT,
  BATCH_EPOCH_F64,
  BATCH_IN_RUNS,
  BATCH_ROOT,
  BATCH_ROOT_BYTES,
  BATCH_SEQUENCE_F64,
  BATCH_SIGNATURE,
  BATCH_SIGNATURE_BYTES,
  BATCH_SOURCE,
} from "../../../mailbox/batch.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { entryMemory, entryRoom } from "../../../mailbox/journal-entry.ts";
import type { InLane } from "../../../mailbox/lanes.ts";
import {
  CELL_BYTES,
  CELL_WORDS,
  inCells,
  RING_CELLS,
  RING_SEEN_EPOCH_F64,
  RING_SEEN_SEQUENCE_F64,
} from "../../../mailbox/layout.ts";
import type { FrameMemory, Ring } from "../../../mailbox/ring.ts";
import type { Clock } from "../../api/actor/ports.ts";
import { HashTree } from "../crypto/hash-tree.ts";
import { SignedBatch } from "../crypto/signed-batch.ts";
import { VerificationBudget } from "../crypto/verification-budget.ts";
import { EvidenceTap, isMessageOf } from "./evidence-tap.ts";
import { type FindSession, sessionKeys } from "./session-keys.ts";
import type { Refusal, TrustMemory, TrustPlan } from "./trust-plan.ts";

const BATCH_CELLS = BATCH_BYTES / CELL_BYTES;
/** Rejections that an honest peer with intact keys and memory never causes. The other rejections can happen to it. */
const FAILURES: ReadonlySet<Refusal> = new Set<Refusal>([
  "form",
  "source",
  "certificate",
  "replay",
  "signature",
  "moved",
  // Validly signed, but for a sender that the thread may not act for.
  "not-delegated",
]);
/** Frame kinds that a thread may send to main about itself or about any message that it handled. */
const OF_THREADS: ReadonlySet<number> = new Set<number>([
  FrameKind.ACK,
  FrameKind.INCIDENT,
  FrameKind.DEAD_LETTER,
  FrameKind.RECEIPTS,
]);
/** Bytes reserved before the copy. The first leaf borrows the last of them for its hash prefix. */
const BEFORE_BYTES = 8;

/** Receives the frames that {@link LaneGuard} has verified. */
export interface GuardedReader {
  /** Like `FrameReader.onFrame`, but reads the verified copy. */
  onVerified(memory: FrameMemory, word: number, end: number): boolean;
  /** Receives a validly signed message whose sender is not allowed to send it. It must not be delivered. */
  onUntrusted(memory: FrameMemory, word: number, end: number): boolean;
  onRefused(refusal: Refusal, frames: number): void;
  /** An earlier batch is missing. */
  onGap(): void;
}

/**
 * Admits from a lane only what the sending thread's session has signed. Each batch is copied out of shared memory and
 * the copy is verified, so later writes to the ring cannot change what is delivered. The ring keeps the batch until its
 * last frame is consumed, so that a successor of this thread can verify it again.
 */
export class LaneGuard {
  /** On main: whether an agent is leaving this node, so that its thread may forward messages that others sent it. */
  passes: (target: number) => boolean = () => false;
  readonly #lane: InLane;
  readonly #self: number;
  readonly #source: number;
  readonly #findSession: FindSession;
  readonly #memory: TrustMemory;
  readonly #placement: Uint8Array;
  readonly #tap: EvidenceTap;
  readonly #tree = new HashTree();
  readonly #signed: SignedBatch;
  readonly #budget = new VerificationBudget();
  readonly #header = new Uint8Array(BATCH_BYTES);
  readonly #head = entryMemory(this.#header.buffer);
  #copy = entryMemory(new ArrayBuffer(64 * 1024));
  /** For each copied frame: its word offset, its length, and its end position in the ring. */
  #words = new Int32Array(256);
  #lengths = new Int32Array(256);
  #ends = new Int32Array(256);
  #count = 0;
  /** Number of those frames before the ring wraps around. */
  #framesBeforeWrap = 0;
  #taken = 0;
  /** True while no batch is open. The next `#toSkip` frames belong to the rejected batch, later ones to no batch. */
  #refusing = true;
  #toSkip = 0;
  #epoch: number;
  #sequence: number;
  #nowMs = 0;

  /** `placement` is this thread's private copy of each row's thread. */
  constructor(
    plan: TrustPlan,
    memory: TrustMemory,
    lane: InLane,
    self: number,
    placement: Uint8Array,
    clock?: Clock,
  ) {
    this.#lane = lane;
    this.#self = self;
    this.#source = lane.id >>> 1;
    this.#memory = memory;
    this.#placement = placement;
    this.#tap = new EvidenceTap(plan.tap);
    this.#findSession = sessionKeys(plan, memory, this.#source, clock);
    this.#signed = new SignedBatch(plan.meshId);
    this.#epoch = lane.ring.doubles[RING_SEEN_EPOCH_F64];
    this.#sequence = lane.ring.doubles[RING_SEEN_SEQUENCE_F64];
  }

  /**
   * `FrameReader.onFrame` for a guarded lane. If the peer's batches have failed too often, the next batch is left on
   * the lane for a while.
   */
  onFrame(word: number, end: number, nowMs: number, reader: GuardedReader): boolean {
    const { ring } = this.#lane;
    this.#nowMs = nowMs;
    if (Frame.kind(ring.words, word) === FrameKind.BATCH) {
      if (this.#budget.state(nowMs) === "slowed") return false;
      if (this.#taken < this.#count) this.#refuse("moved", this.#count - this.#taken, reader);
      this.#open(word, (end - BATCH_CELLS) | 0, nowMs, reader, false);
      return true;
    }
    if (this.#refusing) {
      // Either already counted with its rejected batch, or a frame without a batch.
      if (this.#toSkip > 0) this.#toSkip--;
      else this.#report("form", 1, reader);
      return true;
    }
    if (this.#taken === this.#count) {
      // A frame after the last one of its batch is unsigned.
      this.#refuse("form", 1, reader);
      return true;
    }
    if (this.#ends[this.#taken] !== end) {
      this.#refuse("moved", this.#count - this.#taken, reader);
      if (this.#toSkip > 0) this.#toSkip--;
      return true;
    }
    const at = this.#words[this.#taken];
    const refusal = this.#refusalOf(at);
    if (refusal !== undefined) {
      // A rejected frame that is not a message is simply dropped.
      if (this.#isMessage(at) && !reader.onUntrusted(this.#copy, at, end)) return false;
      this.#report(refusal, 1, reader);
    } else if (!reader.onVerified(this.#copy, at, end)) return false;
    this.#taken++;
    return true;
  }

  /**
   * Resumes at a predecessor's position `accepted` and verifies its partly consumed batch again. Call on the ring as it
   * was found, before recovering the ring's consumer.
   */
  resume(accepted: number, nowMs: number, reader: GuardedReader): void {
    const { ring } = this.#lane;
    let header = -1;
    let at = 0;
    let taken = 0;
    ring.visit(accepted, (word, position) => {
      taken++;
      if (Frame.kind(ring.words, word) !== FrameKind.BATCH) return;
      header = word;
      at = position;
      taken = 0;
    });
    if (header < 0) return;
    this.#nowMs = nowMs;
    this.#open(header, at, nowMs, reader, true);
    this.#taken = Math.min(taken, this.#count);
  }

  /** Releases a fully consumed batch. Call after each drain, once the ring has recorded the batch's last frame. */
  settle(): void {
    if (!this.#isTaken) return;
    const { ring } = this.#lane;
    this.#close();
    ring.release(ring.accepted);
  }

  get #isTaken(): boolean {
    return this.#count > 0 && this.#taken === this.#count;
  }

  /**
   * Marks the batch as seen for a successor. This cannot happen earlier: the ring records a frame only after delivery,
   * so after an earlier crash the batch must be accepted again.
   */
  #close(): void {
    const { ring } = this.#lane;
    // Write the sequence first. After a crash between the stores, the old epoch still admits the new one's batch.
    ring.doubles[RING_SEEN_SEQUENCE_F64] = this.#sequence;
    ring.doubles[RING_SEEN_EPOCH_F64] = this.#epoch;
    this.#count = 0;
    this.#taken = 0;
    ring.endHold();
  }

  #open(
    word: number,
    position: number,
    nowMs: number,
    reader: GuardedReader,
    again: boolean,
  ): void {
    const { ring } = this.#lane;
    if (this.#isTaken) this.#close();
    this.#count = 0;
    this.#taken = 0;
    ring.endHold();
    const isRefused = this.#budget.state(nowMs) === "refused";
    const refusal =
      this.#copyOut(word, position) ?? (isRefused ? "throttled" : this.#verify(nowMs, again));
    if (refusal !== undefined) {
      this.#refuse(refusal, Math.max(1, this.#count), reader);
      return;
    }
    const epoch = this.#head.doubles[BATCH_EPOCH_F64];
    const sequence = this.#head.doubles[BATCH_SEQUENCE_F64];
    const next = epoch === this.#epoch ? this.#sequence + 1 : 1;
    if (!again && this.#epoch !== 0 && sequence !== next) reader.onGap();
    this.#epoch = epoch;
    this.#sequence = sequence;
    this.#refusing = false;
    this.#budget.succeeded();
    ring.hold(position);
    const wanted = this.#tap.wanted;
    if (wanted >= 0 && !this.#isInRuns) this.#recordEvidence(wanted);
    this.#memory.count(this.#self, "verified");
  }

  /** Gives the evidence tap the batch's first message from or to `row`, with its proof. */
  #recordEvidence(row: number): void {
    const { words, bytes } = this.#copy;
    for (let index = 0; index < this.#count; index++) {
      const at = this.#words[index];
      if (!isMessageOf(words, at, row)) continue;
      this.#tap.leave({
        thread: this.#source,
        index,
        target: this.#self,
        urgent: this.#lane.urgent,
        header: this.#header,
        frame: bytes.subarray(at * 4, at * 4 + Frame.length(words, at)),
        levels: this.#tree.proof(index),
      });
      return;
    }
  }

  /** Copies a batch out of the ring. Only the copy is read afterward. */
  #copyOut(word: number, position: number): Refusal | undefined {
    const { ring } = this.#lane;
    this.#header.set(ring.bytes.subarray(word * 4, word * 4 + BATCH_BYTES));
    const count = this.#head.words[BATCH_COUNT];
    const cells = ring.capacityBytes / CELL_BYTES;
    // An attacker who can write the ring can also forge its tail, so cap it at the capacity.
    const published = Math.min(cells, (ring.tail - position) | 0);
    if (Frame.length(this.#head.words, 0) !== BATCH_BYTES) return "form";
    if (count < 1 || count > published - BATCH_CELLS) return "form";
    if (this.#words.length < count) {
      this.#words = new Int32Array(count * 2);
      this.#lengths = new Int32Array(count * 2);
      this.#ends = new Int32Array(count * 2);
    }
    const first = (position + BATCH_CELLS) | 0;
    let used = BATCH_CELLS;
    this.#framesBeforeWrap = count;
    for (let i = 0; i < count;) {
      const cell = (position + used) & (cells - 1);
      const at = RING_CELLS + cell * CELL_WORDS;
      const length = Frame.length(ring.words, at);
      const isPadding = Frame.kind(ring.words, at) === FrameKind.PADDING;
      const taken = (length + CELL_BYTES - 1) >>> 6;
      const left = cells - cell;
      if (length < CELL_BYTES || taken > left || used + taken > published) return "form";
      // Padding is unsigned, so it is allowed only where it fills the rest of the ring.
      if (isPadding && taken !== left) return "form";
      const place = used - BATCH_CELLS;
      used += taken;
      if (isPadding) continue;
      if (cell === 0 && i > 0) this.#framesBeforeWrap = i;
      this.#words[i] = BEFORE_BYTES / 4 + place * CELL_WORDS;
      this.#lengths[i] = length;
      this.#ends[i++] = (position + used) | 0;
    }
    this.#count = count;
    this.#copyCells(ring, first & (cells - 1), used - BATCH_CELLS);
    // Use the lengths validated above: the ring may have been changed before the copy was made.
    for (let i = 0; i < count; i++)
      Frame.setLength(this.#copy.words, this.#words[i], this.#lengths[i]);
    return undefined;
  }

  /** Copies `count` cells starting at `cell`, wrapping around the end of the ring. */
  #copyCells(ring: Ring, cell: number, count: number): void {
    const bytes = count * CELL_BYTES;
    if (BEFORE_BYTES + bytes > this.#copy.bytes.length) {
      const length = Math.max(BEFORE_BYTES + bytes, this.#copy.bytes.length * 2);
      this.#copy = entryMemory(new ArrayBuffer(entryRoom(length)));
    }
    const from = RING_CELLS * 4 + cell * CELL_BYTES;
    const straight = Math.min(bytes, ring.capacityBytes - cell * CELL_BYTES);
    this.#copy.bytes.set(ring.bytes.subarray(from, from + straight), BEFORE_BYTES);
    if (straight === bytes) return;
    const rest = ring.bytes.subarray(RING_CELLS * 4, RING_CELLS * 4 + bytes - straight);
    this.#copy.bytes.set(rest, BEFORE_BYTES + straight);
  }

  #verify(nowMs: number, again: boolean): Refusal | undefined {
    const { words, doubles } = this.#head;
    const epoch = doubles[BATCH_EPOCH_F64];
    const sequence = doubles[BATCH_SEQUENCE_F64];
    if (words[BATCH_SOURCE] !== this.#source) return "source";
    if (!(Number.isSafeInteger(epoch) && Number.isSafeInteger(sequence) && sequence > 0))
      return "form";
    if (epoch < this.#epoch) return "epoch";
    const session = this.#findSession(Frame.flags(words, 0), epoch, nowMs);
    if (typeof session === "string") return session;
    const last = epoch === this.#epoch ? this.#sequence : 0;
    if (sequence <= last && !(again && sequence === last)) return "replay";
    this.#growTree();
    const root = this.#header.subarray(BATCH_ROOT * 4, BATCH_ROOT * 4 + BATCH_ROOT_BYTES);
    if (Buffer.compare(this.#tree.root(), root) !== 0) return "signature";
    const from = BATCH_SIGNATURE * 4;
    const signature = this.#header.subarray(from, from + BATCH_SIGNATURE_BYTES);
    const signed = this.#signed.of(this.#header, this.#self, this.#lane.urgent);
    return session.verifier.verify(signed, signature) ? undefined : "signature";
  }

  /** Builds the hash tree of the copy, by runs or by single frames as its header specifies. */
  #growTree(): void {
    const { bytes } = this.#copy;
    this.#tree.clear();
    if (this.#isInRuns) {
      this.#addRun(0, this.#framesBeforeWrap);
      if (this.#framesBeforeWrap < this.#count) this.#addRun(this.#framesBeforeWrap, this.#count);
      return;
    }
    for (let i = 0; i < this.#count; i++) {
      const from = this.#words[i] * 4;
      this.#tree.add(bytes, from, from + this.#lengths[i]);
    }
  }

  #addRun(first: number, behind: number): void {
    const end = this.#words[behind - 1] * 4 + inCells(this.#lengths[behind - 1]);
    this.#tree.add(this.#copy.bytes, this.#words[first] * 4, end);
  }

  get #isInRuns(): boolean {
    return (Frame.type(this.#head.words, 0) & BATCH_IN_RUNS) !== 0;
  }

  #isMessage(at: number): boolean {
    const kind = Frame.kind(this.#copy.words, at);
    return kind === FrameKind.TELL || kind === FrameKind.ASK || kind === FrameKind.SIGNAL;
  }

  /** Checks that the frame's sender may use this lane. Main holds the identities, so it may act for any sender. */
  #refusalOf(at: number): Refusal | undefined {
    const { words } = this.#copy;
    const kind = Frame.kind(words, at);
    if (kind !== FrameKind.TELL && kind !== FrameKind.ASK)
      return this.#refusalOfControlFrame(at, kind);
    const target = Frame.target(words, at);
    if (this.#placement[target] === this.#source && this.passes(target)) return undefined;
    const sender = Frame.source(words, at);
    if (sender < 0) return this.#source === 0 ? undefined : "not-delegated";
    if (this.#source !== 0 && this.#placement[sender] !== this.#source) return "not-delegated";
    return this.#memory.isRevoked(sender) ? "revoked" : undefined;
  }

  /** Checks frames other than tells and asks: a worker may not issue operations, and acts only for its own agents. */
  #refusalOfControlFrame(at: number, kind: number): Refusal | undefined {
    if (this.#source === 0 || OF_THREADS.has(kind)) return undefined;
    const sender = Frame.source(this.#copy.words, at);
    if (kind === FrameKind.OPERATION || sender < 0) return "not-delegated";
    // An agent's last frames may arrive after its sector has moved to another node.
    const isFromSource = this.#placement[sender] === this.#source || this.passes(sender);
    return isFromSource ? undefined : "not-delegated";
  }

  #refuse(refusal: Refusal, frames: number, reader: GuardedReader): void {
    this.#lane.ring.endHold();
    this.#refusing = true;
    this.#toSkip = refusal === "form" ? 0 : frames;
    this.#count = 0;
    this.#taken = 0;
    if (FAILURES.has(refusal)) this.#budget.failed(this.#nowMs);
    this.#report(refusal, frames, reader);
  }

  #report(refusal: Refusal, frames: number, reader: GuardedReader): void {
    if (FAILURES.has(refusal)) this.#memory.accuse(this.#source);
    this.#memory.count(this.#self, refusal);
    reader.onRefused(refusal, frames);
  }
}
