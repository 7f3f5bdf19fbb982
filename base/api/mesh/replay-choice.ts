/** Chooses the dead letters of a replay, for the mesh and for the console's dry run. */
import type { DeadLetter, DeadLetters } from "./dead-letter-api.ts";

/** The filter of `list`, whose `limit` here keeps the oldest letters. */
export type ReplayFilter = NonNullable<Parameters<DeadLetters["replayAll"]>[0]>;

/** What a replay needs to know of a letter. */
export type LetterRef = Pick<DeadLetter, "id" | "atMs" | "node" | "callerGaveUp">;

/**
 * Of the letters that match a filter's reason and target, those that a replay resends, oldest first. `wanted` is their
 * number without the filter's limit, and `leftOut` counts the calls whose caller gave up.
 */
export function chooseLetters<Letter extends LetterRef>(
  listed: readonly Letter[],
  { reason, node, limit }: ReplayFilter,
): { chosen: Letter[]; wanted: number; leftOut: number } {
  const matching = listed
    .filter((letter) => node === undefined || letter.node === node)
    .sort((one, other) => one.atMs - other.atMs || one.id - other.id);
  // A caller that was told of a timeout has usually repeated its call.
  const wanted = matching.filter(({ callerGaveUp }) => !callerGaveUp || reason !== undefined);
  return {
    chosen: wanted.slice(0, limit),
    wanted: wanted.length,
    leftOut: matching.length - wanted.length,
  };
}
