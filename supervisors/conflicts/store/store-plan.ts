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
  const url = readUrl(given.url, env);
  if (node !== undefined && (typeof node !== "string" || !NODE_NAME.test(node)))
    throw new InvalidOptionError("store.node", node, "1 to 64 of a-z A-Z 0-9 . _ -");
  checkWholeNumber("store.connections", connections, 1, MAX_CONNECTIONS);
  const password = given.password ?? (url.password === "" ? env[STORE_PASSWORD] : undefined);
  if (password !== undefined && typeof password !== "string")
    throw new InvalidOptionError("store.password", typeof password, "text");
  // A URL without a host has no place for a login.
  if (password && url.host === "") url.searchParams.set("password", password);
  else if (password) url.password = encodeURIComponent(password);
  const shown = withoutPassword(url.href);
  const tls = takeTls("store", url, env);
  return {
    url: url.href,
    tls,
    shown,
    hasPassword: url.password !== "" || url.searchParams.has("password") || Boolean(env.PGPASSWORD),
    node,
    connections,
  };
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
