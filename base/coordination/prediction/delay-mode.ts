/**
 * Tracks the mode of an agent's delays: the lead time that would have been within 50 ms most often. Where delays have a
 * floor or two peaks, that is not their mean. Each delay votes for the bins near it, and votes fade. The bins form a
 * ring, so they cover the range around the agent's level wherever that moves.
 */
import { type ArrivalColumns, BINS, COUNT, FLOATS, LAST, LEVEL, MODE } from "./arrival-columns.ts";

const BIN_MS = 10;
/** A delay gives `FULL_VOTE` to bins within about 42 ms and nothing beyond this, which smooths the edge at 50 ms. */
const EDGE_MS = 65;
const VOTES_PER_MS = 0.3;
const FULL_VOTE = 7;
/** Votes are halved after this many delays. A bin therefore stays below 2 × 16 × 7, and fits a byte. */
export const HALF_LIFE = 16;
/** Delays further from the level would wrap around the ring, and are not counted, ms. */
const RANGE_MS = (BINS / 2) * BIN_MS - EDGE_MS;

/** Counts the agent's last delay and updates its mode. Only bins that gained votes can have become the best. */
export function voteForLast({ floats, votes }: ArrivalColumns, agent: number): void {
  const row = agent * FLOATS;
  const ring = agent * BINS;
  if (floats[row + COUNT] % HALF_LIFE === 0)
    for (let at = ring; at < ring + BINS; at++) votes[at] >>= 1;
  const levelMs = floats[row + LEVEL];
  const delayMs = floats[row + LAST];
  const modeMs = Math.abs(floats[row + MODE] - levelMs) > RANGE_MS ? levelMs : floats[row + MODE];
  let best = (modeMs / BIN_MS + 0.5) | 0;
  if (Math.abs(delayMs - levelMs) <= RANGE_MS) {
    const from = Math.ceil((delayMs - EDGE_MS) / BIN_MS) | 0;
    const to = ((delayMs + EDGE_MS) / BIN_MS) | 0;
    let most = 0;
    let leader = best;
    for (let bin = from; bin <= to; bin++) {
      const vote = ((EDGE_MS - Math.abs(bin * BIN_MS - delayMs)) * VOTES_PER_MS) | 0;
      const at = ring + (bin & (BINS - 1));
      const sum = votes[at] + (vote < FULL_VOTE ? vote : FULL_VOTE);
      votes[at] = sum;
      if (sum > most && bin >= 0) {
        most = sum;
        leader = bin;
      }
    }
    // A tie keeps the mode where it is.
    if (most > votes[ring + (best & (BINS - 1))]) best = leader;
  }
  floats[row + MODE] = best * BIN_MS;
}

/** Forgets an agent's votes, after its delays have moved to another level. */
export function clearVotes({ floats, votes }: ArrivalColumns, agent: number): void {
  votes.fill(0, agent * BINS, (agent + 1) * BINS);
  floats[agent * FLOATS + MODE] = floats[agent * FLOATS + LEVEL];
}
