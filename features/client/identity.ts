/** An agent's Ed25519 key: made once, stored before it is used, and replaced without a moment at which it can be lost. */
import { etc, getPublicKeyAsync, signAsync } from "@noble/ed25519";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { KeyStore } from "./key-store.ts";

const SECRET_BYTES = 32;
/** One secret, or two during a rotation: the mesh may have either. */
const STORED = /^[0-9a-f]{64}( [0-9a-f]{64})?$/i;

/** A public key, and its signature of a text; both in hex. */
export interface Proof {
  readonly publicKey: string;
  readonly signature: string;
}

/** This many random bytes in hex. */
export function randomHex(bytes: number): string {
  return etc.bytesToHex(etc.randomBytes(bytes));
}

/** The key of one agent. Its methods reject with MESH_KEY_STORE if the store fails. */
export class Identity {
  readonly #name: string;
  readonly #store: KeyStore;
  #secret = "";
  /** The other key of a rotation that the mesh has not confirmed. */
  #other: string | undefined;
  /** In hex; empty until `load` has finished. */
  publicKey = "";

  constructor(name: string, store: KeyStore) {
    this.#name = name;
    this.#store = store;
  }

  /** Reads the key, or makes and stores one. */
  async load(): Promise<void> {
    const [name, store] = [this.#name, this.#store];
    const stored = await this.#guarded(async () => {
      let text = await store.get(name);
      if (text === undefined || text === null) {
        await (store.add ?? store.set).call(store, name, randomHex(SECRET_BYTES));
        text = await store.get(name);
      }
      if (typeof text === "string" && STORED.test(text.trim())) return text.trim();
      throw new Error("the store did not return 64 hex digits");
    });
    const [secret, other] = stored.split(" ");
    await this.#use(secret, other);
  }

  /** Signs a text with the current key. */
  async prove(text: string): Promise<Proof> {
    return { publicKey: this.publicKey, signature: await sign(text, this.#secret) };
  }

  /** Stores a new key beside the current one, and signs a text with it. */
  async beginRotation(text: string): Promise<Proof> {
    const next = this.#other ?? randomHex(SECRET_BYTES);
    await this.#save(`${this.#secret} ${next}`);
    this.#other = next;
    return { publicKey: await publicKeyOf(next), signature: await sign(text, next) };
  }

  /** Whether a rotation is unconfirmed, so that the mesh may have the other key. */
  get isRotating(): boolean {
    return this.#other !== undefined;
  }

  /** Makes the other key of a rotation the current one. The store keeps both until {@link commit}. */
  async switchKey(): Promise<void> {
    if (this.#other !== undefined) await this.#use(this.#other, undefined);
  }

  /** Stores only the current key, once the mesh has accepted it. */
  commit(): Promise<unknown> {
    return this.#save(this.#secret);
  }

  async #use(secret: string, other: string | undefined): Promise<void> {
    const publicKey = await publicKeyOf(secret);
    [this.#secret, this.#other, this.publicKey] = [secret, other, publicKey];
  }

  #save(text: string): Promise<unknown> {
    return this.#guarded(async () => this.#store.set(this.#name, text));
  }

  #guarded<T>(use: () => Promise<T>): Promise<T> {
    return use().catch((cause) => {
      const text = `cannot keep the key of ${JSON.stringify(this.#name)}: ${cause?.message ?? cause}`;
      throw new MeshError("MESH_KEY_STORE", `${text}; fix that, or pass a keyStore`, { cause });
    });
  }
}

async function publicKeyOf(secret: string): Promise<string> {
  return etc.bytesToHex(await getPublicKeyAsync(etc.hexToBytes(secret)));
}

async function sign(text: string, secret: string): Promise<string> {
  return etc.bytesToHex(await signAsync(new TextEncoder().encode(text), etc.hexToBytes(secret)));
}
