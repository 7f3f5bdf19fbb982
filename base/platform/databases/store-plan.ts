import { resolve } from "node:path";
import { checkWholeNumber, InvalidOptionError, type MeshError } from "../../api/actor/errors.ts";
import type { StoreOptions } from "../../api/services/store-api.ts";
import type { PgClient } from "./postgres.ts";
import { type PasswordSource, passwordInFile } from "./postgres-password.ts";
import { type PgTls, takeTls } from "./postgres-tls.ts";
import { POSTGRES_URL, readPostgresUrls, setPassword, withoutPassword } from "./postgres-url.ts";

/** The environment variable that supplies the store's password when the options do not. */
export const STORE_PASSWORD = "MESH_STORE_PASSWORD";
const NODE_NAME = /^[a-zA-Z0-9._-]{1,64}$/;
const CONNECTIONS = 4;
const MAX_CONNECTIONS = 100;

/** The latest commit that the database has confirmed to a node. The database is behind if it lacks that commit. */
export interface CommitMark {
  /** Set once the database has been found behind. The node then writes nothing more. */
  readonly failure: MeshError | undefined;
  /** Rejects with {@link failure} if the database of this connection is behind. */
  check(client: PgClient): Promise<void>;
  /** Marks what this connection has committed so far. Rejects like {@link check}. */
  advance(client: PgClient): Promise<void>;
}

/** Validated store settings. Plain data apart from `password` and `mark`, because it is sent to the conflict log's thread. */
export interface StorePlan {
  /** Includes a fixed password, and no TLS parameter. */
  readonly url: string;
  /** Reads a password that is not fixed. */
  readonly password?: PasswordSource | undefined;
  /** The same for the further hosts of a URL that lists several. */
  readonly otherUrls: readonly string[];
  readonly tls: PgTls;
  /** The URL for display, with any password masked. */
  readonly shown: string;
  readonly hasPassword: boolean;
  /** When undefined, the name stored in the data directory is used. */
  readonly node: string | undefined;
  /** The maximum size of a pool, and its size while no statement is slow. */
  readonly connections: number;
  readonly steadyConnections: number;
  /** Only for the connections of a node with named agents. */
  readonly mark?: CommitMark | undefined;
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
    throw new InvalidOptionError("store", given, `${POSTGRES_URL}, or { url }`);
  const { node, connections = CONNECTIONS } = given;
  const [url, ...others] = readPostgresUrls("store", given.url, env);
  if (node !== undefined && (typeof node !== "string" || !NODE_NAME.test(node)))
    throw new InvalidOptionError("store.node", node, "1 to 64 of a-z A-Z 0-9 . _ -");
  checkWholeNumber("store.connections", connections, 1, MAX_CONNECTIONS);
  const isInUrl = url.password !== "" || url.searchParams.has("password");
  const password = passwordOf(given) ?? (isInUrl ? undefined : passwordInEnvironment(env));
  if (typeof password === "string" && password !== "")
    for (const each of [url, ...others]) setPassword(each, password);
  const shown = withoutPassword(others.length > 0 ? given.url : url.href);
  const settings = [url, ...others].map((each) => takeTls("store", each, env));
  return {
    url: url.href,
    otherUrls: others.map(({ href }) => href),
    password: typeof password === "function" ? password : undefined,
    // A socket needs no TLS, which must not turn it off for the other hosts.
    tls: settings.find(({ mode }) => mode !== "disable") ?? settings[0],
    shown,
    hasPassword: isInUrl || Boolean(password || env.PGPASSWORD),
    node,
    connections,
    steadyConnections: given.connections ?? 1,
  };
}

function passwordOf({ password, passwordFile }: StoreOptions): string | PasswordSource | undefined {
  if (!["undefined", "string", "function"].includes(typeof (password ?? undefined)))
    throw new InvalidOptionError("store.password", typeof password, "text, or a function");
  if (passwordFile === undefined) return password;
  if (typeof passwordFile !== "string" || passwordFile === "")
    throw new InvalidOptionError("store.passwordFile", passwordFile, "the path of a file");
  if (password !== undefined)
    throw new InvalidOptionError(
      "store.passwordFile",
      passwordFile,
      "none, because store.password is set",
    );
  return passwordInFile(resolve(passwordFile));
}

function passwordInEnvironment(env: Environment): string | PasswordSource | undefined {
  const file = env.MESH_STORE_PASSWORD_FILE;
  return file ? passwordInFile(resolve(file)) : env[STORE_PASSWORD];
}
