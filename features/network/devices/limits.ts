/** The limits of the join endpoint. */

/** Largest frame to a device, bytes. It fits the defaults of NATS and of WebSocket libraries. */
export const MAX_SENT_BYTES = 1_000_000;

export {
  FRAMES_PER_AGENT,
  FRAMES_PER_SECOND,
  JSON_BYTES_PER_FRAME,
  MAX_FRAME_BYTES,
} from "../../../base/api/protocol/frames.ts";
/** This many bytes of heartbeats count as one more frame. */
export const HEARTBEAT_BYTES_PER_FRAME = 4096;

/** Unsent bytes at which a connection is closed, and more for each joined agent. */
export const MAX_BUFFERED_BYTES: number = 8 * 1024 * 1024;
export const BUFFERED_BYTES_PER_AGENT: number = 16 * 1024;

/** Seconds that a connection may go without a joined agent, without a frame, and without echoing a ping. */
export const JOIN_SECONDS = 60;
export const SILENCE_SECONDS = 30;
export const ECHO_SECONDS = 20;
/** The longest interval of pings, which a tick may add 5 s to, and the silence after which a device should reconnect, ms. */
export const MAX_PING_INTERVAL_MS = 30_000;
export const DEVICE_SILENCE_MS = 45_000;
/** For a device that asks for `keepAlive`: the seconds between frames, and its silence. A large fleet gets fewer frames. */
export const KEEP_ALIVE = { seconds: 5, silenceMs: 10_000 };
export const CROWDED_KEEP_ALIVE = { seconds: 9, silenceMs: 15_000 };
/** A ping may be behind other data, which gets this rate, bytes a second, for up to that many seconds. */
export const SLOWEST_RATE = 1000;
export const MAX_TRANSFER_SECONDS = 300;

/** Joins of one connection that may be refused before one has succeeded. */
export const MAX_REFUSED_JOINS = 256;
/** How long a ticket and the results of calls are kept after a connection is lost, ms. */
export const RESUME_MS = 120_000;

/** Calls of one agent that are running or whose results it has not confirmed, and the size of those results. */
export const MAX_OPEN_CALLS = 1024;
export const MAX_RESULT_BYTES: number = 4 * 1024 * 1024;
/** Longest timeout of a call, ms. */
export const MAX_CALL_MS = 600_000;

/** Default of a kind's `maxDevices`. */
export const DEFAULT_MAX_DEVICES = 100_000;
