// A hostile thread overwrites a ring while another thread verifies its frames.
import { Worker } from "node:worker_threads";
import { pause } from "./mesh.ts";
import { TrustLanes } from "./trust-lanes.ts";

/** On a busy machine the two threads may take a while to overlap, so the run continues for up to this many rounds. */
const MAX_ROUNDS = 50_000;
/** Longer than failed batches block the lane, in ms of the lanes' clock. */
const STEP_MS = 400;
const HALF_HOUR_MS = 1_800_000;
/**
 * Flips bits between the ring's index words and its end as fast as possible while word 0 is set: from a batch's signing
 * until it is consumed. Word 1 signals that it is flipping, and word 2 counts the flips.
 */
const VANDAL = `
  const { workerData } = require("node:worker_threads");
  const { memory, from, to, stop } = workerData;
  const bytes = new Uint8Array(memory);
  const word = new Int32Array(stop);
  let state = 88172645;
  for (let flips = 0; ; ) {
    const phase = Atomics.load(word, 0);
    if (phase === 2) break;
    Atomics.store(word, 1, phase);
    for (let i = 0; phase === 1 && i < 64; i++, flips++) {
      state ^= state << 13; state ^= state >>> 17; state ^= state << 5;
      bytes[from + (state >>> 0) % (to - from)] ^= 1 << (state & 7);
    }
    Atomics.store(word, 2, flips);
  }`;
const [PHASE, SEEN, FLIPS] = [0, 1, 2];
const FRAMES_A_ROUND = 12;

/** The frame counts of a run. */
export interface HostileCount {
  readonly sent: number;
  /** Frames delivered unaltered. */
  readonly delivered: number;
  /** Batches that were refused. */
  readonly refused: number;
  /** Bits that were flipped meanwhile, modulo 2^32. */
  readonly flips: number;
  /** The first frame that was delivered altered; undefined if there was none. */
  readonly altered: string | undefined;
}

/** Sends at least `frames` frames under attack, and until something was refused. */
export async function rewriteDuringVerification(
  frames: number,
  tell: (line: string) => void = () => {},
): Promise<HostileCount> {
  const lanes = new TrustLanes();
  const { ring } = lanes.in();
  const { buffer, byteOffset } = ring.bytes;
  const stop = new SharedArrayBuffer(12);
  const words = new Int32Array(stop);
  const data = { memory: buffer, from: byteOffset + 96 * 4, to: byteOffset + 96 * 4 + 8_192, stop };
  const vandal = new Worker(VANDAL, { eval: true, workerData: data });
  const flips = (): number => Atomics.load(words, FLIPS) >>> 0;
  // Changes made before signing are signed with the frame, which is not what this tests.
  const turn = (phase: 0 | 1): void => {
    Atomics.store(words, PHASE, phase);
    while (Atomics.load(words, SEEN) !== phase);
  };
  let [sent, delivered, refused, round] = [0, 0, 0, 0];
  let renewedMs = lanes.nowMs;
  try {
    Atomics.store(words, PHASE, 1);
    while (flips() === 0) await pause(1);
    turn(0);
    for (; sent < frames || (refused === 0 && round < MAX_ROUNDS); round++) {
      if (round % 10_000 === 0) tell(`${sent} frames`);
      lanes.nowMs += STEP_MS;
      if (lanes.nowMs - renewedMs > HALF_HOUR_MS) {
        renewedMs = lanes.nowMs;
        lanes.signer.renew(lanes.sessionIssuer.open(1, 1, lanes.nowMs));
      }
      const payloads = Array.from(
        { length: FRAMES_A_ROUND },
        (_, i) => `frame ${i} of round ${round}, ${"x".repeat(round % 90)}`,
      );
      lanes.send(payloads);
      sent += payloads.length;
      turn(1);
      const { frames: came, refused: reasons } = lanes.drain();
      turn(0);
      // The delivered frames must be an exact prefix of those sent; the rest were destroyed.
      for (const [place, frame] of came.entries()) {
        if (frame === payloads[place]) continue;
        const altered = `${frame}, sent as ${payloads[place]}`;
        return { sent, delivered, refused, flips: flips(), altered };
      }
      delivered += came.length;
      refused += reasons.length;
      // If a ring's lengths were overwritten, discard its contents.
      if (!ring.empty) ring.release(ring.tail);
    }
    return { sent, delivered, refused, flips: flips(), altered: undefined };
  } finally {
    Atomics.store(words, PHASE, 2);
    await vandal.terminate();
  }
}
