import {
  FRAMES_PER_AGENT,
  FRAMES_PER_SECOND,
  JSON_BYTES_PER_FRAME,
} from "../../base/api/protocol/frames.ts";
import { TokenBucket } from "../../base/coordination/primitives/token-bucket.ts";
import { bytesOf } from "./frame-text.ts";

/** The share of the mesh's rate that is used. The rest, and the mesh's burst, are for frames that the network bunches. */
const SHARE = 0.75;
/** What a frame of the mesh credits: as much as a small answer, or the next small call, costs. */
const CREDIT = 2;

/** A token bucket that stays below the mesh's rate limit. */
export class Pacer {
  /** The agents that have joined, each of which raises the limit. */
  agents = 0;
  readonly #budget = new TokenBucket();

  /** A frame for an agent has arrived. */
  credit(): void {
    this.#budget.tokens += CREDIT;
  }

  /** How many of these frames may be sent now. They are counted as sent. */
  take(texts: readonly string[], nowMs: number): number {
    const rate = SHARE * (FRAMES_PER_SECOND + FRAMES_PER_AGENT * this.agents);
    this.#budget.refill(nowMs, rate, rate);
    let count = 0;
    while (count < texts.length && this.#budget.tokens > 0)
      this.#budget.tokens -= 2 + bytesOf(texts[count++]) / JSON_BYTES_PER_FRAME;
    return count;
  }
}
