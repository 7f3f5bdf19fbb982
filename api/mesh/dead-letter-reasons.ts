import type { DeadLetterReason } from "./dead-letter-api.ts";

/** Reasons as they travel in a frame; journals store these positions, so new ones go at the end. */
export const DEAD_LETTER_REASONS: readonly DeadLetterReason[] = [
  "mailbox-full",
  "dropped-oldest",
  "expired",
  "stopped",
  "quarantined",
  "poison",
  "unknown-actor",
  "undecodable",
  "mesh-stopping",
  "capability",
  "circuit-open",
  "volatile",
  "untrusted",
  "revoked",
  "refused",
  "uncertain",
  "failed",
];
