/**
 * The binary heartbeat frame, little-endian: a header with the clock stamps, then one record for each agent.
 *
 *   byte 0   1     4         8              16        24      28    32
 *        ├ 1 ┼ 0 ──┼ ping id ┼ ping arrived ┼ sent at ┼ count ┼ 0 ──┼ records ┤
 *          u8        u32       f64            f64       u32
 *
 *   byte 0       4               8             12    16
 *        ├ agent ┼ processing ms ┼ queue depth ┼ 0 ──┤
 *          u32     f32             u32
 */

/** First byte of a heartbeat frame. No JSON text begins with it. */
export const HEARTBEAT_TYPE = 1;
/** Sizes, bytes. */
export const HEARTBEAT_HEADER_BYTES = 32;
export const HEARTBEAT_RECORD_BYTES = 16;
/** Offsets in the header. */
export const HeaderAt = { PING_ID: 4, PING_ARRIVED: 8, SENT: 16, COUNT: 24 } as const;
/** Offsets in a record. */
export const RecordAt = { AGENT: 0, PROCESSING: 4, QUEUE: 8 } as const;

/** The clock stamps of a frame, ms of the device's monotonic clock. */
export interface HeartbeatStamps {
  /** Id of the last ping that arrived; 0 if none has. */
  readonly pingId: number;
  readonly pingArrivedMs: number;
  readonly sentMs: number;
}

/** One agent's profile. */
export interface HeartbeatRecord {
  readonly agent: number;
  /** The agent's usual time to prepare a message, ms; NaN if it has not prepared any. */
  readonly processingMs: number;
  readonly queueDepth: number;
}

/** How many records fit in a frame of this many bytes. */
export function recordsPerFrame(maxFrameBytes: number): number {
  return Math.floor((maxFrameBytes - HEARTBEAT_HEADER_BYTES) / HEARTBEAT_RECORD_BYTES);
}

/** Encodes a frame. Without records it only answers a ping. */
export function encodeHeartbeat(
  stamps: HeartbeatStamps,
  records: readonly HeartbeatRecord[],
): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(HEARTBEAT_HEADER_BYTES + records.length * HEARTBEAT_RECORD_BYTES);
  const view = new DataView(bytes.buffer);
  bytes[0] = HEARTBEAT_TYPE;
  view.setUint32(HeaderAt.PING_ID, stamps.pingId, true);
  view.setFloat64(HeaderAt.PING_ARRIVED, stamps.pingArrivedMs, true);
  view.setFloat64(HeaderAt.SENT, stamps.sentMs, true);
  view.setUint32(HeaderAt.COUNT, records.length, true);
  let at = HEARTBEAT_HEADER_BYTES;
  for (const { agent, processingMs, queueDepth } of records) {
    view.setUint32(at + RecordAt.AGENT, agent, true);
    view.setFloat32(at + RecordAt.PROCESSING, processingMs, true);
    view.setUint32(at + RecordAt.QUEUE, queueDepth, true);
    at += HEARTBEAT_RECORD_BYTES;
  }
  return bytes;
}
