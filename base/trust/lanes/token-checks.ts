import { createHash } from "node:crypto";
import { evictOldest, getOrCreate, setNewest } from "../../coordination/primitives/bounded-map.ts";
import { type Certificate, readCertificate } from "../crypto/certificate.ts";
import { NOTHING_REVOKED } from "../crypto/revocation.ts";
import { checkToken, type TokenPolicy, type TrustedToken } from "../crypto/token-chain.ts";
import { VerificationBudget } from "../crypto/verification-budget.ts";
import type { TrustMemory, TrustPlan } from "./trust-plan.ts";

/** Most verified tokens cached. Each token authorizes messages for minutes. */
const MAX_KEPT = 1_024;
/** Most senders whose failures are tracked. */
const MAX_BUDGETS = 1_024;

/** A short, readable reason for rejecting a token. */
export type TokenRefusal = string;
/** The reason given, without verifying, when the sender's recent tokens were forged. */
const TOO_MANY_REFUSED = "too many forged tokens";
/** The reason given when one of a token's holders has left the mesh. */
export const HOLDER_REMOVED = "its holder was removed";
/**
 * The rejection reasons that indicate forgery. An honest sender can meet the other reasons any number of times, and
 * they are detected before any signature is verified.
 */
const FORGED: ReadonlySet<TokenRefusal> = new Set([
  "widened",
  "issuer",
  "weak-key",
  "signature",
  "issuer: root",
  "issuer: issuer",
  "issuer: weak-key",
  "issuer: signature",
  TOO_MANY_REFUSED,
]);

/** Whether the rejection reason indicates forgery. */
export function isForged(fault: TokenRefusal): boolean {
  return FORGED.has(fault);
}

/**
 * A thread's token verifier. It caches verified tokens by hash until the revocations change, and rate-limits
 * verification for senders of forged tokens.
 */
export class TokenChecks {
  readonly #policy: Omit<TokenPolicy, "nowMs">;
  readonly #memory: TrustMemory;
  readonly #known = new Map<string, TrustedToken>();
  readonly #budgets = new Map<number, VerificationBudget>();
  #revision = 0;

  constructor(plan: TrustPlan, memory: TrustMemory) {
    this.#memory = memory;
    this.#policy = {
      meshId: plan.meshId,
      root: plan.root,
      rootKey: (readCertificate(plan.root) as Certificate).publicKey,
      // Revocations are read per row from shared memory instead.
      revoked: NOTHING_REVOKED,
      isVoid: (row, givenMs) => memory.isVoid(row, givenMs),
    };
  }

  /** Verifies a token from `sender`, or returns why not. A cached token's validity period is not checked again. */
  check(
    token: Uint8Array,
    sender: number,
    nowMs: number,
    dateMs: number = nowMs,
  ): TrustedToken | TokenRefusal {
    if (this.#revision !== this.#memory.revision) {
      this.#revision = this.#memory.revision;
      this.#known.clear();
    }
    const name = createHash("sha256").update(token).digest("base64");
    const known = this.#known.get(name);
    if (known !== undefined) return this.#unlessRemoved(known);
    const budget = this.#budgetOf(sender);
    if (budget.state(nowMs) !== "open") return TOO_MANY_REFUSED;
    const found = this.verify(token, dateMs);
    if (typeof found === "string") {
      if (isForged(found)) budget.failed(nowMs);
      return found;
    }
    budget.succeeded();
    setNewest(this.#known, name, found, MAX_KEPT);
    return found;
  }

  /** Verifies a token without the cache. Returns what it grants now, or why it is invalid. */
  verify(token: Uint8Array, nowMs: number): TrustedToken | TokenRefusal {
    const found = checkToken(token, { ...this.#policy, nowMs });
    if (typeof found === "string") return found;
    const isNewcomer = (row: number): boolean => this.#memory.isBeforeOwner(row, found.serials[0]);
    return this.#unlessRemoved({ ...found, isNewcomer });
  }

  /** Checked at each use, so that a change of the members does not empty the cache. */
  #unlessRemoved(token: TrustedToken): TrustedToken | TokenRefusal {
    const { holders, serials } = token;
    const hasLeft = holders.some((row, link) => this.#memory.isBeforeOwner(row, serials[link]));
    return hasLeft ? HOLDER_REMOVED : token;
  }

  #budgetOf(sender: number): VerificationBudget {
    const budget = getOrCreate(this.#budgets, sender, () => new VerificationBudget());
    evictOldest(this.#budgets, MAX_BUDGETS);
    return budget;
  }
}
