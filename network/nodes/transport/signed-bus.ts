import type { Clock } from "../../../api/actor/ports.ts";
import type { Refusal } from "../../../api/services/trust-api.ts";
import type { BelievedKey, NodeTrust } from "../../../platform/trust/authority/node-trust.ts";
import { ReplayWindow } from "../../../platform/trust/crypto/replay-window.ts";
import {
  isSignedBy,
  readWord,
  type SignedMessage,
  signWord,
  type Word,
  type WordKey,
} from "../../../platform/trust/crypto/signed-message.ts";
import { VerificationBudget } from "../../../platform/trust/crypto/verification-budget.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { Join, LogEntry, NodeBus, RecordListener } from "./node-bus.ts";

/** The predecessor number of a log entry that may follow any other. */
const ANYWHERE = Number.MAX_SAFE_INTEGER;

/** Dependencies of {@link SignedBus}. */
export interface SignedBusPorts {
  readonly bus: NodeBus;
  readonly trust: NodeTrust;
  readonly clock: Clock;
  /** Called for each rejection. `about` is the subject or name of the rejected message. */
  readonly onRefused: (refusal: Refusal, about: string) => void;
}

/** A verified key and its replay windows. */
interface VerifiedKey extends BelievedKey {
  /** One window per signed subject, because streamed messages can lag far behind direct ones. */
  readonly windows: Map<string, ReplayWindow>;
}

/** A record in the bucket that this node has signed. */
interface SignedRecord {
  readonly revision: number;
  readonly certificate: Uint8Array;
}

/**
 * Authenticates the traffic between the nodes of one mesh. Signs everything it sends. Accepts only what is signed by a
 * key under the mesh's root, for that exact subject or key, and only once. Any client with access to the server can
 * still block delivery.
 */
export class SignedBus implements NodeBus {
  readonly #ports: SignedBusPorts;
  /** Verified keys, by certificate chain. */
  readonly #verified = new Map<string, VerifiedKey>();
  /** Limits verification of unknown certificates, which costs three signature checks whatever their source. */
  readonly #budget = new VerificationBudget(Number.POSITIVE_INFINITY);
  /** The last seen revision of each record. */
  readonly #revisions = new Map<string, number>();
  readonly #signedHere = new Map<string, SignedRecord>();
  #listener: RecordListener | undefined;
  #number = 0;

  constructor(ports: SignedBusPorts) {
    this.#ports = ports;
  }

  get connected(): boolean {
    return this.#ports.bus.connected;
  }

  get sharedStore(): NodeBus["sharedStore"] {
    return this.#ports.bus.sharedStore;
  }

  get isStoreUp(): boolean {
    return this.#ports.bus.isStoreUp;
  }

  get writesHeard(): number | undefined {
    return this.#ports.bus.writesHeard;
  }

  stopWaiting(): void {
    this.#ports.bus.stopWaiting?.();
  }

  get maxBytes(): number {
    return this.#ports.bus.maxBytes;
  }

