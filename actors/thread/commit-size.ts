import type { ThreadTrust } from "../../base/trust/lanes/thread-trust.ts";

const FRAMES = 64;
/** The batch size with signing: signing and verifying a commit takes as long as fifty messages. */
const SIGNED_FRAMES = 1024;
const TURNS_MS = 2;
const SIGNED_TURNS_MS = 4;

/**
 * Maximum frames per commit: how many a thread takes from a lane before it runs turns, and how many a handler sends
 * between cycles before they are published.
 */
export function framesPerCommit(trust: Pick<ThreadTrust, "signs"> | undefined): number {
  return trust?.signs === true ? SIGNED_FRAMES : FRAMES;
}

/** Time budget for turns before a commit while more agents are waiting, ms. */
export function turnsMsPerCommit(trust: Pick<ThreadTrust, "signs"> | undefined): number {
  return trust?.signs === true ? SIGNED_TURNS_MS : TURNS_MS;
}
