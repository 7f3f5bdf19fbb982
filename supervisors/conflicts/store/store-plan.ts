import { checkWholeNumber, InvalidOptionError } from "../../../api/actor/errors.ts";
import type { StoreOptions } from "../../../api/services/store-api.ts";
import { type PgTls, takeTls } from "../../../platform/databases/postgres-tls.ts";

/** The environment variable that supplies the store's password when the options do not. */
export const STORE_PASSWORD = "MESH_STORE_PASSWORD";
const EXPECTED = "postgres://user@host[:port]/database";
const NODE_NAME = /^[a-zA-Z0-9._-]{1,64}$/;
const CONNECTIONS = 4;
const MAX_CONNECTIONS = 100;

/** Validated store settings. Plain data, because it is sent to the conflict log's thread. */
export interface StorePlan {
  /** Includes the password, and no TLS parameter. */
  readonly url: string;
  /** The same for the further hosts of a URL that lists several. */
  readonly otherUrls: readonly string[];
  readonly tls: PgTls;
  /** The URL for display, with any password masked. */
  readonly shown: string;
  readonly hasPassword: boolean;
  /** When undefined, the name stored in the data directory is used. */
  readonly node: string | undefined;
  readonly connections: number;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Validates the `store` option. Throws InvalidOptionError, whose message never contains a password. */
export function readStore(
  option: string | StoreOptions | undefined,
  env: Environment,
): StorePlan | undefined {
  if (option === undefined) return undefined;
  const given = typeof option === "string" ? { url: option } : option;
  if (typeof given !== "object" || given === null)
    throw new InvalidOptionError("store", given, `${EXPECTED}, or { url }`);
  const { node, connections = CONNECTIONS } = given;
  const [url, ...others] = splitHosts(given.url).map((each) => readUrl(each, env));
  if (node !== undefined && (typeof node !== "string" || !NODE_NAME.test(node)))
    throw new InvalidOptionError("store.node", node, "1 to 64 of a-z A-Z 0-9 . _ -");
  checkWholeNumber("store.connections", connections, 1, MAX_CONNECTIONS);
  const password = given.password ?? (url.password === "" ? env[STORE_PASSWORD] : undefined);
  if (password !== undefined && typeof password !== "string")
    throw new InvalidOptionError("store.password", typeof password, "text");
  for (const each of [url, ...others]) {
    // A URL without a host has no place for a login.
    if (password && each.host === "") each.searchParams.set("password", password);
    else if (password) each.password = encodeURIComponent(password);
  }
  const shown = withoutPassword(others.length > 0 ? given.url : url.href);
  const [tls] = [url, ...others].map((each) => takeTls("store", each, env));
  return {
    url: url.href,
    otherUrls: others.map(({ href }) => href),
    tls,
    shown,
    hasPassword: url.password !== "" || url.searchParams.has("password") || Boolean(env.PGPASSWORD),
    node,
    connections,
  };
}

/** One URL for each host in libpq's lists: `//a:5432,b:5433/`, or `?host=a,b&port=5432,5433`. */
function splitHosts(text: unknown): unknown[] {
  const parts =
    typeof text === "string" ? /^([a-z]+:\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/is.exec(text) : null;
  if (parts === null) return [text];
  const [, login, hosts, rest] = parts;
  return hosts.split(",").flatMap((host): string | string[] => {
    const one = login + host + rest;
    const query = URL.canParse(one) ? new URL(one).searchParams : undefined;
    const [names = [], ports = []] = ["host", "port"].map((name) => query?.get(name)?.split(","));
    if (names.length < 2) return one;
    return names.map((name, i) => {
      const url = new URL(one);
      url.searchParams.set("host", name);
      if (ports.length > 1) url.searchParams.set("port", ports[i] ?? "");
      return url.href;
    });
  });
}

function readUrl(text: unknown, env: Environment): URL {
  if (typeof text !== "string" || !URL.canParse(text))
    throw new InvalidOptionError(
      "store",
      typeof text === "string" ? withoutPassword(text) : text,
      EXPECTED,
    );
  const url = new URL(text);
  const shown = withoutPassword(text);
  if (url.protocol !== "postgres:" && url.protocol !== "postgresql:")
    throw new InvalidOptionError("store", shown, `${EXPECTED} (it starts with ${url.protocol}//)`);
  if (url.hostname === "" && !url.searchParams.has("host") && !env.PGHOST)
    throw new InvalidOptionError("store", shown, `${EXPECTED} (it has no host)`);
  if (url.pathname.length < 2 && !env.PGDATABASE)
    throw new InvalidOptionError("store", shown, `${EXPECTED} (it has no database)`);
  return url;
}

/** Masks the password in a URL so that it can be printed. */
export function withoutPassword(text: string): string {
  return text
    .replace(/^([a-z]+:\/\/[^:/?#]*):.*@/i, "$1:***@")
    .replace(/([?&](?:ssl)?password=)[^&#]*/gi, "$1***");
}
