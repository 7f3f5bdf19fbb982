/**
 * The login routes. Bodies and responses are JSON. Requests other than GET and HEAD must come from the dashboard's
 * origin.
 *
 *   GET    /v1/login                 current session and available login methods
 *   POST   /v1/login/options         ──▶ options for navigator.credentials.get
 *   POST   /v1/login                 {"assertion": …}                    ──▶ session cookie
 *   POST   /v1/login/break-glass     {"passphrase": …, "code": …}        ──▶ session that can read and freeze
 *   POST   /v1/login/enrol-options   {"invitation": …}                   ──▶ options for navigator.credentials.create
 *   POST   /v1/login/enrol           {"invitation": …, "credential": …}  ──▶ enrolment and session cookie
 *   POST   /v1/login/step-up         {"command": …, "arguments": …}      ──▶ options for navigator.credentials.get
 *   DELETE /v1/login                 logs out
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { type Command, checkArguments } from "../command/command.ts";
import { meshCommandNamed } from "../command/line.ts";
import type { Login } from "../dashboard/model.ts";
import { ABSOLUTE_MS, endMsOf, IDLE_MS, type LoginSession } from "../operator/login-sessions.ts";
import type { LoggedIn } from "../operator/logins.ts";
import { RefusedError } from "../operator/role.ts";
import { fieldError, HttpError, notServed, sendJson } from "./http-answer.ts";
import { argumentsInBody } from "./http-arguments.ts";
import { sessionCookie, tokenInCookie } from "./login-cookie.ts";
import { addressOf, expectOwnPage, type VisitPlace } from "./principal.ts";

const ROUTES = "/v1/login";

/** True for a path that {@link answerLogin} answers. */
export function isLoginPath(path: string): boolean {
  return path === ROUTES || path.startsWith(`${ROUTES}/`);
}

/** Handles a request for a login path. */
export async function answerLogin(
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
  place: VisitPlace,
  commands: readonly Command[],
): Promise<void> {
  const what = `${request.method} ${path.slice(ROUTES.length)}`;
  if (what === "GET " || what === "HEAD ")
    return sendJson(response, 200, documentOf(place, sessionBy(request, place)));
  expectOwnPage(request, place);
  if (what === "DELETE ") {
    const session = sessionBy(request, place);
    if (session !== undefined) place.authorizer.logins.logout(session);
    const headers = { "set-cookie": sessionCookie(undefined, place) };
    return sendJson(response, 200, documentOf(place, undefined), headers);
  }
  const body = await argumentsInBody(request);
  const visit = { party: place.party, from: addressOf(request) };
  const { logins } = place.authorizer;
  const send = async (options: Promise<unknown>): Promise<void> =>
    sendJson(response, 200, await options);
  const welcome = async (login: Promise<LoggedIn>): Promise<void> => {
    const { session, token } = await login;
    const headers = { "set-cookie": sessionCookie(token, place) };
    sendJson(response, 200, documentOf(place, session), headers);
  };
  switch (what) {
    case "POST /options":
      expectName(place);
      return send(logins.beginLogin(visit));
    case "POST ":
      return welcome(logins.login(body.assertion, visit));
    case "POST /break-glass": {
      const [passphrase, code] = [textIn(body, "passphrase"), textIn(body, "code")];
      return welcome(logins.breakIn(passphrase.trim(), code.trim(), visit));
    }
    case "POST /enrol-options":
      expectName(place);
      return send(logins.beginEnrolment(textIn(body, "invitation"), visit));
    case "POST /enrol":
      return welcome(logins.enrol(body.credential, textIn(body, "invitation"), visit));
    case "POST /step-up":
      return send(stepUp(request, place, body, commands));
    default:
      throw notServed(path);
  }
}

async function stepUp(
  request: IncomingMessage,
  place: VisitPlace,
  body: Record<string, unknown>,
  commands: readonly Command[],
): Promise<unknown> {
  const session = sessionBy(request, place, true);
  if (session === undefined) throw new RefusedError("session", "session: not logged in");
  const command = meshCommandNamed(commands, textIn(body, "command"));
  const given = body.arguments ?? {};
  if (!isRecord(given)) throw fieldError(400, "CONSOLE_BODY", "arguments", "expected an object");
  const step = { command: command.name, args: checkArguments(command, given) };
  return place.authorizer.logins.beginStepUp(session, step, place.party);
}

function documentOf({ authorizer, party }: VisitPlace, session: LoginSession | undefined): Login {
  const { logins } = authorizer;
  const own = session && {
    who: session.who,
    role: session.role,
    way: session.way,
    untilMs: endMsOf(session),
    idleMs: IDLE_MS,
    absoluteMs: ABSOLUTE_MS,
  };
  return {
    session: own ?? null,
    tokenRole: authorizer.tokenRole,
    isEnrolled: logins.isEnrolled,
    hasBreakGlass: logins.breakGlass.isSet,
    name: party.id === "" ? null : party.id,
    origin: party.origins[0] ?? null,
    nowMs: authorizer.nowMs(),
  };
}

/** This browser's session; undefined if it has none or it has ended. */
function sessionBy(
  request: IncomingMessage,
  place: VisitPlace,
  isUse = false,
): LoginSession | undefined {
  const token = tokenInCookie(request.headers, place);
  if (token === undefined) return undefined;
  try {
    const at = { from: addressOf(request), seesBrowser: place.seesBrowser };
    return place.authorizer.logins.sessionOf(token, isUse, at);
  } catch (error) {
    if (error instanceof RefusedError) return undefined;
    throw error;
  }
}

function textIn(body: Record<string, unknown>, name: string): string {
  const value = body[name];
  if (typeof value === "string" && value.length > 0 && value.length <= 1_024) return value;
  throw fieldError(400, "CONSOLE_BODY", name, "expected text of at most 1,024 characters");
}

/** WebAuthn requires a host name; an IP address cannot be a relying party id. */
function expectName({ party }: VisitPlace): void {
  if (party.id !== "") return;
  throw new HttpError(
    409,
    "CONSOLE_NO_NAME",
    "authenticators require a host name: start with --http-name NAME, and open the dashboard at that name",
  );
}
