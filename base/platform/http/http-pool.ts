/** HTTP keep-alive connection pool, with limits on connections, request time and response size. */
import { MeshError } from "../../api/actor/errors.ts";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { carriesResult } from "./http-answer.ts";
import { HttpConnections, type Incoming, type Outgoing } from "./http-connections.ts";
import { TOO_LONG } from "./http-retry.ts";
import { Semaphore } from "./semaphore.ts";

/** Limits of a pool. */
export interface PoolBounds {
  /** Maximum connections per origin. Default: no limit, for a caller that limits its requests itself. */
  readonly connections?: number;
  /** Maximum size of a response body that carries a result, bytes. */
  readonly maxResponseBytes: number;
  /** How long an idle connection is kept, unless its server announces a time, ms. Default 30,000. 0 keeps none. */
  readonly keepAliveMs?: number;
  /** Accepts any certificate of a server. Default false. */
  readonly insecure?: boolean;
  /** Whether a response with this status is a result, and not an error page. Default: {@link carriesResult}. */
  readonly carriesResult?: (status: number) => boolean;
}

/** One request. */
export interface HttpRequest extends Outgoing {
  /** Time from getting a connection to the end of the response, ms. Default: no limit. */
  readonly timeoutMs?: number;
  /**
   * Aborts the request, which rejects with the abort reason. A request without a signal belongs to no turn, and skips
   * the queue of those that do.
   */
  readonly signal?: AbortSignal;
}

/** A response with any status. */
export interface HttpReply {
  readonly status: number;
  readonly retryAfter: string | undefined;
  readonly contentType?: string | undefined;
  /** Read as UTF-8, whatever the headers say. */
  readonly body: string;
}

/** A response with the bytes of its body, as they have arrived. */
export interface RawHttpReply extends HttpReply {
  readonly contentEncoding: string | undefined;
  readonly bytes: Uint8Array;
}

/** Limits of one `fetch`. */
export interface FetchBounds {
  /** Time until the end of the response, ms. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** The longest wait for the headers or for more of the body, ms. Default: no limit. */
  readonly silenceMs?: number | undefined;
  /** Default: the pool's. */
  readonly maxResponseBytes?: number | undefined;
  /** See {@link Outgoing}. */
  readonly onSend?: (() => void) | undefined;
}

/** A response whose `chunks` obey the request's limits. `finish` must be called, whether or not they were read. */
interface OpenResponse {
  readonly status: number;
  readonly headers: Incoming["headers"];
  readonly chunks: AsyncGenerator<Uint8Array, void>;
  finish(): void;
}

/** Time allowed for draining the rest of a response after the reader has finished, ms. */
const END_MS = 500;
/** An error page is cut after this many bytes, or this long after its headers, ms. Its status is what matters. */
const ERROR_PAGE_BYTES = 65_536;
const ERROR_PAGE_MS = 2_000;
/** Statuses for which a `Response` must not have a body. */
const BODILESS: ReadonlySet<number> = new Set([204, 205, 304]);

/** The connection pool of one agent module on one thread. */
export class HttpPool {
  readonly bounds: PoolBounds;
  readonly #connections: HttpConnections;
  /** A semaphore per origin, so that a request's timeout does not run while it waits for a connection. */
  readonly #lines = new Map<string, Semaphore>();

