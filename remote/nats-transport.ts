/** Connections to NATS servers: the one place that knows their client, which is an optional package. */
import { readFileSync } from "node:fs";
import { checkServerIdentity, type PeerCertificate } from "node:tls";
import { InvalidOptionError, MeshError } from "../actors/errors.ts";
import { loginOf, type NatsLogin, requiresTls, withoutLogin } from "./nats-login.ts";

type Transport = typeof import("@nats-io/transport-node");

/** What is needed to reach a server, and how one shows who one is. */
export interface NatsAccess extends NatsLogin {
  /** Paths of PEM files. */
  readonly tls?:
    | {
        readonly ca?: string | undefined;
        readonly cert?: string | undefined;
        readonly key?: string | undefined;
      }
    | undefined;
}

export type NatsConnection = Awaited<ReturnType<Transport["connect"]>>;
type Authenticator = ReturnType<Transport["credsAuthenticator"]>;
export type NatsConnectionOptions = Parameters<Transport["connect"]>[0] & object;

/**
 * Connects to one of `servers`, for good: what is lost comes back by itself. MeshError MESH_NO_NATS when the client is
 * not installed, InvalidOptionError when a file of `access` cannot be read; rejects as the client does otherwise.
 * `field` names the options in errors, `packages` what to install. A login may stand in `servers`, too.
 *
 * With `access.tls` or a `tls://` URL every connection uses TLS, including reconnects and servers that a cluster
 * announces. A server without TLS is sent nothing.
 */
export async function connectNats(
  field: string,
  packages: string,
  servers: readonly string[],
  access: NatsAccess,
  options: NatsConnectionOptions,
): Promise<NatsConnection> {
  let transport: Transport;
  try {
    transport = await import("@nats-io/transport-node");
  } catch (error) {
    throw noClient(field, packages, error);
  }
  // The client ignores a URL's scheme.
  const tls = access.tls ?? (requiresTls(servers) ? {} : undefined);
  return transport.connect({
    // To the client a password of digits in a URL is a port.
    servers: servers.map(withoutLogin),
    maxReconnectAttempts: -1,
    pingInterval: 5_000,
    ...options,
    ...securityOf(field, { ...loginOf(servers, access), tls }, transport),
  });
}

/** Throws MESH_NO_NATS where the client is not installed. */
export function requireNatsClient(field: string, packages: string): void {
  try {
    import.meta.resolve("@nats-io/transport-node");
  } catch (error) {
    throw noClient(field, packages, error);
  }
}

/** MESH_NO_NATS: packages that are not there, and how they come there. */
export function noClient(field: string, packages: string, cause: unknown): MeshError {
  const sentence = `${field}: expected the packages of the NATS client, which are not there: npm install ${packages}`;
  return new MeshError("MESH_NO_NATS", sentence, { cause });
}

function securityOf(
  field: string,
  { credentials, user, password, token, tls }: NatsAccess,
  { credsAuthenticator }: Transport,
): NatsConnectionOptions {
  const guard = tls && handshakeGuard();
  const authenticator = [
    ...(guard === undefined ? [] : [guard.authenticator]),
    ...(credentials === undefined
      ? []
      : [renewedLogin(`${field}.credentials`, credentials, credsAuthenticator)]),
  ];
  return {
    authenticator,
    ...(user !== undefined && { user }),
    ...(password !== undefined && { pass: password }),
    ...(token !== undefined && { token }),
    ...(tls !== undefined && {
      tls: {
        ...guard?.tlsOptions,
        ...(tls.ca !== undefined && { caFile: tls.ca }),
        ...(tls.cert !== undefined && { certFile: tls.cert }),
        ...(tls.key !== undefined && { keyFile: tls.key }),
      },
    }),
  };
}

/**
 * Refuses to log in unless a TLS handshake has just succeeded. The client's own check is not enough: a greeting with
 * `"tls_available": 1` passes it, yet only `true` starts the handshake.
 */
function handshakeGuard(): { readonly tlsOptions: object; readonly authenticator: Authenticator } {
  let isVerified = false;
  return {
    tlsOptions: {
      checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined {
        const error = checkServerIdentity(host, certificate);
        isVerified = error === undefined;
        return error;
      },
    },
    authenticator() {
      if (!isVerified) throw new Error("TLS is required, and the server did not start it");
      isVerified = false;
    },
  };
}

/** As the file says at each connection: whoever makes logins that end puts a new one in its place. */
function renewedLogin(
  field: string,
  path: string,
  authenticatorOf: Transport["credsAuthenticator"],
): Authenticator {
  let last = authenticatorOf(readFile(field, path));
  return (nonce) => {
    try {
      const next = authenticatorOf(readFile(field, path));
      const login = next(nonce);
      last = next;
      return login;
    } catch {
      // The client would close for good. It may be half written: the next try finds the whole.
      return last(nonce);
    }
  };
}

function readFile(field: string, path: string): Uint8Array {
  try {
    return new Uint8Array(readFileSync(path));
  } catch (error) {
    throw new InvalidOptionError(field, path, `a file that can be read (${wordsOf(error)})`);
  }
}

/** What an error says. */
export function wordsOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
