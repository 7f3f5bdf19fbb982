/** Interprets the errors that chat endpoints report, by status or inside a response with status 200. */
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { retryAfterMs } from "../../base/platform/back-off.ts";
import { isRetryableStatus } from "../../base/platform/http/http-retry.ts";
import { type Fields, fieldsOf, textOf } from "./json-fields.ts";

/**
 * - `rejected`: this request is invalid or too large.
 * - `no-credit`: the account cannot pay.
 * - `refused`: the URL, the model or the key is wrong.
 * - `quota`: a quota is used up, so all callers should wait.
 * - `busy`: the endpoint has no capacity for this request.
 * - `transient`: another attempt may succeed.
 */

/** Maximum characters of an error that are interpreted and quoted. */
const MAX_TEXT = 2_000;
const REJECTED: ReadonlySet<number> = new Set([400, 413, 422]);
/** OpenAI's lock timeout and Groq's lack of capacity. */
const ALSO_TRANSIENT: ReadonlySet<number> = new Set([409, 498]);
/** Statuses that mean overload for all callers if they come with a time to wait. */
const OVERLOADED: ReadonlySet<number> = new Set([503, 529]);
/**
 * OpenAI, Moonshot, Anthropic and LiteLLM, and Gemini for a model that the plan excludes. "Exceeded your current quota"
 * is not evidence: Gemini says it of limits per minute.
 */
const NO_CREDIT =
  /insufficient_quota|credit_balance_exhausted|(?:spend|usage)_limit_(?:exceeded|reached)|reached your (?:specified )?(?:workspace )?API usage limits|billing_(?:hard_limit_reached|not_active)|exceeded_current_quota_error|insufficient balance|credit balance is too low|budget_exceeded|quota exceeded for metric\S* \S+, limit: 0\b/i;
/** OpenAI sends the first with 429, and some servers send the others with 500. */
const TOO_LARGE =
  /request[ _]too[ _]large|context_length_exceeded|exceed_context_size|maximum context length/i;
/** llama.cpp sends it with 500, if its model reads only text. */
const UNSUPPORTED_INPUT = /(?:image|audio) input is not supported/i;
/** For errors inside a response that carry no number. */
const STATUS_BY_NAME: readonly (readonly [RegExp, number])[] = [
  [/rate_?limit|too_many_requests|resource_exhausted/i, 429],
  [/authentication|invalid_api_key/i, 401],
  [/permission/i, 403],
  // The Responses API has a code for each fault of an image, one of which ends in `not_found`.
  [/invalid_prompt|_image|image_|policy/i, 400],
  [/not_?found/i, 404],
  [/invalid_(?:request|argument)|bad_?request|validation|content_filter|tool_use_failed/i, 400],
];
/** How endpoints say that they do not know a field, as opposed to disliking its value. */
const UNKNOWN_FIELD =
  /unsupported|not support|unrecognized|unknown|unexpected|extra|not (?:permitted|allowed)|be verified|please remove/i;
/** How endpoints name a quota for a period of time, and a limit on requests in flight. */
const QUOTA =
  /quota|per[ _-]?(?:sec|min|hour|day|month)|\/(?:s|min|minute|hour|day)\b|\b[IO]?[RT]P[SMD]\b|(?:call|token) rate limit|(?:minute|hourly|daily) (?:rate )?limit/i;
const CONCURRENCY = /concurren|simultaneous|parallel|at once/i;
/** The headers in which OpenAI, Anthropic and gateways say what is left of a quota. */
const QUOTA_LEFT = /ratelimit.*remaining/;
/** vLLM's and OpenAI's words for the context window, and vLLM's older and newer ones for the prompt's length. */
const WINDOW = /maximum context length is (\d+)/i;
const PROMPT_LENGTH = /(\d+) (?:input tokens|in the messages)/i;
const LIMIT_NAME = /max_(?:completion_|output_|new_)?tokens/i;
const REQUIRED = /required|missing|must be (?:set|provided|specified)/i;
/** Gemini, OpenAI and Azure name the wait in the message. */
const WAIT_IN_TEXT = /(?:retry|try again) (?:in|after) ((?:[\d.]+ ?(?:ms|seconds?|s|m|h))+)\b/i;
const DURATION_PART = /(\d+(?:\.\d+)?) ?(ms|s|m|h)/g;
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** An error that the endpoint reported. Its message is the endpoint's own, on one line. */
export class EndpointError extends Error {
  readonly status: number;
  /** The beginning of the error as it was sent. */
  readonly text: string;
  readonly #headers: Headers | undefined;

  constructor(status: number, text: string, headers?: Headers) {
    super(messageOf(status, text));
    this.status = status;
    this.text = text.slice(0, MAX_TEXT);
    this.#headers = headers;
  }

