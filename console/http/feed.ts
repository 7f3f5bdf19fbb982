/** The live feed: sends what {@link FeedSource} samples to WebSocket clients. */

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import type { PlacedTree } from "../../base/coordination/topology/tree.ts";
import { packageVersion } from "../../base/platform/version.ts";
import { WebSocket, WebSocketServer } from "../../base/platform/websocket.ts";
import {
  CELL_COLUMNS,
  type CellColumnName,
  FEED_PROTOCOL,
  type FeedMessage,
  type FeedRequest,
} from "../dashboard/wire.ts";
import { declaredNamesOf, MemberFollower } from "../process/member-follower.ts";
import { FeedSource, type FeedViewer } from "./feed-source.ts";

/** Maximum concurrent viewers. */
export const MAX_VIEWERS = 32;
/** Requests from the page are tiny. */
const MAX_REQUEST_BYTES = 1_024;
/** Maximum bytes buffered for a slow viewer. Beyond that, frames are skipped. */
const MAX_UNREAD_BYTES = 1_048_576;
/** About this many members' names go with one frame, so that they fit into {@link MAX_UNREAD_BYTES}. */
const MEMBERS_PER_FRAME = 4_000;
/** Ping interval. A viewer that has not answered by the next ping is disconnected. */
const PING_MS = 15_000;
/** WebSocket close codes (RFC 6455). */
const GOING_AWAY = 1001;
const POLICY = 1008;

/**
 * Serves the dashboard's WebSocket, `/v1/feed` (subprotocol `mesh30k.feed.1`; frames in `console/dashboard/wire.ts`). Cells are
 * sent about 12 times a second, less often above 200,000 agents, and the status once a second. They are samples:
 * changes between two frames are not seen. A slow viewer misses frames and then gets a full one.
 */
export class DashboardFeed {
  readonly #server = new WebSocketServer({
    noServer: true,
    maxPayload: MAX_REQUEST_BYTES,
    // Frames are already deltas, which compress poorly.
    perMessageDeflate: false,
    handleProtocols: (offered) => (offered.has(FEED_PROTOCOL) ? FEED_PROTOCOL : false),
  });
  readonly #source: FeedSource;
  readonly #hello: () => FeedMessage;
  readonly #tree: PlacedTree | undefined;

  constructor(mesh: Mesh, nowMs: () => number) {
    this.#hello = () => helloOf(mesh, nowMs());
    this.#tree = mesh.topology.tree;
    this.#source = new FeedSource(mesh, nowMs);
  }

  /** Number of connected viewers. */
  get viewers(): number {
    return this.#server.clients.size;
  }

  /** Whether the mesh is being sampled. */
  get isLive(): boolean {
    return this.#source.isLive;
  }

  /** Completes an already authorized upgrade request and adds its viewer. */
  accept(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      serveViewer(webSocket, this.#source, this.#hello(), this.#tree);
    });
  }

  /** Closes all viewers, and terminates those still open after 500 ms. */
  close(): void {
    for (const client of this.#server.clients) client.close(GOING_AWAY, "the mesh is stopping");
    this.#server.close();
    this.#source.events.close();
    setTimeout(() => {
      for (const client of this.#server.clients) client.terminate();
    }, 500).unref();
  }
}

function helloOf({ topology, named }: Mesh, nowMs: number): FeedMessage {
  const { sectors, clustersPerSector, startingClusters, agentsPerCluster, agents } = topology;
  const size = { sectors, clustersPerSector, startingClusters, agentsPerCluster, agents };
  // Devices are indexed by their tags, whose names are not declared.
  const kinds = named?.kinds.map(({ name, index, remote, http }) => ({
    name,
    fields: remote ? [] : index,
    ...(remote && { remote }),
    ...(http && { http }),
  }));
  const tree = topology.tree && { tree: declaredNamesOf(topology.tree) };
  return { hello: { ...size, ...tree, version: packageVersion(), nowMs, ...(kinds && { kinds }) } };
}

/** What a viewer needs of its WebSocket. */
export type FeedSocket = Pick<
  WebSocket,
  "bufferedAmount" | "readyState" | "send" | "ping" | "close" | "terminate" | "on"
>;

/** Serves one connected dashboard page until its socket closes. */
export function serveViewer(
  socket: FeedSocket,
  source: FeedSource,
  hello: FeedMessage,
  tree?: PlacedTree,
): FeedViewer {
  const follower = new MemberFollower(tree);
  let column: CellColumnName = "impedance";
  let isPaused = false;
  /** Whether the page has the frame on which the next delta is based. */
  let isInStep = false;
  let hasAnswered = true;
  const isBehind = (): boolean => socket.bufferedAmount > MAX_UNREAD_BYTES;
  const viewer: FeedViewer = {
    get column() {
      return isPaused ? undefined : column;
    },
    frame(shown, delta, whole) {
      if (shown !== column) return;
      const isSkipped = isBehind();
      // Names wait for an empty buffer. A full one would cost the viewer its connection at the next status.
      const members = socket.bufferedAmount === 0 ? follower.next(MEMBERS_PER_FRAME) : [];
      if (members.length > 0) viewer.message({ members });
      if (!isSkipped) socket.send(isInStep ? delta : whole());
      isInStep = !isSkipped;
    },
    message(message) {
      // Messages are sent once and cannot be skipped, so a viewer that falls behind must reconnect.
      if (isBehind()) socket.terminate();
      else socket.send(JSON.stringify(message));
    },
  };
  const pings = setInterval(() => {
    if (!hasAnswered) socket.terminate();
    else if (socket.readyState === WebSocket.OPEN) socket.ping();
    hasAnswered = false;
  }, PING_MS).unref();
  socket.on("message", (data, isBinary) => {
    const request = isBinary ? undefined : readRequest(String(data));
    if (request === undefined)
      return socket.close(POLICY, 'expected {"column": "impedance"} or {"paused": true}');
    if (request.column !== undefined) {
      column = request.column;
      isInStep = false;
    }
    if (request.paused === undefined || request.paused === isPaused) return;
    isPaused = request.paused;
    isInStep = false;
    if (isPaused) source.delete(viewer);
    else source.add(viewer);
  });
  socket.on("pong", () => {
    hasAnswered = true;
  });
  // A viewer that disconnects abruptly must not crash the mesh.
  socket.on("error", () => socket.terminate());
  socket.on("close", () => {
    clearInterval(pings);
    source.delete(viewer);
  });
  viewer.message(hello);
  source.add(viewer);
  return viewer;
}

function readRequest(text: string): FeedRequest | undefined {
  const document = parseJson(text);
  if (!isRecord(document)) return undefined;
  const { column, paused, ...surplus } = document;
  if (Object.keys(surplus).length > 0) return undefined;
  if (column !== undefined && !CELL_COLUMNS.includes(column as CellColumnName)) return undefined;
  if (paused !== undefined && typeof paused !== "boolean") return undefined;
  return document as FeedRequest;
}
