/**
 * The write-ahead record of the requests to one service. A request is recorded in the store before its first byte is
 * written, so any later process or node knows whether it may have arrived.
 */
import type { Clock } from "../../../base/api/actor/ports.ts";
import type { Delivery } from "../../../base/api/named/devices.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import type { Entry } from "../devices/key-records.ts";

/** Ids that are kept of mailbox messages. A worker waits for the journal after half as many: see `open-messages.ts`. */
const MAX_SENT_MESSAGES = 64;
/**
 * Maximum ids of sent operations that a service's record keeps. If an older operation is still open at a crash, every
 * open one fails with MESH_CALL_UNCERTAIN at that service.
 */
const MAX_SENT_OPERATIONS = 64;
/**
 * Maximum ids of requests with a key that are kept in the store, and again in memory. After a crash, an older request
 * without an answer fails with MESH_CALL_UNCERTAIN.
 */
const MAX_SENT_KEYS = 128;
const MAX_EVICTED_KEYS = 4096;
/** An operation may be delivered again until this long after its deadline, because clocks differ, ms. */
const OPERATION_MARGIN_MS = 30_000;

/** An id with a time, ms since the epoch. */
type Dated = readonly [id: string, ms: number];

/** What is stored for one service. It says what it has forgotten, so a missing id proves that a request was not sent. */
export interface SentRecord {
  /** Oldest first. */
  readonly messages: readonly string[];
  /** Oldest first, each with the time until which it may be delivered again. */
  readonly operations: readonly Dated[];
  /** The latest such time of a forgotten operation; 0 once it has passed. */
  readonly forgottenUntilMs: number;
  /** In the order of their `createdMs`. */
  readonly keys: readonly Dated[];
  /** How many keys were forgotten, and the latest `createdMs` among them. */
  readonly forgottenKeys: number;
  readonly forgottenCreatedMs: number;
}

const EMPTY: SentRecord = {
  messages: [],
  operations: [],
  forgottenUntilMs: 0,
  keys: [],
  forgottenKeys: 0,
  forgottenCreatedMs: 0,
};

/** The permission to send one request. */
export interface Claim {
  /** Resolves to false if the request may have been sent before. Rejects with the store's error. */
  readonly isGranted: Promise<boolean>;
  /** Removes the request from the record, because it was not sent after all, or the service has not begun it. */
  withdraw(): void;
}

/** The dependencies of {@link SentRequests}. */
export interface SentRequestsPorts {
  readonly clock: Clock;
  readonly readSent: (name: string) => Promise<Entry<SentRecord>>;
  /** The mesh has started from a snapshot, so the record lacks the requests that were sent after that was taken. */
  readonly isRestored: boolean;
}

/** The id by which a service and its record know a request. */
export function requestIdOf({ id, requestKey }: Delivery): string {
  return requestKey?.id ?? id;
}

/** Whether another worker, process or node, or an earlier attempt of a run, may have sent the request. */
export function isRepeat({ isInherited, requestKey }: Delivery): boolean {
  return isInherited === true || requestKey?.isRepeat === true;
}

