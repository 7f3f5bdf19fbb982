/** Positions in `DEAD_LETTER_REASONS`. */
export const DeadLetterCode = {
  MAILBOX_FULL: 0,
  DROPPED_OLDEST: 1,
  EXPIRED: 2,
  STOPPED: 3,
  QUARANTINED: 4,
  POISON: 5,
  UNKNOWN_ACTOR: 6,
  UNDECODABLE: 7,
  MESH_STOPPING: 8,
  CAPABILITY: 9,
  /** It would have entered or left a region whose breaker is held open because of a threat. */
  CIRCUIT_OPEN: 10,
  VOLATILE: 11,
  UNTRUSTED: 12,
  REVOKED: 13,
  REFUSED: 14,
  UNCERTAIN: 15,
  FAILED: 16,
  OVERTAKEN: 17,
} as const;

/** The `operation` of a DEAD_LETTER frame is its code, plus this many times the number of letters that were not listed. */
export const DEAD_LETTER_CODES = 32;

/** In `hash` of a DEAD_LETTER frame: the journal stores the letter, and `createdMs` holds its origin. */
export const STORED_LETTER = 1;
/** In `hash` of a DEAD_LETTER frame: an ask whose caller was told that it timed out or was aborted. */
export const ABANDONED_LETTER = 2;
/** In `hash` of a DEAD_LETTER frame: a one-way call of a mesh without a journal, which main keeps like a stored one. */
export const ONE_WAY_LETTER = 3;

/** Ends the error of an ask that has become the dead letter `poison`. It is all that crosses threads and nodes. */
export const POISON_REASON =
  "the message killed its worker too often, by a crash or by running longer than watchdogMs";