  publish(subject: string, bytes: Uint8Array, join?: Join): void {
    const { bus, trust, clock } = this.#ports;
    if (!bus.connected) return;
    const key = trust.sessionKey(clock.nowMs());
    bus.publish(subject, this.#sign(key, { about: subject, number: ++this.#number, bytes }, join));
  }

  subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void {
    this.#ports.bus.subscribe(subject, (sealed, at) => {
      const message = this.#open(sealed, at, false);
      if (message !== undefined) listener(message.bytes, at);
    });
  }

  async write(write: BucketWrite): Promise<LeaseWritten> {
    const { bus, trust } = this.#ports;
    const { key, value, revision } = write;
    const by = trust.lastingKey();
    const bytes = bytesOf(value);
    const message = this.#sign(by, { about: recordName(key), number: revision, bytes });
    const seal = Buffer.from(message.subarray(0, message.length - bytes.length)).toString("base64");
    const signed = { ...value, seal };
    const written = await bus.write({ ...write, value: signed });
    if (written.ok) {
      const [certificate] = by.certificates;
      this.#signedHere.set(key, { revision: written.revision, certificate });
      this.#renewSigned(certificate);
    }
    return written;
  }

  /** Has records that were signed with a superseded key rewritten, because that key will expire. */
  #renewSigned(certificate: Uint8Array): void {
    for (const [key, signedHere] of this.#signedHere) {
      if (signedHere.certificate === certificate) continue;
      this.#signedHere.delete(key);
      if (this.#revisions.get(key) === signedHere.revision)
        this.#listener?.onForeign(key, signedHere.revision);
    }
  }

  watch(listener: RecordListener): Promise<void> {
    this.#listener = listener;
    return this.#ports.bus.watch({
      onEntry: (key, value, revision) => {
        const last = this.#revisions.get(key) ?? 0;
        if (revision <= last) return;
        this.#revisions.set(key, revision);
        const { seal, ...record } = value as typeof value & { readonly seal?: unknown };
        const head = Buffer.from(typeof seal === "string" ? seal : "", "base64");
        const message = this.#open(Buffer.concat([head, bytesOf(record)]), recordName(key), true);
        // Each record signs the revision that it replaces, so a replayed old record does not follow the last one.
        if (message !== undefined && message.number >= last)
          listener.onEntry(key, record as typeof value, revision);
        else {
          if (message !== undefined) this.#refuse("replay", recordName(key));
          listener.onForeign(key, revision);
        }
      },
      onForeign: (key, revision) => {
        this.#revisions.set(key, revision);
        listener.onForeign(key, revision);
      },
      onServerDataLoss: (madeMs) => {
        this.#revisions.clear();
        this.#signedHere.clear();
        listener.onServerDataLoss(madeMs);
      },
      onConnection: (connected) => listener.onConnection(connected),
    });
  }

  keep(name: string, bytes: Uint8Array): Promise<boolean> {
    const { bus, trust } = this.#ports;
    return bus.keep(
      name,
      this.#sign(trust.lastingKey(), { about: keptName(name), number: 0, bytes }),
    );
  }

  async kept(name: string): Promise<Uint8Array | undefined> {
    const sealed = await this.#ports.bus.kept(name);
    // A deleted value is empty.
    if (sealed === undefined || sealed.length === 0) return undefined;
    return this.#open(sealed, keptName(name), true)?.bytes;
  }

  append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
    const { bus, trust } = this.#ports;
    const message = { about: logName(log), number: after ?? ANYWHERE, bytes };
    return bus.append(log, this.#sign(trust.lastingKey(), message), after);
  }

  async last(log: string): Promise<LogEntry | undefined> {
    const { bus } = this.#ports;
    const last = await bus.last(log);
    if (last === undefined) return undefined;
    const signedHere = (await this.entries(log)).at(-1);
    // The next append must follow the log's true last entry, even a foreign one.
    if (signedHere !== undefined) return { ...signedHere, number: last.number };
    await bus.forget(log, last.number + 1);
    return undefined;
  }

  /** Omits entries that fail authentication, and entries replayed from another position. */
  async entries(log: string, from?: number): Promise<readonly LogEntry[]> {
    const entries: LogEntry[] = [];
    let before: number | undefined;
    for (const entry of await this.#ports.bus.entries(log, from)) {
      const message = this.#open(entry.bytes, logName(log), true);
      const follows =
        message?.number === ANYWHERE || before === undefined || message?.number === before;
      before = entry.number;
      if (message === undefined) continue;
      if (follows) entries.push({ ...entry, bytes: message.bytes });
      else this.#refuse("replay", logName(log));
    }
    return entries;
  }

  forget(log: string, before: number): Promise<void> {
    return this.#ports.bus.forget(log, before);
  }

  close(): Promise<void> {
    return this.#ports.bus.close();
  }

  #sign(key: WordKey, message: Word, join?: Join): Uint8Array {
    const { trust } = this.#ports;
    trust.count("signed");
    return signWord(key, trust.meshId, message, join);
  }

  /** Checks, in order: format, certificates, expiry, replay, signature. */
  #open(sealed: Uint8Array, about: string, lasting: boolean): SignedMessage | undefined {
    const { trust, clock } = this.#ports;
    const message = readWord(sealed, about);
    if (message === undefined) return this.#refuse("form", about);
    const key = this.#verifyCertificates(message.certificates, lasting, clock.nowMs());
    if (typeof key === "string") return this.#refuse(key, about);
    const window = lasting ? undefined : (key.windows.get(about) ?? new ReplayWindow());
    if (window?.has(message.number)) return this.#refuse("replay", about);
    if (!isSignedBy(key.verifier, trust.meshId, message)) return this.#refuse("signature", about);
    if (window !== undefined) {
      window.add(message.number);
      key.windows.set(about, window);
    }
    trust.count("verified");
    return message;
  }

  #verifyCertificates(
    certificates: readonly Uint8Array[],
    lasting: boolean,
    nowMs: number,
  ): VerifiedKey | Refusal {
    const name = String(lasting) + certificates.map(textOf).join("");
    const known = this.#verified.get(name);
    if (known !== undefined) return nowMs < known.notAfterMs ? known : "expired";
    // A legitimate node sends often enough to get through among any number of forgers.
    if (this.#budget.state(nowMs) !== "open") return "throttled";
    const peerIdentity = this.#ports.trust.verifyChain(certificates, lasting, nowMs);
    if (typeof peerIdentity === "string") {
      this.#budget.failed(nowMs);
      return peerIdentity;
    }
    // Evict expired keys. Their certificates are rejected from now on.
    for (const [other, { notAfterMs }] of this.#verified)
      if (nowMs >= notAfterMs) this.#verified.delete(other);
    const verified = { ...peerIdentity, windows: new Map() };
    this.#verified.set(name, verified);
    return verified;
  }

  #refuse(refusal: Refusal, about: string): undefined {
    this.#ports.trust.count(refusal);
    this.#ports.onRefused(refusal, about);
  }
}

function textOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}

function bytesOf(record: object): Uint8Array {
  return Buffer.from(JSON.stringify(record));
}

/** The signed name starts with its kind, so that a record cannot pass for a message on a subject of the same name. */
function recordName(key: string): string {
  return `record ${key}`;
}

function logName(log: string): string {
  return `log ${log}`;
}

function keptName(name: string): string {
  return `kept ${name}`;
}
