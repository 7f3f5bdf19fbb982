import { createHash } from "node:crypto";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import type { Refusal } from "../../../../base/api/services/trust-api.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { toDateMs } from "../../../../base/platform/dates.ts";
import { turnOfEventLoop } from "../../../../base/platform/scheduler.ts";
import type { BelievedKey, NodeTrust } from "../../../../base/trust/authority/node-trust.ts";
import { ReplayWindow } from "../../../../base/trust/crypto/replay-window.ts";
import {
  isSignedBy,
  readWord,
  type SignedMessage,
  signWord,
  type Word,
  type WordKey,
} from "../../../../base/trust/crypto/signed-message.ts";
import { VerificationBudget } from "../../../../base/trust/crypto/verification-budget.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { Join, LogEntry, NodeBus, RecordListener } from "./node-bus.ts";

/** The predecessor number that is signed for an unconditional append, whose log entry may follow any other. */
export const ANYWHERE: number = Number.MAX_SAFE_INTEGER;

/** A read of a log yields after this many entries, so that the node can renew its lease meanwhile. */
const ENTRIES_PER_TURN = 512;

/** Dependencies of {@link signedBus}. */
export interface SignedBusPorts {
  readonly bus: NodeBus;
  readonly trust: NodeTrust;
  readonly clock: Clock;
  /** Called for each rejection. `about` is the subject or name of the rejected message. */
  readonly onRefused: (refusal: Refusal, about: string) => void;
  /** The {@link entryDigest} of the previous log entry, if this authentic entry has it. */
  readonly previousDigestIn?: (entry: LogEntry) => Uint8Array | undefined;
}

/** A verified key and its replay windows. */
interface VerifiedKey extends BelievedKey {
  /** One window per signed subject, because streamed messages can lag far behind direct ones. */
  readonly windows: Map<string, ReplayWindow>;
}

/**
 * Authenticates the traffic between the nodes of one mesh. Signs everything it sends. Accepts only what is signed by a
 * key under the mesh's root, for that exact subject or key, and only once. Any client with access to the server can
 * still block delivery.
 */
