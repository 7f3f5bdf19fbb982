/**
 * Health probes. They run for every service at every heartbeat, so all that can be is prepared once. They use `node:http`
 * directly, because undici builds a new pool and client for each connection that is not kept.
 */
import { type IncomingMessage, type RequestOptions, request } from "node:http";
import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls, createSecureContext, type SecureContext } from "node:tls";
import type { Clock } from "../../api/actor/ports.ts";
import { MAX_HEADER_BYTES } from "./http-connections.ts";
import { requestHeaders } from "./http-headers.ts";
import type { HttpPool } from "./http-pool.ts";
import { bareHost, proxyFor } from "./http-proxy.ts";
import { wasConnectionClosed } from "./http-retry.ts";

/** How long the rest of an answer is read, ms. Many servers log an error if the connection closes while they write. */
const END_MS = 500;
/** How long a TCP probe waits for a greeting or a close, ms. It takes at most half of the time that the probe has left. */
const HOLD_MS = 250;

/** What a probe has found. */
export interface ProbeAnswer {
  /** Undefined for a TCP probe. */
  readonly status: number | undefined;
  /** The `Location` header. */
  readonly location: string | undefined;
  /** From the end of the handshakes to the response's headers; for a TCP probe, the handshake itself, ms. */
  readonly roundTripMs: number;
  /** For a TCP probe: the server has closed the connection at once, without a byte. */
  readonly isClosedAtOnce?: boolean;
}

/** Sends one probe on a new connection, and returns a function that abandons it. Calls `done` at most once, and never synchronously. */
export type Probe = (done: (outcome: ProbeAnswer | Error) => void) => () => void;

/** Where a probe goes. */
export interface ProbeTarget {
  /** An http, https or tcp URL. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Accepts any certificate. */
  readonly insecure: boolean;
  /** After this time the probe is abandoned, ms. */
  readonly timeoutMs: number;
}

/** Shared by all probes, because each context has its own copy of the settings of TLS. */
let secureContext: SecureContext | undefined;

/** Prepares the probes of a target. `pool` carries them if the environment has a proxy for the target. */
export function prepareProbe(
  target: ProbeTarget,
  pool: Pick<HttpPool, "head">,
  clock: Clock,
): Probe {
  const url = new URL(target.url);
  if (url.protocol === "tcp:") return tcpProbe(url, target.timeoutMs, clock);
  return isDirect(url) ? directProbe(url, target, clock) : pooledProbe(target, pool, clock);
}

function isDirect(url: URL): boolean {
  try {
    return proxyFor(url, process.env) === undefined;
  } catch {
    // The pool reports the invalid variable, as the failure of each probe.
    return false;
  }
}

function tcpProbe({ hostname, port }: URL, timeoutMs: number, clock: Clock): Probe {
  const address = { host: bareHost(hostname), port: Number(port) };
  return (done) => {
    const startMs = clock.nowMs();
    let roundTripMs: number | undefined;
    let hold: NodeJS.Timeout | undefined;
    let isOver = false;
    const abandon = (): void => {
      isOver = true;
      clearTimeout(hold);
      socket.destroy();
    };
    const end = (outcome: ProbeAnswer | Error): void => {
      if (isOver) return;
      abandon();
      done(outcome);
    };
    const answer = (isClosedAtOnce: boolean): void =>
      end({
        status: undefined,
        location: undefined,
        roundTripMs: roundTripMs ?? clock.nowMs() - startMs,
        isClosedAtOnce,
      });
    const socket = connect(address, () => {
      roundTripMs = clock.nowMs() - startMs;
      // After a pause of this thread, timers run before a close that has already arrived is read.
      const holdMs = Math.min(HOLD_MS, Math.max(0, timeoutMs - roundTripMs) / 2);
      hold = setTimeout(() => setImmediate(answer, false), holdMs);
    });
    socket.on("data", () => answer(false)).on("end", () => answer(true));
    // A reset can arrive before this thread has learned of the connection.
    socket.on("error", (error) => (wasConnectionClosed(error) ? answer(true) : end(error)));
    return abandon;
  };
}

function directProbe(url: URL, target: ProbeTarget, clock: Clock): Probe {
  const isTls = url.protocol === "https:";
  const headers = { host: url.host, ...requestHeaders(url, target.headers), connection: "close" };
  const options: RequestOptions = {
    path: url.pathname + url.search,
    // As a flat list, the headers are written as they are, without a copy for each request.
    headers: Object.entries(headers).flat() as never,
    maxHeaderSize: MAX_HEADER_BYTES,
    createConnection: connector(url, headers.host, target.insecure),
  };
  return (done) => {
    let sentMs = clock.nowMs();
    let isOver = false;
    const onConnect = (): void => {
      sentMs = clock.nowMs();
    };
    const outgoing = request(options, (response) => {
      isOver = true;
      const { statusCode: status, headers: received } = response;
      const roundTripMs = clock.nowMs() - sentMs;
      drain(response);
      done({ status, location: received.location, roundTripMs });
    });
    outgoing.on("socket", (socket) => socket.on(isTls ? "secureConnect" : "connect", onConnect));
    outgoing.on("error", (error) => {
      if (!isOver) done(error);
      isOver = true;
    });
    outgoing.end();
    return () => {
      isOver = true;
      outgoing.destroy();
    };
  };
}

/** As in a call, the certificate must match the Host header. */
function connector(url: URL, hostHeader: string, insecure: boolean): () => Socket {
  const host = url.hostname.replace(/^\[|\]$/g, "");
  if (url.protocol === "http:") {
    const address = { host, port: Number(url.port || 80) };
    return () => connect(address);
  }
  const name = bareHost(hostHeader.replace(/:\d+$/, ""));
  secureContext ??= createSecureContext();
  const options = {
    host,
    port: Number(url.port || 443),
    secureContext,
    ...(isIP(name) === 0 && { servername: name }),
    ...(insecure && { rejectUnauthorized: false }),
  };
  return () => connectTls(options);
}

function drain(response: IncomingMessage): void {
  const { socket } = response;
  const late = setTimeout(() => socket.destroy(), END_MS).unref();
  socket.on("close", () => clearTimeout(late));
  response.resume();
}

function pooledProbe(
  { url, headers }: ProbeTarget,
  pool: Pick<HttpPool, "head">,
  clock: Clock,
): Probe {
  return (done) => {
    const abandoned = new AbortController();
    let sentMs = clock.nowMs();
    const onSend = (): void => {
      sentMs = clock.nowMs();
    };
    void pool
      .head({ method: "GET", url, headers, onSend }, abandoned.signal)
      .then((head) => ({ ...head, roundTripMs: clock.nowMs() - sentMs }))
      .catch((error: Error) => error)
      .then((outcome) => abandoned.signal.aborted || done(outcome));
    return () => abandoned.abort();
  };
}