/** Reads and changes the record of one service, in the order of the calls. */
export class SentRequests {
  readonly #name: string;
  readonly #ports: SentRequestsPorts;
  /** Ids that the next write removes. */
  readonly #withdrawn = new Set<string>();
  /**
   * The `createdMs` of the keys that this process has evicted from the record. Runs resume in any order after a restart,
   * so the record alone would soon be unable to tell for the older ones.
   */
  readonly #evicted = new Map<string, number>();
  /** The record's `forgottenKeys` up to which `#evicted` is complete, and the latest `createdMs` that it lacks. */
  #forgottenKeys = 0;
  #forgottenCreatedMs = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(name: string, ports: SentRequestsPorts) {
    this.#name = name;
    this.#ports = ports;
  }

  /** Resolves when the calls so far have ended. Never rejects. */
  get settled(): Promise<unknown> {
    return this.#last;
  }

  /** Whether a request may have been sent before. Rejects with the store's error. */
  mayHaveArrived(delivery: Delivery): Promise<boolean> {
    return this.#inOrder(async () => this.#mayHaveArrived((await this.#read()).record, delivery));
  }

  /** Records a request that is about to be sent. Of two nodes that claim one request, only one is granted it. */
  claim(delivery: Delivery): Claim {
    const id = requestIdOf(delivery);
    const isGranted = this.#inOrder(() => this.#add(delivery));
    const remove = async (): Promise<void> => {
      if (!(await isGranted)) return;
      this.#withdrawn.add(id);
      this.#evicted.delete(id);
      for (let isWritten = false; !isWritten;) {
        const { record, entry } = await this.#read();
        isWritten = await entry.replace(record);
      }
      this.#withdrawn.clear();
    };
    // If the store fails, the next write removes the id.
    return { isGranted, withdraw: () => void this.#inOrder(remove) };
  }

  async #add(delivery: Delivery): Promise<boolean> {
    for (;;) {
      const { record, entry } = await this.#read();
      if (this.#mayHaveArrived(record, delivery)) return false;
      const { next, evicted } = this.#with(record, delivery);
      // A write that fails may still have taken effect.
      const isWritten = await entry.replace(next).catch((error) => {
        this.#withdrawn.add(requestIdOf(delivery));
        throw error;
      });
      if (!isWritten) continue;
      this.#withdrawn.clear();
      if (evicted !== undefined) this.#remember(evicted);
      return true;
    }
  }

  /** The stored record, without the withdrawn ids. */
  async #read(): Promise<{ record: SentRecord; entry: Entry<SentRecord> }> {
    const entry = await this.#ports.readSent(this.#name);
    const stored = entry.value ?? EMPTY;
    if (stored.forgottenKeys !== this.#forgottenKeys) {
      this.#forgottenKeys = stored.forgottenKeys;
      this.#forgottenCreatedMs = stored.forgottenCreatedMs;
    }
    const isKept = (id: string): boolean => !this.#withdrawn.has(id);
    const record = {
      ...stored,
      messages: stored.messages.filter(isKept),
      operations: stored.operations.filter(([id]) => isKept(id)),
      keys: stored.keys.filter(([id]) => isKept(id)),
    };
    return { record, entry };
  }

  #mayHaveArrived(record: SentRecord, delivery: Delivery): boolean {
    const { id, requestKey, isShared } = delivery;
    const mayBeForgotten = isRepeat(delivery);
    if (mayBeForgotten && this.#ports.isRestored) return true;
    if (requestKey !== undefined) {
      if (includes(record.keys, requestKey.id) || this.#evicted.has(requestKey.id)) return true;
      return mayBeForgotten && requestKey.createdMs <= this.#forgottenCreatedMs;
    }
    if (!isShared) return record.messages.includes(id);
    return includes(record.operations, id) || (mayBeForgotten && record.forgottenUntilMs > 0);
  }

  /** The record with one more request, and the key that has made room for it. */
  #with(record: SentRecord, delivery: Delivery): { next: SentRecord; evicted?: Dated } {
    const { id, requestKey, isShared, untilMs = 0 } = delivery;
    if (requestKey !== undefined) {
      const added: Dated = [requestKey.id, requestKey.createdMs];
      const keys = [...record.keys, added].sort((a, b) => a[1] - b[1]);
      if (keys.length <= MAX_SENT_KEYS) return { next: { ...record, keys } };
      const evicted = keys.shift() as Dated;
      const forgottenKeys = record.forgottenKeys + 1;
      const forgottenCreatedMs = Math.max(record.forgottenCreatedMs, evicted[1]);
      return { next: { ...record, keys, forgottenKeys, forgottenCreatedMs }, evicted };
    }
    if (!isShared)
      return { next: { ...record, messages: [...record.messages, id].slice(-MAX_SENT_MESSAGES) } };
    const { clock } = this.#ports;
    const wallMs = wallNowMs(clock);
    const added: Dated = [id, Math.round(wallMs + untilMs - clock.nowMs() + OPERATION_MARGIN_MS)];
    const operations = [...record.operations, added];
    const oldest = operations.length > MAX_SENT_OPERATIONS ? operations.shift() : undefined;
    const latestMs = Math.max(record.forgottenUntilMs, oldest?.[1] ?? 0);
    return { next: { ...record, operations, forgottenUntilMs: latestMs > wallMs ? latestMs : 0 } };
  }

  #remember([id, createdMs]: Dated): void {
    this.#forgottenKeys++;
    this.#evicted.set(id, createdMs);
    if (this.#evicted.size <= MAX_EVICTED_KEYS) return;
    const [[oldestId, oldestMs]] = this.#evicted;
    this.#evicted.delete(oldestId);
    this.#forgottenCreatedMs = Math.max(this.#forgottenCreatedMs, oldestMs);
  }

  #inOrder<Result>(step: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(step);
    this.#last = Promise.allSettled([result]);
    return result;
  }
}

function includes(list: readonly Dated[], id: string): boolean {
  return list.some(([each]) => each === id);
}