export function signedBus(ports: SignedBusPorts): NodeBus {
  const { bus, trust, clock, onRefused, previousDigestIn } = ports;
  /** Verified keys, by certificate chain. */
  const verifiedKeys = new Map<string, VerifiedKey>();
  /** Limits verification of unknown certificates, which costs three signature checks whatever their source. */
  const budget = new VerificationBudget(Number.POSITIVE_INFINITY);
  /** The last seen revision of each record. */
  const revisions = new Map<string, number>();
  /** The records in the bucket that this node has signed. */
  const signedRecords = new Map<string, { revision: number; certificate: Uint8Array }>();
  let recordListener: RecordListener | undefined;
  let lastNumber = 0;

  /** Makes this node rewrite the records that it signed with an earlier key, because that key will expire. */
  function renewSigned(certificate: Uint8Array): void {
    for (const [key, signedHere] of signedRecords) {
      if (signedHere.certificate === certificate) continue;
      signedRecords.delete(key);
      if (revisions.get(key) === signedHere.revision)
        recordListener?.onForeign(key, signedHere.revision);
    }
  }

  /**
   * Omits entries that fail authentication, and entries replayed from another position. It begins at the end, because an
   * entry can authenticate its predecessor by a digest. The signatures of a whole journal would take seconds.
   */
  async function entries(log: string, from?: number): Promise<readonly LogEntry[]> {
    const stored = await bus.entries(log, from);
    const accepted: LogEntry[] = [];
    let digest: Uint8Array | undefined;
    for (let i = stored.length - 1; i >= 0; i--) {
      if ((i + 1) % ENTRIES_PER_TURN === 0) await turnOfEventLoop();
      const message = openStored(stored[i].bytes, logName(log), digest);
      digest = undefined;
      if (message === undefined) continue;
      const entry = { ...stored[i], bytes: message.bytes };
      const follows = i > 0 && message.number === stored[i - 1].number;
      if (follows || i === 0 || message.number === ANYWHERE) accepted.push(entry);
      else refuse("replay", logName(log));
      if (follows) digest = previousDigestIn?.(entry);
    }
    return accepted.reverse();
  }

  function sign(key: WordKey, message: Word, join?: Join): Uint8Array {
    trust.count("signed");
    return signWord(key, trust.meshId, message, join);
  }

  /** Checks, in order: format, certificates, expiry, replay, and the content's known `digest` or else the signature. */
  function open(
    sealed: Uint8Array,
    about: string,
    lasting: boolean,
    isStored = false,
    digest?: Uint8Array,
  ): SignedMessage | undefined {
    const message = readWord(sealed, about);
    if (message === undefined) return refuse("form", about);
    const key = verifyCertificates(message.certificates, lasting, clock.nowMs());
    // A stored value that could not be checked is not a forged one, and must not count as missing.
    if (key === "throttled" && isStored)
      throw new Error(`${about} cannot be checked now, because too many signatures have failed`);
    if (typeof key === "string") return refuse(key, about);
    const window = lasting ? undefined : (key.windows.get(about) ?? new ReplayWindow());
    if (window?.has(message.number)) return refuse("replay", about);
    const isKnown = digest !== undefined && entryDigest(message).equals(digest);
    if (!isKnown && !isSignedBy(key.verifier, trust.meshId, message))
      return refuse("signature", about);
    if (window !== undefined) {
      window.add(message.number);
      key.windows.set(about, window);
    }
    trust.count("verified");
    return message;
  }

  /** Opens a log entry or a handoff. Throws if that has to be retried later. */
  function openStored(
    sealed: Uint8Array,
    about: string,
    digest?: Uint8Array,
  ): SignedMessage | undefined {
    return open(sealed, about, true, true, digest);
  }

  function verifyCertificates(
    certificates: readonly Uint8Array[],
    lasting: boolean,
    nowMs: number,
  ): VerifiedKey | Refusal {
    const name = String(lasting) + certificates.map(textOf).join("");
    const known = verifiedKeys.get(name);
    const dateMs = toDateMs(clock, nowMs);
    if (known !== undefined) return dateMs < known.notAfterMs ? known : "expired";
    // Limit the certificate checks after failures. A legitimate node sends often enough to get through despite the
    // limit.
    if (budget.state(nowMs) !== "open") return "throttled";
    // The database may have the only copy of the states, also of a mesh that was stopped for longer than a key lasts.
    const ignoresExpiry = lasting && bus.sharedStore === "postgres";
    const peerIdentity = trust.verifyChain(certificates, lasting, dateMs, ignoresExpiry);
    if (typeof peerIdentity === "string") {
      budget.failed(nowMs);
      return peerIdentity;
    }
    // Evict expired keys. Their certificates are rejected from now on.
    for (const [other, { notAfterMs }] of verifiedKeys)
      if (dateMs >= notAfterMs) verifiedKeys.delete(other);
    const verified = { ...peerIdentity, windows: new Map() };
    verifiedKeys.set(name, verified);
    return verified;
  }

  function refuse(refusal: Refusal, about: string): undefined {
    trust.count(refusal);
    onRefused(refusal, about);
  }

  return {
    entries,
    messaging: bus.messaging,
    get connected(): boolean {
      return bus.connected;
    },

    get sharedStore(): NodeBus["sharedStore"] {
      return bus.sharedStore;
    },

    get isStoreUp(): boolean {
      return bus.isStoreUp;
    },

    refusal(): string | undefined {
      return bus.refusal?.();
    },

    get writesHeard(): number | undefined {
      return bus.writesHeard;
    },

    get maxBytes(): number {
      return bus.maxBytes;
    },

    publish(subject: string, bytes: Uint8Array, join?: Join): void {
      if (!bus.connected) return;
      const key = trust.sessionKey(wallNowMs(clock));
      bus.publish(subject, sign(key, { about: subject, number: ++lastNumber, bytes }, join));
    },

    subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void {
      bus.subscribe(subject, (sealed, at) => {
        const message = open(sealed, at, false);
        if (message !== undefined) listener(message.bytes, at);
      });
    },

    async write(write: BucketWrite): Promise<LeaseWritten> {
      const { key, value, revision } = write;
      const by = trust.lastingKey();
      const signed = signedRecord(value, (bytes) =>
        sign(by, { about: recordName(key), number: revision, bytes }),
      );
      const written = await bus.write({ ...write, value: signed });
      if (written.ok) {
        const [certificate] = by.certificates;
        signedRecords.set(key, { revision: written.revision, certificate });
        renewSigned(certificate);
      }
      return written;
    },

    watch(listener: RecordListener): Promise<void> {
      recordListener = listener;
      return bus.watch({
        onEntry: (key, value, revision) => {
          const last = revisions.get(key) ?? 0;
          if (revision <= last) return;
          revisions.set(key, revision);
          const { seal, ...record } = value as typeof value & { readonly seal?: unknown };
          const head = Buffer.from(typeof seal === "string" ? seal : "", "base64");
          const message = open(Buffer.concat([head, bytesOf(record)]), recordName(key), true);
          // Each record signs the revision that it replaces, so a replayed old record does not follow the last one.
          if (message !== undefined && message.number >= last)
            listener.onEntry(key, record as typeof value, revision);
          else {
            if (message !== undefined) refuse("replay", recordName(key));
            listener.onForeign(key, revision);
          }
        },
        onForeign: (key, revision) => {
          revisions.set(key, revision);
          listener.onForeign(key, revision);
        },
        onServerDataLoss: (madeMs) => {
          revisions.clear();
          signedRecords.clear();
          listener.onServerDataLoss(madeMs);
        },
        onConnection: (connected) => listener.onConnection(connected),
      });
    },

    keep(name: string, bytes: Uint8Array): Promise<boolean> {
      return bus.keep(name, sign(trust.lastingKey(), { about: keptName(name), number: 0, bytes }));
    },

    async kept(name: string): Promise<Uint8Array | undefined> {
      const sealed = await bus.kept(name);
      // A deleted value is empty.
      if (sealed === undefined || sealed.length === 0) return undefined;
      return openStored(sealed, keptName(name))?.bytes;
    },

    append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
      const message = { about: logName(log), number: after ?? ANYWHERE, bytes };
      return bus.append(log, sign(trust.lastingKey(), message), after);
    },

    async last(log: string): Promise<LogEntry | undefined> {
      const last = await bus.last(log);
      if (last === undefined) return undefined;
      const signedHere = (await entries(log)).at(-1);
      // Report the number of the log's real last entry, even an unauthenticated one, because the next append must
      // follow it.
      if (signedHere !== undefined) return { ...signedHere, number: last.number };
      await bus.forget(log, last.number + 1);
      return undefined;
    },

    discardKept: bus.discardKept,
    forget: (log, before) => bus.forget(log, before),
    idleLogs: async (idleMs) => bus.idleLogs?.(idleMs) ?? [],
    stopWaiting: () => bus.stopWaiting?.(),
    close: () => bus.close(),
  };
}

/** The SHA-256 of a log entry's content, and of the `number` of the entry that it follows. */
export function entryDigest({ number, bytes }: Pick<Word, "number" | "bytes">): Buffer {
  return createHash("sha256").update(`${number} `).update(bytes).digest();
}

function textOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}

/** The record with its `seal`: what `sign` puts in front of the record's JSON. */
export function signedRecord<Value extends object>(
  record: Value,
  sign: (bytes: Uint8Array) => Uint8Array,
): Value & { readonly seal: string } {
  const bytes = bytesOf(record);
  return {
    ...record,
    seal: Buffer.from(sign(bytes).subarray(0, -bytes.length)).toString("base64"),
  };
}

function bytesOf(record: object): Uint8Array {
  return Buffer.from(JSON.stringify(record));
}

/** The signed name starts with its kind, so that a record cannot pass for a message on a subject of the same name. */
export function recordName(key: string): string {
  return `record ${key}`;
}

/** The signed name of a log's entries. */
export function logName(log: string): string {
  return `log ${log}`;
}

/** The signed name of a stored value. */
export function keptName(name: string): string {
  return `kept ${name}`;
}
