import type { Clock } from "../../api/actor/ports.ts";
import { wallOffsetMs } from "../../platform/clock.ts";
import { recentDatesMs } from "../../platform/dates.ts";
import { checkUnderRoot, LIFETIME_MS } from "../crypto/certificate-chain.ts";
import type { Verifier } from "../crypto/signatures.ts";
import type { Refusal, TrustMemory, TrustPlan } from "./trust-plan.ts";

/** A session with a valid certificate chain to the root. */
export interface KnownSession {
  readonly number: number;
  readonly epoch: number;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly verifier: Verifier;
}

/** Verified sessions cached per thread. Batches of one incarnation may still arrive after the next has begun. */
const MAX_KEPT = 4;

/** Returns a thread's session with this number and epoch, or the reason to reject it. */
export type FindSession = (number: number, epoch: number, nowMs: number) => KnownSession | Refusal;

/**
 * A reader's cache of another thread's verified sessions, so that each is verified once. With a `clock`, it is given
 * times of the mesh clock, and otherwise dates.
 */
export function sessionKeys(
  plan: TrustPlan,
  memory: TrustMemory,
  thread: number,
  clock?: Clock,
): FindSession {
  let verified: readonly KnownSession[] = [];

  function verify(number: number, epoch: number, nowMs: number): KnownSession | Refusal {
    const posted = memory.find(thread, number);
    if (posted === undefined) return "unknown-key";
    const chain = checkUnderRoot(plan, posted, nowMs);
    if (chain === "expired" || chain === "not-yet") return "expired";
    if (typeof chain === "string") return "certificate";
    const { thread: owner, epoch: certified, kind, notBeforeMs, notAfterMs } = chain.last;
    if (kind !== "session" || owner !== thread || certified !== epoch) return "unknown-key";
    return { number, epoch, notBeforeMs, notAfterMs, verifier: chain.verifier };
  }

  function find(number: number, epoch: number, nowMs: number): KnownSession | Refusal {
    let session = verified.find((known) => known.number === number && known.epoch === epoch);
    if (session === undefined) {
      const found = verify(number, epoch, nowMs);
      if (typeof found === "string") return found;
      session = found;
      verified = [session, ...verified].slice(0, MAX_KEPT);
    }
    return nowMs >= session.notBeforeMs && nowMs < session.notAfterMs ? session : "expired";
  }

  if (clock === undefined) return find;
  return (number, epoch, nowMs) => {
    const found = find(number, epoch, nowMs + wallOffsetMs(clock));
    if (found !== "expired") return found;
    // A step of the wall clock must not end the session of batches in flight. It may also be newer than `nowMs`.
    for (const dateMs of recentDatesMs(clock, LIFETIME_MS.session)) {
      const earlier = find(number, epoch, dateMs);
      if (earlier !== "expired") return earlier;
    }
    return found;
  };
}
