/**
 * Confirmation tokens for MCP clients. A changing call first returns its dry run and a token that is single-use,
 * short-lived and bound to that exact call. Presenting the token shows that the caller has seen the dry run.
 */
import { randomBytes } from "node:crypto";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { stepDigest } from "../operator/step-digest.ts";
import { ConsoleError } from "../terminal/exit.ts";

/** Lifetime of a token, ms. */
export const CONFIRM_WITHIN_MS: number = 120_000;
/** Maximum outstanding tokens per client. The oldest is evicted first. */
export const MAX_OPEN_CONFIRMATIONS = 32;

/** The outstanding tokens of one client. */
export class Confirmations {
  readonly #nowMs: () => number;
  /** By token, oldest first. */
  readonly #open = new Map<string, { digest: string; untilMs: number }>();

  /** `nowMs` only has to be monotonic. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Issues a token for `step`, a plain value that identifies the action. */
  issue(step: unknown): string {
    const token = randomBytes(16).toString("base64url");
    const open = { digest: stepDigest(step), untilMs: this.#nowMs() + CONFIRM_WITHIN_MS };
    setNewest(this.#open, token, open, MAX_OPEN_CONFIRMATIONS);
    return token;
  }

  /** Makes a token unusable. */
  withdraw(token: string): void {
    this.#open.delete(token);
  }

  /** Consumes a token, even a mismatched one. Throws ConsoleError if it is unknown, expired or for another step. */
  redeem(token: string, step: unknown): void {
    const open = this.#open.get(token);
    this.#open.delete(token);
    if (open === undefined)
      throw refusal(
        `expected an unused token from this session, among its latest ${MAX_OPEN_CONFIRMATIONS}`,
      );
    if (this.#nowMs() >= open.untilMs)
      throw refusal(`the token is older than ${CONFIRM_WITHIN_MS / 1_000} s`);
    if (open.digest !== stepDigest(step))
      throw refusal(`the token was issued for a different command, arguments or effect`);
  }
}

function refusal(problem: string): ConsoleError {
  return new ConsoleError(
    "CONSOLE_CONFIRM",
    `confirm: ${problem}; call without confirm for a new one`,
  );
}
