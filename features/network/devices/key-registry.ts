import { randomUUID } from "node:crypto";
import {
  checkWholeNumber,
  InvalidOptionError,
  UnknownActorError,
} from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { Clock } from "../../../base/api/actor/ports.ts";
import type {
  DeviceKey,
  DeviceKeyQuery,
  DeviceKeys,
} from "../../../base/api/named/device-access.ts";
import type { RemoteKind } from "../../../base/api/named/devices.ts";
import { batched } from "../../../base/platform/batch-queue.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { KeyRecords, type KeyStore } from "./key-records.ts";
import { DEFAULT_MAX_DEVICES } from "./limits.ts";
import { isPublicKey } from "./proof.ts";
import { DeviceRefusalError } from "./refusal.ts";
import { TagRegistry } from "./tags.ts";

const MAX_PAGE = 100_000;

type Stored = Omit<DeviceKey, "address">;

interface Enrolment {
  readonly kind: RemoteKind;
  readonly address: string;
  readonly publicKey: string;
}

/** Throws RefusalError unless `publicKey` is the valid key of the device. */
export function checkEnrolled(
  address: string,
  enrolled: DeviceKey | undefined,
  publicKey: string,
): asserts enrolled is DeviceKey {
  if (enrolled?.state === "revoked")
    throw new DeviceRefusalError("revoked", `the key of ${address} has been revoked`);
  if (enrolled === undefined)
    throw new DeviceRefusalError("revoked", `the key of ${address} has been removed; enrol again`);
  if (enrolled.publicKey !== publicKey)
    throw new DeviceRefusalError(
      "wrong-key",
      `${address} is enrolled with another key; use that key, or free the name with \`devices forget\``,
    );
}

/**
 * Binds each address to one key, and each key to one address. Every write is a compare-and-set, so several nodes can
 * enrol at once. A key is claimed before its address is written, so a crash can only leave a claim of the right address.
 */
export class KeyRegistry implements DeviceKeys {
  /** Called when an operator's change is stored. */
  onChange: (address: string) => void = () => {};
  /** Devices that this node has enrolled. */
  enrolments = 0;
  readonly tags: TagRegistry;
  readonly #records: KeyRecords;
  readonly #clock: Clock;
  readonly #enrolling = batched((all: readonly Enrolment[]) => this.#enrolAll(all));

