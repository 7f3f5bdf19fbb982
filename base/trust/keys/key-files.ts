import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../api/actor/errors.ts";
import { makeFile } from "../../platform/files/atomic-write.ts";
import { isSealedByPassphrase, randomSecret, readKeyFile, type SealSecret } from "./sealed-file.ts";

/** The paths of a key store's files in a data directory. */
export interface KeyPaths {
  readonly folder: string;
  /** The root's seed, sealed. Needed to issue sector keys and to revoke; it may be stored offline otherwise. */
  readonly root: string;
  /** The issuers' seeds, sealed. */
  readonly issuers: string;
  /** All certificates; public. */
  readonly identities: string;
  /** The revocation list; public and signed. */
  readonly revoked: string;
  /** Key revocations and renewals, including those of other nodes; public and signed. */
  readonly orders: string;
  /** Held while identities are issued, which can take seconds. */
  readonly lock: string;
  /** Held while the revocation list is written. */
  readonly revokedLock: string;
  /** Held while the `orders` file is updated. */
  readonly ordersLock: string;
  /** See `token-floor.ts`. */
  readonly tokenFloor: string;
}

/** The environment variables that supply the sealing secret. */
export type KeyEnvironment = Readonly<Record<string, string | undefined>>;

/** The paths of the key store in `dataDir`. */
export function keyPaths(dataDir: string): KeyPaths {
  const folder = join(dataDir, "keys");
  const named = (name: string): string => join(folder, name);
  return {
    folder,
    root: named("root.sealed"),
    issuers: named("issuers.sealed"),
    identities: named("identities"),
    revoked: named("revoked"),
    lock: named("lock"),
    revokedLock: named("revoked.lock"),
    orders: named("orders"),
    ordersLock: named("orders.lock"),
    tokenFloor: named("token-floor"),
  };
}

/** True if a data directory has a key store. */
export function hasKeys(dataDir: string): boolean {
  return existsSync(keyPaths(dataDir).identities);
}

/** A string that changes whenever identities or revocations do. The files are replaced, never modified in place. */
export function keysVersion(dataDir: string): string {
  const { identities, revoked, orders } = keyPaths(dataDir);
  const versionOf = (path: string): string => {
    const file = statSync(path, { throwIfNoEntry: false });
    return file === undefined ? "none" : `${file.ino} ${file.mtimeMs}`;
  };
  return [identities, revoked, orders].map(versionOf).join(", ");
}

/** The key file's path: MESH_KEYS_FILE, or by default next to the files that it seals. */
export function keyFileOf(folder: string, env: KeyEnvironment): string {
  return env.MESH_KEYS_FILE || join(folder, "seal.key");
}

/** The secret that opens a sealed file: MESH_KEYS_PASSPHRASE or the key file, whichever sealed it. */
export function openingSecret(folder: string, sealed: Uint8Array, env: KeyEnvironment): SealSecret {
  if (!isSealedByPassphrase(sealed)) return { key: readKeyFile(keyFileOf(folder, env)) };
  const { MESH_KEYS_PASSPHRASE: passphrase } = env;
  if (passphrase) return { passphrase };
  throw new MeshError(
    "MESH_KEYS_SEALED",
    `MESH_KEYS_PASSPHRASE: expected the passphrase that seals ${folder}, got none`,
  );
}

/** The secret that seals a new store: the passphrase if set, otherwise the key file, which is created if missing. */
export function newSealSecret(folder: string, env: KeyEnvironment): SealSecret {
  const { MESH_KEYS_PASSPHRASE: passphrase } = env;
  if (passphrase) return { passphrase };
  const path = keyFileOf(folder, env);
  if (!existsSync(path)) makeFile(path, randomSecret());
  return { key: readKeyFile(path) };
}

/** Reads a key store file. Throws MESH_KEYS with the path if it is missing. */
export function readKeys(path: string): Uint8Array {
  try {
    return new Uint8Array(readFileSync(path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    throw new MeshError("MESH_KEYS", `${path}: no such file: run keys init, or put it back`);
  }
}
