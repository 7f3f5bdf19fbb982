/** Words between nodes over a NATS server: core NATS for what they say, a JetStream bucket for their records. */

import { setTimeout as sleep } from "node:timers/promises";
import { MeshError } from "../actors/errors.ts";
import type { Log } from "../actors/ports.ts";
import type { NodeOptions } from "../runtime/api/node-api.ts";
import { Litter } from "../runtime/machine/nursery.ts";
import { FrameStream } from "./frame-stream.ts";
import type { BucketRecord, BucketWrite, LeaseWritten } from "./lease-records.ts";
import { withoutLogin } from "./nats-login.ts";
import { connectNats, type NatsConnection, noClient, wordsOf } from "./nats-transport.ts";
import type { Join, LogEntry, NodeBus, RecordListener } from "./node-bus.ts";
import { type RecordVersion, SeenRecords } from "./seen-records.ts";

type KvModule = typeof import("@nats-io/kv");
type Kvm = InstanceType<KvModule["Kvm"]>;
type Bucket = Awaited<ReturnType<Kvm["create"]>>;
type Entry = NonNullable<Awaited<ReturnType<Bucket["get"]>>>;
type Streams = Awaited<ReturnType<Kvm["js"]["jetstreamManager"]>>["streams"];

/** Between two tries to reach the server, or its JetStream, ms. */
const AGAIN_MS = 250;
/** The server answers within this time, or nobody knows whether it has done what it was asked, ms. */
const WRITE_MS = 2_000;
/** For the first connection, and for the bucket at the start, ms. */
const CONNECT_MS = 5_000;
/** What the server says when a record is not of the revision that was named. */
const WRONG_REVISION = 10_071;
/** And when it knows nothing of that name. */
const NO_STREAM = 10_059;

/** A cluster that elects whoever leads it does not answer: it is asked again after this time, ms. */
const LOOK_MS = 1_000;

/** Servers of a cluster that keep the same. */
const CLUSTER = 3;
/** A cluster that starts has its JetStream within this time, ms. */
const ELECTION_MS = 30_000;
/** Tries of a node that starts at a single server, which may be busy making the same streams for another node. */
const START_TRIES = 3;

/** What the client calls a login that does not hold, or no more. */
const REFUSALS: ReadonlySet<string> = new Set([
  "AuthorizationError",
  "UserAuthenticationExpiredError",
]);

/** Of a log, on their way to whoever reads it. */
const ENTRIES_AT_ONCE = 1_000;

/** The client reads a word in pieces, and joins them in memory that it doubles as needed: about so often its length. */
const READ_COPIES = 3;

const PACKAGES = "@nats-io/transport-node @nats-io/kv";

async function loadKv(): Promise<KvModule> {
  try {
    return await import("@nats-io/kv");
  } catch (error) {
    throw noClient("nodes.join", PACKAGES, error);
  }
}

/**
 * Connects to the server and creates every bucket and stream of the mesh `name`. MeshError MESH_JOIN when the server
 * cannot be reached, has no JetStream or refuses one of them, MESH_NO_NATS when its client is not installed.
 */
export async function openNatsBus(options: NodeOptions, name: string, log: Log): Promise<NodeBus> {
  const kv = await loadKv();
  const servers = typeof options.join === "string" ? options.join.split(",") : [...options.join];
  let connection: NatsConnection;
  try {
    connection = await connectNats("nodes", PACKAGES, servers, options, {
      name: `mesh-30k ${options.name ?? ""}`,
      reconnectTimeWait: AGAIN_MS,
      timeout: CONNECT_MS,
      // Whoever is refused may be let in again, with another login or by another server.
      ignoreAuthErrorAbort: true,
      // A node knows what it has said.
      noEcho: true,
    });
  } catch (error) {
    if (error instanceof MeshError) throw error;
    const shown = servers.map(withoutLogin).join(", ");
    throw new MeshError("MESH_JOIN", `nodes.join: ${shown}: ${wordsOf(error)}`, { cause: error });
  }
  // Of a cluster each record is kept by three, so that one of them may be lost.
  const replicas = servers.length < CLUSTER ? 1 : CLUSTER;
  const frames =
    options.frames === "jetstream"
      ? new FrameStream(name, options.name ?? "", replicas)
      : undefined;
  const bus = new NatsBus(connection, kv, name, log, replicas, frames);
  try {
    await bus.open();
  } catch (error) {
    await bus.close();
    if ((error as Error).name === "JetStreamApiError") throw refusedStreams(name, options, error);
    throw new MeshError(
      "MESH_JOIN",
      `nodes.join: expected a server with JetStream (nats-server -js), got: ${wordsOf(error)}`,
      { cause: error },
    );
  }
  return bus;
}

