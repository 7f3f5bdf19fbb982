/**
 * Break-glass login: without an authenticator, a passphrase and a TOTP code open a session that can only read and
 * freeze. The TOTP secret (RFC 6238) is encrypted under the passphrase with scrypt and AES-256-GCM, so what is stored
 * reveals neither.
 */
import { createCipheriv, createDecipheriv, randomBytes, scrypt } from "node:crypto";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { ConsoleError, codeOf } from "../terminal/exit.ts";
import type { CredentialStore } from "./credential-store.ts";
import type { SealedSecret } from "./credentials.ts";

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
  readonly #store: CredentialStore;
  /** The last code that was accepted while the shared store was unreachable. */
  #unsaved: SealedSecret | undefined;
  #busy = false;

  constructor(store: CredentialStore) {
    this.#store = store;
  }

  get isSet(): boolean {
    return Boolean(this.#store.current.breakGlass);
  }

  /** Generates a passphrase and a TOTP secret, invalidating the previous ones. */
  async set(label: string): Promise<BreakGlassSecrets> {
    const passphrase = wordsOf(randomBytes(PASSPHRASE_BYTES));
    const secret = randomBytes(SECRET_BYTES);
    const [salt, nonce] = [randomBytes(SALT_BYTES), randomBytes(NONCE_BYTES)];
    const cipher = createCipheriv("aes-256-gcm", await keyOf(passphrase, salt), nonce);
    const sealed = Buffer.concat([cipher.update(secret), cipher.final(), cipher.getAuthTag()]);
    const breakGlass = {
      salt: salt.toString("base64"),
      nonce: nonce.toString("base64"),
      sealed: sealed.toString("base64"),
      lastStep: 0,
    };
    await this.#store.change((credentials) => ({ ...credentials, breakGlass }));
    return { passphrase, uri: (await totpOf(secret, label)).toString() };
  }

  /** Deletes the credentials. */
  clear(): Promise<void> {
    return this.#store.change((credentials) => ({ ...credentials, breakGlass: null }));
  }

  /** Checks passphrase and code; undefined if both are right. A code works once. `nowMs` is wall-clock time. */
  async check(
    passphrase: string,
    code: string,
    nowMs: number,
  ): Promise<BreakGlassFault | undefined> {
    const kept = this.#store.current.breakGlass;
    if (!kept) throw new ConsoleError("CONSOLE_BREAK_GLASS", "break-glass: it is not set up");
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
      const lastStep = Math.floor(nowMs / 1_000 / PERIOD_S) + delta;
      return await this.#useCode({ ...kept, lastStep });
    } finally {
      this.#busy = false;
    }
  }

  /** Stores the time step of a valid code, so that a replay fails after a restart and on other nodes too. */
  async #useCode(used: SealedSecret): Promise<BreakGlassFault | undefined> {
    if (this.#unsaved?.sealed === used.sealed && used.lastStep <= this.#unsaved.lastStep)
      return "replayed";
    let fault: BreakGlassFault | undefined;
    try {
      await this.#store.change((credentials) => {
        const { breakGlass } = credentials;
        // The credentials may have been replaced or cleared during the check.
        if (breakGlass?.sealed !== used.sealed) fault = "passphrase";
        else if (used.lastStep <= breakGlass.lastStep) fault = "replayed";
        return fault === undefined ? { ...credentials, breakGlass: used } : undefined;
      });
    } catch (error) {
      // Break-glass is for emergencies, such as this outage.
      if (codeOf(error) !== "MESH_NODES_APART") throw error;
      this.#unsaved = used;
    }
    return fault;
  }
}

/** Loads the TOTP library on first use. */
async function totpOf(secret: Uint8Array, label: string): Promise<import("otpauth").TOTP> {
  const { Secret, TOTP } = await import("otpauth");
  const key = new Secret({ buffer: new Uint8Array(secret).buffer });
  return new TOTP({ issuer: "mesh-30k", label, secret: key, digits: DIGITS, period: PERIOD_S });
}

async function opened(kept: SealedSecret, passphrase: string): Promise<Uint8Array | undefined> {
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
