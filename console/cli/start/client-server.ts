/** Serves clients under `start`, on a separate port, so that nothing of the console can be reached there. */
import { createHash, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { CLIENT_PATH } from "../../../base/api/protocol/client-frames.ts";
import { importUserModule } from "../../../base/platform/modules/user-module.ts";
import { checkOptions } from "../../../features/client/options.ts";
import type { AttachOptions, MeshClients } from "../../../features/network/web/api.ts";
import { readLimits } from "../../../features/network/web/limits.ts";
import { ATTACH_RULES, serveClients } from "../../../features/network/web/serve-clients.ts";
import type { Settings } from "../../command/settings.ts";
import { tokenFromFile } from "../../http/http-token.ts";
import { DEVICE_TLS_VERSIONS, type TlsFiles, watchRenewals } from "../../http/tls-files.ts";
import { type ListenAddress, writeAddress } from "../../process/listen-address.ts";
import { ConfigError, ConsoleError, codeOf, errorMessageOf } from "../../terminal/exit.ts";
import { HOUR_MS } from "../../terminal/format.ts";

/** Connections that may wait to be accepted. Many clients connect at once after a restart. */
const BACKLOG = 4_096;

/** Where `start` serves clients. */
export interface ClientPlan {
  readonly address: ListenAddress;
  readonly tls: TlsFiles | undefined;
}

/** A listening server for clients. */
export interface ClientServer {
  /** The startup message with its URL. */
  readonly sentence: string;
  attach(mesh: Mesh): void;
  close(): Promise<void>;
}

/** Loads the policy and listens, so that a mistake in either fails before the mesh boots. */
export async function openClientServer(
  { address, tls }: ClientPlan,
  { clientAuth, clientTokenFile, data }: Settings,
): Promise<ClientServer> {
  const tokenFile = clientTokenFile ?? join(data, "client.token");
  const options =
    clientAuth === undefined ? tokenPolicy(tokenFile) : await modulePolicy(clientAuth);
  let isServing = false;
  let clients: MeshClients | undefined;
  const refuse: RequestListener = (_, response) => response.writeHead(isServing ? 404 : 503).end();
  const server = tls
    ? createTlsServer({ cert: tls.cert, key: tls.key, ...DEVICE_TLS_VERSIONS }, refuse)
    : createServer(refuse);
  await once(server.listen(address.port, address.host, BACKLOG), "listening").catch((error) => {
    throw new ConsoleError(
      codeOf(error) === "EADDRINUSE" ? "CONSOLE_PORT_TAKEN" : "CONSOLE_LISTEN",
      `clients: cannot listen on ${writeAddress(address)}: ${errorMessageOf(error)}`,
    );
  });
  const renewals =
    tls &&
    watchRenewals(tls, (next) =>
      (server as TlsServer).setSecureContext({ ...next, ...DEVICE_TLS_VERSIONS }),
    );
  const { port } = server.address() as AddressInfo;
  const url = `${tls ? "wss" : "ws"}://${writeAddress({ ...address, port })}${options.path ?? CLIENT_PATH}`;
  return {
    sentence: `clients connect to ${url}${clientAuth ? "" : ` with the token in ${tokenFile}`}`,
    attach(mesh) {
      clients = serveClients(mesh, server, options);
      isServing = true;
      // Senders of webhooks retry after 503, but not after 404.
      mesh.on("state", (state) => {
        isServing &&= state !== "stopping";
      });
    },
    async close() {
      clearInterval(renewals);
      server.close();
      await clients?.close();
      server.closeAllConnections();
    },
  };
}

/** For trusted servers: the token may do everything. */
function tokenPolicy(path: string): AttachOptions {
  const digest = (text: string): Buffer => createHash("sha256").update(text).digest();
  const expected = digest(tokenFromFile(path, "client-token-file"));
  return {
    // Trimmed, because the token's file ends with a line break.
    authenticate: ({ token = "" }) =>
      timingSafeEqual(digest(token.trim()), expected) && { id: "server" },
    allow: () => true,
    limits: {
      maxCalls: 4096,
      maxStreams: 4096,
      maxOperations: 4096,
      maxResultBytes: 2 ** 31 - 1,
      maxPriority: 3,
      maxTimeoutMs: HOUR_MS,
    },
  };
}

async function modulePolicy(path: string): Promise<AttachOptions> {
  const exported = Object.entries(await importUserModule(pathToFileURL(path).href, "clients"));
  const options = Object.fromEntries(exported.filter(([name]) => name in ATTACH_RULES));
  try {
    // A misspelled `authenticate` must not admit everyone.
    checkOptions(options, ATTACH_RULES, ["authenticate"]);
    readLimits(options.limits ?? {}, 0);
  } catch (error) {
    throw new ConfigError([`client-auth: in the exports of ${path}: ${errorMessageOf(error)}`]);
  }
  return options as AttachOptions;
}
