/**
 * The JSON frames of the join protocol (docs/join-protocol.md). The client bundles this folder, so it imports nothing
 * of the runtime or of Node. Times are ms of the device's monotonic clock.
 */
import type { ConflictDetail } from "../../coordination/conflicts/conflict.ts";

/** The version that `hello` and `welcome` carry. */
export const PROTOCOL_VERSION = 1;
/** Path of the WebSocket on the mesh's server. */
export const JOIN_PATH = "/join";
/** Agents of one connection are numbered from 0 to one less than this. */
export const MAX_AGENTS_PER_CONNECTION = 65_536;
/** Longest `id` and `instance`, in UTF-16 code units. */
export const MAX_ID_LENGTH = 64;
/** Longest kind, key, action and join token, in UTF-16 code units. */
export const MAX_TEXT_LENGTH = 512;
/** Deepest nesting of arrays and objects in a frame. Deeper values would overflow the stack of an encoder. */
export const MAX_DEPTH = 64;
/** Most capabilities that one agent may ask for. */
export const MAX_CAPABILITIES = 64;
/** Most tags of one agent. */
export const MAX_TAGS = 16;
/**
 * Frames per second that a connection may send, plus `FRAMES_PER_AGENT` for each joined agent. A burst may be twice
 * that.
 */
export const FRAMES_PER_SECOND = 2000;
export const FRAMES_PER_AGENT = 20;
/** For that rate limit, each this many bytes of JSON count as one more frame. */
export const JSON_BYTES_PER_FRAME = 1024;
/** Largest frame from a device, bytes. */
export const MAX_FRAME_BYTES = 262_144;

/** A frame that carries a user's values. */
interface WithValues {
  /** The frame's values contain `{ $type, value }` objects for types that JSON lacks (`typed-json.ts`). */
  readonly typed?: boolean | undefined;
}

/** The text that a device signs, as UTF-8, to prove its key for one name on one connection. */
export function proofText(challenge: string, kind: string, key: string): string {
  return `mesh-30k join ${PROTOCOL_VERSION}\n${challenge}\n${kind}\n${key}`;
}

/** Why the mesh closes a connection or refuses an agent, with the WebSocket close code. */
export const CLOSE_CODES = {
  "bad-frame": 4000,
  "unsupported-version": 4001,
  "tls-required": 4002,
  "unknown-kind": 4003,
  "wrong-token": 4004,
  "bad-signature": 4005,
  "wrong-key": 4006,
  "key-in-use": 4007,
  revoked: 4008,
  replaced: 4009,
  "too-many-devices": 4010,
  "shutting-down": 4100,
  busy: 4101,
  flood: 4102,
  "slow-reader": 4103,
  timeout: 4104,
  "frame-too-large": 4105,
  unavailable: 4106,
  "stale-ticket": 4107,
} as const;

/** A key of {@link CLOSE_CODES}. */
export type CloseReason = keyof typeof CLOSE_CODES;

/** Whether a device should connect again after a close with this WebSocket code. */
export function shouldRetry(code: number): boolean {
  return code < 4000 || code >= 4100;
}

/** An error as it crosses the connection. */
export interface WireError {
  readonly message: string;
  readonly name?: string | undefined;
  readonly code?: string | undefined;
  /** Only from a device: where it was thrown, as lines of a JavaScript stack. */
  readonly stack?: string | undefined;
}

/** The first frame of a device. `instance` is random, and the same for all connections of one process run. */
export interface HelloFrame {
  readonly type: "hello";
  readonly version: number;
  readonly instance: string;
  /** The device obeys `prepareAt`, so it can be sent a timed message at once. */
  readonly schedules?: boolean | undefined;
  /** The device obeys `queued`, so it can be sent a message before it has finished the previous one. */
  readonly queues?: boolean | undefined;
  /** The device understands a message that is addressed to several `agents`. */
  readonly groups?: boolean | undefined;
  /** The device understands `{ $type, value }` objects for types that JSON lacks. */
  readonly types?: boolean | undefined;
  /** The device wants a frame every few seconds, and a correspondingly short `silenceMs`. */
  readonly keepAlive?: boolean | undefined;
}

/** Joins one agent, with either `publicKey` and `signature` (hex), or the `ticket` of its last join. */
export interface JoinFrame {
  readonly type: "join";
  readonly agent: number;
  readonly kind: string;
  readonly key: string;
  readonly publicKey?: string | undefined;
  readonly signature?: string | undefined;
  readonly ticket?: string | undefined;
  readonly joinToken?: string | undefined;
  readonly capabilities?: readonly string[] | undefined;
  /** The device's tags. They replace those of its earlier joins. */
  readonly tags?: Readonly<Record<string, string | number | boolean>> | undefined;
}

/** Takes one agent offline. */
export interface LeaveFrame {
  readonly type: "leave";
  readonly agent: number;
}

/** The device has prepared a message; `value` is its READY answer. */
export interface ReadyFrame extends WithValues {
  readonly type: "ready";
  readonly agent: number;
  readonly id: string;
  readonly value?: unknown;
  readonly processingMs?: number | undefined;
}

