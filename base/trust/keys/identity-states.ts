import { termsOf } from "../crypto/certificate.ts";
import { LIFETIME_MS } from "../crypto/certificate-chain.ts";
import {
  isRevoked,
  type Revocation,
  type RevocationList,
  revokedByRow,
} from "../crypto/revocation.ts";
import { certificateOf, type Identities } from "./identity-file.ts";

/** How long before expiry an identity becomes due for renewal, ms: a third of its lifetime. */
export const RENEW_MS: number = LIFETIME_MS.agent / 3;

/** An identity's status at a given time. */
export type IdentityWorth = "valid" | "due" | "expired" | "revoked";

/** Fast per-identity status lookups for a mesh's certificates and revocation list. */
export class IdentityStates {
  readonly #revoked: RevocationList;
  readonly #sectors: readonly Uint8Array[];
  readonly #agents: readonly Uint8Array[];
  readonly #conductor: Uint8Array;
  /** For each row, the serial below which its certificates are revoked. */
  readonly #deadBefore: Float64Array;
  /** For each sector, its certificate's expiry in ms; 0 if it is revoked. */
  readonly #sectorEnds: readonly number[];

  constructor({ conductor, sectors, agents }: Identities, revoked: RevocationList) {
    this.#revoked = revoked;
    this.#conductor = conductor;
    this.#sectors = sectors;
    this.#agents = agents;
    this.#deadBefore = revokedByRow(revoked, agents.length);
    this.#sectorEnds = sectors.map((bytes) => {
      const certificate = certificateOf(bytes);
      return isRevoked(revoked, certificate) ? 0 : certificate.notAfterMs;
    });
  }

  /** Whether it was built from these objects. Identity comparison suffices: they are replaced, never mutated. */
  isOf({ sectors, agents }: Identities, revoked: RevocationList): boolean {
    return this.#sectors === sectors && this.#agents === agents && this.#revoked === revoked;
  }

  isSectorRevoked(sector: number): boolean {
    return this.#sectorEnds[sector] === 0;
  }

  /** An agent is also revoked if its sector is. */
  isRevoked(row: number): boolean {
    return (
      termsOf(this.#agents[row]).serial < this.#deadBefore[row] ||
      this.isSectorRevoked(this.#sectorOf(row))
    );
  }

  /** The revocation entries that still apply to a current certificate. The others were superseded by new keys. */
  holding(): readonly Revocation[] {
    const isDead = (bytes: Uint8Array, { before }: Revocation): boolean =>
      termsOf(bytes).serial < before;
    const perSector = this.#agents.length / this.#sectors.length;
    return this.#revoked.entries.filter((entry) => {
      const { from, to } = entry;
      const sectors = this.#sectors.slice(Math.ceil(from / perSector), Math.floor(to / perSector));
      return [...sectors, ...this.#agents.slice(from, to)].some((bytes) => isDead(bytes, entry));
    });
  }

  worthOf(row: number, nowMs: number): IdentityWorth {
    if (this.isRevoked(row)) return "revoked";
    const endMs = Math.min(
      termsOf(this.#agents[row]).notAfterMs,
      this.#sectorEnds[this.#sectorOf(row)],
    );
    if (nowMs >= endMs) return "expired";
    return nowMs >= endMs - RENEW_MS ? "due" : "valid";
  }

  /**
   * When the next renewal is due, ms since 1970: the earliest expiry among conductor, sectors and agents, minus a third
   * of a lifetime. Revoked identities are excluded, since only an operator's command renews them.
   */
  get nextRotationMs(): number {
    let endMs = termsOf(this.#conductor).notAfterMs;
    for (const sectorEndMs of this.#sectorEnds)
      if (sectorEndMs !== 0) endMs = Math.min(endMs, sectorEndMs);
    for (const [row, bytes] of this.#agents.entries())
      if (!this.isRevoked(row)) endMs = Math.min(endMs, termsOf(bytes).notAfterMs);
    return endMs - RENEW_MS;
  }

  #sectorOf(row: number): number {
    return Math.floor((row * this.#sectors.length) / this.#agents.length);
  }
}
