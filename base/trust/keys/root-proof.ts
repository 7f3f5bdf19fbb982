import { attempt } from "../../coordination/primitives/values.ts";
import { signerOf } from "../crypto/identity.ts";
import { certificateOf, readIdentities } from "./identity-file.ts";
import { keyPaths, readKeys } from "./key-files.ts";
import { ROOT } from "./key-store.ts";
import { isSealedByPassphrase, readOwnFile, unseal } from "./sealed-file.ts";

/**
 * Whether `shown` proves possession of a data directory's root key. It must be the passphrase (as a line of text) or
 * the key file that opens the sealed seed, and the seed must match the mesh's root certificate. Throws MESH_KEYS if the
 * sealed seed is stored elsewhere.
 */
function opensRoot(dataDir: string, shown: Uint8Array): boolean {
  const paths = keyPaths(dataDir);
  const sealed = readKeys(paths.root);
  const secret = isSealedByPassphrase(sealed)
    ? {
        passphrase: Buffer.from(shown)
          .toString("utf8")
          .replace(/\r?\n$/, ""),
      }
    : { key: shown };
  const seed = attempt(() => unseal(sealed, secret, ROOT));
  if (seed === undefined) return false;
  // An attacker with write access to the directory could have substituted a different sealed root.
  const { root } = readIdentities(readKeys(paths.identities), paths.identities);
  const { publicKey } = signerOf(seed);
  return Buffer.compare(publicKey, certificateOf(root).publicKey) === 0;
}

/** Why a file does not prove possession of the root key; undefined if it does. */
export function rootSecretFault(dataDir: string, path: string): string | undefined {
  const shown = attempt(() => readOwnFile(path));
  // Omit the path: the user may have passed the passphrase itself, and this message is logged.
  if (shown === undefined) return "expected the path of a file that only you can read (mode 0600)";
  if (opensRoot(dataDir, shown)) return undefined;
  return "expected the passphrase or the key file that opens keys/root.sealed, got one that does not";
}
