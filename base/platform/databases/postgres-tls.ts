/** The TLS settings of a PostgreSQL URL, read as libpq and therefore `psql` read them. */

import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { homedir } from "node:os";
import { join } from "node:path";
import {
  type ConnectionOptions,
  checkServerIdentity,
  type PeerCertificate,
  type SecureVersion,
} from "node:tls";
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { attempt, defined } from "../../coordination/primitives/values.ts";

const MODES = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"] as const;
type Mode = (typeof MODES)[number];
const VERSIONS: readonly SecureVersion[] = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];

/** Each URL parameter, and the environment variable that supplies it when the URL does not. */
const VARIABLES = {
  sslmode: "PGSSLMODE",
  sslrootcert: "PGSSLROOTCERT",
  sslcrl: "PGSSLCRL",
  sslcert: "PGSSLCERT",
  sslkey: "PGSSLKEY",
  sslnegotiation: "PGSSLNEGOTIATION",
  requiressl: "PGREQUIRESSL",
  ssl_min_protocol_version: "PGSSLMINPROTOCOLVERSION",
  ssl_max_protocol_version: "PGSSLMAXPROTOCOLVERSION",
} as const;
type Parameter = keyof typeof VARIABLES;

/** The values of `ssl`, the `pg` package's own parameter. */
const PG_SSL: ReadonlyMap<string, Mode> = new Map([
  ["true", "verify-full"],
  ["1", "verify-full"],
  ["no-verify", "require"],
  ["false", "disable"],
  ["0", "disable"],
]);

interface TlsFile {
  readonly path: string;
  /** A file that the URL names must exist. libpq would ignore it, and connect without the check that it stands for. */
  readonly isRequired: boolean;
}

/** Plain data, so that it can be sent to another thread. The files are read at each connection. */
export interface PgTls {
  readonly mode: Mode;
  /** Undefined stands for Node's public certificate authorities. */
  readonly root: TlsFile | undefined;
  readonly crl: TlsFile;
  readonly cert: TlsFile;
  readonly key: TlsFile;
  readonly passphrase: string | undefined;
  readonly minVersion: SecureVersion | undefined;
  readonly maxVersion: SecureVersion | undefined;
  /** The handshake starts at once, without asking the server first (PostgreSQL 17). */
  readonly isDirect: boolean;
}

/**
 * Reads the TLS settings from the URL, the environment and `~/.postgresql`, in that order. Removes them from `url`,
 * because the `pg` package gives them another meaning. Throws InvalidOptionError, which names `field`.
 */
export function takeTls(
  field: string,
  url: URL,
  env: Readonly<Record<string, string | undefined>>,
): PgTls {
  const inUrl = (name: string): string | undefined =>
    url.searchParams.getAll(name).at(-1) || undefined;
  const given = (name: Parameter): string | undefined =>
    inUrl(name) ?? (env[VARIABLES[name]] || undefined);
  const invalid = (name: Parameter, value: unknown, expected: string): Error =>
    new InvalidOptionError(inUrl(name) ? `${field} ${name}` : VARIABLES[name], value, expected);
  const oneOf = <T extends string>(name: Parameter, known: readonly T[]): T | undefined => {
    const value = given(name);
    if (value === undefined || known.includes(value as T)) return value as T | undefined;
    throw invalid(name, value, `one of ${known.join(", ")}`);
  };
  // A container may run under a user id that has no home directory.
  const home =
    process.platform === "win32"
      ? join(env.APPDATA ?? "", "postgresql")
      : join(env.HOME || attempt(homedir, "/"), ".postgresql");
  const file = (name: Parameter, usual: string): TlsFile => ({
    path: given(name) ?? join(home, usual),
    isRequired: inUrl(name) !== undefined,
  });

  const pgSsl = inUrl("sslmode") === undefined ? inUrl("ssl") : undefined;
  if (pgSsl !== undefined && !PG_SSL.has(pgSsl))
    throw new InvalidOptionError(`${field} ssl`, pgSsl, "true or false, or sslmode instead");
  const isUnverified = (pgSsl ?? given("sslmode")) === "no-verify";
  const isSystem = given("sslrootcert") === "system";
  const isDirect = oneOf("sslnegotiation", ["postgres", "direct"]) === "direct";
  const mode =
    (isUnverified ? "require" : (PG_SSL.get(pgSsl ?? "") ?? oneOf("sslmode", MODES))) ??
    (isSystem || isDirect ? "verify-full" : given("requiressl") === "1" ? "require" : "prefer");
  if (isSystem && mode !== "verify-full")
    throw invalid("sslmode", mode, "verify-full, because sslrootcert is system");
  if (isDirect && MODES.indexOf(mode) < MODES.indexOf("require"))
    throw invalid("sslmode", mode, "require or stricter, because sslnegotiation is direct");

  const isSocket = /^(\/|%2f)/i.test(inUrl("host") ?? (url.hostname || env.PGHOST || ""));
  const tls: PgTls = {
    mode: isSocket ? "disable" : mode,
    root: isSystem || isUnverified ? undefined : file("sslrootcert", "root.crt"),
    crl: file("sslcrl", "root.crl"),
    cert: file("sslcert", "postgresql.crt"),
    key: file("sslkey", "postgresql.key"),
    passphrase: inUrl("sslpassword"),
    minVersion: oneOf("ssl_min_protocol_version", VERSIONS),
    maxVersion: oneOf("ssl_max_protocol_version", VERSIONS),
    isDirect: isDirect && !isSocket,
  };
  for (const name of [...Object.keys(VARIABLES), "ssl", "sslpassword", "uselibpqcompat"])
    if (url.searchParams.has(name)) url.searchParams.delete(name);
  return tls;
}

/** The ways to connect, in the order in which to try them; `false` is without TLS. Throws if a file is unreadable. */
export function tlsAttempts(tls: PgTls): readonly (ConnectionOptions | false)[] {
  if (tls.mode === "disable") return [false];
  const secure = tlsOptions(tls);
  if (tls.mode === "allow") return [false, secure];
  return tls.mode === "prefer" ? [secure, false] : [secure];
}

function tlsOptions(tls: PgTls): ConnectionOptions {
  const { mode, passphrase, minVersion, maxVersion } = tls;
  const mustVerify = mode === "verify-ca" || mode === "verify-full";
  const ca = tls.root && read(tls.root);
  const crl = ca && read(tls.crl);
  const cert = read(tls.cert);
  return {
    // In every mode, a root certificate that exists is used.
    rejectUnauthorized: mustVerify || ca !== undefined,
    // Anyone can get a certificate from a public authority, so without `ca` only the name proves anything.
    checkServerIdentity: mode === "verify-full" || ca === undefined ? checkHost : () => undefined,
    ...(cert && { cert, key: readFileSync(tls.key.path) }),
    ...defined({ ca, crl, passphrase, minVersion, maxVersion }),
  };
}

function read({ path, isRequired }: TlsFile): Buffer | undefined {
  return isRequired || existsSync(path) ? readFileSync(path) : undefined;
}

/** Unlike Node, libpq finds an IP address among the DNS names too, and in the common name if no address is listed. */
function checkHost(host: string, certificate: PeerCertificate): Error | undefined {
  if (isIP(host) !== 0) {
    const names = certificate.subjectaltname?.split(", ") ?? [];
    const hasAddress = names.some((name) => name.startsWith("IP Address:"));
    if (names.includes(`DNS:${host}`) || (!hasAddress && certificate.subject?.CN === host))
      return undefined;
  }
  return checkServerIdentity(host, certificate);
}
