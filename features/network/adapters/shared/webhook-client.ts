/** Posts to a webhook: signed if it has a secret, and with an idempotency key. */

import type { Clock } from "../../../../base/api/actor/ports.ts";
import { retryAfterMs } from "../../../../base/platform/back-off.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { HttpPool } from "../../../../base/platform/http/http-pool.ts";
import { connectionProblem, isRetryableStatus } from "../../../../base/platform/http/http-retry.ts";
import { type WebhookTarget, webhookHeaders } from "./request-signature.ts";

const TIMEOUT_MS = 10_000;
/** Characters that are kept of a receiver's reason for a refusal. */
const MAX_REASON = 200;
/** A shorter part of a URL is no token, and may be an ordinary word of that reason. */
const MIN_TOKEN = 8;

/** Why an attempt has failed. */
export interface WebhookFailure {
  /** It has no part of the URL, which may be a secret. */
  readonly why: string;
  /** How long the server asks to wait, ms. */
  readonly retryAfterMs?: number | undefined;
  /** It has answered with a 4xx that the same request would get again. */
  readonly isRefused?: boolean;
}

/** The connections to one webhook. */
export class WebhookClient {
  readonly #target: WebhookTarget;
  readonly #clock: Clock;
  readonly #pool = new HttpPool({
    connections: 4,
    maxResponseBytes: 65_536,
    carriesResult: () => false,
  });

  constructor(target: WebhookTarget, clock: Clock) {
    this.#target = target;
    this.#clock = clock;
  }

  /** Loads the code that the first attempt would otherwise read from the disk. */
  async prepare(): Promise<this> {
    await this.#pool.prepare();
    return this;
  }

  /** Makes one attempt of at most 10 s. Resolves to undefined after a 2xx. Never rejects. */
  async post(id: string, body: string): Promise<WebhookFailure | undefined> {
    const { url } = this.#target;
    try {
      const headers = webhookHeaders(this.#target, id, wallNowMs(this.#clock), body);
      const request = { method: "POST", url, body, timeoutMs: TIMEOUT_MS, headers };
      const { status, retryAfter, body: page } = await this.#pool.send(request);
      if (status >= 200 && status < 300) return undefined;
      const isRefused = status >= 400 && status < 500 && !isRetryableStatus(status);
      const reason = isRefused ? reasonIn(page, url, headers) : "";
      return {
        why: `status ${status}${reason && `: ${reason}`}`,
        isRefused,
        retryAfterMs: retryAfterMs(retryAfter, wallNowMs(this.#clock)),
      };
    } catch (error) {
      const { origin, hostname } = new URL(url);
      return {
        why: connectionProblem(error).replaceAll(origin, "it").replaceAll(hostname, "its host"),
      };
    }
  }

  /** Fails the attempts under way. */
  close(): Promise<void> {
    return this.#pool.close();
  }
}

/** The reason in a refusal, as one line without what it quotes of the request's URL and headers. An HTML page gives none. */
function reasonIn(page: string, url: string, headers: Readonly<Record<string, string>>): string {
  if (page.trimStart().startsWith("<")) return "";
  const { hostname, pathname, search, searchParams } = new URL(url);
  const credentials = Object.entries(headers).filter(
    ([name]) => !/^(content-type|accept)$/i.test(name),
  );
  const tokens = [
    ...pathname.split("/"),
    ...search.split(/[?&=]/),
    ...searchParams.values(),
    ...credentials.flatMap(([, value]) => value.split(" ")),
  ].filter(({ length }) => length >= MIN_TOKEN);
  let reason = page;
  for (const secret of [hostname, pathname + search, pathname, ...tokens])
    if (secret !== "/") reason = reason.replaceAll(secret, "…");
  return reason
    .replace(/[\s\p{Cc}\p{Cf}]+/gu, " ")
    .trim()
    .slice(0, MAX_REASON)
    .toWellFormed();
}
