import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, scryptSync } from "node:crypto";
import { closeSync, fstatSync, openSync, readFileSync } from "node:fs";
import { MeshError } from "../../api/actor/errors.ts";
import { exposedMode, privateFileFix } from "../../platform/files/private-file.ts";

/**
 * Encryption of secrets at rest: AES-256-GCM with a key derived from a passphrase (scrypt) or a key file (HKDF).
 *
 *   byte 0       4         5        6      8      24      36
 *        ├ magic ┼ version ┼ secret ┼ zero ┼ salt ┼ nonce ┼ ciphertext … ┼ tag (16) ┤
 *          "M3KS"  u8        u8       2      16     12
 *
 * `secret` is 1 for a passphrase and 2 for a key file. The header and the purpose are authenticated, so one sealed file
 * cannot be substituted for another.
 */
const MAGIC = 0x4d334b53;
const VERSION = 1;
const HEAD_BYTES = 36;
const TAG_BYTES = 16;
const KEY_BYTES = 32;
/** scrypt (RFC 7914) parameters for a secret that is entered once: 64 MiB and about a tenth of a second. */
const SCRYPT = { N: 2 ** 16, r: 8, p: 1, maxmem: 256 * 1024 * 1024 } as const;
const MIN_PASSPHRASE = 8;

/** The secret that opens a sealed file. */
export type SealSecret =
  | { readonly passphrase: string }
  /** 32 bytes from a file that only its owner can read. */
  | { readonly key: Uint8Array };

/** Encrypts bytes and binds them to a purpose. */
export function seal(plain: Uint8Array, secret: SealSecret, purpose: string): Uint8Array {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(MAGIC, 0);
  head[4] = VERSION;
  head[5] = "passphrase" in secret ? 1 : 2;
  randomBytes(28).copy(head, 8);
  const cipher = createCipheriv(
    "aes-256-gcm",
    sealKeyOf(secret, head),
    head.subarray(24, HEAD_BYTES),
  );
  cipher.setAAD(Buffer.concat([head, Buffer.from(purpose)]));
  const sealed = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([head, sealed, cipher.getAuthTag()]);
}

/** True if a passphrase sealed it, false if a key file did. */
export function isSealedByPassphrase(sealed: Uint8Array): boolean {
  return sealed[5] === 1;
}

/** Derives a sealed file's key from a secret and the file's header, which holds the salt. */
export type MakeSealKey = (secret: SealSecret, head: Uint8Array) => Uint8Array;

/** Decrypts a file sealed for this purpose. Throws MESH_KEYS_SEALED with the reason if it cannot. */
export function unseal(
  sealed: Uint8Array,
  secret: SealSecret,
  purpose: string,
  keyOf: MakeSealKey = sealKeyOf,
): Uint8Array {
  const bytes = Buffer.from(sealed);
  if (bytes.length < HEAD_BYTES + TAG_BYTES || bytes.readUInt32BE(0) !== MAGIC)
    throw sealedError(`${purpose}: expected a sealed file, got a different format`);
  if (bytes[4] !== VERSION)
    throw sealedError(`${purpose}: expected version ${VERSION}, got ${bytes[4]}`);
  const by = "passphrase" in secret ? 1 : 2;
  if (bytes[5] !== by) {
    const [expected, got] =
      by === 1 ? ["its key file", "a passphrase"] : ["its passphrase", "a key file"];
    throw sealedError(`${purpose}: expected ${expected}, got ${got}`);
  }
  const head = bytes.subarray(0, HEAD_BYTES);
  const decipher = createDecipheriv("aes-256-gcm", keyOf(secret, head), head.subarray(24), {
    authTagLength: TAG_BYTES,
  });
  decipher.setAAD(Buffer.concat([head, Buffer.from(purpose)]));
  decipher.setAuthTag(bytes.subarray(bytes.length - TAG_BYTES));
  try {
    const plain = decipher.update(bytes.subarray(HEAD_BYTES, bytes.length - TAG_BYTES));
    return new Uint8Array(Buffer.concat([plain, decipher.final()]));
  } catch {
    throw sealedError(
      `${purpose}: cannot be opened: another passphrase or key file sealed it, or its bytes were changed`,
    );
  }
}

/** Derives a sealed file's key. With a passphrase this takes a tenth of a second. */
export const sealKeyOf: MakeSealKey = (secret, head) => {
  const salt = saltOf(head);
  if ("passphrase" in secret) {
    const { passphrase } = secret;
    if (passphrase.length < MIN_PASSPHRASE)
      throw sealedError(
        `passphrase: expected at least ${MIN_PASSPHRASE} characters, got ${passphrase.length}`,
      );
    return scryptSync(passphrase.normalize("NFC"), salt, KEY_BYTES, SCRYPT);
  }
  return new Uint8Array(hkdfSync("sha256", secret.key, salt, "mesh30k/seal/1", KEY_BYTES));
};

/** The salt in a sealed file's header, which is unique to that file. */
export function saltOf(head: Uint8Array): Uint8Array {
  return head.subarray(8, 24);
}

/** 32 cryptographically random bytes, for a seed or a key file. */
export function randomSecret(): Uint8Array {
  return new Uint8Array(randomBytes(KEY_BYTES));
}

/** Reads a key file. Throws MESH_KEYS_SEALED unless it is private to its owner and holds 32 bytes. */
export function readKeyFile(path: string): Uint8Array {
  const key = readOwnFile(path);
  if (key.length === KEY_BYTES) return key;
  throw sealedError(`${path}: expected 32 bytes, got ${key.length}`);
}

/** Reads a secret file. Throws MESH_KEYS_SEALED if it is missing, open to other users, or of another user than root. */
export function readOwnFile(path: string): Uint8Array {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    const why = (error as NodeJS.ErrnoException).code === "ENOENT" ? "none" : String(error);
    throw sealedError(`${path}: expected a key file, got ${why}`);
  }
  try {
    const mode = exposedMode(file, path);
    if (mode !== undefined) {
      const written = mode.toString(8).padStart(4, "0");
      throw sealedError(
        `${path}: expected mode 0600 or less, got ${written}: others can read it (${privateFileFix(path)})`,
      );
    }
    const { uid } = fstatSync(file);
    const own = process.getuid?.();
    if (own !== undefined && own !== 0 && uid !== own && uid !== 0)
      throw sealedError(`${path}: expected a file of user ${own}, got ${uid}'s`);
    return new Uint8Array(readFileSync(file));
  } finally {
    closeSync(file);
  }
}

function sealedError(message: string): MeshError {
  return new MeshError("MESH_KEYS_SEALED", message);
}
