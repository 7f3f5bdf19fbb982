import { readCertificate } from "../crypto/certificate.ts";
import { checkUnderRoot } from "../crypto/certificate-chain.ts";
import { EVERY_ROW, issueSession, signerOf } from "../crypto/identity.ts";
import type { Verifier } from "../crypto/signatures.ts";
import type { WordKey } from "../crypto/signed-message.ts";
import { randomSecret } from "../keys/sealed-file.ts";
import type { Counter, Refusal, TrustMemory, TrustPlan } from "../lanes/trust-plan.ts";
import type { RevokedRows } from "./revoked-rows.ts";
import { RENEW_SESSION_MS, type SessionSigner } from "./session-issuer.ts";

/** How far another node's clock may be ahead, ms. Its new certificates start that far in this node's future. */
const CLOCKS_APART_MS = 600_000;

/** Another node's key, with a valid certificate chain to the root. */
export interface BelievedKey {
  readonly verifier: Verifier;
  readonly notAfterMs: number;
}

/** A node's signing keys, and its check of other nodes: it trusts those whose keys chain to its mesh's root. */
export class NodeTrust {
  readonly #plan: TrustPlan;
  readonly #memory: TrustMemory;
  readonly #conductor: () => SessionSigner;
  readonly revoked: RevokedRows;
  #session: WordKey | undefined;
  #sessionOf: SessionSigner | undefined;
  #sessionMs = 0;
  #epoch = 0;

  constructor(
    plan: TrustPlan,
    memory: TrustMemory,
    conductor: () => SessionSigner,
    revoked: RevokedRows,
  ) {
    this.revoked = revoked;
    this.#plan = plan;
    this.#memory = memory;
    this.#conductor = conductor;
  }

  get meshId(): Uint8Array {
    return this.#plan.meshId;
  }

  /** The key for messages that are read immediately: a session key, renewed every half hour. */
  sessionKey(nowMs: number): WordKey {
    const conductor = this.#conductor();
    const isOld = nowMs - this.#sessionMs >= RENEW_SESSION_MS || nowMs < this.#sessionMs;
    if (this.#session !== undefined && this.#sessionOf === conductor && !isOld)
      return this.#session;
    const { meshId, signer: issuer, chain } = conductor;
    const signer = signerOf(randomSecret());
    const issue = {
      meshId,
      serial: ++this.#epoch,
      nowMs,
      thread: 0,
      epoch: this.#epoch,
      ...EVERY_ROW,
    };
    const certificates = [chain[1], issueSession(signer.publicKey, issuer, issue)];
    this.#session = { signer, certificates };
    this.#sessionOf = conductor;
    this.#sessionMs = nowMs;
    return this.#session;
  }

  /** The key for stored records that other nodes read later: the conductor's key. */
  lastingKey(): WordKey {
    const { signer, chain } = this.#conductor();
    return { signer, certificates: [chain[1]] };
  }

  /** Verifies a chain from the root. The last certificate must be a conductor's if `lasting`, otherwise a session's. */
  verifyChain(
    certificates: readonly Uint8Array[],
    lasting: boolean,
    nowMs: number,
    ignoresExpiry = false,
  ): BelievedKey | Refusal {
    const last = readCertificate(certificates[certificates.length - 1] ?? new Uint8Array(0));
    if (typeof last === "string") return "certificate";
    const { kind, thread, notBeforeMs, notAfterMs } = last;
    // A worker's session comes from the same conductor, but is valid only on lanes.
    if (lasting ? kind !== "conductor" : kind !== "session" || thread !== 0) return "certificate";
    const atMs = Math.max(nowMs, Math.min(notBeforeMs, nowMs + CLOCKS_APART_MS));
    const chain = checkUnderRoot(this.#plan, certificates, atMs, ignoresExpiry);
    if (typeof chain !== "string")
      return {
        verifier: chain.verifier,
        notAfterMs: ignoresExpiry ? Number.POSITIVE_INFINITY : notAfterMs,
      };
    return chain === "expired" || chain === "not-yet" ? "expired" : "certificate";
  }

  /** Counts a node message as signed, verified or rejected. The counters are shared with main's lanes. */
  count(counter: Counter): void {
    this.#memory.count(0, counter);
  }
}
