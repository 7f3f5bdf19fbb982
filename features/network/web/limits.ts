import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { TokenBucket } from "../../../base/coordination/primitives/token-bucket.ts";
import { MAX_RESULT_BYTES } from "../../named/users.ts";
import type { ClientLimits } from "./api.ts";

const MIB = 1024 * 1024;
/** The longest delay of a timer, and the largest size that `ws` can check. */
const MAX_LIMIT = 2 ** 31 - 1;
/** A rate may be exceeded by what it allows in this time, s. */
const BURST_SECONDS = 2;

/** The default of `bytesPerSecond` allows this many of the largest messages. */
const MESSAGES_PER_SECOND = 16;

const DEFAULTS: ClientLimits = {
  maxConnections: 100_000,
  maxMessageBytes: MIB,
  maxCalls: 256,
  maxStreams: 256,
  maxQueuedCalls: 512,
  maxOperations: 256,
  maxSelected: 30_000,
  maxResultBytes: MAX_RESULT_BYTES,
  maxSubscriptions: 1000,
  maxWatches: 1000,
  maxBufferedBytes: 8 * MIB,
  requestsPerSecond: 100_000,
  bytesPerSecond: 16 * MIB,
  maxTimeoutMs: 600_000,
  maxPriority: 1,
};

/**
 * Fills in the defaults. `timeoutMs` is the mesh's default for calls, and `maxSockets` the connections that the process
 * has open files for. Throws InvalidOptionError.
 */
export function readLimits(
  given: Partial<ClientLimits>,
  timeoutMs: number,
  maxSockets: number = MAX_LIMIT,
): ClientLimits {
  const limits = { ...DEFAULTS, maxTimeoutMs: Math.max(DEFAULTS.maxTimeoutMs, timeoutMs) };
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(DEFAULTS, name))
      throw new InvalidOptionError("limits", name, `one of ${Object.keys(DEFAULTS).join(", ")}`);
    if (value === undefined) continue;
    if (!Number.isInteger(value) || value < 1 || value > MAX_LIMIT)
      throw new InvalidOptionError(`limits.${name}`, value, `a whole number, 1 to ${MAX_LIMIT}`);
    limits[name as keyof ClientLimits] = value;
  }
  limits.maxConnections = Math.min(limits.maxConnections, maxSockets);
  limits.bytesPerSecond =
    given.bytesPerSecond ??
    Math.max(limits.bytesPerSecond, MESSAGES_PER_SECOND * limits.maxMessageBytes);
  return { ...limits, maxQueuedCalls: given.maxQueuedCalls ?? 2 * limits.maxCalls };
}

const EXCEEDED = {
  maxConnections: [
    "MESH_BUSY",
    "connections, by this option or its limit on open files; retry later",
  ],
  maxMessageBytes: ["MESH_PAYLOAD_TOO_LARGE", "bytes in a message; send less"],
  maxCalls: ["MESH_CALL_LIMIT", "running calls; await some"],
  maxStreams: [
    "MESH_STREAM_LIMIT",
    "open streams, queries, and calls of all or of devices; finish some",
  ],
  maxQueuedCalls: ["MESH_CALL_LIMIT", "calls of one user to wait at one agent; let it catch up"],
  maxOperations: ["MESH_CALL_LIMIT", "running calls of all for each user; await some"],
  maxSubscriptions: ["MESH_SUBSCRIPTION_LIMIT", "subscriptions; close some"],
  maxWatches: ["MESH_WATCH_LIMIT", "watches; close some"],
  maxBufferedBytes: ["MESH_SLOW_READER", "unread bytes; read faster"],
  requestsPerSecond: ["MESH_RATE_LIMIT", "requests a second; slow down"],
  bytesPerSecond: ["MESH_RATE_LIMIT", "bytes a second; slow down"],
} as const;

/** The error for a client that has exceeded a limit. */
export function limitError(limits: ClientLimits, name: keyof typeof EXCEEDED): MeshError {
  const [code, text] = EXCEEDED[name];
  return new MeshError(code, `limits.${name}: the server allows ${limits[name]} ${text}`);
}

/** A rate limit with a burst of two seconds. */
export class Rate extends TokenBucket {
  /** Takes `amount`, unless the bucket is empty. */
  take(amount: number, perSecond: number, nowMs: number): boolean {
    if (this.refill(nowMs, perSecond, BURST_SECONDS * perSecond) <= 0) return false;
    this.tokens -= amount;
    return true;
  }
}
