/** The form in which a step stores a model's response or failure. */
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { copyThrown } from "../../base/api/secrets/error-copy.ts";
import { APICallError, type LanguageModelMiddleware } from "./sdk.ts";

type Streamed = Awaited<ReturnType<NonNullable<LanguageModelMiddleware["wrapStream"]>>>;

/** A part of a provider's stream. */
export type StreamPart = Streamed["stream"] extends ReadableStream<infer Part> ? Part : never;

/** The error of a request's step. */
export interface StoredFailure extends Error {
  /** What the endpoint has answered, if it has. */
  readonly call?: {
    readonly statusCode?: number;
    readonly isRetryable?: boolean;
    readonly responseBody?: string;
  };
  /** The stream before its error. Absent if the request failed without a stream. */
  readonly parts?: readonly StreamPart[];
}

const MAX_MESSAGE_BYTES = 4096;
/** The step of the next attempt waits instead of the AI SDK, because a stop can end that wait, and a replay skips it. */
const NO_DELAY = { "retry-after-ms": "0" };

/** Adds a part as it can be stored, and joins the pieces of a text. */
export function recordPart(parts: StreamPart[], part: StreamPart): void {
  const last = parts.at(-1);
  if (part.type === "raw") return;
  if ("delta" in part && last?.type === part.type && last.id === part.id) {
    if (last.providerMetadata === undefined && part.providerMetadata === undefined) {
      parts[parts.length - 1] = { ...last, delta: last.delta + part.delta };
      return;
    }
  }
  parts.push(withUrl(part, String));
}

/** Converts the `URL` of a file that the model has made, which a step cannot store. */
export function withUrl<Part extends object>(part: Part, convert: (url: URL) => unknown): Part {
  const { data } = Object(part);
  return data?.type === "url" ? { ...part, data: { ...data, url: convert(data.url) } } : part;
}

/** What is stored of a request's error. The AI SDK's own errors have the whole prompt, and a class that a replay lacks. */
export function failureOf(error: unknown, parts?: readonly StreamPart[]): StoredFailure {
  if (error instanceof MeshError && parts === undefined) return error;
  const copy = copyThrown(error);
  const { name = "Error", message, statusCode, isRetryable, responseBody } = Object(copy);
  const call = (statusCode ?? isRetryable) !== undefined && {
    call: { statusCode, isRetryable, responseBody },
  };
  const text = thrownMessage(message ?? copy, MAX_MESSAGE_BYTES);
  return Object.assign(new Error(text), { name, ...call, ...(parts && { parts }) });
}

/** Removes the secrets from the message of a request's error. The first attempt passes that error on, not its stored form. */
export function redactMessage(error: unknown): void {
  if (!(error instanceof Error)) return;
  const { message, stack } = copyThrown(error) as Error;
  if (message === error.message) return;
  for (const [key, value] of Object.entries({ message, stack }))
    Reflect.defineProperty(error, key, { value, writable: true, configurable: true });
}

/** The error that a replay gives to the AI SDK, which retries it exactly if it has retried the original. */
export function restoredError(stored: unknown): unknown {
  const { call, message } = Object(stored) as StoredFailure;
  if (call === undefined) return stored;
  const request = { url: "", requestBodyValues: undefined };
  return withoutRetryDelay(new APICallError({ message, ...request, ...call }));
}

/** Makes the AI SDK retry an error without waiting, if it retries it. */
export function withoutRetryDelay(error: unknown): unknown {
  if (!APICallError.isInstance(error) || !error.isRetryable) return error;
  return Object.assign(error, { responseHeaders: { ...error.responseHeaders, ...NO_DELAY } });
}
