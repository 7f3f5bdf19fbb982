import { signerOf } from "../crypto/identity.ts";
import { nativeSignatures } from "../crypto/native-signatures.ts";
import { certificateOf, readIdentities } from "./identity-file.ts";
import { keyPaths, readKeys } from "./key-files.ts";
import { ROOT } from "./key-store.ts";
import { isSealedByPassphrase, unseal } from "./sealed-file.ts";

/**
 * Whether `shown` proves possession of a data directory's root key. It must be the passphrase (as a line of text) or
 * the key file that opens the sealed seed, and the seed must match the mesh's root certificate. Throws MESH_KEYS if the
 * sealed seed is stored elsewhere.
 */
export function opensRoot(dataDir: string, shown: Uint8Array): boolean {
  const paths = keyPaths(dataDir);
  const sealed = readKeys(paths.root);
  const secret = isSealedByPassphrase(sealed)
    ? {
        passphrase: Buffer.from(shown)
          .toString("utf8")
          .replace(/\r?\n$/, ""),
      }
    : { key: shown };
  let seed: Uint8Array;
  try {
    seed = unseal(sealed, secret, ROOT);
  } catch {
    return false;
  }
  // An attacker with write access to the directory could have substituted a different sealed root.
  const { root } = readIdentities(readKeys(paths.identities), paths.identities);
  const { publicKey } = signerOf(nativeSignatures, seed);
  return Buffer.compare(publicKey, certificateOf(root).publicKey) === 0;
}
