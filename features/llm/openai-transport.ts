/** Sends chat requests to an OpenAI-compatible endpoint, through the mesh's HTTP pool. */

import { Redaction } from "../../base/api/secrets/redaction.ts";
import { HttpPool } from "../../base/platform/http/http-pool.ts";
import { LoopBatches } from "../../base/platform/loop-batches.ts";
import { EndpointError } from "./endpoint-error.ts";
import type { Fields } from "./json-fields.ts";
import { CALLS } from "./llm-budget.ts";
import { readResponse } from "./response-body.ts";
import { responsesBody, responsesReader } from "./responses-api.ts";

/** The limits and callbacks of one request. */
export interface ChatExchange {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  /** The longest time without any data, ms; undefined if only `timeoutMs` applies. */
  readonly silenceMs?: number | undefined;
  readonly maxResponseBytes: number;
  /** Called when the request leaves. A request that fails before that is not billed. */
  onSend(): void;
  /** Gets each chunk of a stream, or the whole completion. What it throws ends the request. */
  onChunk(chunk: unknown): void;
}

/** The connection to a chat endpoint. */
export interface ChatTransport {
  /** Resolves with a release function when a connection is available. */
  enter(signal: AbortSignal): Promise<() => void>;
  /**
   * Resolves when this thread has time to send. A busy thread would otherwise send all requests that have a slot before
   * it reads the refusal of the first.
   */
  untilFree?(): Promise<unknown>;
  /**
   * Makes one request, and resolves whether the endpoint signalled the end of its response. Rejects with EndpointError
   * for an error that the endpoint reports, and otherwise with the network's error or the signal's reason.
   */
  send(body: Fields, exchange: ChatExchange): Promise<boolean>;
}

/** Carries an error of the caller's own code out of `send`. The call rejects with its `cause`, and is not retried. */
export class CallerError extends Error {
  constructor(cause: unknown) {
    super("the caller's code has failed", { cause });
  }
}

/** Where requests go. */
export interface Endpoint {
  /** Base URL of the API, without a login. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The user's ceiling on one thread's requests in flight. */
  readonly connections: number | undefined;
  /** Default "chat". */
  readonly api?: "chat" | "responses";
}

/** Calls that begin in one turn of the event loop. */
const CALLS_PER_BATCH = 64;
/** Requests that leave in one turn of the event loop. */
const SENDS_PER_BATCH = 4;

/** A {@link ChatTransport} for OpenAI-compatible endpoints. It never retries. */
export function openAiTransport(endpoint: Endpoint): ChatTransport & Pick<HttpPool, "close"> {
  // Each request has its own size limit.
  const pool = new HttpPool({ connections: endpoint.connections ?? CALLS, maxResponseBytes: 0 });
  const url = requestUrlOf(endpoint);
  let calls: LoopBatches | undefined;
  const sends = new LoopBatches(SENDS_PER_BATCH);

  /** Requests that got their slots while the HTTP client loads would all leave at once, so they wait here. */
  function untilLoaded(): Promise<unknown> {
    // Thousands of calls that continued together would look like a hang to the watchdog.
    calls ??= new LoopBatches(CALLS_PER_BATCH, pool.prepare());
    return calls.join();
  }

  async function post(body: unknown, exchange: ChatExchange): Promise<Response> {
    const { headers } = endpoint;
    const init = { method: "POST", headers, body: JSON.stringify(body), signal: exchange.signal };
    const response = await pool.fetch(url, init, exchange);
    if (response.ok) return response;
    // An endpoint may quote the key that it has refused, and runs store the error.
    const text = new Redaction({ request: { url, headers } }).data(await response.text());
    throw new EndpointError(response.status, text, response.headers);
  }

  return {
    async enter(signal) {
      await untilLoaded();
      signal.throwIfAborted();
      // Without a ceiling calls wait only for their slots, where priorities apply.
      return endpoint.connections === undefined ? () => {} : pool.enter(endpoint.url, signal);
    },
    untilFree: () => sends.join(),
    close: () => pool.close(),
    async send(body: Fields, exchange: ChatExchange): Promise<boolean> {
      if (endpoint.api !== "responses")
        return readResponse(await post(body, exchange), exchange.onChunk, "choices");
      const response = await post(responsesBody(body), exchange);
      return readResponse(response, responsesReader(exchange.onChunk), "output");
    },
  };
}

function requestUrlOf({ url, api }: Endpoint): string {
  const { origin, pathname, search } = new URL(url);
  // Azure's portal shows the URL with its last part.
  const base = pathname.replace(/(?:\/chat\/completions|\/responses)?\/*$/, "");
  return `${origin}${base}/${api === "responses" ? "responses" : "chat/completions"}${search}`;
}
