/** Keeps the pages of other sites from acting with a visitor's cookies. */
import type { IncomingHttpHeaders } from "node:http";
import { MeshError } from "../../api/actor/errors.ts";

/** `token`: only "*" admits the origin, so what a browser adds to its requests does not count. */
export type Trust = "full" | "token" | "none";

/** Whether a value can be an entry of `origins`. */
export function isOrigin(value: unknown): boolean {
  return typeof value === "string" && /^(\*|[a-z][a-z\d+.-]*:\/\/[^/*\sA-Z]+)$/.test(value);
}

/** A request without an origin does not come from a page. */
export function trustOf({ origin, host }: IncomingHttpHeaders, origins: readonly string[]): Trust {
  if (origin === undefined || origins.includes(origin)) return "full";
  if (origin === `https://${host}` || origin === `http://${host}`) return "full";
  return origins.includes("*") ? "token" : "none";
}

/** The headers that `authenticate` may rely on. */
export function credentialHeaders(headers: IncomingHttpHeaders, trust: Trust): IncomingHttpHeaders {
  return trust === "full" ? headers : { ...headers, cookie: undefined, authorization: undefined };
}

/** The error for an origin that is not admitted. */
export function originError({ origin }: IncomingHttpHeaders): MeshError {
  const text = `the origin ${JSON.stringify(origin?.slice(0, 100))} is not in the server's origins`;
  return new MeshError("MESH_FORBIDDEN", text);
}
