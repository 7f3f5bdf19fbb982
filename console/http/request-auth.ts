/**
 * Authentication and rate limiting of HTTP requests. The last step applies only to protected routes:
 *
 *   Host, Origin ─▶ URL ─▶ rate ─▶ token or login, with a limit on wrong tokens
 *
 * Clients on one machine or behind one proxy share an address, so requests with a valid credential are rate-limited
 * separately from those without.
 */
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import type { Authorizer } from "../operator/authorizer.ts";
import { type Caller, type FrontEndName, RefusedError } from "../operator/role.ts";
import { isLoopback } from "../process/listen-address.ts";
import { codeOf } from "../terminal/exit.ts";
import { fieldError, HttpError } from "./http-answer.ts";
import { MAX_TARGET_LENGTH } from "./http-arguments.ts";
import { type GuardRules, refusalOf } from "./http-guard.ts";
import {
  addressOf,
  isKnown,
  type Principal,
  principalOf,
  tokenGiven,
  type VisitPlace,
} from "./principal.ts";
import { type RateLimiter, rateLimiter } from "./rate-limiter.ts";

const CALLERS = 1_024;
/** Per-address rate limits for requests and for wrong tokens. */
const REQUESTS = { burst: 400, perSecond: 200, callers: CALLERS };
const WRONG_TOKENS = { burst: 20, perSecond: 1, callers: CALLERS };
/** Dummy base URL for parsing request paths. */
const BASE = "http://localhost";

/** What {@link RequestAuth} needs. */
export interface RequestAuthOptions extends Required<GuardRules> {
  readonly authorizer: Authorizer;
  readonly token: string;
  /** Known only once the server listens. */
  readonly port: () => number;
  /** Milliseconds, monotonic. */
  readonly nowMs: () => number;
}

/** Admits requests, or throws the reason for rejecting them. */
export class RequestAuth {
  readonly #options: RequestAuthOptions;
  readonly #requests = rateLimiter(REQUESTS);
  readonly #wrongTokenLimiter = rateLimiter(WRONG_TOKENS);

  constructor(options: RequestAuthOptions) {
    this.#options = options;
  }

  /** Runs the checks that apply to every request, and returns its path and query. */
  admit(request: IncomingMessage): { readonly path: string; readonly query: URLSearchParams } {
    const { authorizer } = this.#options;
    const refusal = refusalOf(request.headers, this.#options);
    if (refusal !== undefined) {
      const error = new RefusedError("origin", refusal.message);
      const more = { from: addressOf(request), field: refusal.field };
      authorizer.refuse(error, { what: "request", who: "nobody", face: "http", more });
      throw refusal;
    }
    const target = request.url ?? "/";
    if (target.length > MAX_TARGET_LENGTH)
      throw fieldError(
        414,
        "CONSOLE_URL",
        "url",
        `expected at most ${MAX_TARGET_LENGTH} characters`,
      );
    if (!target.startsWith("/") || !URL.canParse(target, BASE))
      throw fieldError(400, "CONSOLE_URL", "url", "expected a path");
    const { pathname, searchParams } = new URL(target, BASE);
    const from = addressOf(request);
    const caller = isKnown(request, searchParams, this.place(request)) ? `known ${from}` : from;
    this.#spend(this.#requests, caller, "too many requests");
    return { path: pathname, query: searchParams };
  }

  /** Authenticates a request. Repeated wrong tokens are rate-limited. */
  principal(
    request: IncomingMessage,
    query: URLSearchParams,
    face: FrontEndName = "http",
  ): Principal {
    try {
      return principalOf(request, query, this.place(request), face);
    } catch (error) {
      // Do not rate-limit an expired session or a missing credential: those clients need the real error.
      if (codeOf(error) === "CONSOLE_UNAUTHORIZED" && tokenGiven(request, query) !== undefined)
        this.#spend(this.#wrongTokenLimiter, addressOf(request), "too many wrong tokens");
      throw error;
    }
  }

  /** Authenticates an MCP or A2A client by token. A session cookie is refused, since no page uses these protocols. */
  program(request: IncomingMessage, query: URLSearchParams, face: "mcp" | "a2a"): Caller {
    const { caller, session } = this.principal(request, query, face);
    if (session === undefined) return caller;
    const message = `${face}: expected a bearer token, got a login`;
    throw new HttpError(401, "CONSOLE_UNAUTHORIZED", message, "authorization");
  }

  /** The host name, port and origins under which this server accepts logins. */
  place(request?: IncomingMessage): VisitPlace {
    const { authorizer, token, host, name, isTls } = this.#options;
    const port = this.#options.port();
    const own = isLoopback(host) ? "localhost" : isIP(host) === 0 ? host.toLowerCase() : "";
    const id = name ?? own;
    const at = (scheme: string, standard: number): string =>
      `${scheme}://${id}${port === standard ? "" : `:${port}`}`;
    // On a non-loopback address, a reverse proxy may terminate TLS on its own port.
    const proxied =
      isTls || isLoopback(host) || id === "localhost" ? [] : [`https://${id}`, at("https", 443)];
    const origins = id === "" ? [] : [...proxied, isTls ? at("https", 443) : at("http", 80)];
    const wasTls = isTls || request?.headers.origin?.startsWith("https:") === true;
    // Non-loopback plain HTTP comes through proxies, of which there may be several, so the peer is not the browser.
    const seesBrowser = isTls || isLoopback(host);
    return { authorizer, token, party: { id, origins }, port, isTls: wasTls, seesBrowser };
  }

  #spend(limiter: RateLimiter, caller: string, why: string): void {
    const waitMs = limiter(caller, this.#options.nowMs());
    if (waitMs === 0) return;
    const seconds = Math.ceil(waitMs / 1_000);
    throw new HttpError(429, "CONSOLE_RATE", `${why}: try again in ${seconds}s`, undefined, {
      "retry-after": String(seconds),
    });
  }
}
