/**
 * Host and Origin checks against DNS rebinding and cross-site requests. Another site can resolve its name to 127.0.0.1
 * and reach this server from a local browser, but such a request has a foreign Host or Origin.
 */
import { timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { isIP } from "node:net";
import { isLoopback } from "../process/listen-address.ts";
import { HttpError } from "./http-answer.ts";

/** What a request is checked against. */
export interface GuardRules {
  /** The bind address. */
  readonly host: string;
  /** Host name that browsers use, in addition to this machine's addresses. */
  readonly name?: string | undefined;
  /** Whether the server terminates TLS itself. On a non-loopback address, a proxy may do so instead. */
  readonly isTls?: boolean;
}

/** Checks the Host, Origin and Sec-Fetch headers. Returns undefined if the request is allowed. */
export function refusalOf(headers: IncomingHttpHeaders, rules: GuardRules): HttpError | undefined {
  const host = hostOf(headers.host);
  if (host === undefined || !(host === rules.name || isOurs(host, rules.host))) {
    return refused("host", "this host name is not served here: use the address that was printed");
  }
  const { origin } = headers;
  const beyond = isLoopback(rules.host) ? ["http"] : ["http", "https"];
  const schemes = rules.isTls === true ? ["https"] : beyond;
  const ours = schemes.map((scheme) => `${scheme}://${headers.host}`.toLowerCase());
  if (origin !== undefined && !ours.includes(origin.toLowerCase())) {
    return refused("origin", "cross-origin requests are not allowed");
  }
  const site = headers["sec-fetch-site"];
  // Following a link may open the page; every other cross-site request is rejected.
  if ((site === "cross-site" || site === "same-site") && headers["sec-fetch-mode"] !== "navigate")
    return refused("sec-fetch-site", "cross-origin requests are not allowed");
  return undefined;
}

/** The token that a request carries: as a bearer, or as `?token=`. */
export function tokenOf(headers: IncomingHttpHeaders, query: URLSearchParams): string | undefined {
  const bearer = /^bearer +([^\s]+)$/i.exec(headers.authorization ?? "");
  return bearer?.[1] ?? query.get("token") ?? undefined;
}

/** Compares tokens in constant time. */
export function isToken(given: string | undefined, token: string): boolean {
  if (given === undefined) return false;
  const one = Buffer.from(given);
  const other = Buffer.from(token);
  return one.length === other.length && timingSafeEqual(one, other);
}

/** The lowercase host of a Host header, without port and brackets. */
function hostOf(header: string | undefined): string | undefined {
  const match = /^(?:\[([0-9a-f:.]+)\]|([^:[\]\s/@]+))(?::\d{1,5})?$/i.exec(header ?? "");
  return (match?.[1] ?? match?.[2])?.toLowerCase();
}

/** Whether the Host is acceptable. An IP address cannot be rebound, but a name can. */
function isOurs(host: string, bound: string): boolean {
  if (isLoopback(bound)) return isLoopback(host);
  return isIP(host) !== 0 || host === "localhost" || host === bound.toLowerCase();
}

function refused(field: string, message: string): HttpError {
  return new HttpError(403, "CONSOLE_FORBIDDEN", message, field);
}
