/**
 * Break-glass login: without an authenticator, a passphrase and a TOTP code open a session that can only read and
 * freeze. The TOTP secret (RFC 6238) is encrypted under the passphrase with scrypt and AES-256-GCM, so the file alone
 * reveals neither.
 *
 *   operators/break-glass.json   { salt, nonce, encrypted secret + tag, time step of the last accepted code }
 */
import { createCipheriv, createDecipheriv, randomBytes, scrypt } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { attempt } from "../../coordination/primitives/values.ts";
import { replaceFile } from "../../platform/files/atomic-write.ts";
import { ConsoleError } from "../terminal/exit.ts";

/** A code is valid for its own 30 s step and one step on either side, to allow for clock skew. */
export const PERIOD_S = 30;
/** Number of time steps accepted on either side of the current one. */
export const WINDOW = 1;
const DIGITS = 6;
const SECRET_BYTES = 20;
const SALT_BYTES = 16;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const KEY_BYTES = 32;
/** RFC 7914: 64 MiB and about a tenth of a second, on a thread of Node's pool. */
const SCRYPT = { N: 2 ** 16, r: 8, p: 1, maxmem: 256 * 1_048_576 } as const;
/** Size of the generated passphrase: 120 bits, too many to brute-force. */
const PASSPHRASE_BYTES = 15;
const MAX_PASSPHRASE = 256;

interface Kept {
  readonly salt: string;
  readonly nonce: string;
  readonly sealed: string;
  /** Time step (30 s units since 1970) of the last accepted code. Codes up to that step are rejected as replays. */
  readonly lastStep: number;
}

/** The secrets shown once at setup. */
export interface BreakGlassSecrets {
  readonly passphrase: string;
  /** `otpauth://…`, for an authenticator app. */
  readonly uri: string;
}

/** Why a break-glass login failed. */
export type BreakGlassFault = "passphrase" | "code" | "replayed";

/** The break-glass credentials of one mesh. */
export class BreakGlass {
  readonly #path: string | undefined;
  #kept: Kept | undefined;
  #busy = false;

  constructor(dataDir: string | undefined) {
    this.#path = dataDir === undefined ? undefined : join(dataDir, "operators", "break-glass.json");
    if (this.#path !== undefined && existsSync(this.#path)) this.#kept = readFrom(this.#path);
  }

  get isSet(): boolean {
    return this.#kept !== undefined;
  }

  /** Generates a passphrase and a TOTP secret, invalidating the previous ones. */
  async set(label: string): Promise<BreakGlassSecrets> {
    const passphrase = wordsOf(randomBytes(PASSPHRASE_BYTES));
    const secret = randomBytes(SECRET_BYTES);
    const [salt, nonce] = [randomBytes(SALT_BYTES), randomBytes(NONCE_BYTES)];
    const cipher = createCipheriv("aes-256-gcm", await keyOf(passphrase, salt), nonce);
    const sealed = Buffer.concat([cipher.update(secret), cipher.final(), cipher.getAuthTag()]);
    this.#keep({
      salt: salt.toString("base64"),
      nonce: nonce.toString("base64"),
      sealed: sealed.toString("base64"),
      lastStep: 0,
    });
    return { passphrase, uri: (await totpOf(secret, label)).toString() };
  }

  /** Deletes the credentials. */
  clear(): void {
    this.#kept = undefined;
    if (this.#path !== undefined) rmSync(this.#path, { force: true });
  }

  /** Checks passphrase and code; undefined if both are right. A code works once. `nowMs` is wall-clock time. */
  async check(
    passphrase: string,
    code: string,
    nowMs: number,
  ): Promise<BreakGlassFault | undefined> {
    const kept = this.#kept;
    if (kept === undefined)
      throw new ConsoleError("CONSOLE_BREAK_GLASS", "break-glass: it is not set up");
    if (this.#busy)
      throw new ConsoleError("CONSOLE_BUSY", "break-glass: another attempt is being checked");
    this.#busy = true;
    try {
      if (passphrase.length > MAX_PASSPHRASE) return "passphrase";
      const secret = await opened(kept, passphrase);
      if (secret === undefined) return "passphrase";
      if (!/^\d{6}$/.test(code)) return "code";
      const delta = (await totpOf(secret, "")).validate({
        token: code,
        timestamp: nowMs,
        window: WINDOW,
      });
      if (delta === null) return "code";
      // The credentials were replaced or cleared during the check. Saving `kept` would restore the old ones.
      if (this.#kept !== kept) return "passphrase";
      const step = Math.floor(nowMs / 1_000 / PERIOD_S) + delta;
      // `lastStep` is persisted, so replays fail across restarts too.
      if (step <= kept.lastStep) return "replayed";
      this.#keep({ ...kept, lastStep: step });
      return undefined;
    } finally {
      this.#busy = false;
    }
  }

  #keep(kept: Kept): void {
    if (this.#path !== undefined)
      replaceFile(this.#path, Buffer.from(`${JSON.stringify({ version: 1, ...kept })}\n`));
    this.#kept = kept;
  }
}

/** Loads the TOTP library on first use. */
async function totpOf(secret: Uint8Array, label: string): Promise<import("otpauth").TOTP> {
  const { Secret, TOTP } = await import("otpauth");
  const key = new Secret({ buffer: new Uint8Array(secret).buffer });
  return new TOTP({ issuer: "mesh-30k", label, secret: key, digits: DIGITS, period: PERIOD_S });
}

async function opened(kept: Kept, passphrase: string): Promise<Uint8Array | undefined> {
  const [salt, nonce, sealed] = [kept.salt, kept.nonce, kept.sealed].map((each) =>
    Buffer.from(each, "base64"),
  );
  const key = await keyOf(passphrase, salt);
  return attempt(() => {
    const decipher = createDecipheriv("aes-256-gcm", key, nonce, { authTagLength: TAG_BYTES });
    decipher.setAuthTag(sealed.subarray(sealed.length - TAG_BYTES));
    const plain = decipher.update(sealed.subarray(0, sealed.length - TAG_BYTES));
    return Buffer.concat([plain, decipher.final()]);
  });
}

function keyOf(passphrase: string, salt: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(passphrase.normalize("NFC"), salt, KEY_BYTES, SCRYPT, (error, key) =>
      error === null ? resolve(key) : reject(error),
    );
  });
}

/** Encodes bytes in groups of unambiguous letters and digits; 24 characters hold 120 bits. */
function wordsOf(bytes: Uint8Array): string {
  const letters = "abcdefghjkmnpqrstuvwxyz023456789";
  let bits = 0n;
  for (const byte of bytes) bits = (bits << 8n) | BigInt(byte);
  let written = "";
  for (let i = 0; i < (bytes.length * 8) / 5; i++)
    written += letters[Number((bits >> BigInt(5 * i)) & 31n)];
  return (written.match(/.{1,6}/g) ?? []).join("-");
}

function readFrom(path: string): Kept {
  const document = attempt(() => JSON.parse(readFileSync(path, "utf8")));
  const { salt, nonce, sealed, lastStep } = document ?? {};
  const isWhole = [salt, nonce, sealed].every((each) => typeof each === "string");
  if (isWhole && Number.isSafeInteger(lastStep)) return { salt, nonce, sealed, lastStep };
  throw new ConsoleError(
    "CONSOLE_BREAK_GLASS",
    `${path}: expected a file written by operators break-glass`,
  );
}
