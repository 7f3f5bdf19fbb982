import { Server as HttpServer } from "node:http";
import { Server } from "node:net";
import { InvalidOptionError, MeshStoppedError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { NodeOutage } from "../../../base/api/mesh/node-api.ts";
import { CLIENT_PATH } from "../../../base/api/protocol/client-frames.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import { connectionLimit, guardOpenFiles } from "../../../base/platform/files/open-files.ts";
import { systemLater } from "../../../base/platform/scheduler.ts";
import { checkOptions } from "../../client/options.ts";
import { TransientError } from "../../named/access/error-audience.ts";
import { Access, POLICY_RULES } from "./access.ts";
import type { AttachOptions, MeshClients } from "./api.ts";
import { sendClientScript } from "./client-script.ts";
import { ClientEndpoint } from "./endpoint.ts";
import { intercept } from "./intercept.ts";
import { isOrigin, originCheck } from "./origins.ts";
import { postRoute } from "./post-route.ts";
import { WebSocketRoute } from "./websocket-route.ts";

/** The options of `attachMesh`. */
export const ATTACH_RULES: typeof POLICY_RULES = {
  ...POLICY_RULES,
  path: [
    `a path such as "${CLIENT_PATH}"`,
    (path) => typeof path === "string" && /^(\/[\w.~-]+)+$/.test(path),
  ],
  origins: [
    'an array of origins without a path, such as "https://app.example.com"',
    (origins) => Array.isArray(origins) && origins.every(isOrigin),
  ],
  allowHeaders: [
    'an array of header names, such as "x-request-id"',
    (names) =>
      Array.isArray(names) &&
      names.every((name) => typeof name === "string" && /^[\w-]+$/.test(name)),
  ],
};

/** Bun's HTTP server does not extend `net.Server`. */
const isServer = (value: unknown): value is Server =>
  value instanceof Server || value instanceof HttpServer;

const isOver = (state: string): boolean => state === "stopping" || state === "stopped";

/** What clients are told while other nodes can serve them, and this one cannot. */
const refusalIn = (outage: NodeOutage | undefined): TransientError | undefined =>
  outage?.isLocal
    ? new TransientError("MESH_DISCONNECTED", "this node is cut off; connect to another")
    : undefined;

/** By server and path: ends the refusals of a mesh that has stopped. */
const stoppedRoutes = new WeakMap<Server, Map<string, () => void>>();

/** Implements `attachMesh`. */
export function serveClients(
  mesh: Mesh,
  server: unknown,
  options: AttachOptions<unknown>,
): MeshClients<unknown> {
  const named = mesh?.named;
  if (named === undefined) throw new InvalidOptionError("mesh", mesh, "a mesh that has kinds");
  if (!isServer(server))
    throw new InvalidOptionError(
      "server",
      typeof server,
      "an http.Server, as app.listen() returns",
    );
  const known = checkOptions(options, ATTACH_RULES);
  const { state, nodes } = mesh.status();
  if (isOver(state)) throw new MeshStoppedError();
  const { path = CLIENT_PATH, origins = [], allowHeaders = [], ...policy } = known;
  const ports = { named, clock: systemClock, later: systemLater, maxSockets: connectionLimit() };
  const access = new Access(ports, policy);
  const endpoint = new ClientEndpoint(access, setImmediate);
  const sockets = new WebSocketRoute(endpoint);
  const answerPost = postRoute(access, allowHeaders);
  const trustOf = originCheck(origins, named.port.log);
  const prefix = `${path}/`;
  let wasClosed = false;
  let refusal = refusalIn(nodes?.outage);
  const stopFollowing = mesh.on("outage", (outage) => {
    refusal = refusalIn(outage);
    if (refusal !== undefined) endpoint.closeConnections(refusal);
  });

  const stopped = stoppedRoutes.get(server) ?? new Map<string, () => void>();
  stoppedRoutes.set(server, stopped);
  stopped.get(path)?.();
  named.port.servers.add(endpoint);
  const stopGuarding = guardOpenFiles(server);
  const release = intercept(server, {
    request(request) {
      const { method, url = "" } = request;
      if (!url.startsWith(prefix)) return undefined;
      const queryAt = url.indexOf("?");
      const rest = url.slice(prefix.length, queryAt < 0 ? url.length : queryAt);
      if (method === "GET" && rest === "client.js")
        return (response) => sendClientScript(request, response);
      const segments = rest.split("/");
      if ((method !== "POST" && method !== "OPTIONS") || segments.length !== 3) return undefined;
      return (response) => {
        // A closed server waits for its connections, and a client that keeps calling would keep its own open.
        if (wasClosed && !server.listening) response.shouldKeepAlive = false;
        return answerPost(request, response, segments, trustOf(request), refusal);
      };
    },
    upgrade(request) {
      const asked = request.url?.split("?", 1)[0];
      if (asked !== path && asked !== prefix) return undefined;
      return (socket, head) => sockets.accept(request, socket, head, trustOf(request), refusal);
    },
    onClose() {
      wasClosed = true;
      sockets.dismiss();
    },
  });

  let closing: Promise<void> | undefined;
  const stopServing = (): Promise<void> => {
    if (closing !== undefined) return closing;
    named.port.servers.delete(endpoint);
    stopGuarding();
    stopWatching();
    stopFollowing();
    closing = sockets.close();
    return closing;
  };
  const releaseRoutes = (): void => {
    if (stopped.get(path) === releaseRoutes) stopped.delete(path);
    release();
  };
  const close = (): Promise<void> => {
    releaseRoutes();
    return stopServing();
  };
  // Clients then resend their calls to the next mesh, instead of seeing them fail. The routes stay until that one is
  // attached, because the application's own handler might answer a POST with 200.
  const stopWatching = mesh.on("state", (state) => {
    if (!isOver(state)) return;
    refusal = new TransientError("MESH_STOPPED", "the server is stopping");
    stopped.set(path, releaseRoutes);
    void stopServing();
  });
  return {
    get connections() {
      return endpoint.connections;
    },
    disconnect: (user, given = {}) => {
      const { reconnect = false } = knownOptions("options", given, { reconnect: "boolean" });
      return endpoint.disconnect(user, reconnect);
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}
