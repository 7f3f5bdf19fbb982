/** PostgreSQL's connection URLs. libpq allows forms that the URL standard does not, which are rewritten here. */

import { unescape as percentDecoded } from "node:querystring";
import { InvalidOptionError } from "../../api/actor/errors.ts";

/** The usual form, for error messages. */
export const POSTGRES_URL = "postgres://user@host[:port]/database";
/** Scheme, user, password, hosts and the rest. A password may contain `?`, `#` and `@` unescaped. */
const PARTS = /^([a-z]+):\/\/(?:([^:/?#]*)(?::([^/]*))?@)?([^/?#]*)(.*)$/is;

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * One standard URL for each host in libpq's lists: `//a:5432,b:5433/`, or `?host=a,b&port=5432,5433`. Throws
 * InvalidOptionError, which names `field` and never contains a password.
 */
export function readPostgresUrls(field: string, text: unknown, env: Environment): URL[] {
  const invalid = (reason = ""): Error =>
    new InvalidOptionError(
      field,
      typeof text === "string" ? withoutPassword(text) : text,
      POSTGRES_URL + (reason && ` (${reason})`),
    );
  const parts = typeof text === "string" ? PARTS.exec(text.trim()) : null;
  if (parts === null) throw invalid();
  const [, scheme, user = "", password = "", hosts, rest] = parts;
  if (!/^postgres(ql)?$/i.test(scheme)) throw invalid(`it starts with ${scheme}://`);
  return hosts.split(",").flatMap((host) => {
    const portAlone = /^:(\d*)$/.exec(host)?.[1];
    const address = `${scheme}://${portAlone === undefined ? host : ""}${rest}`;
    if (!URL.canParse(address)) throw invalid();
    const url = new URL(address);
    const query = url.searchParams;
    if (url.host === "") {
      // psql would take its default socket, and the `pg` package localhost.
      if (!query.get("host") && !env.PGHOST)
        throw invalid("it has no host; for a socket, add ?host=/DIRECTORY");
      // A standard URL without a host has no place for a login or a port.
      for (const [name, value] of Object.entries({ user, password, port: portAlone }))
        if (value && !query.has(name)) query.set(name, percentDecoded(value));
    } else {
      url.username = encodeURIComponent(percentDecoded(user));
      url.password = encodeURIComponent(percentDecoded(password));
    }
    // The `pg` package ignores `dbname`.
    if (url.pathname.length < 2 && query.get("dbname")) url.pathname = `/${query.get("dbname")}`;
    // Without a database, the user's name is taken for it.
    const hasUser = user !== "" || query.has("user") || Boolean(env.PGUSER);
    if (url.pathname.length < 2 && !env.PGDATABASE && !hasUser) throw invalid("it has no database");
    return splitHostParameter(url);
  });
}

function splitHostParameter(url: URL): URL[] {
  const [names = [], ports = []] = ["host", "port"].map((name) =>
    url.searchParams.get(name)?.split(","),
  );
  if (names.length < 2) return [url];
  return names.map((name, i) => {
    const one = new URL(url);
    one.searchParams.set("host", name);
    if (ports.length > 1) one.searchParams.set("port", ports[i] ?? "");
    return one;
  });
}

/** Replaces the password of a URL from {@link readPostgresUrls}. */
export function setPassword(url: URL, password: string): void {
  if (url.host === "" || url.searchParams.has("password"))
    url.searchParams.set("password", password);
  else url.password = encodeURIComponent(password);
}

/** Masks the password in a URL, or in libpq's `key=value` form, so that it can be printed. */
export function withoutPassword(text: string): string {
  return text
    .replace(/^(\s*[a-z][a-z\d+]*:(?:postgresql:)?\/\/[^:/?#]*):.*@/is, "$1:***@")
    .replace(/([?&](?:ssl)?password=)[^&]*/gi, "$1***")
    .replace(/((?:^|[\s;])(?:ssl)?password\s*=).*/is, "$1***");
}
