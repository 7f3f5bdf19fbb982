/** The shared store in JetStream, which may lose writes that it has acknowledged. */

import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import type { NodeOptions } from "../../../../base/api/mesh/node-api.ts";
import { errorText, parseJson } from "../../../../base/coordination/primitives/values.ts";
import type { BucketRecord, BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { JetStreamManager, Kvm, NatsMessaging } from "../transport/nats-messaging.ts";
import type { LogEntry, RecordListener, SharedRecords } from "../transport/node-bus.ts";
import { createWithinLimits, isFull } from "../transport/stream-limits.ts";
import { type RecordVersion, SeenRecords } from "./seen-records.ts";

type Bucket = Awaited<ReturnType<Kvm["create"]>>;
type Entry = NonNullable<Awaited<ReturnType<Bucket["get"]>>>;

/** Retry delay for reaching the server or JetStream, ms. */
const AGAIN_MS = 250;
/** Request timeout, ms. After it the outcome of a write is unknown. */
const WRITE_MS = 2_000;
/** JetStream error code for a write with the wrong expected revision. */
const WRONG_REVISION = 10_071;
/** JetStream error code for an unknown stream. */
const NO_STREAM = 10_059;
/** JetStream error code for more replicas than servers. */
const NO_PEERS = 10_005;

/** A NATS cluster does not answer during a leader election. Requests are retried after this time, ms. */
const POLL_MS = 1_000;

/** Time allowed for a starting NATS cluster to bring up JetStream, ms. */
const ELECTION_MS = 30_000;
/** Startup attempts against a single server, which may be busy creating the same streams for another node. */
const START_TRIES = 3;

/** Log entries fetched per batch. */
const ENTRIES_AT_ONCE = 1_000;

/** Sizes of the streams, in bytes. Used only if the NATS account requires each stream to have a size. */
const RECORDS_BYTES = 16 * 1024 * 1024;
const STATES_BYTES = 1024 * 1024 * 1024;
const LOGS_BYTES = 1024 * 1024 * 1024;

function refusedStreams(name: string, { frames }: NodeOptions, cause: unknown): MeshError {
  const streams = [`KV_${name}`, `KV_${name}-states`, `${name}-journals`];
  if (frames === "jetstream") streams.push(`${name}-frames`);
  return new MeshError(
    "MESH_JOIN",
    `nodes.join: expected a JetStream account with room for ${streams.length} streams (${streams.join(", ")}), ` +
      `got: ${errorText(cause)}. Check the account's limits, such as max_streams and max_file`,
    { cause },
  );
}

/** Creates every bucket and stream of a mesh. Rejects with MESH_JOIN if there is no JetStream, or it refuses one. */
export async function openJetStream(
  nats: NatsMessaging,
  options: NodeOptions,
  mesh: string,
  logger: Log,
): Promise<SharedRecords> {
  /** Name of the stream that holds all logs of the mesh, one subject per log. */
  const logStream = `${mesh}-journals`;
  let replicas = 1;
  let records: Bucket | undefined;
  /** The stream API, used for the logs. */
  let streamApi: JetStreamManager["streams"] | undefined;
  const seen = new SeenRecords();
  /** The bucket of states; undefined when it must be reopened. */
  let states: Promise<Bucket> | undefined;
  /** The bucket's creation time by the server's clock, ms. If it changes, the bucket was lost and created again. */
  let bucketMs = Number.NaN;
  let listener: RecordListener | undefined;
  /** Whether the last append found the log stream full. */
  let wasFull = false;
  let closed = false;
  /** Generation of the current watch. Earlier watches stop. */
  let currentWatch = 0;
  /** True while the records are being read again, after a reconnect or a suspected loss of writes. */
  let isReopening = false;
  const kvm = await nats.jetStream();
  try {
    await open();
  } catch (error) {
    if ((error as Error).name === "JetStreamApiError") throw refusedStreams(mesh, options, error);
    const text = `nodes.join: expected a server with JetStream (nats-server -js), got: ${errorText(error)}. With a PostgreSQL store, a new mesh needs none`;
    throw new MeshError("MESH_JOIN", text, { cause: error });
  }

  async function open(): Promise<void> {
    const max = nats.isCluster ? ELECTION_MS / AGAIN_MS : START_TRIES;
    for (let tries = 1, isSmall = false; ; tries++) {
      try {
        replicas = isSmall ? 1 : nats.replicas;
        await openBucket();
        await withStates(async () => {});
        await nats.openFrames();
        break;
      } catch (error) {
        // A server announces each of its addresses, so a cluster may have fewer servers than it seems. If it keeps
        // refusing the number of replicas, fall back to one.
        isSmall ||= tries > max / 3 && (error as { code?: number }).code === NO_PEERS;
        if (tries >= max) throw error;
        await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
      }
    }
    // Read everything again after a reconnect: the server may be a different one, or may have lost its data.
    nats.onConnection((isConnected) => (isConnected ? reopen() : listener?.onConnection(false)));
  }

  async function openBucket(): Promise<void> {
    const manager = kvm();
    let bucket = await manager.open(mesh, bucketOptions());
    const known = await bucket.status().catch((error) => {
      if ((error as { code?: number }).code !== NO_STREAM) throw error;
    });
    if (known === undefined) bucket = await createBucket(mesh, RECORDS_BYTES);
    const { streamInfo } = known ?? (await bucket.status());
    const madeMs = Date.parse(streamInfo.created);
    const isAnother = madeMs !== bucketMs;
    if (isAnother && nats.isCluster && streamInfo.config.num_replicas === 1)
      logger.warn(
        { stream: streamInfo.config.name },
        "the mesh's streams have one replica on a NATS cluster: raise it with `nats stream edit --replicas 3`",
      );
    // Create the log stream only with a new bucket. In a cluster that stream has its own leader, and a reconnect must
    // not wait for it.
    if (isAnother) await makeLogs(manager);
    bucketMs = madeMs;
    records = bucket;
    states = undefined;
    if (!isAnother) return;
    seen.clear();
    listener?.onServerDataLoss(madeMs);
  }

  async function makeLogs(manager: Kvm): Promise<void> {
    const { streams } = await manager.js.jetstreamManager();
    streamApi = streams;
    const logs = {
      name: logStream,
      subjects: [subjectOf("*")],
      num_replicas: replicas,
      // A full stream must refuse new entries. By default it would drop the oldest, which a takeover needs.
      discard: "new" as const,
    };
    // The first node creates the stream, and its server count sets the replicas.
    await streams
      .info(logStream)
      .catch(() => createStream(LOGS_BYTES, (limit) => streams.add({ ...logs, ...limit })));
  }

  /** Opens a bucket, and creates it if it is missing. */
  function createBucket(name: string, wantedBytes: number): Promise<Bucket> {
    const manager = kvm();
    return createStream(wantedBytes, (limit) =>
      manager.create(name, { ...bucketOptions(), ...limit }),
    );
  }

  function createStream<T>(wantedBytes: number, create: (limit: object) => Promise<T>): Promise<T> {
    const { js } = kvm();
    return createWithinLimits(() => js.jetstreamManager(), wantedBytes, replicas, create);
  }

  async function reopen(): Promise<void> {
    let watching = ++currentWatch;
    isReopening = true;
    while (!closed) {
      try {
        await withIdleTimeout(POLL_MS, async (moved) => {
          await openBucket();
          await readAndFollow(moved);
        });
        if (watching !== currentWatch) return;
        isReopening = false;
        void restoreStreams();
        listener?.onConnection(true);
        return;
      } catch (error) {
        logger.debug({ error: errorText(error) }, "JetStream does not answer yet");
        await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
        // Another connection has been opened since.
        if (watching !== currentWatch) return;
        watching = ++currentWatch;
      }
    }
  }

  /**
   * Creates the log stream and the bucket of states if they are missing: a server can lose them and keep the records.
   */
  async function restoreStreams(): Promise<void> {
    try {
      await makeLogs(kvm());
      await withStates(async () => {});
    } catch (error) {
      if (!closed)
        logger.warn(
          { error: errorText(error) },
          "could not check or recreate the mesh's JetStream streams",
        );
    }
  }

  /** Reads all records, then watches them for changes. Calls `moved` after each step, to signal progress. */
  async function readAndFollow(moved = (): void => {}): Promise<void> {
    const bucket = records as Bucket;
    const watching = currentWatch;
    moved();
    const before = seen.snapshot();
    const entries: Entry[] = [];
    for (const key of await keys()) {
      const entry = await bucket.get(key);
      moved();
      if (watching !== currentWatch) return;
      if (entry !== null) entries.push(entry);
    }
    if (seen.compare(before, entries.map(versionOf))) {
      logger.warn({}, "the NATS server has lost its last writes: this node rewrites its records");
      listener?.onServerDataLoss(bucketMs);
    }
    for (const entry of entries) if (entry.operation === "PUT") notify(entry);
    const changes = await bucket.watch();
    const follow = async (): Promise<void> => {
      for await (const entry of changes) {
        if (watching !== currentWatch || closed) break;
        notify(entry);
      }
    };
    follow().catch((error) => logger.debug({ error: errorText(error) }, "the bucket watch ended"));
  }

  /** Gets all keys in one request. The client's key listing can miss the last key and hang. */
  async function keys(): Promise<string[]> {
    const prefix = `$KV.${mesh}.`;
    const options = { subjects_filter: `${prefix}>` };
    const info = await streamApi?.info(`KV_${mesh}`, options);
    return Object.keys(info?.state.subjects ?? {}).map((subject) => subject.slice(prefix.length));
  }

  function notify(entry: Entry): void {
    const version = versionOf(entry);
    seen.note(version.key, version.revision, version.writtenMs);
    if (entry.operation !== "PUT" || seen.isStale(version)) {
      listener?.onForeign(entry.key, entry.revision);
      return;
    }
    const value = parseJson(new TextDecoder().decode(entry.value)) as BucketRecord | undefined;
    if (value !== undefined) listener?.onEntry(entry.key, value, entry.revision);
    else {
      logger.warn({ key: entry.key }, "a record in the mesh's JetStream bucket is not valid JSON");
      listener?.onForeign(entry.key, entry.revision);
    }
  }

  /**
   * Runs `act` on the separate, unwatched bucket for agent states. The states that a sector hands over stay there until
   * its next handover replaces them.
   */
  async function withStates<T>(act: (bucket: Bucket) => Promise<T>): Promise<T> {
    states ??= createBucket(`${mesh}-states`, STATES_BYTES);
    try {
      return await act(await states);
    } catch (error) {
      // The bucket may be gone. The next call recreates it.
      states = undefined;
      throw error;
    }
  }

  /** Reads go to the leader, because a replica may not have the latest write yet. */
  function bucketOptions(): Parameters<Kvm["create"]>[1] {
    return { history: 1, timeout: WRITE_MS, replicas: replicas, allow_direct: false };
  }

  function subjectOf(log: string): string {
    return `mesh30k.${mesh}.journal.${log}`;
  }

  return {
    sharedStore: "jetstream",

    get isStoreUp(): boolean {
      return nats.connected;
    },

    async write({ key, value, revision }: BucketWrite): Promise<LeaseWritten> {
      const bucket = records;
      if (bucket === undefined || !nats.connected) return { ok: false, why: "unknown" };
      const bytes = new TextEncoder().encode(JSON.stringify(value));
      try {
        const options = { previousSeq: revision, timeout: WRITE_MS };
        const written = await bucket.put(key, bytes, options);
        if (bucket === records) seen.note(key, written);
        return { ok: true, revision: written };
      } catch (error) {
        // Check for lost writes: in a cluster, the server that lost them may not be the one this node is connected to.
        if (revisionIn(error) < revision && !isReopening) void reopen();
        if (isConflict(error)) return { ok: false, why: "conflict" };
        logger.warn({ key, error: errorText(error) }, "could not write a record");
        return { ok: false, why: "unknown" };
      }
    },

    async watch(given: RecordListener): Promise<void> {
      listener = given;
      listener.onServerDataLoss(bucketMs);
      currentWatch++;
      await readAndFollow();
    },

    async keep(name: string, bytes: Uint8Array): Promise<boolean> {
      try {
        await withStates((bucket) => bucket.put(name, bytes));
        return true;
      } catch (error) {
        logger.warn({ name, error: errorText(error) }, "could not store agent states");
        return false;
      }
    },

    async kept(name: string): Promise<Uint8Array | undefined> {
      return (await withStates((bucket) => bucket.get(name)))?.value;
    },

    async append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
      if (!nats.connected) return { ok: false, why: "unknown" };
      const { js } = kvm();
      const expect = after === undefined ? {} : { expect: { lastSubjectSequence: after } };
      try {
        const options = { ...expect, timeout: WRITE_MS };
        const { seq } = await js.publish(subjectOf(log), bytes, options);
        wasFull = false;
        return { ok: true, revision: seq };
      } catch (error) {
        if (isConflict(error)) return { ok: false, why: "conflict" };
        if (isFull(error) && !wasFull)
          logger.error(
            { stream: logStream, error: errorText(error) },
            "the stream of journal copies is full: raise its max_bytes, or the account's storage",
          );
        wasFull = isFull(error);
        logger.debug({ log, error: errorText(error) }, "could not append a log entry");
        return { ok: false, why: "unknown" };
      }
    },

    async last(log: string): Promise<LogEntry | undefined> {
      const query = { last_by_subj: subjectOf(log) };
      const message = await streamApi?.getMessage(logStream, query);
      if (!message) return undefined;
      return { number: message.seq, writtenMs: message.time.getTime(), bytes: message.data };
    },

    async entries(this: SharedRecords, log: string, from = 1): Promise<readonly LogEntry[]> {
      const end = await this.last(log);
      if (end === undefined || end.number < from) return [];
      const { js } = kvm();
      const entries: LogEntry[] = [];
      const consumer = await js.consumers.get(logStream, {
        filter_subjects: subjectOf(log),
        opt_start_seq: from,
      });
      const messages = await consumer.consume({ max_messages: ENTRIES_AT_ONCE });
      // The client recreates a lost consumer, which would wait forever if the log is lost too.
      const timer = setTimeout(() => messages.close(), WRITE_MS);
      for await (const { seq, data, timestampNanos } of messages) {
        timer.refresh();
        entries.push({ number: seq, writtenMs: Number(timestampNanos) / 1e6, bytes: data });
        if (seq >= end.number) break;
      }
      clearTimeout(timer);
      await messages.close();
      await consumer.delete();
      if (entries.at(-1)?.number !== end.number)
        throw new Error(`log ${log} has lost its last entries`);
      return entries;
    },

    async forget(log: string, before: number): Promise<void> {
      // Nothing precedes the first entry, and the server would take this to mean "purge everything".
      if (before <= 1) return;
      await streamApi?.purge(logStream, { filter: subjectOf(log), seq: before });
    },

    async close(): Promise<void> {
      closed = true;
      currentWatch++;
    },
  };
}

/** Runs `act`, and rejects if it does not call `moved` for `ms`. `act` is not cancelled and may finish later. */
async function withIdleTimeout(
  ms: number,
  act: (moved: () => void) => Promise<void>,
): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const stuck = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`JetStream gave no answer within ${ms} ms`)), ms);
  });
  try {
    await Promise.race([act(() => void timer?.refresh()), stuck]);
  } finally {
    clearTimeout(timer);
  }
}

function versionOf({ key, revision, created }: Entry): RecordVersion {
  return { key, revision, writtenMs: created.getTime() };
}

/** The server's current revision, parsed from a rejected write; NaN for any other error. */
function revisionIn(error: unknown): number {
  return Number(/wrong last sequence: (\d+)/i.exec(errorText(error))?.[1]);
}

/** Whether a write failed because another writer came first. */
function isConflict(error: unknown): boolean {
  const { code } = error as { code?: number };
  return code === WRONG_REVISION || /wrong last sequence/i.test(errorText(error));
}