/** The device has acted. `at` is when it began. */
export interface ActedFrame extends WithValues {
  readonly type: "acted";
  readonly agent: number;
  readonly id: string;
  readonly at: number;
  readonly value?: unknown;
}

/** The device could not prepare a message, or could not act. */
export interface FailedFrame {
  readonly type: "failed";
  readonly agent: number;
  readonly id: string;
  readonly error: WireError;
  /** Makes the answer CONFLICT. A mesh that does not know this field reports `error`. */
  readonly conflict?: ConflictDetail | undefined;
}

/** Calls an action of a named agent. */
export interface CallFrame extends WithValues {
  readonly type: "call";
  readonly agent: number;
  readonly id: string;
  readonly kind: string;
  readonly key: string;
  readonly action: string;
  readonly args?: readonly unknown[] | undefined;
  readonly timeoutMs?: number | undefined;
  /** The id of the message whose handler makes the call. */
  readonly during?: string | undefined;
  /** The result only says that the mesh has accepted the call. */
  readonly oneWay?: boolean | undefined;
  /** Identifies the call across restarts of either end. No call of the session up to `settled` is sent again. */
  readonly ticket?:
    | { readonly session: string; readonly number: number; readonly settled: number }
    | undefined;
  /** Set by the parser if the arguments cannot be read. */
  readonly error?: WireError | undefined;
}

/** Replaces the agent's key. The new key makes the signature. */
export interface RekeyFrame {
  readonly type: "rekey";
  readonly agent: number;
  readonly publicKey: string;
  readonly signature: string;
}

/** What a device sends as JSON, singly or in an array. */
export type DeviceFrame =
  | HelloFrame
  | JoinFrame
  | LeaveFrame
  | ReadyFrame
  | ActedFrame
  | FailedFrame
  | CallFrame
  | RekeyFrame;

/** The answer to `hello`. A device that receives nothing for `silenceMs` should connect again. */
export interface WelcomeFrame {
  readonly type: "welcome";
  readonly version: number;
  readonly challenge: string;
  readonly heartbeatMs: number;
  readonly silenceMs: number;
  readonly maxFrameBytes: number;
  /** The mesh reads tagged values. */
  readonly types?: boolean | undefined;
}

/** The agent has joined. `resumed`: the mesh remembers the calls that this instance made for it. */
export interface JoinedFrame {
  readonly type: "joined";
  readonly agent: number;
  readonly capabilities: readonly string[];
  readonly ticket: string;
  readonly resumed: boolean;
}

/** Why something was refused, and whether to try again. */
export interface Refusal {
  readonly reason: CloseReason;
  readonly message: string;
  readonly retry: boolean;
  readonly retryAfterMs?: number | undefined;
}

/** The agent has not joined, or is no longer joined. */
export interface RefusedFrame extends Refusal {
  readonly type: "refused";
  readonly agent: number;
}

/** The last frame of a connection. */
export interface CloseFrame extends Refusal {
  readonly type: "close";
}

/**
 * A ping whose id later heartbeats echo, to measure the device's clock. With `reply`, the device sends a heartbeat at
 * once.
 */
export interface PingFrame {
  readonly type: "ping";
  readonly id: number;
  readonly reply?: boolean | undefined;
}

/** A message for an agent. The device prepares at `prepareAt`, with `act` acts at `at`, and begins nothing after `until`. */
export interface MessageFrame extends WithValues {
  readonly type: "message";
  readonly agent: number;
  /** In place of `agent`: each of these gets the message. */
  readonly agents?: readonly number[] | undefined;
  readonly id: string;
  readonly action?: string | undefined;
  readonly args?: readonly unknown[] | undefined;
  readonly payload?: unknown;
  readonly from?: string | undefined;
  readonly act?: boolean | undefined;
  readonly prepareAt?: number | undefined;
  readonly at?: number | undefined;
  readonly until?: number | undefined;
  /** The device starts this message only when earlier ones have ended, not counting those with `at` or `urgent`. */
  readonly queued?: boolean | undefined;
  readonly urgent?: boolean | undefined;
  /** The mesh has no time to read `ready` before T. A device that has nothing to prepare may leave it out. */
  readonly skipReady?: boolean | undefined;
}

/** The device must not act on this message. */
export interface CancelFrame {
  readonly type: "cancel";
  readonly agent: number;
  readonly id: string;
}

/** The outcome of a call. */
export interface ResultFrame extends WithValues {
  readonly type: "result";
  readonly agent: number;
  readonly id: string;
  readonly value?: unknown;
  readonly error?: WireError | undefined;
}

/** `rotate` asks the device for a new key, and `rekeyed` confirms that it is stored. */
export interface KeyFrame {
  readonly type: "rotate" | "rekeyed";
  readonly agent: number;
}

/** What the mesh sends, singly or in an array. */
export type MeshFrame =
  | WelcomeFrame
  | JoinedFrame
  | RefusedFrame
  | CloseFrame
  | PingFrame
  | MessageFrame
  | CancelFrame
  | ResultFrame
  | KeyFrame;
