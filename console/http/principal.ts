/**
 * Identifies an HTTP caller by token or by login session.
 *
 *   bearer, ?token=, subprotocol ──▶ token valid?     ──▶ caller with the token's role
 *   cookie ──▶ Origin present?   ──▶ session active?  ──▶ caller with the operator's role
 */
import type { IncomingMessage } from "node:http";
import { parseJson } from "../../base/coordination/primitives/values.ts";
import { TOKEN_PROTOCOL_PREFIX } from "../dashboard/wire.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { clientAddress } from "../operator/client-address.ts";
import type { OpenSession } from "../operator/login-sessions.ts";
import { type Caller, type FrontEndName, RefusedError } from "../operator/role.ts";
import type { RelyingParty } from "../operator/webauthn.ts";
import { fieldError, HttpError } from "./http-answer.ts";
import { isToken, tokenOf } from "./http-guard.ts";
import { type CookiePlace, tokenInCookie } from "./login-cookie.ts";

/** Marks a request as background polling by the page, so that it does not reset the session's idle timer. */
export const BACKGROUND_HEADER = "mesh-background";
/** Carries the step-up assertion, as base64url of its JSON. */
export const STEP_UP_HEADER = "mesh-step-up";
const MAX_STEP_UP = 12_288;

/** An authenticated HTTP caller. */
export interface Principal {
  readonly caller: Caller;
  readonly session: OpenSession | undefined;
}

/** The server's identity and credentials, needed to authenticate a request. */
export interface VisitPlace extends CookiePlace {
  readonly token: string;
  readonly authorizer: Authorizer;
  readonly party: RelyingParty;
  /** Whether the peer address is the browser's own, not a proxy's. */
  readonly seesBrowser: boolean;
}

/** Authenticates a request. Throws RefusedError, or HttpError without a valid credential. `face` is audited. */
export function principalOf(
  request: IncomingMessage,
  query: URLSearchParams,
  place: VisitPlace,
  face: FrontEndName,
): Principal {
  const { authorizer, party, seesBrowser } = place;
  const { headers } = request;
  const from = addressOf(request);
  const given = tokenGiven(request, query);
  const kept = given === undefined ? tokenInCookie(headers, place) : undefined;
  if (kept !== undefined) {
    expectOwnPage(request, place);
    const isUse = headers[BACKGROUND_HEADER] === undefined && request.method === "POST";
    const session = authorizer.logins.sessionOf(kept, isUse, { from, seesBrowser });
    const visit = { face: "dashboard", from, party } as const;
    const caller = authorizer.logins.callerOf(session, visit, assertionIn(request));
    return { caller, session };
  }
  if (isToken(given, place.token))
    return { caller: authorizer.tokenCaller(face, from), session: undefined };
  const what = given === undefined ? "none" : "another";
  const message = `authorization: expected the token of the printed URL, or a login, got ${what}`;
  const error = new RefusedError("token", message);
  authorizer.refuse(error, { what: "token", who: "nobody", face, more: { from } });
  throw new HttpError(401, error.code, error.message, "authorization", {
    "www-authenticate": 'Bearer realm="mesh-30k"',
  });
}

/** The token in a request, valid or not. */
export function tokenGiven(request: IncomingMessage, query: URLSearchParams): string | undefined {
  return tokenOf(request.headers, query) ?? tokenInProtocols(request);
}

/** Whether a request has a valid credential, regardless of its role. */
export function isKnown(
  request: IncomingMessage,
  query: URLSearchParams,
  place: VisitPlace,
): boolean {
  const given = tokenGiven(request, query);
  if (given !== undefined) return isToken(given, place.token);
  const kept = tokenInCookie(request.headers, place);
  return kept !== undefined && place.authorizer.logins.sessions.has(kept);
}

/** The normalized peer address. */
export function addressOf(request: IncomingMessage): string {
  return clientAddress(request.socket.remoteAddress ?? "") ?? "";
}

/**
 * CSRF protection: browsers send the cookie automatically, so any request other than a plain read must have an Origin
 * header. Browsers always set it on such requests, and http-guard.ts has already checked its value.
 */
export function expectOwnPage(request: IncomingMessage, { authorizer }: VisitPlace): void {
  const isRead =
    (request.method === "GET" || request.method === "HEAD") &&
    request.headers.upgrade === undefined;
  if (isRead || request.headers.origin !== undefined) return;
  const message = "origin: expected the dashboard's origin, got none";
  throw authorizer.refuse(new RefusedError("origin", message), {
    what: "request",
    who: "nobody",
    face: "dashboard",
    more: { from: addressOf(request) },
  });
}

function assertionIn({ headers }: IncomingMessage): unknown {
  const written = headers[STEP_UP_HEADER];
  if (typeof written !== "string") return undefined;
  const json = written.length > MAX_STEP_UP ? "" : Buffer.from(written, "base64url").toString();
  const assertion = parseJson(json);
  if (assertion !== undefined) return assertion;
  throw fieldError(
    400,
    "CONSOLE_STEP_UP",
    STEP_UP_HEADER,
    "expected an assertion as base64url of its JSON",
  );
}

/** Browser scripts cannot set WebSocket headers, only subprotocols. */
function tokenInProtocols(request: IncomingMessage): string | undefined {
  const offered = (request.headers["sec-websocket-protocol"] ?? "").split(",");
  const found = offered.map((word) => word.trim()).find((w) => w.startsWith(TOKEN_PROTOCOL_PREFIX));
  return found?.slice(TOKEN_PROTOCOL_PREFIX.length);
}
