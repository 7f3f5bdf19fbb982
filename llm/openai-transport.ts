/** Sends chat requests with the `openai` package, through the mesh's HTTP pool. The package is loaded on first use. */

import type { OpenAI } from "openai";
import type { Stream } from "openai/streaming";
import { MeshError } from "../api/actor/errors.ts";
import { parseJson } from "../coordination/primitives/values.ts";
import { HttpPool } from "../platform/http/http-pool.ts";
import { trackImport } from "../platform/lazy-imports.ts";
import { LoopBatches } from "../platform/loop-batches.ts";
import { turnOfEventLoop } from "../platform/scheduler.ts";
import { EndpointError } from "./endpoint-error.ts";
import { type Fields, fieldsOf } from "./json-fields.ts";
import { CALLS } from "./llm-budget.ts";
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

/** Error code for a successful response that is not a chat completion, such as a web page. */
export const NOT_A_COMPLETION = "MESH_LLM_NOT_A_COMPLETION";

/** Characters kept from the end of a stream, to find its last line. */
const TAIL = 4_096;
/** Calls that begin in one turn of the event loop. */
const CALLS_PER_BATCH = 64;
/** Requests that leave in one turn of the event loop. */
const SENDS_PER_BATCH = 4;
/** The longest timer. The pool enforces the real timeout, which also covers the response body. */
const NEVER_MS = 2 ** 31 - 1;

interface Sdk {
  readonly client: OpenAI;
  readonly Stream: typeof Stream;
  readonly APIError: typeof OpenAI.APIError;
}

/** The `fetch` options of one request, which the package hands to `fetch` unchanged. */
interface ExchangeInit extends RequestInit {
  readonly exchange: ChatExchange;
  /** Reports an error as it is. The package would drop the cause of a timeout, and error bodies of other shapes. */
  readonly fail: (error: unknown) => void;
}

/** A {@link ChatTransport} for OpenAI-compatible endpoints. It never retries. */
export function openAiTransport(endpoint: Endpoint): ChatTransport & Pick<HttpPool, "close"> {
  // Each request has its own size limit.
  const pool = new HttpPool({ connections: endpoint.connections ?? CALLS, maxResponseBytes: 0 });
  let loading: Promise<Sdk> | undefined;
  let calls: LoopBatches | undefined;
  const sends = new LoopBatches(SENDS_PER_BATCH);

  /** Requests that got their slots while the packages load would all leave at once, so they wait here. */
  function untilLoaded(): Promise<unknown> {
    loading ??= loadSdk();
    // Thousands of calls that continued together would look like a hang to the watchdog.
    calls ??= new LoopBatches(CALLS_PER_BATCH, loading);
    return calls.join();
  }

  async function loadSdk(): Promise<Sdk> {
    // One package at a time, because each blocks the thread while it is evaluated.
    await pool.prepare();
    await turnOfEventLoop();
    const [{ OpenAI, APIError }, { Stream }] = await Promise.all([
      trackImport(import("openai")),
      trackImport(import("openai/streaming")),
    ]);
    const { origin, pathname, search } = new URL(endpoint.url);
    const client = new OpenAI({
      // Azure's portal shows the URL with its last part.
      baseURL: origin + pathname.replace(/(?:\/chat\/completions|\/responses)?\/*$/, ""),
      apiKey: "unused",
      maxRetries: 0,
      timeout: NEVER_MS,
      logLevel: "off",
      fetch: (url, init) => post(`${url}${search}`, init as ExchangeInit),
    });
    await turnOfEventLoop();
    return { client, Stream, APIError };
  }

  async function post(url: string, { body, exchange, fail }: ExchangeInit): Promise<Response> {
    // The package's own headers are not sent: it takes an organization, a project and more from the environment.
    const { headers } = endpoint;
    try {
      const init = { method: "POST", headers, body: body ?? null, signal: exchange.signal };
      const response = await pool.fetch(url, init, exchange);
      if (response.ok) return response;
      throw new EndpointError(response.status, await response.text(), response.headers);
    } catch (error) {
      fail(error);
      throw error;
    }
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
      loading ??= loadSdk();
      const sdk = await loading;
      let failure: unknown;
      const fetchOptions: ExchangeInit = {
        exchange,
        fail: (error) => {
          failure = error;
        },
      };
      try {
        const options = { fetchOptions: fetchOptions as never };
        if (endpoint.api !== "responses") {
          const sent = sdk.client.chat.completions.create(body as never, options);
          return await readResponse(await sent.asResponse(), sdk, exchange, "choices");
        }
        const sent = sdk.client.responses.create(responsesBody(body) as never, options);
        const onChunk = responsesReader(exchange.onChunk);
        return await readResponse(await sent.asResponse(), sdk, { ...exchange, onChunk }, "output");
      } catch (error) {
        if (failure !== undefined) throw failure;
        if (!(error instanceof sdk.APIError)) throw error;
        throw EndpointError.inResponse({ error: error.error });
      }
    },
  };
}

/** Reads events or one JSON value. The first character tells which, because content types are often wrong. */
async function readResponse(
  response: Response,
  { Stream, client }: Sdk,
  { signal, onChunk }: ChatExchange,
  listField: "choices" | "output",
): Promise<boolean> {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  const next = async (): Promise<string | undefined> => {
    const bytes = (await reader?.read())?.value;
    return bytes && decoder.decode(bytes, { stream: true });
  };
  try {
    let text = await next();
    while (text?.trim() === "") text = await next();
    if (text === undefined) return false;
    if (/^\s*</.test(text)) throw notACompletion();
    if (/^\s*[{[]/.test(text)) {
      for (let more = await next(); more !== undefined; more = await next()) text += more;
      const completion = parseJson(text);
      if (completion === undefined) throw notACompletion();
      onChunk(completion);
      if (!Array.isArray(fieldsOf(completion)[listField])) throw notACompletion();
      return true;
    }
    let tail = "\n";
    let isDone = false;
    // The package hides `[DONE]` and reads on, but some endpoints keep the connection open after it.
    const untilDone = async function* (): AsyncGenerator<Uint8Array> {
      let piece: string | undefined = text;
      for (; piece !== undefined; piece = isDone ? undefined : await next()) {
        isDone = /[\r\n]data: ?\[DONE\]/.test(tail + piece);
        tail = (tail + piece).slice(-TAIL);
        // Half a character decodes to nothing, and an empty chunk would stall the response's body.
        if (piece !== "") yield Buffer.from(piece);
      }
      // Ends a last event that lacks its empty line.
      if (isDone || tail.endsWith("\n")) yield Buffer.from("\n\n");
    };
    const events = Stream.fromSSEResponse(new Response(untilDone()), new AbortController(), client);
    for await (const chunk of events) onChunk(chunk);
    // The package ends a stream silently when it is aborted.
    if (!isDone) signal.throwIfAborted();
    // Older versions of llama.cpp report errors in a field that event parsers ignore.
    const error = /\nerror: ?(.+)/.exec(tail)?.[1];
    if (error !== undefined) throw EndpointError.inResponse({ error: parseJson(error) ?? error });
    return isDone;
  } finally {
    reader?.cancel().catch(() => {});
  }
}

function notACompletion(): MeshError {
  return new MeshError(NOT_A_COMPLETION, "the response is not a chat completion: check the URL");
}
