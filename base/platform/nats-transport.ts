/** Opens NATS connections through the optional NATS client package. */

import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { checkServerIdentity, type PeerCertificate } from "node:tls";
import { InvalidOptionError, MeshError } from "../api/actor/errors.ts";
import { defined, errorText } from "../coordination/primitives/values.ts";
import { trackImport } from "./lazy-imports.ts";
import { loginOf, type NatsLogin, requiresTls, withoutLogin } from "./nats-login.ts";

type Transport = typeof import("@nats-io/transport-node");

/** Login and TLS settings for a server. */
export interface NatsAccess extends NatsLogin {
  /** Paths of PEM files. */
  readonly tls?: { readonly [File in "ca" | "cert" | "key"]?: string | undefined } | undefined;
}

export type NatsConnection = Awaited<ReturnType<Transport["connect"]>>;
type Authenticator = ReturnType<Transport["credsAuthenticator"]>;
export type NatsConnectionOptions = Parameters<Transport["connect"]>[0] & object;

/**
 * Connects to one of `servers`, and reconnects indefinitely. Rejects with MESH_NO_NATS if the client is not installed,
 * InvalidOptionError for a WebSocket URL or an unreadable file in `access`, or else the client's error. In errors,
 * `field` names the options and `packages` what to install. A URL in `servers` may contain a login.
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
  refuseWebSocket(field, servers);
  const transport = await trackImport(import("@nats-io/transport-node")).catch((error) => {
    throw noClient(field, packages, error);
  });
  // The client ignores a URL's scheme.
  const tls = access.tls ?? (requiresTls(servers) ? {} : undefined);
  const connection = await transport.connect({
    // The client would parse a numeric password in a URL as a port.
    servers: servers.map(withoutLogin),
    maxReconnectAttempts: -1,
    pingInterval: 5_000,
    ...options,
    ...securityOf(field, { ...loginOf(servers, access), tls }, transport),
  });
  void ignoreLateSocketErrors(connection);
  return connection;
}

/**
 * The client removes a socket's listeners when it closes it. If the server has just hung up, the error of a last write
 * arrives after that, and would end the process as an uncaught exception.
 */
async function ignoreLateSocketErrors(connection: NatsConnection): Promise<void> {
  const guard = (): void => {
    const socket = (connection as { protocol?: { transport?: { socket?: Socket } } }).protocol
      ?.transport?.socket;
    if (socket === undefined) return;
    const removeAll = socket.removeAllListeners.bind(socket) as (...events: string[]) => Socket;
    socket.removeAllListeners = (...events: unknown[]) =>
      removeAll(...(events as string[])).on("error", () => {});
  };
  guard();
  for await (const { type } of connection.status()) if (type === "reconnect") guard();
}

/** Throws InvalidOptionError for a `ws://` or `wss://` URL, which the client for Node cannot connect to. */
export function refuseWebSocket(field: string, servers: readonly string[]): void {
  const url = servers.find((server) => /^\s*wss?:\/\//i.test(server));
  if (url === undefined) return;
  const expected = "nats:// or tls:// with the server's client port (4222), not WebSocket";
  throw new InvalidOptionError(field, withoutLogin(url), expected);
}

/** Throws MESH_NO_NATS if the client is not installed. */
export function requireNatsClient(field: string, packages: string): void {
  try {
    import.meta.resolve("@nats-io/transport-node");
  } catch (error) {
    throw noClient(field, packages, error);
  }
}

/** The MESH_NO_NATS error, which says which packages to install. */
export function noClient(field: string, packages: string, cause: unknown): MeshError {
  const message = `${field}: the NATS client packages are not installed: npm install ${packages}`;
  return new MeshError("MESH_NO_NATS", message, { cause });
}

function securityOf(
  field: string,
  { credentials, user, password, token, tls }: NatsAccess,
  { credsAuthenticator }: Transport,
): NatsConnectionOptions {
  const guard = tls && handshakeGuard();
  const authenticator = guard === undefined ? [] : [guard.authenticator];
  if (credentials !== undefined)
    authenticator.push(renewedLogin(`${field}.credentials`, credentials, credsAuthenticator));
  return {
    authenticator,
    ...defined({ user, pass: password, token }),
    ...(tls !== undefined && {
      tls: {
        ...guard?.tlsOptions,
        ...defined({ caFile: tls.ca, certFile: tls.cert, keyFile: tls.key }),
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

/** Rereads the credentials file on each connection, so that expiring credentials can be rotated in place. */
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
      // Throwing would close the client permanently. The file may be half written, and the next attempt rereads it.
      return last(nonce);
    }
  };
}

function readFile(field: string, path: string): Uint8Array {
  try {
    return new Uint8Array(readFileSync(path));
  } catch (error) {
    throw new InvalidOptionError(field, path, `a file that can be read (${errorText(error)})`);
  }
}