function refusedStreams(name: string, { frames }: NodeOptions, cause: unknown): MeshError {
  const streams = [`KV_${name}`, `KV_${name}-states`, `${name}-journals`];
  if (frames === "jetstream") streams.push(`${name}-frames`);
  return new MeshError(
    "MESH_JOIN",
    `nodes.join: expected a JetStream account with room for ${streams.length} streams (${streams.join(", ")}), ` +
      `got: ${wordsOf(cause)}. Check the account's limits, such as max_streams`,
    { cause },
  );
}

class NatsBus implements NodeBus {
  readonly #connection: NatsConnection;
  readonly #kv: KvModule;
  readonly #name: string;
  readonly #log: Log;
  readonly #replicas: number;
  /** Undefined where frames go by core NATS. */
  readonly #frames: FrameStream | undefined;
  readonly #litter = new Litter();
  #bucket: Bucket | undefined;
  /** Those that have the logs. */
  #streams: Streams | undefined;
  readonly #seen = new SeenRecords();
  /** The bucket of states; undefined when it has to be looked for again. */
  #opened: Promise<Bucket> | undefined;
  /** When the server made the bucket, by its own clock: another one is of another time. */
  #madeMs = Number.NaN;
  #listener: RecordListener | undefined;
  #connected = true;
  #closed = false;
  /** Of the watch that counts; those before it are over. */
  #watching = 0;
  /** The records are being read again. */
  #isReopening = false;

  constructor(
    connection: NatsConnection,
    kv: KvModule,
    name: string,
    log: Log,
    replicas: number,
    frames: FrameStream | undefined,
  ) {
    this.#frames = frames;
    this.#replicas = replicas;
    this.#connection = connection;
    this.#kv = kv;
    this.#name = name;
    this.#log = log;
  }

  get connected(): boolean {
    return this.#connected;
  }

  get maxBytes(): number {
    return this.#connection.info?.max_payload ?? 1024 * 1024;
  }

