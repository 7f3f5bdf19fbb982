/** Logins that stand in the URLs of NATS servers: they are read here, and taken out before anybody prints a URL. */

/** How one shows a server who one is; of a `.creds` file the path. */
export interface NatsLogin {
  readonly credentials?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  readonly token?: string | undefined;
}

/** `name:password@`, or a token in their place; a password may hold an @ that nobody has escaped. */
const LOGIN = /^([a-z]+:\/\/)?([^:@/]*)(?::(.*))?@/i;

/** Also behind a comma: the client reads a list that was given as one URL by its last scheme. */
const TLS_SCHEME = /(?:^|[\s,])(?:tls|wss):\/\//i;

/** A server's URL as it may be printed: without a login. */
export function withoutLogin(url: string): string {
  return url.trim().replace(LOGIN, "$1");
}

/** Whether any URL asks for TLS. All servers of a connection get the same login, so then all of them must use it. */
export function requiresTls(servers: readonly string[]): boolean {
  return servers.some((url) => TLS_SCHEME.test(url));
}

/** The login that was given, else that of the first URL that has one; a password may be given apart from its user. */
export function loginOf(servers: readonly string[], given: NatsLogin): NatsLogin {
  const { credentials, user, password, token } = given;
  if (credentials !== undefined || user !== undefined || token !== undefined) return given;
  const [, , name, word] =
    servers.map((url) => LOGIN.exec(url.trim())).find((found) => found) ?? [];
  if (name === undefined) return given;
  // What stands alone is a token to every client of NATS.
  if (word === undefined && password === undefined) return { token: unescaped(name) };
  return { user: unescaped(name), password: password ?? unescaped(word) };
}

function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
