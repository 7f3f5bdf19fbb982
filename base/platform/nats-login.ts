/** Extracts logins from NATS server URLs, and strips them before a URL is printed. */

import { attempt } from "../coordination/primitives/values.ts";

/** NATS login details. `credentials` is the path of a `.creds` file. */
export interface NatsLogin {
  readonly credentials?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  readonly token?: string | undefined;
}

/** Matches `name:password@` or `token@`. A password may contain an unescaped @. */
const LOGIN = /^([a-z]+:\/\/)?([^:@/]*)(?::(.*))?@/i;

/** Also matches after a comma: the client reads a list given as one URL by its last scheme. */
const TLS_SCHEME = /(?:^|[\s,])(?:tls|wss):\/\//i;

/** A server URL without its login, safe to print. */
export function withoutLogin(url: string): string {
  return url.trim().replace(LOGIN, "$1");
}

/** Whether any URL asks for TLS. All servers of a connection get the same login, so then all of them must use it. */
export function requiresTls(servers: readonly string[]): boolean {
  return servers.some((url) => TLS_SCHEME.test(url));
}

/** The explicit login, or else that of the first URL that has one. A password may be given separately from its user. */
export function loginOf(servers: readonly string[], given: NatsLogin): NatsLogin {
  const { credentials, user, password, token } = given;
  if (credentials !== undefined || user !== undefined || token !== undefined) return given;
  const [, , name, word] =
    servers.map((url) => LOGIN.exec(url.trim())).find((found) => found) ?? [];
  if (name === undefined) return given;
  // By NATS convention, a name without a password is a token.
  if (word === undefined && password === undefined) return { token: unescaped(name) };
  return { user: unescaped(name), password: password ?? unescaped(word) };
}

function unescaped(text: string): string {
  return attempt(() => decodeURIComponent(text), text);
}
