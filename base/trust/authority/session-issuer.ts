import { randomBytes } from "node:crypto";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { MESH_ID_BYTES } from "../crypto/certificate.ts";
import { LIFETIME_MS } from "../crypto/certificate-chain.ts";
import { EVERY_ROW, issueIdentity, issueRoot, issueSession, signerOf } from "../crypto/identity.ts";
import { type Signer, seedSigner } from "../crypto/signatures.ts";
import { randomSecret } from "../keys/sealed-file.ts";
import {
  SESSION_NUMBERS,
  SESSION_SLOTS,
  type Session,
  type TrustMemory,
} from "../lanes/trust-plan.ts";

/** The key that delegates to threads: a key store's conductor, or an ephemeral one. */
export interface SessionSigner {
  readonly meshId: Uint8Array;
  readonly signer: Signer;
  /** The root's certificate and the conductor's. */
  readonly chain: readonly Uint8Array[];
}

/** The root of a mesh without a key store. */
export interface PassingRoot {
  readonly meshId: Uint8Array;
  readonly signer: Signer;
}

/** Creates an ephemeral root that lasts as long as the process. */
export function passingRoot(): PassingRoot {
  const meshId = new Uint8Array(randomBytes(MESH_ID_BYTES));
  return { meshId, signer: signerOf(randomSecret()) };
}

/** Creates a conductor for a mesh without a key store. */
export function ephemeralConductor(
  nowMs: number,
  { meshId, signer: root }: PassingRoot = passingRoot(),
): SessionSigner {
  const signer = signerOf(randomSecret());
  const issue = { meshId, serial: 1, nowMs };
  const chain = [
    issueRoot(root, issue),
    issueIdentity("conductor", signer.publicKey, root, EVERY_ROW, issue),
  ];
  return { meshId, signer, chain };
}

/**
 * Issues thread sessions. Each is a random key that the conductor certifies for at most an hour. The certificates are
 * published in shared memory for verifiers, and the secret goes only to the session's thread.
 */
export class SessionIssuer {
  readonly #memory: TrustMemory;
  /** May be replaced by another conductor of the same root. */
  conductor: SessionSigner;
  #serial = 0;
  readonly #numbers = new Map<number, number>();
  /** By thread and shared-memory slot, when that slot's session expires, ms since 1970. */
  readonly #endsMs = new Map<number, Float64Array>();

  constructor(memory: TrustMemory, conductor: SessionSigner) {
    this.#memory = memory;
    this.conductor = conductor;
  }

  /** Whether a thread's next session can be stored without evicting one that is still valid. */
  hasRoom(thread: number, nowMs: number): boolean {
    return this.#endsOf(thread)[this.#nextNumber(thread) % SESSION_SLOTS] <= nowMs;
  }

  /** Issues a session for a thread's incarnation. */
  open(thread: number, epoch: number, nowMs: number): Session {
    const { meshId, signer, chain } = this.conductor;
    const number = this.#nextNumber(thread);
    this.#numbers.set(thread, number);
    this.#endsOf(thread)[number % SESSION_SLOTS] = nowMs + LIFETIME_MS.session;
    const seed = randomSecret();
    const { publicKey } = seedSigner(seed);
    const issue = { meshId, serial: ++this.#serial, nowMs, thread, epoch, ...EVERY_ROW };
    this.#memory.post(thread, number, chain[1], issueSession(publicKey, signer, issue));
    return { number, seed };
  }

  #nextNumber(thread: number): number {
    return ((this.#numbers.get(thread) ?? 0) % (SESSION_NUMBERS - 1)) + 1;
  }

  #endsOf(thread: number): Float64Array {
    return getOrCreate(this.#endsMs, thread, () => new Float64Array(SESSION_SLOTS));
  }
}

/** Age at which a session is renewed, ms: half its lifetime. */
export const RENEW_SESSION_MS: number = LIFETIME_MS.session / 2;
