/**
 * The keys of devices in the store of named agents, which makes them durable, part of backups and shared by all nodes.
 * No kind begins with `#`. Each record is JSON with `format: 1`:
 *
 *   #lamp:porch   { publicKey, enrolledMs, state }
 *   #:<key>       { address, isRevoked? }   the address that a key belongs to
 *   #tags.lamp:porch   { own, operator }    both together are its index fields
 *   #sent.service:auth   the latest requests to a service: see `services/sent-requests.ts`
 *   #outages.service:auth   { outages, alarm? }   see `services/outage-log.ts`
 *   #:changed     { mark }                  different after each change by an operator, for other nodes to notice
 */

import { MeshError } from "../../../base/api/actor/errors.ts";
import type { DeviceKey, Tags } from "../../../base/api/named/device-access.ts";
import { batched } from "../../../base/platform/batch-queue.ts";
import { agentDamaged, isDamaged } from "../../named/stores/damage.ts";
import { type AgentStore, RESERVED_PREFIX } from "../../named/stores/store.ts";

const FORMAT = 1;
const KEY_PREFIX = `${RESERVED_PREFIX}:`;
const TAGS_PREFIX = `${RESERVED_PREFIX}tags.`;
const SENT_PREFIX = `${RESERVED_PREFIX}sent.`;
const OUTAGES_PREFIX = `${RESERVED_PREFIX}outages.`;
/** Far more than the 65,000 addresses of a Zigbee network. */
const MAX_ADDRESSES = 1_000_000;
const CHANGED = `${KEY_PREFIX}changed`;

/** What {@link KeyRecords} needs of a store. */
export type KeyStore = Pick<AgentStore, "load" | "swap" | "names" | "counts">;

/** The address that a key belongs to. */
export interface KeyOwner {
  readonly address: string;
  readonly isRevoked?: true;
}

/** The tags that a device has given itself, and those that an operator has given it. */
export interface StoredTags {
  readonly own: Tags;
  readonly operator: Tags;
}

/** A record as it was read. `replace` resolves to false, and changes nothing, if the record has changed since. */
export interface Entry<Value> {
  readonly value: Value | undefined;
  replace(value: Value | undefined, fields?: string): Promise<boolean>;
}

/** Reads and replaces records, in batches. Calls reject with the store's errors. */
export class KeyRecords {
  readonly #store: KeyStore;
  readonly #loads;
  readonly #swaps;

  constructor(store: KeyStore) {
    this.#store = store;
    this.#loads = batched(store.load.bind(store));
    this.#swaps = batched(store.swap.bind(store));
  }

  device(address: string): Promise<Entry<Omit<DeviceKey, "address">>> {
    return this.#read(RESERVED_PREFIX + address);
  }

  owner(publicKey: string): Promise<Entry<KeyOwner>> {
    return this.#read(KEY_PREFIX + publicKey);
  }

  tags(address: string): Promise<Entry<StoredTags>> {
    return this.#read(TAGS_PREFIX + address);
  }

  sent<Sent>(address: string): Promise<Entry<Sent>> {
    return this.#read(SENT_PREFIX + address);
  }

  outages<Outages>(address: string): Promise<Entry<Outages>> {
    return this.#read(OUTAGES_PREFIX + address);
  }

  changed(): Promise<Entry<{ readonly mark: string }>> {
    return this.#read(CHANGED);
  }

  async addresses(kind: string, after: string | undefined, limit: number): Promise<string[]> {
    const from = after === undefined ? undefined : RESERVED_PREFIX + after;
    const names = await this.#store.names(RESERVED_PREFIX + kind, from, limit);
    return names.map((name) => name.slice(RESERVED_PREFIX.length));
  }

  /** The addresses of a kind that have tags. */
  tagged(kind: string): Promise<string[]> {
    return this.#addressesUnder(TAGS_PREFIX, kind);
  }

  /** The addresses of a kind that have stored outages. */
  withOutages(kind: string): Promise<string[]> {
    return this.#addressesUnder(OUTAGES_PREFIX, kind);
  }

  async #addressesUnder(prefix: string, kind: string): Promise<string[]> {
    const names = await this.#store.names(prefix + kind, undefined, MAX_ADDRESSES);
    return names.map((name) => name.slice(prefix.length));
  }

  /** Enrolled devices by kind. */
  async counts(): Promise<Map<string, number>> {
    const counts = Object.entries(await this.#store.counts());
    return new Map(
      counts
        .filter(([kind]) => kind.startsWith(RESERVED_PREFIX) && kind !== RESERVED_PREFIX)
        // The mesh's other records, such as tags, have a dot, which no kind has.
        .filter(([kind]) => !kind.includes("."))
        .map(([kind, count]) => [kind.slice(RESERVED_PREFIX.length), count]),
    );
  }

  async #read<Value>(name: string): Promise<Entry<Value>> {
    const expected = (await this.#loads(name))?.record;
    return {
      value: expected && decode(name, expected),
      replace: (value, fields) =>
        this.#swaps({ name, expected, fields, record: value && encode(value) }),
    };
  }
}

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

function encode(value: object): Uint8Array {
  return encoder.encode(JSON.stringify({ format: FORMAT, ...value }));
}

function decode<Value>(name: string, record: Uint8Array): Value {
  if (isDamaged(record)) throw agentDamaged(name);
  const { format, ...value } = JSON.parse(decoder.decode(record));
  if (format === FORMAT) return value;
  const text = `the record ${JSON.stringify(name)} has format ${format}, and this release reads ${FORMAT}`;
  throw new MeshError("MESH_STORE", text);
}
