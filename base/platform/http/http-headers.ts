/** Request headers that every HTTP client of the mesh sends. */
import { unescape as percentDecode } from "node:querystring";
import { packageVersion } from "../version.ts";

let product: string | undefined;

/** The default User-Agent, such as `mesh-30k/1.2.3`. */
export function userAgent(): string {
  product ??= `mesh-30k/${packageVersion()}`;
  return product;
}

/** The Basic credentials for the login in a URL; undefined if it has none. */
export function basicLogin({ username, password }: URL): string | undefined {
  if (username === "" && password === "") return undefined;
  // Unlike decodeURIComponent, this accepts a bare % in a password.
  const login = `${percentDecode(username)}:${percentDecode(password)}`;
  return `Basic ${Buffer.from(login).toString("base64")}`;
}

/** Moves the login in a URL to an Authorization header, for libraries that quote URLs in their errors. */
export function splitLogin(url: string): {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
} {
  const parsed = new URL(url);
  const authorization = basicLogin(parsed);
  if (authorization === undefined) return { url, headers: {} };
  parsed.username = "";
  parsed.password = "";
  return { url: parsed.href, headers: { authorization } };
}

/** The headers of a request to `url`, in lower case: the User-Agent and the URL's login, unless `given` has its own. */
export function requestHeaders(
  url: URL,
  given: Readonly<Record<string, string>>,
): Record<string, string> {
  const headers: Record<string, string> = { "user-agent": userAgent() };
  const login = basicLogin(url);
  if (login !== undefined) headers.authorization = login;
  for (const [name, value] of Object.entries(given)) headers[name.toLowerCase()] = value;
  return headers;
}
