import { ChainCheck, type ChainHead, EMPTY_CHAIN } from "../../coordination/conflicts/log-chain.ts";
import { headSigner } from "../crypto/signed-head.ts";
import type { Anchored } from "./chain-anchor.ts";

/** What a log is verified against. */
export interface ExpectedLog {
  /** The head in the anchor file; undefined if there is no signed one. */
  readonly anchor?: Anchored | undefined;
  /** Fingerprints of the accepted signing keys; undefined accepts any. */
  readonly signers?: readonly string[] | undefined;
  /** A head that was recorded earlier. */
  readonly head?: ChainHead | undefined;
}

/**
 * Verifies a log in which the last entry of each append is signed. Any change, addition or truncation by someone other
 * than the signer is detected by the hash chain, the last signature or the anchor.
 */
export class SignedCheck {
  readonly #log: string;
  readonly #expected: ExpectedLog;
  readonly #chain: ChainCheck;
  #signature: unknown;
  #fault: string | undefined;

  /** `log` is the log's name, which its signatures cover. */
  constructor(log: string, expected: ExpectedLog) {
    this.#log = log;
    this.#expected = expected;
    this.#chain = new ChainCheck(expected.anchor);
  }

  /** Checks the next entry, with its signature if it has one. Returns false if the log was altered. */
  add(number: number, text: string, hash: string, signature: unknown): boolean {
    if (!this.#chain.add(number, text, hash)) return false;
    this.#signature = signature;
    const { head } = this.#expected;
    if (number !== head?.count || hash === head.hash) return true;
    this.#fault = `entry ${number}: does not match the noted hash`;
    return false;
  }

  get head(): ChainHead {
    return this.#chain.head;
  }

  /** Fingerprint of the key that signed the log's head. */
  get signer(): string | undefined {
    const { anchor } = this.#expected;
    if (anchor !== undefined && anchor.count === this.head.count) return anchor.signer;
    return headSigner(this.#log, this.head, this.#signature);
  }

  /** The fault found; undefined if the log is intact. */
  end(): string | undefined {
    const { anchor, signers, head } = this.#expected;
    const { count } = this.head;
    this.#fault ??= this.#chain.end();
    if (this.#fault !== undefined) return this.#fault;
    if (head !== undefined && count < head.count)
      return `entry ${count + 1}: truncated; the noted head is entry ${head.count}`;
    if (count === EMPTY_CHAIN.count) return undefined;
    const { signer } = this;
    if (signer === undefined)
      return (
        `entry ${count}: the last entry is not signed; an unsigned log is adopted by ` +
        "the first mesh that starts on it"
      );
    const other = [signer, anchor?.signer].find(
      (each) => each && signers?.includes(each) === false,
    );
    return other && `signer: expected ${signers?.join(" or ")}, got ${other}`;
  }
}
