/** Challenges and invitations: random tokens that are single-use, single-purpose and short-lived. */
import { randomBytes } from "node:crypto";

/** Maximum outstanding tokens. The oldest is evicted first. */
const MAX_OPEN = 1_024;
/** Maximum per requester, so that one requester cannot evict the tokens of others. */
const MAX_OF_ONE = 16;

/** Outstanding tokens of one kind. Time is passed in, as ms of any monotonic clock. */
export class Challenges<T> {
  readonly #goodMs: number;
  /** By token, oldest first. */
  readonly #open = new Map<string, { what: T; untilMs: number; by: string }>();

  /** `goodMs` is the lifetime of a token. */
  constructor(goodMs: number) {
    this.#goodMs = goodMs;
  }

  /** Issues a token of 256 random bits (base64url) for `what`. `by` identifies the requester. */
  issue(what: T, by: string, nowMs: number): string {
    const own = [...this.#open].filter(([, open]) => open.by === by).map(([word]) => word);
    const oldest = own.length >= MAX_OF_ONE ? own[0] : this.#open.keys().next().value;
    if (own.length >= MAX_OF_ONE || this.#open.size >= MAX_OPEN) this.#open.delete(oldest ?? "");
    const word = randomBytes(32).toString("base64url");
    this.#open.set(word, { what, by, untilMs: nowMs + this.#goodMs });
    return word;
  }

  /** Consumes a token. Returns undefined if it is unknown, used or expired. */
  take(word: string, nowMs: number): T | undefined {
    const what = this.peek(word, nowMs);
    this.#open.delete(word);
    return what;
  }

  /** Revokes all tokens of a requester. Returns false if none was still valid. */
  revoke(by: string, nowMs: number): boolean {
    const own = [...this.#open].filter(([, open]) => open.by === by);
    for (const [word] of own) this.#open.delete(word);
    return own.some(([, { untilMs }]) => nowMs < untilMs);
  }

  /** Revokes all tokens. */
  revokeAll(): void {
    this.#open.clear();
  }

  /** Looks up a token without consuming it. */
  peek(word: string, nowMs: number): T | undefined {
    const open = this.#open.get(word);
    return open === undefined || nowMs >= open.untilMs ? undefined : open.what;
  }
}