  /** An error inside a response with status 200. It has the status that it names, or else 500. */
  static inResponse(data: Fields): EndpointError {
    const error = isRecord(data.error) ? data.error : data;
    // FastChat's codes are a status and two more digits.
    const fastChat = Math.floor(Number(error.error_code) / 100);
    // TGI's error is only a text.
    const names = [error.code, error.type, error.status, error.error].map(textOf).join(" ");
    const status =
      [error.code, error.status, error.status_code, error.http_status_code, fastChat]
        .map(Number)
        .find((code) => code >= 400 && code <= 599) ??
      STATUS_BY_NAME.find(([name]) => name.test(names))?.[1] ??
      500;
    return new EndpointError(status, JSON.stringify(error));
  }

  /** Its status and message. */
  get summary(): string {
    return `${this.status} ${this.message}`.trim();
  }

  /** What the error means at time `nowMs`. */
  kind(nowMs: number): "rejected" | "no-credit" | "refused" | "quota" | "busy" | "transient" {
    const { status, text } = this;
    const hasWait = this.waitMs(nowMs) !== undefined;
    if (NO_CREDIT.test(text)) return "no-credit";
    // With a time to wait, OpenRouter means that calls in flight have reserved the credit.
    if (status === 402) return hasWait ? "transient" : "no-credit";
    if (REJECTED.has(status) || TOO_LARGE.test(text) || UNSUPPORTED_INPUT.test(text))
      return "rejected";
    if (this.#headers?.get("x-should-retry") === "false") return "refused";
    if (status === 429 || (OVERLOADED.has(status) && hasWait))
      return this.#namesQuota() ? "quota" : "busy";
    return isRetryableStatus(status) || ALSO_TRANSIENT.has(status) ? "transient" : "refused";
  }

  /** How long the endpoint asks to wait, ms; undefined if it does not say. */
  waitMs(nowMs: number): number | undefined {
    const inSeconds = (ms: number): string => (ms / 1000).toFixed(3);
    return [
      inSeconds(Number(this.#headers?.get("retry-after-ms"))),
      this.#headers?.get("retry-after") ?? undefined,
      inSeconds(durationMs(WAIT_IN_TEXT.exec(this.text)?.[1])),
    ]
      .map((asked) => retryAfterMs(asked, nowMs))
      .find((ms) => ms !== undefined);
  }

  /** Whether the endpoint says that it does not accept this request field. */
  refuses(field: string): boolean {
    if (!this.text.split(/\W+/).includes(field.replace(/^messages\./, ""))) return false;
    // Its value cannot be wrong, so any complaint is about the field.
    return field === "stream_options" || UNKNOWN_FIELD.test(this.text);
  }

  /** Whether the endpoint demands a limit on completion tokens. */
  get demandsLimit(): boolean {
    return LIMIT_NAME.test(this.text) && REQUIRED.test(this.text);
  }

  /** Whether a lower limit on completion tokens may be accepted. */
  get objectsToLimit(): boolean {
    return LIMIT_NAME.test(this.text) || WINDOW.test(this.text);
  }

  /** The model's context window and the prompt's length, in tokens, if the error names both. */
  get context(): { readonly window: number; readonly prompt: number } | undefined {
    const [window, prompt] = [WINDOW, PROMPT_LENGTH].map((it) => Number(it.exec(this.text)?.[1]));
    return window > 0 && prompt > 0 ? { window, prompt } : undefined;
  }

  #namesQuota(): boolean {
    if (CONCURRENCY.test(this.text)) return false;
    const headers = [...(this.#headers ?? [])];
    return (
      QUOTA.test(this.text) || headers.some(([name, left]) => QUOTA_LEFT.test(name) && left === "0")
    );
  }

  /** OpenAI's way to say that a reasoning model used up its tokens. They are billed. */
  get isOutOfTokens(): boolean {
    return /could not finish the message because max_tokens/i.test(this.text);
  }
}

/** Reads a duration such as "1m30.5s" or "2 seconds"; 0 if there is none. */
function durationMs(text = ""): number {
  const parts = [...text.toLowerCase().matchAll(DURATION_PART)];
  return parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * UNIT_MS[unit], 0);
}

function messageOf(status: number, text: string): string {
  if (status >= 300 && status < 400) return "redirects are not followed: configure the final URL";
  const body = parseJson(text);
  const data = fieldsOf(Array.isArray(body) ? body[0] : body);
  const error = isRecord(data.error) ? data.error : data;
  const said = textOf(error.message) || textOf(error.error) || textOf(error.text) || text;
  // OpenRouter's message is only "Provider returned error".
  const detail = textOf(fieldsOf(error.metadata).raw);
  // Without control characters, a response cannot manipulate a terminal or a log.
  return `${said} ${detail}`
    .slice(0, MAX_TEXT)
    .replaceAll(/\p{Cc}/gu, " ")
    .trim();
}
