import { createHash } from "node:crypto";
import { closeSync, constants, fdatasyncSync, openSync, writeSync } from "node:fs";
import { type ChainHead, EMPTY_CHAIN } from "../../coordination/conflicts/log-chain.ts";
import { readIfPresent } from "../../platform/files/atomic-write.ts";
import type { Signer } from "../crypto/signatures.ts";
import { HEAD_SIGNATURE_LENGTH, headSigner, signHead } from "../crypto/signed-head.ts";

/**
 * The anchor is a small signed file next to a log, which records the log's length at its last write. It has two
 * fixed-size slots that are written alternately, so a torn write leaves the other one readable. Each is 276 bytes:
 * `count(16) space hash(64) space signature(193) newline`.
 *
 * The anchor exists before the first entry. An attacker with write access can only restore an older log together with
 * its older anchor. Only a copy of the head kept elsewhere detects that.
 */
const PLACE_BYTES = 16 + 1 + 64 + 1 + HEAD_SIGNATURE_LENGTH + 1;

/** A chain head and its signer. */
export interface Anchored extends ChainHead {
  /** Fingerprint of the key. */
  readonly signer: string;
}

/** The anchor file, open for writing. */
export class ChainAnchor {
  readonly #file: number;
  readonly #log: string;
  readonly #signer: Signer;
  #turn: number;

  /** `log` is the log's name, which the signature covers. */
  constructor(path: string, log: string, signer: Signer) {
    this.#log = log;
    this.#signer = signer;
    const [first, second] = placesOf(readIfPresent(path, "latin1") ?? "", log);
    this.#file = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
    // The next write overwrites the older slot, or an unreadable one.
    this.#turn = (first?.count ?? -1) > (second?.count ?? -1) ? 1 : 0;
    if (first === undefined && second === undefined) this.write(EMPTY_CHAIN);
  }

  /** Writes the head and waits until it is on disk. */
  write(head: ChainHead): void {
    const signature = signHead(this.#signer, signedName(this.#log), head);
    const place = `${String(head.count).padStart(16, "0")} ${head.hash} ${signature}\n`;
    writeSync(this.#file, place, this.#turn * PLACE_BYTES);
    fdatasyncSync(this.#file);
    this.#turn = 1 - this.#turn;
  }

  close(): void {
    closeSync(this.#file);
  }
}

/** The last anchored head; undefined if the file is missing or has no validly signed head. */
export function readAnchor(path: string, log: string): Anchored | undefined {
  const [first, second] = placesOf(readIfPresent(path, "latin1") ?? "", log);
  return (second?.count ?? -1) > (first?.count ?? -1) ? second : first;
}

/** Reads an anchor in the older, unsigned format, which has a checksum in place of the signature. */
export function readUnsignedAnchor(path: string): ChainHead | undefined {
  let last: ChainHead | undefined;
  for (const line of (readIfPresent(path, "latin1") ?? "").split("\n")) {
    const [, text, count, hash, sum] =
      /^((\d{16}) ([0-9a-f]{64})) ([0-9a-f]{16})$/.exec(line) ?? [];
    if (text === undefined || !createHash("sha256").update(text).digest("hex").startsWith(sum))
      continue;
    if (last === undefined || Number(count) > last.count) last = { count: Number(count), hash };
  }
  return last;
}

/** Differs from the log's own name, so that a signature inside a truncated log cannot be reused for the anchor. */
function signedName(log: string): string {
  return `anchor/${log}`;
}

function placesOf(text: string, log: string): readonly (Anchored | undefined)[] {
  return [text.slice(0, PLACE_BYTES), text.slice(PLACE_BYTES, 2 * PLACE_BYTES)].map((place) => {
    const match = /^(\d{16}) ([0-9a-f]{64}) ([0-9a-f:]{193})\n$/.exec(place);
    if (match === null) return undefined;
    const head = { count: Number(match[1]), hash: match[2] };
    const signer = headSigner(signedName(log), head, match[3]);
    return signer === undefined ? undefined : { ...head, signer };
  });
}
