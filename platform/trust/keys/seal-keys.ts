import { type MakeSealKey, type SealSecret, saltOf, sealKeyOf, unseal } from "./sealed-file.ts";

interface Kept {
  readonly salt: Uint8Array;
  readonly passphrase: string;
  readonly key: Uint8Array;
}

/**
 * Caches the keys derived from a passphrase, one per sealed file, because deriving one blocks the thread for a tenth of
 * a second. A key is kept until its file is resealed, and is useless once the file has been moved away.
 */
export class SealKeys {
  readonly #make: MakeSealKey;
  /** By purpose. */
  readonly #kept = new Map<string, Kept>();

  constructor(make: MakeSealKey = sealKeyOf) {
    this.#make = make;
  }

  /** Like {@link unseal}, with the cached key. */
  unseal(sealed: Uint8Array, secret: SealSecret, purpose: string): Uint8Array {
    return unseal(sealed, secret, purpose, (_, head) => this.#keyOf(purpose, secret, head));
  }

  #keyOf(purpose: string, secret: SealSecret, head: Uint8Array): Uint8Array {
    if ("key" in secret) return this.#make(secret, head);
    const { passphrase } = secret;
    const salt = saltOf(head);
    const kept = this.#kept.get(purpose);
    if (kept?.passphrase === passphrase && Buffer.compare(kept.salt, salt) === 0) return kept.key;
    const key = this.#make(secret, head);
    this.#kept.set(purpose, { salt, passphrase, key });
    return key;
  }
}
