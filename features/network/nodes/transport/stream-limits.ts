/**
 * Creates JetStream streams and buckets within the limits of the account and the server.
 *
 * If the account requires `max_bytes`, the three streams get 16 MiB, 1 GiB and 1 GiB, each at most half of the
 * unreserved storage. `nats stream edit` raises those limits. While `MESH-journals` is full, `status().nodes.copied` is
 * false.
 */
import type { JetStreamManager } from "./nats-messaging.ts";

const MIB = 1024 * 1024;

/** JetStream error code of an account with `max_bytes_required`, as hosted ones have. */
const MAX_BYTES_REQUIRED = 10_113;
/** JetStream error codes for a `max_bytes` that does not fit: no server, memory, storage, and the limit per stream. */
const NO_ROOM: ReadonlySet<unknown> = new Set([10_005, 10_023, 10_028, 10_047, 10_122]);

/** A function that creates a stream, with `limit` added to the stream's other settings. */
type Create<T> = (limit: { max_bytes?: number }) => Promise<T>;

/**
 * Creates a stream on disk, without a size limit if the account allows that. Otherwise the limit is `wantedBytes`, but
 * at most half of the account's unreserved storage, so that the next stream fits too. Rejects with the server's error.
 */
export async function createWithinLimits<T>(
  account: () => Promise<JetStreamManager>,
  wantedBytes: number,
  replicas: number,
  create: Create<T>,
): Promise<T> {
  try {
    return await create({});
  } catch (error) {
    if ((error as { code?: number }).code !== MAX_BYTES_REQUIRED) throw error;
  }
  return createUpTo(Math.min(wantedBytes, await allowedBytes(await account(), replicas)), create);
}

/** Creates a stream of `bytes`, or of half as many for as long as the server has no room, down to 1 MiB. */
export async function createUpTo<T>(bytes: number, create: Create<T>): Promise<T> {
  for (let tried = Math.floor(bytes); ; tried = Math.floor(tried / 2)) {
    try {
      return await create({ max_bytes: Math.max(tried, MIB) });
    } catch (error) {
      if (tried <= MIB || !NO_ROOM.has((error as { code?: number }).code)) throw error;
    }
  }
}

async function allowedBytes(account: JetStreamManager, replicas: number): Promise<number> {
  const info = await account.getAccountInfo();
  const tier = info.tiers?.[`R${replicas}` as "R1" | "R3"];
  // A negative limit means unlimited.
  const { max_storage, storage_max_stream_bytes } = (tier ?? info).limits;
  const perStream = storage_max_stream_bytes > 0 ? storage_max_stream_bytes : Infinity;
  if (max_storage < 0) return perStream;
  let free = max_storage;
  // Add up the reserved storage, which servers before 2.10 do not report. With tiered limits, a tier counts only
  // streams with its number of replicas, and counts each stream once.
  for await (const { config } of account.streams.list()) {
    if (config.storage !== "file" || (tier && config.num_replicas !== replicas)) continue;
    free -= Math.max(config.max_bytes, 0) * (tier ? 1 : config.num_replicas);
  }
  return Math.min(perStream, free / 2 / (tier ? 1 : replicas));
}

/** Whether a write failed because its stream or the account is full. */
export function isFull(error: unknown): boolean {
  return /maximum bytes exceeded|resource limits exceeded/.test((error as Error).message);
}
