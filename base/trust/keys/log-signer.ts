/** The files of a data directory's log signer: a dedicated key whose sealed seed is stored next to the audit log. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../api/actor/errors.ts";
import { makeFile, replaceFile } from "../../platform/files/atomic-write.ts";
import { fingerprintOf, signerOf } from "../crypto/identity.ts";
import { PUBLIC_KEY_BYTES, type Signer } from "../crypto/signatures.ts";
import {
  AUDIT_ALONE,
  CONFLICTS_TOO,
  sealByPassphrase,
  signerSecret,
  type Unsealed,
  unsealFor,
} from "./directory-seal.ts";
import { type KeyEnvironment, newSealSecret, readKeys } from "./key-files.ts";
import { randomSecret, seal } from "./sealed-file.ts";

type SignerPaths = Readonly<Record<"folder" | "sealed" | "publicKey", string>>;

/** Where a data directory has its log signer. */
export function logSignerPaths(dataDir: string): SignerPaths {
  const folder = join(dataDir, "audit");
  return {
    folder,
    sealed: join(folder, "signer.sealed"),
    publicKey: join(folder, "signer.pub"),
  };
}

/** The log signer, and whether it has signed the conflict log. */
export interface OpenedSigner {
  readonly signer: Signer;
  /** Whether the conflict log must carry its signature. */
  readonly hasConflicts: boolean;
}

/** Opens a directory's log signer, creating it if missing. Throws MESH_KEYS_SEALED if it cannot be opened. */
export function logSigner(dataDir: string, env: KeyEnvironment): Signer {
  return openLogSigner(dataDir, env).signer;
}

/** Like {@link logSigner}, and also reports whether the conflict log must be signed. */
export function openLogSigner(dataDir: string, env: KeyEnvironment): OpenedSigner {
  makeLogSigner(dataDir, env);
  const paths = logSignerPaths(dataDir);
  const { plain, purpose } = openSeed(paths, env);
  const signer = signerOf(plain);
  // Restore the public key: an attacker with write access to the directory could have replaced it.
  if (logSignerName(dataDir) !== fingerprintOf(signer.publicKey))
    replaceFile(paths.publicKey, signer.publicKey);
  return { signer, hasConflicts: purpose === CONFLICTS_TOO };
}

/** Throws MESH_KEYS or MESH_KEYS_SEALED unless the directory's signer can be opened. Changes nothing. */
export function checkLogSigner(dataDir: string, env: KeyEnvironment): void {
  openSeed(logSignerPaths(dataDir), env);
}

/** Records that the conflict log must be signed by this directory's signer from now on. */
export function sealForConflicts(dataDir: string, env: KeyEnvironment): void {
  const paths = logSignerPaths(dataDir);
  const { plain, secret } = openSeed(paths, env);
  replaceFile(paths.sealed, seal(plain, secret, CONFLICTS_TOO));
}

function openSeed({ folder, sealed: path }: SignerPaths, env: KeyEnvironment): Unsealed {
  const sealed = readKeys(path);
  try {
    return unsealFor(sealed, signerSecret(folder, sealed, env), [CONFLICTS_TOO, AUDIT_ALONE]);
  } catch (error) {
    throw new MeshError(
      "MESH_KEYS_SEALED",
      `${path}: ${(error as Error).message}: set MESH_KEYS_PASSPHRASE or MESH_KEYS_FILE to the value used when the ` +
        "logs in this directory were created, or move them and audit/ away",
      { cause: error },
    );
  }
}

/**
 * Creates the signer if it is missing. Among concurrent callers one succeeds, and all use its signer. If a passphrase
 * has been set since, the signer and all other sealed files in the directory are resealed with it.
 */
export function makeLogSigner(dataDir: string, env: KeyEnvironment): void {
  const { folder, sealed } = logSignerPaths(dataDir);
  sealByPassphrase(dataDir, env);
  if (!existsSync(sealed))
    makeFile(sealed, seal(randomSecret(), newSealSecret(folder, env), AUDIT_ALONE));
}

/** The public key stored next to the signer; undefined if it is missing or has the wrong length. */
export function logSignerKey(dataDir: string): Uint8Array | undefined {
  const { publicKey } = logSignerPaths(dataDir);
  if (!existsSync(publicKey)) return undefined;
  const bytes = new Uint8Array(readFileSync(publicKey));
  return bytes.length === PUBLIC_KEY_BYTES ? bytes : undefined;
}

/** The fingerprint of {@link logSignerKey}. */
export function logSignerName(dataDir: string): string | undefined {
  const key = logSignerKey(dataDir);
  return key && fingerprintOf(key);
}
