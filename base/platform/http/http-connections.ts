/** Keep-alive connections to servers, direct or through the environment's proxy. No other file imports undici. */

import { isIP } from "node:net";
import type { Dispatcher } from "undici";
import { MeshError } from "../../api/actor/errors.ts";
import { trackImport } from "../lazy-imports.ts";
import { untilAborted } from "../until-aborted.ts";
import { basicLogin, requestHeaders } from "./http-headers.ts";
import { bareHost, proxyFor } from "./http-proxy.ts";
import { isRetryableStatus, PROXY_REFUSED, PROXY_UNAVAILABLE } from "./http-retry.ts";

/** What is sent. */
export interface Outgoing {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
  /**
   * Called when a connection is ready and the request is about to be written. If it returns a promise, nothing is written
   * until that resolves, and nothing at all if it rejects.
   */
  readonly onSend?: (() => void | Promise<void>) | undefined;
}

/** A response whose body has not been read. */
export type Incoming = Dispatcher.ResponseData;

/** How long an idle connection is kept by default, ms. */
const KEEP_ALIVE_MS = 30_000;
/** Time allowed for a proxy to open a tunnel, ms. The same as undici allows for connecting. */
const TUNNEL_MS = 10_000;
/** Limit on a response's headers, bytes. Cookies and security policies can exceed Node's default of 16 KiB. */
export const MAX_HEADER_BYTES: number = 256 * 1024;
const PROXY_LOGIN_REQUIRED = 407;
/** Key of the dispatcher that opens no tunnels. */
const NO_TUNNEL = "";

/** The connections of one pool. Redirects are not followed, so a request reaches only the origin that it names. */
export class HttpConnections {
  readonly #perOrigin: number | null;
  readonly #keepAliveMs: number;
  readonly #insecure: boolean;
  /** By the proxy that they tunnel through; at most one for each proxy variable. */
  readonly #dispatchers = new Map<string, Dispatcher>();

  /** `perOrigin` limits the connections to one server. With a `keepAliveMs` of 0, each request has its own. `insecure` accepts any certificate of a server. */
  constructor(
    perOrigin: number | undefined,
    keepAliveMs: number = KEEP_ALIVE_MS,
    insecure = false,
  ) {
    this.#insecure = insecure;
    this.#keepAliveMs = keepAliveMs;
    this.#perOrigin = perOrigin ?? null;
  }

  /** Resolves when the response's headers have arrived. Rejects with MESH_PROXY_REFUSED if the proxy refuses. */
  async request(outgoing: Outgoing, signal: AbortSignal): Promise<Incoming> {
    const { method, url, headers, body, onSend } = outgoing;
    const target = new URL(url);
    const proxy = proxyFor(target, process.env);
    // Proxies commonly allow tunnels only to port 443, so plain HTTP is forwarded instead.
    const isForwarded = target.protocol === "http:" && proxy?.protocol.startsWith("http") === true;
    const dispatcher = await this.#dispatcher(isForwarded ? undefined : proxy);
    signal.throwIfAborted();
    const direct = {
      origin: target.origin,
      path: `${target.pathname}${target.search}`,
      method,
      headers: requestHeaders(target, headers),
      body: body ?? null,
      signal,
    };
    if (onSend !== undefined) {
      if (body !== undefined) direct.headers["content-length"] = String(Buffer.byteLength(body));
      // undici accepts any iterable, which its types omit. It reads that only once it has a connection, and writes the
      // headers with the first chunk or at the end.
      direct.body = announced(body, onSend) as never;
    }
    const sent = dispatcher.request(isForwarded ? forwarded(direct, target, proxy) : direct);
    // undici notices an abort only once it has a connection.
    const response = await untilAborted(sent, [signal]).catch((error: Error) => {
      throw proxy === undefined || signal.aborted ? error : tunnelError(error, proxy, target);
    });
    if (!isForwarded || response.statusCode !== PROXY_LOGIN_REQUIRED) return response;
    response.body.on("error", () => {}).destroy();
    throw proxyError(PROXY_LOGIN_REQUIRED, proxy, target);
  }

