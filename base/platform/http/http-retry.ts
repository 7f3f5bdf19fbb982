/** The retry policy of every HTTP client of the mesh: which statuses and errors may pass. */
import { thrownMessage } from "../../api/actor/error-details.ts";

/** Consecutive probes without an answer, or with a 5xx other than 501, after which a remote system is down. */
export const PROBES_UNTIL_DOWN = 2;

/** Error code for a successful response that is longer than its limit. */
export const TOO_LONG = "MESH_REMOTE_TOO_LONG";
/** Error code for a proxy that refuses the request, or a proxy variable that is not a URL. */
export const PROXY_REFUSED = "MESH_PROXY_REFUSED";
/** Error code for a proxy that could not open a tunnel this time. */
export const PROXY_UNAVAILABLE = "MESH_PROXY_UNAVAILABLE";

/** Request Timeout, Too Early and Too Many Requests. */
const RETRYABLE_4XX: ReadonlySet<number> = new Set([408, 425, 429]);
/** Not Implemented and HTTP Version Not Supported: the same request gets the same answer. */
const PERMANENT_5XX: ReadonlySet<number> = new Set([501, 505]);
/** Errors of name resolution, connecting, tunneling and certificate checks. */
const UNSENT =
  /^(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|UND_ERR_PRX_\w+|MESH_PROXY_\w+)$|CERT|^UNABLE_TO_VERIFY/;
/** Errors of a connection that the other side has closed. */
const CLOSED: ReadonlySet<string> = new Set(["ECONNRESET", "EPIPE", "UND_ERR_SOCKET"]);
/** Errors of a TLS handshake that a plain HTTP server has answered. */
const NOT_TLS = ["ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG"];
/** Errors of a certificate that no trusted CA has signed. */
const UNTRUSTED = [
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
];
/** Errors of a certificate, a proxy, or a port with another protocol. The server's process is running. */
const MISCONFIGURED =
  /CERT|^UNABLE_TO_VERIFY|^ERR_SSL_|^EPROTO$|^HPE_INVALID_CONSTANT$|HEADERS?_OVERFLOW$|^UND_ERR_PRX_|^MESH_PROXY_REFUSED$/;
/** Errors of an address at which nothing listens. */
const NOT_LISTENING = /^(?:ECONNREFUSED|ENOTFOUND|EHOSTUNREACH)$/;
const NOT_IMPLEMENTED = 501;
/** Plain words for the commonest errors of a connection. */
const PROBLEMS: ReadonlyMap<string, string> = new Map([
  ["ECONNREFUSED", "connection refused"],
  ["UND_ERR_HEADERS_OVERFLOW", "the response's headers are too long"],
  ["HPE_HEADER_OVERFLOW", "the response's headers are too long"],
  ["HPE_INVALID_CONSTANT", "the port does not speak HTTP; try tcp://"],
  ["EPROTO", "the TLS handshake failed; if the port does not speak TLS, try http://"],
  ["ENOTFOUND", "unknown host"],
  ["UND_ERR_CONNECT_TIMEOUT", "connection timed out"],
  ...Array.from(CLOSED, (code): [string, string] => [code, "connection closed"]),
  ...UNTRUSTED.map((code): [string, string] => [
    code,
    "its certificate is not trusted; add its CA to NODE_EXTRA_CA_CERTS",
  ]),
  ...NOT_TLS.map((code): [string, string] => [code, "the port does not speak TLS; try http://"]),
]);
/** Limits the walk along `cause`, which may be circular. */
const MAX_CAUSES = 8;

/** Whether a response with this status is worth retrying: 408, 425, 429, and every 5xx except 501 and 505. */
export function isRetryableStatus(status: number): boolean {
  return status >= 500 && status <= 599 ? !PERMANENT_5XX.has(status) : RETRYABLE_4XX.has(status);
}

/** Whether a status is taken to mean that the server has not begun the request: 429 and 503. */
export function isBusyStatus(status: number): boolean {
  return status === 429 || status === 503;
}

/** Whether a probe with this status has failed. Some servers answer 501 instead of 404 if they have no such route. */
export function isDownStatus(status: number): boolean {
  return status >= 500 && status !== NOT_IMPLEMENTED;
}

/** Why a request got no response, in a few words. */
export function connectionProblem(error: unknown): string {
  const codes = codesOf(error);
  const known = codes.map((code) => PROBLEMS.get(code)).find(Boolean);
  // The AggregateError of a host with several addresses has only a code.
  return known ?? (thrownMessage(error, 200) || codes.join(", "));
}

/** Whether a request that failed without a usable response is worth retrying. */
export function isRetryableError(error: unknown): boolean {
  return !codesOf(error).some((code) => code === TOO_LONG || code === PROXY_REFUSED);
}

/** Whether a request failed because its response was too long. */
export function isTooLong(error: unknown): boolean {
  return codesOf(error).includes(TOO_LONG);
}

/** Whether a request failed before any of it could reach the server. */
export function wasNeverSent(error: unknown): boolean {
  return codesOf(error).some((code) => UNSENT.test(code));
}

/** Whether a request failed because the other side closed its connection. */
export function wasConnectionClosed(error: unknown): boolean {
  return codesOf(error).some((code) => CLOSED.has(code));
}

/** Whether a request failed because of settings, which a restart of the server leaves as they are. */
export function isMisconfigured(error: unknown): boolean {
  return codesOf(error).some((code) => MISCONFIGURED.test(code));
}

/** Whether a request failed because nothing accepts connections at its address. */
export function isNotListening(error: unknown): boolean {
  return codesOf(error).some((code) => NOT_LISTENING.test(code));
}

/** The codes of an error and its causes. Client libraries wrap the errors of their `fetch`. */
function codesOf(error: unknown): string[] {
  const codes: string[] = [];
  for (let depth = 0, at = error; at !== undefined && depth < MAX_CAUSES; depth++) {
    const { code, cause } = Object(at) as { code?: unknown; cause?: unknown };
    if (typeof code === "string") codes.push(code);
    at = cause;
  }
  return codes;
}
