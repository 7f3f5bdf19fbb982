/** The live feed: sends what {@link FeedSource} samples to WebSocket clients. */

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { isRecord, parseJson } from "../../coordination/primitives/values.ts";
import { packageVersion } from "../../platform/version.ts";
import { WebSocket, WebSocketServer } from "../../platform/websocket.ts";
import {
  CELL_COLUMNS,
  type CellColumnName,
  FEED_PROTOCOL,
  type FeedMessage,
  type FeedRequest,
} from "../dashboard/wire.ts";
import { FeedSource, type FeedViewer } from "./feed-source.ts";

/** Maximum concurrent viewers. */
export const MAX_VIEWERS = 32;
/** Requests from the page are tiny. */
const MAX_REQUEST_BYTES = 1_024;
/** Maximum bytes buffered for a slow viewer. Beyond that, frames are skipped. */
const MAX_UNREAD_BYTES = 1_048_576;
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
  readonly #mesh: Mesh;
  readonly #nowMs: () => number;

  constructor(mesh: Mesh, nowMs: () => number) {
    this.#mesh = mesh;
    this.#nowMs = nowMs;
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
      new Viewer(webSocket, this.#source, this.#hello());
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

  #hello(): FeedMessage {
    const { sectors, clustersPerSector, startingClusters, agentsPerCluster, agents } =
      this.#mesh.topology;
    const size = { sectors, clustersPerSector, startingClusters, agentsPerCluster, agents };
    // Devices are indexed by their tags, whose names are not declared.
    const kinds = this.#mesh.named?.kinds.map(({ name, index, remote }) => ({
      name,
      fields: remote ? [] : index,
    }));
    return {
      hello: { ...size, version: packageVersion(), nowMs: this.#nowMs(), ...(kinds && { kinds }) },
    };
  }
}

/** What a viewer needs of its WebSocket. */
export type FeedSocket = Pick<
  WebSocket,
  "bufferedAmount" | "readyState" | "send" | "ping" | "close" | "terminate" | "on"
>;

/** One connected dashboard page. */
export class Viewer implements FeedViewer {
  readonly #socket: FeedSocket;
  readonly #source: FeedSource;
  readonly #pings: NodeJS.Timeout;
  #column: CellColumnName = "impedance";
  /** True while the page is paused, and before it is first added. */
  #paused = true;
  /** Whether the page has the frame on which the next delta is based. */
  #inStep = false;
  #answered = true;

  constructor(socket: FeedSocket, source: FeedSource, hello: FeedMessage) {
    this.#socket = socket;
    this.#source = source;
    this.#pings = setInterval(() => this.#ping(), PING_MS).unref();
    socket.on("message", (data, isBinary) => this.#onMessage(String(data), isBinary));
    socket.on("pong", () => {
      this.#answered = true;
    });
    // A viewer that disconnects abruptly must not crash the mesh.
    socket.on("error", () => socket.terminate());
    socket.on("close", () => {
      clearInterval(this.#pings);
      source.delete(this);
    });
    this.message(hello);
    this.#look();
  }

  get column(): CellColumnName | undefined {
    return this.#paused ? undefined : this.#column;
  }

  frame(column: CellColumnName, delta: Uint8Array, whole: () => Uint8Array): void {
    if (column !== this.#column) return;
    if (this.#isBehind) {
      this.#inStep = false;
      return;
    }
    this.#socket.send(this.#inStep ? delta : whole());
    this.#inStep = true;
  }

  message(message: FeedMessage): void {
    // Messages are sent once and cannot be skipped, so a viewer that falls behind must reconnect.
    if (this.#isBehind) this.#socket.terminate();
    else this.#socket.send(JSON.stringify(message));
  }

  get #isBehind(): boolean {
    return this.#socket.bufferedAmount > MAX_UNREAD_BYTES;
  }

  #look(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#inStep = false;
    this.#source.add(this);
  }

  #onMessage(text: string, isBinary: boolean): void {
    const request = isBinary ? undefined : readRequest(text);
    if (request === undefined) {
      this.#socket.close(POLICY, 'expected {"column": "impedance"} or {"paused": true}');
      return;
    }
    if (request.column !== undefined) {
      this.#column = request.column;
      this.#inStep = false;
    }
    if (request.paused === true && !this.#paused) {
      this.#paused = true;
      this.#source.delete(this);
    } else if (request.paused === false) this.#look();
  }

  #ping(): void {
    if (!this.#answered) {
      this.#socket.terminate();
      return;
    }
    this.#answered = false;
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.ping();
  }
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