  /** Loads undici. */
  async prepare(): Promise<void> {
    await this.#dispatcher(undefined);
  }

  /** Closes all connections and fails their requests. */
  async close(): Promise<void> {
    const open = [...this.#dispatchers.values()];
    this.#dispatchers.clear();
    await Promise.all(open.map((dispatcher) => dispatcher.destroy()));
  }

  async #dispatcher(tunnel: URL | undefined): Promise<Dispatcher> {
    // Loaded lazily: main only validates options, and this import takes as long as starting Node.
    const { Agent, Pool, ProxyAgent } = await trackImport(import("undici"));
    const { maxHeaderSize } = await trackImport(import("node:http"));
    const key = tunnel?.href ?? NO_TUNNEL;
    const known = this.#dispatchers.get(key);
    if (known !== undefined) return known;
    const options = {
      connections: this.#perOrigin,
      // With HTTP/2 all requests share one connection, so its end or its silence would fail them together.
      allowH2: false,
      ...(this.#keepAliveMs === 0 ? { pipelining: 0 } : { keepAliveTimeout: this.#keepAliveMs }),
      // One deadline covers the whole request. undici's own timers have a resolution of one second.
      headersTimeout: 0,
      bodyTimeout: 0,
      maxHeaderSize: Math.max(maxHeaderSize, MAX_HEADER_BYTES),
    };
    const token = tunnel && basicLogin(tunnel);
    const lenient = { rejectUnauthorized: false };
    const dispatcher =
      tunnel === undefined
        ? new Agent({ ...options, ...(this.#insecure && { connect: lenient }) })
        : new ProxyAgent({
            ...options,
            ...(this.#insecure && { requestTls: lenient }),
            uri: tunnel.href,
            ...(token !== undefined && { token }),
            clientFactory: (origin, own) => new Pool(origin, { ...own, headersTimeout: TUNNEL_MS }),
          });
    this.#dispatchers.set(key, dispatcher);
    return dispatcher;
  }
}

async function* announced(
  body: Outgoing["body"],
  onSend: NonNullable<Outgoing["onSend"]>,
): AsyncGenerator<Uint8Array> {
  await onSend();
  if (body !== undefined) yield typeof body === "string" ? Buffer.from(body) : body;
}

/** Readdresses a request to the proxy, with the target as an absolute URL (RFC 9112, 3.2.2). */
function forwarded(
  direct: Dispatcher.RequestOptions & { readonly headers: Record<string, string> },
  target: URL,
  proxy: URL,
): Dispatcher.RequestOptions {
  const login = basicLogin(proxy);
  const proxyHost = bareHost(proxy.hostname);
  return {
    ...direct,
    origin: proxy.origin,
    path: `${target.origin}${direct.path}`,
    headers: {
      host: target.host,
      ...(login !== undefined && { "proxy-authorization": login }),
      ...direct.headers,
    },
    // Otherwise the certificate of an https proxy would be checked against the Host header.
    ...(isIP(proxyHost) === 0 && { servername: proxyHost }),
  };
}

/** undici reports the status of a refused tunnel only in the text of an abort error. */
function tunnelError(error: Error, proxy: URL, target: URL): Error {
  const status = /^Proxy response \((\d+)\)/.exec(error.message)?.[1];
  return status === undefined ? error : proxyError(Number(status), proxy, target);
}

function proxyError(status: number, proxy: URL, target: URL): MeshError {
  const fix =
    status === PROXY_LOGIN_REQUIRED
      ? "check the login in the proxy's URL"
      : "list the host in NO_PROXY to connect directly";
  const message = `the proxy ${proxy.host} answered ${status} for ${target.origin}: ${fix}`;
  return new MeshError(isRetryableStatus(status) ? PROXY_UNAVAILABLE : PROXY_REFUSED, message);
}
