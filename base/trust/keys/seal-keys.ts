import { type MakeSealKey, type SealSecret, saltOf, sealKeyOf, unseal } from "./sealed-file.ts";

/** Like {@link unseal}. */
export type Unseal = (sealed: Uint8Array, secret: SealSecret, purpose: string) => Uint8Array;

/**
 * Caches the keys derived from a passphrase, one per sealed file, because deriving one blocks the thread for a tenth of
 * a second. A key is kept until its file is resealed, and is useless once the file has been moved away.
 */
export function cachingUnseal(make: MakeSealKey = sealKeyOf): Unseal {
  const byPurpose = new Map<string, { salt: Uint8Array; passphrase: string; key: Uint8Array }>();

  function keyOf(purpose: string, secret: SealSecret, head: Uint8Array): Uint8Array {
    if ("key" in secret) return make(secret, head);
    const { passphrase } = secret;
    const salt = saltOf(head);
    const kept = byPurpose.get(purpose);
    if (kept?.passphrase === passphrase && Buffer.compare(kept.salt, salt) === 0) return kept.key;
    const key = make(secret, head);
    byPurpose.set(purpose, { salt, passphrase, key });
    return key;
  }

  return (sealed, secret, purpose) =>
    unseal(sealed, secret, purpose, (_, head) => keyOf(purpose, secret, head));
}
