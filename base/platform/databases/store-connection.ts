/** The settings of a connection to the store, and the errors that users see when it fails. */

import { MeshError } from "../../api/actor/errors.ts";
import { NO_TLS, type PgConfig, type PgFailure } from "./postgres.ts";
import { SCHEMA_NAME } from "./postgres-migrations.ts";
import { PASSWORD_UNREADABLE } from "./postgres-password.ts";
import { STORE_PASSWORD, type StorePlan } from "./store-plan.ts";

/** The settings of a connection that the server lists under `name`. A query is abandoned after `queryMs`. */
export function connectionConfig(
  { url, otherUrls, password, tls, mark }: StorePlan,
  name: string,
  queryMs: number,
): PgConfig {
  const verify = mark?.check.bind(mark);
  return { url, otherUrls, password, tls, name: `mesh-30k ${name}`, queryMs, verify };
}

/** Translates an error of the driver or the server into MESH_STORE. A MeshError is returned as it is. */
export function storeError({ shown, hasPassword }: StorePlan, cause: unknown): MeshError {
  if (cause instanceof MeshError) return cause;
  const text = errorTextFor(cause as PgFailure, hasPassword);
  return new MeshError("MESH_STORE", `store ${shown}: ${text}`, { cause });
}

/** Node's codes for a certificate that no trusted authority has signed. */
const UNTRUSTED = /SELF_SIGNED|^UNABLE_TO_(GET_ISSUER|VERIFY)/;

const TOO_LATE = "the server did not answer in time";
const ERROR_TEXTS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "the connection was refused: check that PostgreSQL is listening there",
  ENOTFOUND: "the host name could not be resolved",
  EAI_AGAIN: "the host name could not be resolved",
  "3D000": "the database does not exist",
  "53300":
    "the server has too many connections (max_connections, or the CONNECTION LIMIT of the role or database)",
  "57014": TOO_LATE,
  "55P03": TOO_LATE,
  "57P03": "the server is starting or shutting down",
};

/** Translates connection and server errors into actionable messages. */
function errorTextFor({ code = "", message }: PgFailure, hasPassword: boolean): string {
  const noPassword = `expected a password (${STORE_PASSWORD}), got none`;
  if (Object.hasOwn(ERROR_TEXTS, code)) return ERROR_TEXTS[code];
  switch (code) {
    case PASSWORD_UNREADABLE:
      return message;
    case "28000":
      if (!/pg_hba|certificate/.test(message)) return `the server refused the login: ${message}`;
      return /client certificate/.test(message)
        ? "the server requires a client certificate: set sslcert and sslkey in the URL"
        : `the server's pg_hba.conf rejected the connection: ${message}`;
    case "28P01":
      return hasPassword ? "authentication failed: check the user and the password" : noPassword;
    case "42501":
      return (
        `expected a role that may read and append in ${SCHEMA_NAME} and the mesh's other schemas (docs/deployment.md has its grants), ` +
        `or one that may create its tables: ${message}`
      );
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return `${message}: connect by one of those names, or set sslmode=verify-ca with sslrootcert`;
    case "":
      if (NO_TLS.test(message))
        return "the server has no TLS, which sslmode requires: enable ssl there, or set sslmode=prefer";
      if (/password must be a (non-empty )?string/.test(message)) return noPassword;
      return /timeout/i.test(message) ? TOO_LATE : `the connection broke: ${message}`;
    default:
      if (UNTRUSTED.test(code))
        return `${message}: set sslrootcert to the certificate of the server's authority`;
      return message === "" ? code : `${message} (${code})`;
  }
}