  /** `isKeyless` knows the devices that exist without a key, as those of MQTT do. */
  constructor(
    store: KeyStore,
    clock: Clock,
    isKeyless: (address: string) => Promise<boolean> = async () => false,
  ) {
    this.#records = new KeyRecords(store);
    const exists = async (address: string) =>
      (await this.get(address)) !== undefined || isKeyless(address);
    this.tags = new TagRegistry(this.#records, exists);
    this.#clock = clock;
  }

  async get(address: string): Promise<DeviceKey | undefined> {
    const { value } = await this.#records.device(checked(address));
    return value && { address, ...value };
  }

  async list(kind: string, query: DeviceKeyQuery = {}): Promise<DeviceKey[]> {
    const { after, limit = 100 } = knownOptions("options", query, ["after", "limit"]);
    if (typeof kind !== "string" || !/^[^:]+$/.test(kind))
      throw new InvalidOptionError("kind", kind, "the name of a remote kind");
    if (after !== undefined && !checked(after).startsWith(`${kind}:`))
      throw new InvalidOptionError("after", after, `an address that begins with ${kind}:`);
    checkWholeNumber("limit", limit, 1, MAX_PAGE);
    const addresses = await this.#records.addresses(kind, after, limit);
    return (await Promise.all(addresses.map((each) => this.get(each)))).flatMap((key) => key ?? []);
  }

  /** Like {@link list}, without reading the records. */
  addresses(kind: string, after: string | undefined, limit: number): Promise<string[]> {
    return this.#records.addresses(kind, after, limit);
  }

  async counts(): Promise<Record<string, number>> {
    return Object.fromEntries(await this.#records.counts());
  }

  /** Differs after each change by an operator, on any node. */
  async changeMark(): Promise<string | undefined> {
    return (await this.#records.changed()).value?.mark;
  }

  /** Stores the first key of a device. Rejects with RefusalError if the key, the address or the kind is taken. */
  async enrol(kind: RemoteKind, address: string, publicKey: string): Promise<DeviceKey> {
    const outcome = await this.#enrolling({ kind, address, publicKey });
    if (outcome.status === "rejected") throw outcome.reason;
    this.enrolments++;
    return outcome.value;
  }

  /** Replaces a valid key at its device's request. Rejects with RefusalError. */
  async rekey(address: string, oldKey: string, publicKey: string): Promise<DeviceKey> {
    return this.#update(address, async (enrolled) => {
      checkEnrolled(address, enrolled, oldKey);
      return publicKey === oldKey ? enrolled : this.#claim(address, publicKey);
    });
  }

  revoke(address: string): Promise<DeviceKey> {
    return this.#change(address, async (enrolled) => ({ ...enrolled, state: "revoked" }));
  }

  async rotate(
    address: string,
    options: { readonly publicKey?: string | undefined } = {},
  ): Promise<DeviceKey> {
    const { publicKey } = knownOptions("options", options, ["publicKey"]);
    const invalid = (expected: string): Error =>
      new InvalidOptionError("publicKey", publicKey, expected);
    if (publicKey !== undefined && !isPublicKey(publicKey))
      throw invalid("an Ed25519 public key as 64 lowercase hex digits");
    return this.#change(address, async (enrolled) => {
      if (publicKey === undefined) {
        if (enrolled.state !== "revoked") return { ...enrolled, state: "rotating" };
        throw invalid(`a new key, because ${address} is revoked and cannot be asked for one`);
      }
      const taken = "a key that no other device has and that is not revoked";
      if (publicKey === enrolled.publicKey && enrolled.state === "revoked") throw invalid(taken);
      return this.#claim(address, publicKey).catch((error) =>
        Promise.reject(error instanceof DeviceRefusalError ? invalid(taken) : error),
      );
    });
  }

  forget(address: string): Promise<DeviceKey> {
    return this.#change(address, async () => void (await this.tags.clear(address)));
  }

  /** One batch at a time, so that the counts include all earlier enrolments of this node. */
  async #enrolAll(all: readonly Enrolment[]): Promise<PromiseSettledResult<DeviceKey>[]> {
    const counts = await this.#records.counts();
    return Promise.allSettled(
      all.map(async ({ kind: { name, maxDevices = DEFAULT_MAX_DEVICES }, address, publicKey }) => {
        const count = counts.get(name) ?? 0;
        if (count >= maxDevices)
          throw new DeviceRefusalError(
            "too-many-devices",
            `${name} has ${maxDevices} enrolled devices; raise its maxDevices, or free names with \`devices forget\``,
          );
        counts.set(name, count + 1);
        return this.#update(address, async (enrolled) => {
          if (enrolled === undefined) return this.#claim(address, publicKey);
          // Another enrolment came first, perhaps after this one had claimed its key.
          if (enrolled.publicKey !== publicKey) await this.#release(address, publicKey, false);
          checkEnrolled(address, enrolled, publicKey);
          return enrolled;
        });
      }),
    );
  }

  async #change(
    address: string,
    change: (enrolled: DeviceKey) => Promise<Stored | undefined>,
  ): Promise<DeviceKey> {
    const key = await this.#update(checked(address), (enrolled) => {
      if (enrolled !== undefined) return change(enrolled);
      throw new UnknownActorError(address, "a device that has enrolled; `devices` lists them");
    });
    this.onChange(address);
    while (!(await (await this.#records.changed()).replace({ mark: randomUUID() })));
    return key;
  }

  /** Repeats `change` until its result is stored. Resolves to the new key, or to the one that was removed. */
  async #update(
    address: string,
    change: (enrolled: DeviceKey | undefined) => Promise<Stored | undefined>,
  ): Promise<DeviceKey> {
    for (;;) {
      const entry = await this.#records.device(address);
      const before = entry.value && { address, ...entry.value };
      const changed = await change(before);
      if (before !== undefined && changed === before) return before;
      const after = changed && {
        publicKey: changed.publicKey,
        enrolledMs: changed.enrolledMs,
        state: changed.state,
      };
      const isDropped = before !== undefined && before.publicKey !== after?.publicKey;
      // Before the address lets go of it, so that a revoked key is never free.
      if (isDropped && before.state === "revoked")
        await this.#release(address, before.publicKey, true);
      if (!(await entry.replace(after))) continue;
      if (isDropped) await this.#release(address, before.publicKey, false);
      return { address, ...((after ?? before) as Stored) };
    }
  }

  /** Makes the key that of `address`, and returns the record for the address. */
  async #claim(address: string, publicKey: string): Promise<Stored> {
    for (;;) {
      const entry = await this.#records.owner(publicKey);
      if (entry.value?.isRevoked)
        throw new DeviceRefusalError("revoked", "this key has been revoked");
      if (entry.value !== undefined && entry.value.address !== address)
        throw new DeviceRefusalError(
          "key-in-use",
          `this key belongs to another name; make a new one for ${address}`,
        );
      if (entry.value !== undefined || (await entry.replace({ address })))
        return { publicKey, enrolledMs: Math.round(wallNowMs(this.#clock)), state: "valid" };
    }
  }

  /** Frees a key of `address`, or blocks it permanently. */
  async #release(address: string, publicKey: string, isRevoked: boolean): Promise<void> {
    const entry = await this.#records.owner(publicKey);
    if (entry.value?.address === address && !entry.value.isRevoked)
      await entry.replace(isRevoked ? { address, isRevoked } : undefined);
  }
}

function checked(address: string): string {
  if (typeof address === "string" && address.indexOf(":") > 0 && address.isWellFormed())
    return address;
  throw new InvalidOptionError("address", address, "kind:key, such as lamp:porch");
}
