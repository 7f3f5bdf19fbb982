import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { DeadLetters } from "../../base/api/mesh/dead-letter-api.ts";
import { DEAD_LETTER_REASONS } from "../../base/api/mesh/dead-letter-reasons.ts";
import {
  chooseLetters,
  type LetterRef,
  type ReplayFilter,
} from "../../base/api/mesh/replay-choice.ts";

/** Letters that are resent together, so that they share a write of the journal. */
const BATCH = 256;

/** The part of a replay's filter that a node applies to its own letters. */
export type LetterFilter = Pick<ReplayFilter, "reason" | "target">;

/** A {@link LetterRef}, as one node sends it to another. */
export type MatchedLetter = [id: number, atMs: number, callerGaveUp?: true];

/** The letters that {@link replayAll} works on. */
export interface ReplaySource extends Pick<DeadLetters, "replay"> {
  list(filter: LetterFilter & { limit: number }): readonly LetterRef[] | Promise<LetterRef[]>;
}

/**
 * Replays the letters that match now, oldest first, so one that dies again is not resent twice. Rejects as `replay`
 * does; the letters that were accepted until then stay replayed.
 */
export async function replayAll(
  letters: ReplaySource,
  given: ReplayFilter,
): ReturnType<DeadLetters["replayAll"]> {
  checkFilter(given);
  const { limit: _limit, node: _node, ...filter } = given;
  const listed = letters.list({ ...filter, limit: Number.MAX_SAFE_INTEGER });
  // A single node resends its first letters at once, ahead of its caller's next messages.
  const { chosen, wanted, leftOut } = chooseLetters(
    listed instanceof Promise ? await listed : listed,
    given,
  );
  let replayed = 0;
  for (let from = 0; from < chosen.length; from += BATCH) {
    const batch = chosen.slice(from, from + BATCH);
    const accepted = await Promise.all(batch.map(({ id, node }) => letters.replay(id, node)));
    replayed += accepted.filter(Boolean).length;
  }
  return { replayed, remaining: wanted - replayed, ...(leftOut > 0 && { leftOut }) };
}

/** A missing filter must not replay everything. */
function checkFilter(filter: ReplayFilter): void {
  if (typeof filter !== "object")
    throw new InvalidOptionError("replayAll: filter", filter, "an object");
  const { reason, limit } = filter;
  const reasons = `one of ${DEAD_LETTER_REASONS.join(", ")}`;
  if (reason !== undefined && !DEAD_LETTER_REASONS.includes(reason))
    throw new InvalidOptionError("replayAll: reason", reason, reasons);
  if (limit !== undefined && !(Number.isInteger(limit) && limit >= 1))
    throw new InvalidOptionError("replayAll: limit", limit, "a whole number from 1 up");
}
