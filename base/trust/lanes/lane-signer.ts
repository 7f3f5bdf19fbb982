import {
  BATCH_BYTES,
  BATCH_COUNT,
  BATCH_IN_RUNS,
  BATCH_ROOT,
  BATCH_SIGNATURE,
} from "../../../mailbox/batch.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import type { BatchObserver, BatchSigner } from "../../../mailbox/lanes.ts";
import { CELL_BYTES, CELL_WORDS, inCells, RING_CELLS } from "../../../mailbox/layout.ts";
import type { DraftMemory } from "../../../mailbox/ring.ts";
import { HashTree } from "../crypto/hash-tree.ts";
import { type Signer, seedSigner } from "../crypto/signatures.ts";
import { SignedBatch } from "../crypto/signed-batch.ts";
import { EvidenceTap, isMessageOf } from "./evidence-tap.ts";
import type { Session, TrustMemory, TrustPlan } from "./trust-plan.ts";

/**
 * Signs a thread's batches with its session key, which may be renewed between batches. Frames are normally hashed in
 * runs, because starting a hash costs more than hashing one frame. While evidence is requested, each frame is hashed
 * separately, so that one message can be proved without revealing its neighbors.
 *
 * On unsigned lanes it only observes, and signs a message when evidence of it is requested.
 */
export class LaneSigner implements BatchSigner, BatchObserver {
  readonly #thread: number;
  readonly #memory: TrustMemory;
  readonly #tap: EvidenceTap;
  readonly #tree = new HashTree();
  readonly #signed: SignedBatch;
  #signer: Signer;
  #number: number;

  constructor(plan: TrustPlan, memory: TrustMemory, thread: number, session: Session) {
    this.#thread = thread;
    this.#memory = memory;
    this.#tap = new EvidenceTap(plan.tap);
    this.#signed = new SignedBatch(plan.meshId);
    this.#signer = seedSigner(session.seed);
    this.#number = session.number;
  }

  /** Switches to a new session key. */
  renew(session: Session): void {
    this.#signer = seedSigner(session.seed);
    this.#number = session.number;
  }

  sign(draft: DraftMemory, word: number, count: number, target: number, urgent: boolean): void {
    const { words, bytes } = draft;
    const inRuns = this.#tap.wanted < 0;
    Frame.setType(
      words,
      word,
      FrameKind.BATCH | (inRuns ? BATCH_IN_RUNS : 0) | (this.#number << 16),
    );
    this.#tree.clear();
    let run = nextFrame(draft, word);
    for (let i = 1, at = run; i <= count; i++) {
      const next = nextFrame(draft, at);
      const length = Frame.length(words, at);
      if (!inRuns) this.#tree.add(bytes, at * 4, at * 4 + length);
      else if (i === count || next === RING_CELLS) {
        this.#tree.add(bytes, run * 4, at * 4 + inCells(length));
        run = next;
      }
      at = next;
    }
    this.#signHeader(bytes, word, target, urgent);
  }

  /** If an unsigned batch has the requested message, signs a private copy as a batch of one and hands it to the tap. */
  onBatch(ring: DraftMemory, word: number, count: number, target: number, urgent: boolean): void {
    const row = this.#tap.wanted;
    if (row < 0) return;
    for (let i = 0, at = word; i < count; i++) {
      at = nextFrame(ring, at);
      if (!isMessageOf(ring.words, at, row)) continue;
      const bytes = new Uint8Array(BATCH_BYTES + Frame.length(ring.words, at));
      const [header, frame] = [bytes.subarray(0, BATCH_BYTES), bytes.subarray(BATCH_BYTES)];
      header.set(ring.bytes.subarray(word * 4, word * 4 + header.length));
      frame.set(ring.bytes.subarray(at * 4, at * 4 + frame.length));
      const words = new Int32Array(bytes.buffer, 0, BATCH_BYTES / 4);
      Frame.setType(words, 0, FrameKind.BATCH | (this.#number << 16));
      words[BATCH_COUNT] = 1;
      this.#tree.clear();
      this.#tree.add(bytes, BATCH_BYTES, bytes.length);
      this.#signHeader(bytes, 0, target, urgent);
      const levels = this.#tree.proof(0);
      this.#tap.leave({ thread: this.#thread, index: 0, target, urgent, header, frame, levels });
      return;
    }
  }

  /** Writes the tree's root and the signature into the header at `word`. */
  #signHeader(bytes: Uint8Array, word: number, target: number, urgent: boolean): void {
    bytes.set(this.#tree.root(), (word + BATCH_ROOT) * 4);
    const header = bytes.subarray(word * 4, word * 4 + BATCH_BYTES);
    const signature = this.#signer.sign(this.#signed.of(header, target, urgent));
    bytes.set(signature, (word + BATCH_SIGNATURE) * 4);
    this.#memory.count(this.#thread, "signed");
  }
}

/** Word offset of the frame after the one at `word`, skipping padding and wrapping around the ring. */
export function nextFrame(ring: DraftMemory, word: number): number {
  const cells = (Frame.length(ring.words, word) + (CELL_BYTES - 1)) >>> 6;
  const end = RING_CELLS + (ring.capacityBytes / CELL_BYTES) * CELL_WORDS;
  const next = word + cells * CELL_WORDS;
  if (next >= end) return RING_CELLS;
  return Frame.kind(ring.words, next) === FrameKind.PADDING ? RING_CELLS : next;
}
