/** Opens a data directory's sealed (encrypted) files, and migrates them from key files to a passphrase. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { replaceFile } from "../../platform/files/atomic-write.ts";
import { type KeyEnvironment, keyFileOf, openingSecret, readKeys } from "./key-files.ts";
import { isSealedByPassphrase, type SealSecret, seal, unseal } from "./sealed-file.ts";

/**
 * The purpose for which the log signer is sealed records whether the directory's conflict log must be signed. Changing
 * the purpose requires the seal's secret, so a log with its signatures stripped cannot pass as a never-signed log.
 */
export const AUDIT_ALONE = "audit.sealed";
export const CONFLICTS_TOO = "logs.sealed";

interface SealedFile {
  /** Relative to the data directory. */
  readonly path: readonly [folder: string, name: string];
  /** The directory that holds its key file by default. */
  readonly keys: "keys" | "audit";
  /** The purposes that it may be sealed for. */
  readonly purposes: readonly string[];
}

const ROOT: SealedFile = {
  path: ["keys", "root.sealed"],
  keys: "keys",
  purposes: ["root.sealed"],
};
const SEALED: readonly SealedFile[] = [
  ROOT,
  { path: ["keys", "issuers.sealed"], keys: "keys", purposes: ["issuers.sealed"] },
  { path: ["certs", "ca.key.sealed"], keys: "keys", purposes: ["ca.key.sealed"] },
  { path: ["audit", "signer.sealed"], keys: "audit", purposes: [CONFLICTS_TOO, AUDIT_ALONE] },
];

/** A sealed file's plaintext, the secret that opened it, and its purpose. */
export interface Unsealed {
  readonly plain: Uint8Array;
  readonly secret: SealSecret;
  readonly purpose: string;
}

/** Opens a file sealed for one of these purposes. Throws MESH_KEYS_SEALED with the reason if it cannot. */
export function unsealFor(
  sealed: Uint8Array,
  secret: SealSecret,
  [purpose, ...others]: readonly string[],
): Unsealed {
  try {
    return { plain: unseal(sealed, secret, purpose), secret, purpose };
  } catch (error) {
    if (others.length === 0) throw error;
    return unsealFor(sealed, secret, others);
  }
}

/** The secret that opens the log signer. A key file next to the signer takes precedence over MESH_KEYS_FILE. */
export function signerSecret(
  directory: string,
  sealed: Uint8Array,
  env: KeyEnvironment,
): SealSecret {
  const hasLocalKeyFile = existsSync(keyFileOf(directory, {}));
  return openingSecret(
    directory,
    sealed,
    hasLocalKeyFile ? { ...env, MESH_KEYS_FILE: undefined } : env,
  );
}

/**
 * If a passphrase is set, reseals with it everything that key files have sealed, then deletes the default key files so
 * that only the passphrase gives access. Changes nothing if any file opens with neither the passphrase nor its key
 * file.
 */
export function sealByPassphrase(dataDir: string, env: KeyEnvironment): void {
  const { MESH_KEYS_PASSPHRASE: passphrase } = env;
  if (!passphrase) return;
  const files = SEALED.map((file) => ({ ...file, at: join(dataDir, ...file.path) }))
    .filter(({ at }) => existsSync(at))
    .map((file) => ({ ...file, sealed: readKeys(file.at) }));
  if (files.every(({ sealed }) => isSealedByPassphrase(sealed))) return;
  let opened: readonly (Unsealed & { readonly at: string })[];
  try {
    opened = files.map(({ at, keys, sealed, purposes }) => {
      const secretOf = keys === "audit" ? signerSecret : openingSecret;
      return { at, ...unsealFor(sealed, secretOf(join(dataDir, keys), sealed, env), purposes) };
    });
  } catch {
    return;
  }
  const next = opened
    .filter(({ secret }) => "key" in secret)
    .map(({ at, plain, purpose }) => ({ at, sealed: seal(plain, { passphrase }, purpose) }));
  for (const { at, sealed } of next) replaceFile(at, sealed);
  // Delete last, since the key files are needed until here. Keep the root's if the sealed root is stored elsewhere.
  const hasRoot = existsSync(join(dataDir, ...ROOT.path));
  for (const directory of hasRoot ? ["keys", "audit"] : ["audit"])
    rmSync(keyFileOf(join(dataDir, directory), {}), { force: true });
}
