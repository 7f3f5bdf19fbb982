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
  "overtaken",
  "listener-failed",
];

/**
 * Whether a message was dropped by its mailbox's policy, or has expired. Its sender allowed for that, so at a limit its
 * letter is deleted before those of messages that failed.
 */
export function isExpendable(reason: DeadLetterReason): boolean {
  return reason === "mailbox-full" || reason === "dropped-oldest" || reason === "expired";
}
