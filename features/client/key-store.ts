/** Where a device keeps its secret keys. */

/**
 * Keeps one secret text for each agent, under its name `kind:key`. A `Map` is a store that forgets at exit. A store that
 * cannot be written may hold a provisioned key: 32 random bytes in hex.
 */
export interface KeyStore {
  /** The stored text, or null or undefined if there is none. */
  get(name: string): string | null | undefined | Promise<string | null | undefined>;
  /** Stores the text durably. A promise is awaited. */
  set(name: string, secret: string): unknown;
  /** As `set`, but keeps an existing text. Lets two programs that start together agree on one key. */
  add?(name: string, secret: string): unknown;
}

/** `localStorage` or `sessionStorage`. */
export interface WebStorage {
  getItem(key: string): string | null;
  setItem(key: string, value: string): void;
}

/** Keeps keys in a browser's storage, as items named `mesh-30k:kind:key`. */
export function webKeyStore(storage: WebStorage): KeyStore {
  return {
    get: (name) => storage.getItem(`mesh-30k:${name}`),
    set: (name, secret) => storage.setItem(`mesh-30k:${name}`, secret),
  };
}
