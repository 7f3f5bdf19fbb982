/** Loads the HTTP server's certificate and key, and reloads them after a renewal. */

import { closeSync, openSync, readFileSync, statSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { exposedMode, privateFileFix } from "../../base/platform/files/private-file.ts";
import { ConfigError, errorMessageOf } from "../terminal/exit.ts";

/** Interval between checks for renewed files, ms. */
const RENEWAL_LOOK_MS = 60_000;

/** A certificate chain and its private key. */
export interface TlsFiles {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** Rereads both files. Returns undefined if neither has changed, or if they do not match yet. */
  renewed(): { readonly cert: Buffer; readonly key: Buffer } | undefined;
}

/** Only TLS 1.3 is accepted. */
export const TLS_VERSIONS = { minVersion: "TLSv1.3", maxVersion: "TLSv1.3" } as const;

/** For devices and clients, because many microcontrollers and senders of webhooks have only TLS 1.2. Never for the console. */
export const DEVICE_TLS_VERSIONS = { minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;

/** Reads both files; ConfigError names the one that is wrong. */
export function readTls(certPath: string, keyPath: string): TlsFiles {
  const read = (): { cert: Buffer; key: Buffer } => {
    const pair = { cert: readFileSync(certPath), key: readFileSync(keyPath) };
    createSecureContext({ ...pair, ...TLS_VERSIONS });
    return pair;
  };
  let first: { cert: Buffer; key: Buffer };
  let seen: string;
  try {
    refuseOpenKey(keyPath);
    seen = stateOf(certPath, keyPath);
    first = read();
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    throw new ConfigError([
      `tls-cert, tls-key: expected a certificate chain and its private key as PEM in ${certPath} and ${keyPath}: ` +
        errorMessageOf(error),
    ]);
  }
  return {
    ...first,
    // If one file is not written yet or is unreadable, keep using the old pair.
    renewed: () =>
      attempt(() => {
        const state = stateOf(certPath, keyPath);
        if (state === seen) return undefined;
        const next = read();
        seen = state;
        return next;
      }),
  };
}

/** Polls for a renewed certificate until the timer is cleared. Open connections keep the old one. */
export function watchRenewals(
  tls: TlsFiles,
  onRenewed: (next: Pick<TlsFiles, "cert" | "key">) => void,
): NodeJS.Timeout {
  return setInterval(() => {
    const next = tls.renewed();
    if (next !== undefined) onRenewed(next);
  }, RENEWAL_LOOK_MS).unref();
}

function refuseOpenKey(path: string): void {
  const file = openSync(path, "r");
  try {
    const mode = exposedMode(file, path);
    if (mode === undefined) return;
    throw new ConfigError([
      "tls-key: expected a file that only its owner can read, got mode " +
        `${mode.toString(8)} (${privateFileFix(path)})`,
    ]);
  } finally {
    closeSync(file);
  }
}

function stateOf(...paths: readonly string[]): string {
  const states = paths.map((path) => {
    const { mtimeMs, size, ino } = statSync(path, { throwIfNoEntry: false }) ?? {};
    return `${mtimeMs} ${size} ${ino}`;
  });
  return states.join(" ");
}
