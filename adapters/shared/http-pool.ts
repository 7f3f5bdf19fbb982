/** HTTP keep-alive connection pool, with limits on connections, request time and response size. */
import type { Agent, Dispatcher } from "undici";
import { MeshError } from "../../api/actor/errors.ts";
import { Semaphore } from "./semaphore.ts";

/** Limits of a pool. */
export interface PoolBounds {
  /** Maximum connections per origin. */
  readonly connections: number;
  /** Maximum response body size, bytes. */
  readonly maxResponseBytes: number;
}

/** One request. */
export interface HttpRequest {
  readonly method: "GET" | "POST";
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Time from getting a connection to the end of the response, ms. */
  readonly timeoutMs: number;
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
  readonly body: string;
}

/** A response that is read as it arrives. */
export interface HttpStream {
  readonly status: number;
  readonly retryAfter: string | undefined;
  readonly contentType: string;
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** How long an idle connection is kept, ms. */
const KEEP_ALIVE_MS = 30_000;
/** Time allowed for draining the rest of a response after the reader has finished, ms. */
const END_MS = 500;

/** Error code for an oversized response, which is not worth retrying. */
const TOO_LONG = "MESH_REMOTE_TOO_LONG";

/** Whether a request failed because its response was too long. */
export function isTooLong(error: unknown): boolean {
  return (error as { code?: string }).code === TOO_LONG;
}

/** The connection pool of one agent module on one thread. */
export class HttpPool {
  readonly #bounds: PoolBounds;
  #agent: Agent | undefined;
  /** A semaphore per origin, so that a request's timeout does not run while it waits for a connection. */
  readonly #lines = new Map<string, Semaphore>();

  constructor(bounds: PoolBounds) {
    this.#bounds = bounds;
  }

  /** Sends a request and reads the whole response. Rejects on timeout or if the response is too long. */
  async send(wanted: HttpRequest): Promise<HttpReply> {
    const { url, signal } = wanted;
    const leave = signal && (await this.enter(url, signal));
    const deadline = new RequestDeadline(wanted);
    try {
      const { statusCode, headers, body } = await this.#request(wanted, deadline.signal);
      return { status: statusCode, retryAfter: oneOf(headers), body: await body.text() };
    } catch (error) {
      throw this.#reasonOf(error, wanted, deadline);
    } finally {
      deadline.clear();
      leave?.();
    }
  }

  /** Sends a request and streams the response to `read`. The caller must first await {@link enter}. */
  async stream<T>(wanted: HttpRequest, read: (answer: HttpStream) => Promise<T>): Promise<T> {
    const deadline = new RequestDeadline(wanted);
    try {
      const { statusCode, headers, body } = await this.#request(wanted, deadline.signal);
      try {
        const contentType = String(headers["content-type"] ?? "");
        const retryAfter = oneOf(headers);
        const chunks = body.iterator({ destroyOnReturn: false });
        return await read({ status: statusCode, retryAfter, contentType, chunks });
      } finally {
        // Drain the body to keep the connection reusable, but close it if the server keeps sending.
        const late = AbortSignal.timeout(END_MS);
        body.dump({ limit: Number.MAX_SAFE_INTEGER, signal: late }).catch(() => {});
      }
    } catch (error) {
      throw this.#reasonOf(error, wanted, deadline);
    } finally {
      deadline.clear();
    }
  }

  /** Resolves with a release function when a connection is available. */
  async enter(url: string, signal: AbortSignal): Promise<() => void> {
    const origin = originOf(url);
    const line = this.#lines.get(origin) ?? new Semaphore(this.#bounds.connections);
    this.#lines.set(origin, line);
    await line.enter(signal);
    return () => line.leave();
  }

  #reasonOf(error: unknown, { url }: HttpRequest, deadline: RequestDeadline): unknown {
    if ((error as NodeJS.ErrnoException).code !== "UND_ERR_RES_EXCEEDED_MAX_SIZE")
      return deadline.reasonOf(error);
    const most = this.#bounds.maxResponseBytes;
    const message = `${originOf(url)} answers with more than ${most} bytes (maxResponseBytes)`;
    return new MeshError(TOO_LONG, message);
  }

  async close(): Promise<void> {
    await this.#agent?.destroy();
    this.#agent = undefined;
  }

  async #request(
    { method, url, headers, body }: HttpRequest,
    signal: AbortSignal,
  ): Promise<Dispatcher.ResponseData> {
    // Loaded lazily: main only validates options, and this import takes as long as starting Node.
    const { Agent, request } = await import("undici");
    this.#agent ??= new Agent({
      connections: this.#bounds.connections,
      maxResponseSize: this.#bounds.maxResponseBytes,
      keepAliveTimeout: KEEP_ALIVE_MS,
      // One deadline covers the whole request. undici's own timers have a resolution of one second.
      headersTimeout: 0,
      bodyTimeout: 0,
    });
    return request(url, { method, headers, body: body ?? null, signal, dispatcher: this.#agent });
  }
}

/** Aborts a request at its deadline, or earlier if its turn ends. */
class RequestDeadline {
  readonly #controller = new AbortController();
  readonly #turn: AbortSignal | undefined;
  readonly #timer: NodeJS.Timeout;
  readonly #onTurnEnded = (): void => this.#controller.abort(this.#turn?.reason);

  constructor({ timeoutMs, signal, url }: HttpRequest) {
    this.#turn = signal;
    this.#timer = setTimeout(() => {
      const message = `${originOf(url)} has not answered within ${timeoutMs} ms`;
      this.#controller.abort(new MeshError("MESH_REMOTE_TIMEOUT", message));
    }, timeoutMs);
    if (signal?.aborted) this.#onTurnEnded();
    else signal?.addEventListener("abort", this.#onTurnEnded, { once: true });
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The abort reason if the request was aborted, otherwise `error`. */
  reasonOf(error: unknown): unknown {
    return this.#controller.signal.aborted ? this.#controller.signal.reason : error;
  }

  clear(): void {
    clearTimeout(this.#timer);
    this.#turn?.removeEventListener("abort", this.#onTurnEnded);
  }
}

/** The part of a URL that is safe to log. Paths and queries may contain secrets. */
export function originOf(url: string): string {
  return new URL(url).origin;
}

function oneOf(headers: Dispatcher.ResponseData["headers"]): string | undefined {
  const value = headers["retry-after"];
  return Array.isArray(value) ? value[0] : value;
}