  constructor(bounds: PoolBounds) {
    this.bounds = bounds;
    this.#connections = new HttpConnections(
      bounds.connections,
      bounds.keepAliveMs,
      bounds.insecure,
    );
  }

  /** Sends a request and reads the whole response. Rejects on timeout or if a result is too long. */
  async send(wanted: HttpRequest): Promise<RawHttpReply> {
    const { url, signal } = wanted;
    const leave = signal && (await this.enter(url, signal));
    let response: OpenResponse | undefined;
    try {
      response = await this.#open(wanted, wanted, signal);
      const pieces: Uint8Array[] = [];
      for await (const chunk of response.chunks) pieces.push(chunk);
      const bytes = Buffer.concat(pieces);
      const body = new TextDecoder().decode(bytes);
      const [retryAfter] = [response.headers["retry-after"]].flat();
      const [contentType] = [response.headers["content-type"]].flat();
      const contentEncoding = response.headers["content-encoding"]?.toString();
      return { status: response.status, retryAfter, contentType, contentEncoding, body, bytes };
    } finally {
      response?.finish();
      leave?.();
    }
  }

  /** Resolves to a response's status and `Location` as soon as its headers arrive. It does not wait for {@link enter}. */
  async head(
    outgoing: Outgoing,
    signal: AbortSignal,
  ): Promise<{ status: number; location: string | undefined }> {
    const response = await this.#open(outgoing, {}, signal);
    response.finish();
    return { status: response.status, location: response.headers.location?.toString() };
  }

  /**
   * A `fetch` for client libraries: text bodies only, and no redirects. The signal and `bounds` also apply while the
   * body is read. It does not wait for {@link enter}.
   */
  async fetch(
    input: string | URL | Request,
    init: RequestInit = {},
    bounds: FetchBounds = {},
  ): Promise<Response> {
    const { method = "GET", body, signal } = init;
    if (
      input instanceof Request ||
      (body !== undefined && body !== null && typeof body !== "string")
    )
      throw new TypeError("expected a URL and a text body");
    const headers = Object.fromEntries(new Headers(init.headers));
    const { onSend } = bounds;
    const outgoing = { method, url: String(input), headers, body: body ?? undefined, onSend };
    const response = await this.#open(outgoing, bounds, signal ?? undefined);
    try {
      return webResponse(response);
    } catch (error) {
      response.finish();
      throw error;
    }
  }

  /** Resolves with a release function when a connection is available. */
  async enter(url: string, signal?: AbortSignal): Promise<() => void> {
    const { connections } = this.bounds;
    if (connections === undefined) return () => {};
    const line = getOrCreate(this.#lines, originOf(url), () => new Semaphore(connections));
    await line.enter(signal);
    return () => line.leave();
  }

  /** Loads the code that the first request would otherwise wait for. */
  prepare(): Promise<void> {
    return this.#connections.prepare();
  }

  /** Closes all connections and fails their requests. */
  close(): Promise<void> {
    return this.#connections.close();
  }

  async #open(
    outgoing: Outgoing,
    { timeoutMs, silenceMs, maxResponseBytes = this.bounds.maxResponseBytes }: FetchBounds,
    signal: AbortSignal | undefined,
  ): Promise<OpenResponse> {
    // Aborts the request at its deadline, or earlier if its turn ends.
    const deadline = new AbortController();
    const abort = (): void => deadline.abort(signal?.reason);
    const expireAfter = (delayMs: number | undefined, what: string): NodeJS.Timeout | undefined => {
      if (delayMs === undefined) return undefined;
      return setTimeout(() => {
        const message = `${originOf(outgoing.url)} ${what} ${delayMs} ms`;
        deadline.abort(new MeshError("MESH_REMOTE_TIMEOUT", message));
      }, delayMs);
    };
    const timer = expireAfter(timeoutMs, "has not answered within");
    const silence = expireAfter(silenceMs, "has sent nothing for");
    const clear = (): void => {
      clearTimeout(timer);
      clearTimeout(silence);
      signal?.removeEventListener("abort", abort);
    };
    if (signal?.aborted) abort();
    else signal?.addEventListener("abort", abort, { once: true });
    try {
      const incoming = await this.#connections.request(outgoing, deadline.signal);
      const { statusCode: status, headers, body } = incoming;
      // Errors reach the reader through the iterator, but there may be no reader yet.
      body.on("error", () => {});
      const chunks = (this.bounds.carriesResult ?? carriesResult)(status)
        ? resultChunks(body, maxResponseBytes, outgoing.url, deadline.signal, silence)
        : errorPageChunks(body, signal);
      const finish = (): void => {
        clear();
        // Drain the body to keep the connection reusable, but close it if the server keeps sending.
        if (body.destroyed || body.readableEnded) return;
        const late = AbortSignal.timeout(END_MS);
        body.dump({ limit: Number.MAX_SAFE_INTEGER, signal: late }).catch(() => {});
      };
      return { status, headers, chunks, finish };
    } catch (error) {
      clear();
      throw deadline.signal.aborted ? deadline.signal.reason : error;
    }
  }
}

/** A body that is needed whole. Throws MESH_REMOTE_TOO_LONG after `most` bytes. Each chunk restarts `silence`. */
async function* resultChunks(
  body: Incoming["body"],
  most: number,
  url: string,
  deadline: AbortSignal,
  silence: NodeJS.Timeout | undefined,
): AsyncGenerator<Uint8Array, void> {
  let bytes = 0;
  try {
    for await (const chunk of body.iterator({ destroyOnReturn: false })) {
      silence?.refresh();
      bytes += chunk.length;
      if (bytes > most) {
        const message = `${originOf(url)} answers with more than ${most} bytes (maxResponseBytes)`;
        throw new MeshError(TOO_LONG, message);
      }
      yield chunk;
    }
  } catch (error) {
    body.destroy();
    throw deadline.aborted ? deadline.reason : error;
  }
}

/** The beginning of an error page. A page that is long, slow or broken ends early, so that its status still counts. */
async function* errorPageChunks(
  body: Incoming["body"],
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array, void> {
  const late = setTimeout(() => body.destroy(), ERROR_PAGE_MS);
  let left = ERROR_PAGE_BYTES;
  try {
    for await (const chunk of body) {
      yield chunk.subarray(0, left);
      left -= chunk.length;
      if (left <= 0) return;
    }
  } catch {
    signal?.throwIfAborted();
  } finally {
    clearTimeout(late);
  }
}

function webResponse({ status, headers, chunks, finish }: OpenResponse): Response {
  const init = { status, headers: new Headers() };
  for (const [name, value] of Object.entries(headers))
    for (const one of [value ?? []].flat()) init.headers.append(name, one);
  if (BODILESS.has(status)) {
    finish();
    return new Response(null, init);
  }
  let isCancelled = false;
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      try {
        const { done, value } = await chunks.next();
        if (isCancelled) return;
        if (!done) return controller.enqueue(value);
        controller.close();
      } catch (error) {
        controller.error(error);
      }
      finish();
    },
    cancel() {
      isCancelled = true;
      // Queued behind a pending read, which ends when `finish` has drained or closed the connection.
      void chunks.return();
      finish();
    },
  });
  return new Response(body, init);
}

/** The part of a URL that is safe to log. Logins, paths and queries may contain secrets. */
export function originOf(url: string): string {
  return new URL(url).origin;
}
