/**
 * The session cookie: HttpOnly, SameSite=Strict, and Secure over TLS. Cookies are not scoped by port, so the name
 * includes the port to keep two meshes on one machine apart.
 */
import type { IncomingHttpHeaders } from "node:http";
import { ABSOLUTE_MS } from "../operator/login-sessions.ts";

/** Where the HTTP server listens. */
export interface CookiePlace {
  readonly port: number;
  /** Whether the browser used TLS, directly or to a proxy. */
  readonly isTls: boolean;
}

/** The token in the cookie of a request; undefined without one. */
export function tokenInCookie(
  headers: IncomingHttpHeaders,
  place: CookiePlace,
): string | undefined {
  // A GET does not reveal whether a proxy terminated TLS, so accept either cookie name.
  const names = [nameOf({ ...place, isTls: true }), nameOf({ ...place, isTls: false })];
  for (const part of (headers.cookie ?? "").split(";")) {
    const [key, value] = part.trim().split("=");
    if (names.includes(key) && /^[\w-]{43}$/.test(value ?? "")) return value;
  }
  return undefined;
}

/** `Set-Cookie` value for a new session. Without a token, it clears the cookie. */
export function sessionCookie(token: string | undefined, place: CookiePlace): string {
  const age = token === undefined ? 0 : ABSOLUTE_MS / 1_000;
  const secure = place.isTls ? "; Secure" : "";
  return `${nameOf(place)}=${token ?? ""}; Path=/; HttpOnly; SameSite=Strict; Max-Age=${age}${secure}`;
}

/** The `__Host-` prefix makes browsers accept the cookie only from this host and over TLS. */
function nameOf({ port, isTls }: CookiePlace): string {
  return `${isTls ? "__Host-" : ""}mesh-30k-${port}`;
}