  async open(): Promise<void> {
    const most = this.#replicas === 1 ? START_TRIES : ELECTION_MS / AGAIN_MS;
    for (let tries = 1; ; tries++) {
      try {
        await this.#openBucket();
        await this.#withStates(async () => {});
        await this.#openFrames();
        break;
      } catch (error) {
        if (tries >= most) throw error;
        await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
      }
    }
    this.#follow().catch((error) => this.#log.error({ error: wordsOf(error) }, "nats"));
    if (this.#frames !== undefined) void this.#keepFrames();
  }

  async #openBucket(): Promise<void> {
    const manager = new this.#kv.Kvm(this.#connection);
    let bucket = await manager.open(this.#name, this.#bucketOptions);
    const known = await bucket.status().catch((error) => {
      if (!isMissing(error)) throw error;
    });
    if (known === undefined) bucket = await manager.create(this.#name, this.#bucketOptions);
    const { streamInfo } = known ?? (await bucket.status());
    const madeMs = Date.parse(streamInfo.created);
    const isAnother = madeMs !== this.#madeMs;
    // In a cluster others lead what keeps the logs: nobody waits for them who only comes back.
    if (isAnother) await this.#makeLogs(manager);
    this.#madeMs = madeMs;
    this.#bucket = bucket;
    this.#opened = undefined;
    if (!isAnother) return;
    this.#seen.clear();
    this.#listener?.onBucket(madeMs);
  }

  async #makeLogs(manager: Kvm): Promise<void> {
    const { streams } = await manager.js.jetstreamManager();
    this.#streams = streams;
    const logs = { name: this.#logs, subjects: [this.#subjectOf("*")] };
    // Whoever came first has made it, for as many servers as that one knew.
    await streams
      .info(this.#logs)
      .catch(() => streams.add({ ...logs, num_replicas: this.#replicas }));
  }

  /** Opens the bucket again whenever the server is back: it may be another server, or one that lost its memory. */
  async #follow(): Promise<void> {
    let isRefused = false;
    for await (const status of this.#connection.status()) {
      const { type } = status;
      if (type === "error" && REFUSALS.has(status.error.name) && !isRefused) {
        isRefused = true;
        this.#log.error(
          { error: wordsOf(status.error) },
          "the NATS server refuses this node's login: it goes on trying",
        );
      } else if (type === "disconnect") {
        this.#connected = false;
        this.#log.warn({}, "the NATS server does not answer: this node carries on alone");
        this.#listener?.onConnection(false);
      } else if (type === "reconnect") {
        isRefused = false;
        this.#log.info({}, "the NATS server is back");
        // What nodes say it carries at once; a cluster that has lost its leader keeps nothing for seconds.
        this.#connected = true;
        this.#reopen();
      }
    }
    const error = await this.#connection.closed();
    if (error && !this.#closed)
      this.#log.error(
        { error: wordsOf(error) },
        "the NATS connection is closed: restart this node",
      );
  }

  async #reopen(): Promise<void> {
    let watching = ++this.#watching;
    this.#isReopening = true;
    while (!this.#closed) {
      try {
        await whileItMoves(LOOK_MS, async (moved) => {
          await this.#openBucket();
          await this.#watch(moved);
        });
        if (watching !== this.#watching) return;
        this.#isReopening = false;
        void this.#restoreStreams();
        this.#listener?.onConnection(true);
        return;
      } catch (error) {
        this.#log.debug({ error: wordsOf(error) }, "JetStream does not answer yet");
        await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
        // Another connection has been opened since.
        if (watching !== this.#watching) return;
        watching = ++this.#watching;
      }
    }
  }

  /** The server may have lost some streams and kept the bucket. */
  async #restoreStreams(): Promise<void> {
    try {
      await this.#makeLogs(new this.#kv.Kvm(this.#connection));
      await this.#withStates(async () => {});
    } catch (error) {
      if (!this.#closed) this.#log.warn({ error: wordsOf(error) }, "JetStream may lack a stream");
    }
  }

  async #openFrames(): Promise<void> {
    await this.#frames?.open(await new this.#kv.Kvm(this.#connection).js.jetstreamManager());
  }

  /** Makes the stream anew whenever it is lost. Nothing waits for that: a frame is sent again without it. */
  async #keepFrames(): Promise<void> {
    for (let isMissed = false; !this.#closed; await sleep(LOOK_MS, undefined, { ref: false })) {
      if (!this.#connected) continue;
      try {
        await this.#openFrames();
        if (isMissed) this.#log.info({}, "frames go through JetStream again");
        isMissed = false;
      } catch (error) {
        const found = { error: wordsOf(error) };
        if (!isMissed && !this.#closed)
          this.#log.warn(found, "JetStream has no stream for frames: they come late, by core NATS");
        isMissed = true;
      }
    }
  }

  publish(subject: string, bytes: Uint8Array, join?: Join): void {
    // While nothing is connected the client would keep it, without a bound, and send it too late.
    if (!this.#connected || this.#closed) return;
    const whole = join?.([bytes]) ?? bytes;
    // The client copies it when this turn is over.
    this.#litter.add(whole.length);
    this.#connection.publish(`mesh30k.${this.#name}.${subject}`, whole);
  }

  subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void {
    const prefix = `mesh30k.${this.#name}.`;
    const isStreamed = subject === this.#frames?.subject;
    this.#connection.subscribe(isStreamed ? this.#frames.inbox : prefix + subject, {
      callback: (error, message) => {
        if (error !== null) {
          this.#log.error({ subject, error: wordsOf(error) }, "nats subscription");
          return;
        }
        try {
          listener(message.data, message.subject.slice(prefix.length));
        } catch (reason) {
          // Whoever reaches the server may say anything.
          this.#log.error(
            { subject, error: wordsOf(reason) },
            "what was said there makes no sense",
          );
        }
        this.#litter.add(READ_COPIES * message.data.length);
      },
    });
  }

  async write({ key, value, revision }: BucketWrite): Promise<LeaseWritten> {
    const bucket = this.#bucket;
    if (bucket === undefined || !this.#connected) return { ok: false, why: "unknown" };
    const bytes = new TextEncoder().encode(JSON.stringify(value));
    try {
      const options = { previousSeq: revision, timeout: WRITE_MS };
      const written = await bucket.put(key, bytes, options);
      if (bucket === this.#bucket) this.#seen.note(key, written);
      return { ok: true, revision: written };
    } catch (error) {
      // In a cluster the server that has lost its last writes need not be the one that this node is connected to.
      if (revisionIn(error) < revision && !this.#isReopening) void this.#reopen();
      if (isConflict(error)) return { ok: false, why: "conflict" };
      this.#log.warn({ key, error: wordsOf(error) }, "a record was not written");
      return { ok: false, why: "unknown" };
    }
  }

  async watch(listener: RecordListener): Promise<void> {
    this.#listener = listener;
    listener.onBucket(this.#madeMs);
    this.#watching++;
    await this.#watch();
  }

  /** `moved` is told of each step. */
  async #watch(moved = (): void => {}): Promise<void> {
    const bucket = this.#bucket as Bucket;
    const watching = this.#watching;
    moved();
    const before = this.#seen.snapshot();
    const entries: Entry[] = [];
    for (const key of await this.#keys()) {
      const entry = await bucket.get(key);
      moved();
      if (watching !== this.#watching) return;
      if (entry !== null) entries.push(entry);
    }
    if (this.#seen.compare(before, entries.map(versionOf))) {
      this.#log.warn({}, "the NATS server has lost its last writes: this node repeats its own");
      this.#listener?.onBucket(this.#madeMs);
    }
    for (const entry of entries) if (entry.operation === "PUT") this.#tell(entry);
    const changes = await bucket.watch();
    const follow = async (): Promise<void> => {
      for await (const entry of changes) {
        if (watching !== this.#watching || this.#closed) break;
        this.#tell(entry);
      }
    };
    follow().catch((error) => this.#log.debug({ error: wordsOf(error) }, "a watch has ended"));
  }

  /** Asked of the server at once: a client that lists them may miss the last, and wait for it for ever. */
  async #keys(): Promise<string[]> {
    const prefix = `$KV.${this.#name}.`;
    const options = { subjects_filter: `${prefix}>` };
    const info = await this.#streams?.info(`KV_${this.#name}`, options);
    return Object.keys(info?.state.subjects ?? {}).map((subject) => subject.slice(prefix.length));
  }

  #tell(entry: Entry): void {
    const version = versionOf(entry);
    this.#seen.note(version.key, version.revision, version.writtenMs);
    if (entry.operation !== "PUT" || this.#seen.isStale(version)) {
      this.#listener?.onForeign(entry.key, entry.revision);
      return;
    }
    let value: BucketRecord;
    try {
      value = JSON.parse(new TextDecoder().decode(entry.value));
    } catch {
      this.#log.warn({ key: entry.key }, "a record that is no JSON");
      this.#listener?.onForeign(entry.key, entry.revision);
      return;
    }
    this.#listener?.onEntry(entry.key, value, entry.revision);
  }

  async keep(name: string, bytes: Uint8Array): Promise<boolean> {
    try {
      await this.#withStates((bucket) => bucket.put(name, bytes));
      return true;
    } catch (error) {
      this.#log.warn({ name, error: wordsOf(error) }, "states could not be kept");
      return false;
    }
  }

  async kept(name: string): Promise<Uint8Array | undefined> {
    return (await this.#withStates((bucket) => bucket.get(name)))?.value;
  }

  /** A bucket of its own, which nobody watches. What was left of a sector is there until more is. */
  async #withStates<T>(act: (bucket: Bucket) => Promise<T>): Promise<T> {
    const manager = new this.#kv.Kvm(this.#connection);
    this.#opened ??= manager.create(`${this.#name}-states`, this.#bucketOptions);
    try {
      return await act(await this.#opened);
    } catch (error) {
      // It may be gone: the next one makes it anew.
      this.#opened = undefined;
      throw error;
    }
  }

  /** Read from the server that leads: another one may not have yet what somebody has just written. */
  get #bucketOptions(): Parameters<Kvm["create"]>[1] {
    return { history: 1, timeout: WRITE_MS, replicas: this.#replicas, allow_direct: false };
  }

  /** Name of the stream that has all logs of the mesh, each under a subject of its own. */
  get #logs(): string {
    return `${this.#name}-journals`;
  }

  #subjectOf(log: string): string {
    return `mesh30k.${this.#name}.journal.${log}`;
  }

  async append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
    if (!this.#connected) return { ok: false, why: "unknown" };
    const { js } = new this.#kv.Kvm(this.#connection);
    const expect = after === undefined ? {} : { expect: { lastSubjectSequence: after } };
    try {
      const options = { ...expect, timeout: WRITE_MS };
      return { ok: true, revision: (await js.publish(this.#subjectOf(log), bytes, options)).seq };
    } catch (error) {
      if (isConflict(error)) return { ok: false, why: "conflict" };
      this.#log.debug({ log, error: wordsOf(error) }, "an entry of a log was not written");
      return { ok: false, why: "unknown" };
    }
  }

  async last(log: string): Promise<LogEntry | undefined> {
    const query = { last_by_subj: this.#subjectOf(log) };
    const message = await this.#streams?.getMessage(this.#logs, query);
    if (!message) return undefined;
    return { number: message.seq, writtenMs: message.time.getTime(), bytes: message.data };
  }

  async entries(log: string, from = 1): Promise<readonly LogEntry[]> {
    const last = await this.last(log);
    if (last === undefined || last.number < from) return [];
    const { js } = new this.#kv.Kvm(this.#connection);
    const entries: LogEntry[] = [];
    const consumer = await js.consumers.get(this.#logs, {
      filter_subjects: this.#subjectOf(log),
      opt_start_seq: from,
    });
    const messages = await consumer.consume({ max_messages: ENTRIES_AT_ONCE });
    // A consumer that is lost is made anew by the client, and waits for ever where the log is lost, too.
    const patience = setTimeout(() => messages.close(), WRITE_MS);
    for await (const { seq, data, timestampNanos } of messages) {
      patience.refresh();
      entries.push({ number: seq, writtenMs: Number(timestampNanos) / 1e6, bytes: data });
      if (seq >= last.number) break;
    }
    clearTimeout(patience);
    await messages.close();
    await consumer.delete();
    if (entries.at(-1)?.number !== last.number) throw new Error(`log ${log} has lost its end`);
    return entries;
  }

  async forget(log: string, before: number): Promise<void> {
    // Before the first there is nothing; to the server it would mean everything.
    if (before <= 1) return;
    await this.#streams?.purge(this.#logs, { filter: this.#subjectOf(log), seq: before });
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#connected = false;
    this.#watching++;
    await this.#connection.close();
  }
}

/** Does something as long as it says again and again that it moves; otherwise it rejects, and that may end later. */
async function whileItMoves(ms: number, act: (moved: () => void) => Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const stuck = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer within ${ms} ms`)), ms);
  });
  try {
    await Promise.race([act(() => void timer?.refresh()), stuck]);
  } finally {
    clearTimeout(timer);
  }
}

/** Whether there is no such bucket, or log. */
function isMissing(error: unknown): boolean {
  return (error as { code?: number }).code === NO_STREAM;
}

function versionOf({ key, revision, created }: Entry): RecordVersion {
  return { key, revision, writtenMs: created.getTime() };
}

/** The revision that the server has, by its refusal of a write; NaN for any other error. */
function revisionIn(error: unknown): number {
  return Number(/wrong last sequence: (\d+)/i.exec(wordsOf(error))?.[1]);
}

/** Whether somebody else has written before. */
function isConflict(error: unknown): boolean {
  const { code } = error as { code?: number };
  return code === WRONG_REVISION || /wrong last sequence/i.test(wordsOf(error));
}
