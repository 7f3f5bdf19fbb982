/** The stored outages of one service. Memory is ahead of the store, so a failing store delays nothing. */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { ServiceOutage } from "../../../base/api/named/services.ts";
import type { Entry } from "../devices/key-records.ts";

/** The outages that are kept of one member, and for how long after their end, ms. */
const MAX_OUTAGES = 1000;
const MAX_OUTAGE_AGE_MS = 30 * 86_400_000;

/** An outage as it is stored. Its `startMs` identifies it. */
export type StoredOutage = Omit<ServiceOutage, "service">;

/** What the operators have been told of a service whose alert is firing. */
export interface ServiceAlarm {
  readonly level: "down" | "given up";
  /** Ms since the epoch. */
  readonly sinceMs: number;
}

/** What is stored for one service. */
export interface OutageRecord {
  /** Oldest first. Only the last can lack its end. */
  readonly outages: readonly StoredOutage[];
  /** Stored once the alert has been delivered, so a crash can repeat an alert but cannot lose one. */
  readonly alarm?: ServiceAlarm | undefined;
}

/** The dependencies of {@link OutageLog}. */
export interface OutageLogPorts {
  readonly readOutages: (name: string) => Promise<Entry<OutageRecord>>;
  /** Ms since the epoch. */
  readonly wallMs: () => number;
  /** The date by which to delete what is kept for `retentionMs`. Default: `wallMs`. */
  readonly retentionDateMs?: (retentionMs: number) => number;
  readonly warn: (fields: Record<string, unknown>, text: string) => void;
}

/** The outages that are within the limits now. */
export function keptOutages(
  outages: readonly StoredOutage[],
  dates: Pick<OutageLogPorts, "wallMs" | "retentionDateMs">,
): StoredOutage[] {
  const wallMs = dates.retentionDateMs?.(MAX_OUTAGE_AGE_MS) ?? dates.wallMs();
  return outages
    .filter(({ endMs = wallMs }) => wallMs - endMs <= MAX_OUTAGE_AGE_MS)
    .slice(-MAX_OUTAGES);
}

/** The outages of one service, on the node that probes it. */
export class OutageLog {
  /** Oldest first. */
  outages: readonly StoredOutage[] = [];
  /** The alarm that was last delivered, also by an earlier process or another node. */
  alarm: ServiceAlarm | undefined;
  /** Whether the stored record has been read. */
  isLoaded = false;
  /** Resolves when the read or write under way has ended. Never rejects. */
  syncing: Promise<void> | undefined;
  readonly #name: string;
  readonly #ports: OutageLogPorts;
  #needsSync = true;
  #hasOwnAlarm = false;

  constructor(name: string, ports: OutageLogPorts) {
    this.#name = name;
    this.#ports = ports;
  }

  /** The outage that has not ended. */
  get open(): StoredOutage | undefined {
    const last = this.outages.at(-1);
    return last?.endMs === undefined ? last : undefined;
  }

  begin(outage: StoredOutage): void {
    // The wall clock may have been set back.
    const startMs = Math.max(outage.startMs, (this.outages.at(-1)?.endMs ?? 0) + 1);
    this.outages = keptOutages([...this.outages, { ...outage, startMs }], this.#ports);
    this.#changed();
  }

  /** Changes the outage that began at `startMs`, if it is still kept. */
  update(startMs: number, change: (outage: StoredOutage) => Partial<StoredOutage>): void {
    this.outages = this.outages.map((each) =>
      each.startMs === startMs ? { ...each, ...change(each) } : each,
    );
    this.#changed();
  }

  /** Ends the open outage, if there is one. */
  end(): void {
    const endMs = Math.round(this.#ports.wallMs());
    if (this.open !== undefined)
      this.update(this.open.startMs, ({ startMs }) => ({ endMs: Math.max(startMs, endMs) }));
  }

  setAlarm(alarm: ServiceAlarm | undefined): void {
    this.alarm = alarm;
    this.#hasOwnAlarm = true;
    this.#changed();
  }

  /** Reads the record and writes the changes, unless that is done or under way. Call it again to retry a failure. */
  sync(): void {
    if (this.#needsSync) this.syncing ??= this.#sync();
  }

  #changed(): void {
    this.#needsSync = true;
    this.sync();
  }

  async #sync(): Promise<void> {
    try {
      while (this.#needsSync) {
        const entry = await this.#ports.readOutages(this.#name);
        this.#needsSync = false;
        const record = this.#mergeWith(entry.value);
        const isSame = JSON.stringify(record) === JSON.stringify(entry.value);
        if (!isSame && !(await entry.replace(record))) this.#needsSync = true;
      }
    } catch (error) {
      this.#needsSync = true;
      const fields = { service: this.#name, error: thrownMessage(error, 500) };
      this.#ports.warn(fields, "the outages of a service cannot be stored yet");
    }
    this.syncing = undefined;
  }

  /** Adds the outages that only the store has, and returns the record to store; undefined if it would be empty. */
  #mergeWith(stored: OutageRecord | undefined): OutageRecord | undefined {
    const byStart = new Map(stored?.outages.map((each) => [each.startMs, each]));
    for (const own of this.outages) {
      const isEndedElsewhere = own.endMs === undefined && byStart.get(own.startMs)?.endMs;
      if (!isEndedElsewhere) byStart.set(own.startMs, own);
    }
    const sorted = [...byStart.values()].sort((a, b) => a.startMs - b.startMs);
    // An outage that another process has left open ends where the next begins.
    const closed = sorted.map((each, i) =>
      each.endMs === undefined && i + 1 < sorted.length
        ? { ...each, endMs: sorted[i + 1].startMs }
        : each,
    );
    this.outages = keptOutages(closed, this.#ports);
    if (!this.#hasOwnAlarm) this.alarm = stored?.alarm;
    this.isLoaded = true;
    const { outages, alarm } = this;
    return outages.length === 0 && alarm === undefined ? undefined : { outages, alarm };
  }
}
