/** The frames between `connectMesh` and `attachMesh`; docs/client-protocol.md describes them. */
import type { WireError } from "./frames.ts";

/** The version that a client names in its greeting. */
export const CLIENT_PROTOCOL_VERSION = 1;
/** The default path of the WebSocket, and the prefix of the POST routes. */
export const CLIENT_PATH = "/mesh";
/** The key of the global symbol under which the served `client.js` leaves the URL of its mesh. */
export const SERVED_URL = "mesh-30k.url";
/** Maximum levels of nesting in a value from a client. */
export const MAX_CLIENT_DEPTH = 128;
/** The default and the maximum number of values that a stream may produce before its reader asks for them. */
export const MAX_READ_AHEAD = 32;

/** A value in the encoding of json-values.ts. */
type Encoded = unknown;

/** Calls an action, and may be resent. No call of this agent up to the id `settled` will be resent. */
export type ClientCallFrame = readonly [
  type: "call",
  id: number,
  kind: string,
  key: string,
  action: string,
  args: Encoded,
  options: Encoded,
  timeoutMs: number,
  settled: number,
];

/**
 * Starts a stream, a device call, `all` or `find`, which only the same server can resume. `all` ignores the key, and
 * `find` also ignores the action.
 */
export type StreamFrame = readonly [
  type: "stream" | "device" | "all" | "find",
  id: number,
  kind: string,
  key: string,
  action: string,
  args: Encoded,
  options: Encoded,
  readAhead: number,
];

/** Opens a subscription, or with a position resumes it. */
export type SubscribeFrame = readonly [
  type: "subscribe",
  id: number,
  kind: string,
  key: string,
  events: readonly string[],
  after: number | null,
];

/** Watches a read until it is cancelled or the connection ends. */
export type WatchFrame = readonly [
  type: "watch",
  id: number,
  kind: string,
  key: string,
  action: string,
  args: Encoded,
  ignoredOptions?: Encoded,
  readsAppends?: boolean,
];

/** Watches a query until it is cancelled or the connection ends. */
export type WatchFindFrame = readonly [
  type: "watch-find",
  id: number,
  kind: string,
  where: Encoded,
  options: Encoded,
];

/** The first frame. `secret` is random, and the same for all connections of one client. */
export type ClientHelloFrame = readonly [
  type: "hello",
  version: number,
  secret: string,
  token: string | null,
  readsParts?: boolean,
];

/** A frame that belongs to a request. */
export type RequestFrame =
  | ClientCallFrame
  | StreamFrame
  | SubscribeFrame
  | WatchFrame
  | WatchFindFrame
  | readonly [type: "read", id: number, consumed: number]
  | readonly [type: "resume", id: number, consumed: number, received: number]
  | readonly [type: "cancel", id: number];

/** One part of a frame that is too long to send whole: its text from `offset` on. The server answers `next`. */
export type ClientPartFrame = readonly [
  type: "part",
  offset: number,
  text: string,
  isLast: boolean,
];

/** A frame from a client. */
export type ClientFrame =
  ClientHelloFrame | ClientPartFrame | RequestFrame | readonly [type: "ping", sentMs: number];

/** The limits and features that the server tells an authenticated client. */
export interface ClientWelcome {
  readonly maxMessageBytes: number;
  readonly maxCalls: number;
  /** Absent if the server has no watches. */
  readonly maxWatches?: number;
  /** Absent if the server cannot watch queries. */
  readonly watchesQueries?: true;
  /** Absent if the server needs each frame whole. */
  readonly readsParts?: true;
  /** The default timeout of a call, ms. */
  readonly timeoutMs: number;
  /** The generator actions, as `kind:action`. */
  readonly streams: readonly string[];
  /** The kinds whose agents are devices. */
  readonly remoteKinds: readonly string[];
}

/** An error, and whether the same request may succeed later. */
export interface ClientError extends WireError {
  readonly retry?: boolean | undefined;
  /** The `data` of a refusal. In a frame it is encoded like any other value. */
  readonly data?: unknown;
}

/** The server's answers to a request. `result` and `error` end it. */
export type AnswerFrame =
  | readonly [type: "result" | "item", id: number, value?: Encoded]
  | readonly [type: "error", id: number, error: ClientError]
  | readonly [type: "update", id: number, edits: Encoded, error?: ClientError]
  | readonly [type: "subscribed", id: number, position: number, channel: number]
  | readonly [type: "gap", id: number, position: number];

/**
 * An event. It names a channel (a small number) instead of the subscription's id, so that most subscribers get the same
 * bytes.
 */
export type EventFrame = readonly [
  type: "event",
  channel: number,
  position: number,
  name: string,
  value: Encoded,
  atMs?: number,
];

/** A frame from the server. Its times are by its wall clock. */
export type ServerFrame =
  | AnswerFrame
  | EventFrame
  | readonly [type: "welcome", welcome: ClientWelcome, nowMs: number]
  | readonly [type: "part", line: number, text: string | null, isLast: boolean]
  | readonly [type: "next"]
  | readonly [type: "pong", sentMs: number, nowMs: number]
  | readonly [type: "close", error: ClientError];
