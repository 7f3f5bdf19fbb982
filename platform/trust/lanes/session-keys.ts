import { checkUnderRoot } from "../crypto/certificate-chain.ts";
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

/** A reader's cache of another thread's verified sessions, so that each is verified once. */
export class SessionKeys {
  readonly #plan: TrustPlan;
  readonly #memory: TrustMemory;
  readonly #thread: number;
  #known: readonly KnownSession[] = [];

  constructor(plan: TrustPlan, memory: TrustMemory, thread: number) {
    this.#plan = plan;
    this.#memory = memory;
    this.#thread = thread;
  }

  /** Returns the thread's session with this number and epoch, or the reason to reject it. */
  find(number: number, epoch: number, nowMs: number): KnownSession | Refusal {
    let session = this.#known.find((known) => known.number === number && known.epoch === epoch);
    if (session === undefined) {
      const found = this.#verify(number, epoch, nowMs);
      if (typeof found === "string") return found;
      session = found;
      this.#known = [session, ...this.#known].slice(0, MAX_KEPT);
    }
    return nowMs >= session.notBeforeMs && nowMs < session.notAfterMs ? session : "expired";
  }

  #verify(number: number, epoch: number, nowMs: number): KnownSession | Refusal {
    const posted = this.#memory.find(this.#thread, number);
    if (posted === undefined) return "unknown-key";
    const chain = checkUnderRoot(this.#plan, posted, nowMs);
    if (chain === "expired" || chain === "not-yet") return "expired";
    if (typeof chain === "string") return "certificate";
    const { thread, epoch: certified, kind, notBeforeMs, notAfterMs } = chain.last;
    if (kind !== "session" || thread !== this.#thread || certified !== epoch) return "unknown-key";
    return { number, epoch, notBeforeMs, notAfterMs, verifier: chain.verifier };
  }
}
