import type { Watch, WatchOptions } from "../../../base/api/named/watches.ts";
import { MAX_CLIENT_DEPTH } from "../../../base/api/protocol/client-frames.ts";
import { textOfValue } from "../../../base/api/protocol/json-values.ts";
import type { MeshClient } from "../mesh/api.ts";
import { RefusalRetry } from "./refusal-retry.ts";

/** Values of closed watches that a provider keeps, besides those that replace an `initial` one. */
const MAX_LAST_VALUES = 100;

/** What `useWatch` and `useFind` return. */
export interface WatchState<Value> {
  /** Undefined until the first result, unless the provider has an earlier or `initial` one. */
  readonly value: Value | undefined;
  /** As that of a `Watch`. */
  readonly error: Watch["error"];
  /** "loading" until the server has answered, and then that of the `Watch`. */
  readonly status: "loading" | Watch["status"];
}

type State = WatchState<unknown>;

/** What a hook watches. */
export interface WatchSource {
  /** Equal for equal arguments. */
  readonly id: string;
  /** `kind:key`; undefined for a query. */
  readonly agent?: string;
  open(client: MeshClient, options: WatchOptions): Promise<Watch>;
}

/** The arguments of `useSyncExternalStore`. */
export interface WatchStore {
  subscribe(listener: () => void): () => void;
  current(): State;
  first(): State;
}

/** Equal for the values that the server cannot tell apart. One that cannot be sent fails when it is used. */
export function idOf(value: unknown): string {
  try {
    return textOfValue(value, MAX_CLIENT_DEPTH);
  } catch (error) {
    return String(error);
  }
}

/** The {@link idOf} a query, in which the order of fields and options means nothing, nor does an undefined option. */
export function findIdOf([kind, where, options = {}]: readonly [string, object, object?]): string {
  const sorted = (fields: [string, unknown][]): unknown =>
    fields.sort(([a], [b]) => (a < b ? -1 : 1));
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return idOf({ kind, where: sorted(Object.entries(where)), options: sorted(given) });
}

const loading = (value: unknown): State => ({ value, error: undefined, status: "loading" });
const isRefused = ({ status, error }: State): boolean =>
  status === "closed" && error?.code === "MESH_FORBIDDEN";

/** One watch for all components with equal arguments. */
class SharedWatch {
  state: State;
  readonly source: WatchSource;
  readonly listeners = new Set<() => void>();
  readonly #client: Promise<MeshClient>;
  readonly #abort = new AbortController();
  readonly #retry = new RefusalRetry();
  #isOpen = false;

  constructor(client: Promise<MeshClient>, source: WatchSource, state: State) {
    this.#client = client;
    this.source = source;
    this.state = state;
  }

  /** Opens the watch, unless it is open. One that has ended keeps its state until the server answers. */
  open(): void {
    if (this.#isOpen || this.#abort.signal.aborted) return;
    this.#isOpen = true;
    this.#retry.cancel();
    this.#follow().catch((error) => this.#show({ error, status: "closed" }));
  }

  close(): void {
    this.#retry.cancel();
    this.#abort.abort();
  }

  async #follow(): Promise<void> {
    let watch: Watch | undefined;
    const onStatus = (status: Watch["status"]): unknown => watch && this.#show({ status });
    const { signal } = this.#abort;
    const opened = await this.source.open(await this.#client, {
      signal,
      onStatus,
      allowError: true,
    });
    watch = opened;
    this.#retry.reset();
    opened.subscribe((value, error) =>
      this.#show({ error, status: opened.status, ...(!error && { value }) }),
    );
  }

  #show(next: Partial<State>): void {
    if (this.#abort.signal.aborted) return;
    this.state = { ...this.state, ...next };
    this.#isOpen = this.state.status !== "closed";
    if (isRefused(this.state)) this.#retry.schedule(() => this.open());
    for (const listener of this.listeners) listener();
  }
}

/** The watches that the components of one provider share, and the last values of those that have closed. */
export class SharedWatches {
  readonly #client: Promise<MeshClient>;
  readonly #open = new Map<string, SharedWatch>();
  /** By id, the oldest first. */
  readonly #lastValues = new Map<string, unknown>();

  constructor(client: Promise<MeshClient>) {
    this.#client = client;
  }

  /** The store of one hook. Without `source` or `isLive` it never changes. */
  storeFor(
    source: WatchSource | undefined,
    initial: ReadonlyMap<string, unknown>,
    isLive: boolean,
  ): WatchStore {
    const first = loading(source && initial.get(source.id));
    if (source === undefined || !isLive)
      return { subscribe: () => () => {}, current: () => first, first: () => first };
    const { id } = source;
    // A hidden component has no subscription, and keeps this.
    let state = first;
    const current = (): State => {
      const value = this.#lastValues.has(id) ? this.#lastValues.get(id) : state.value;
      const isSame = state.status === "loading" && Object.is(value, state.value);
      state = this.#open.get(id)?.state ?? (isSame ? state : loading(value));
      return state;
    };
    const subscribe = (listener: () => void): (() => void) => {
      const shared = this.#open.get(id) ?? new SharedWatch(this.#client, source, current());
      this.#open.set(id, shared);
      shared.listeners.add(listener);
      shared.open();
      return () => {
        shared.listeners.delete(listener);
        // StrictMode, and a component that replaces another, subscribe again at once.
        queueMicrotask(() => this.#closeIfUnused(shared, initial));
      };
    };
    return { subscribe, current, first: () => first };
  }

  /** Tries the refused watches of an agent again, because a call may have given the user access. */
  retry(agent: string): void {
    for (const shared of this.#open.values())
      if (shared.source.agent === agent && isRefused(shared.state)) shared.open();
  }

  #closeIfUnused(shared: SharedWatch, initial: ReadonlyMap<string, unknown>): void {
    const { source, state, listeners } = shared;
    if (listeners.size > 0 || this.#open.get(source.id) !== shared) return;
    shared.close();
    this.#open.delete(source.id);
    this.#lastValues.delete(source.id);
    this.#lastValues.set(source.id, isRefused(state) ? undefined : state.value);
    const others = [...this.#lastValues.keys()].filter((id) => !initial.has(id));
    if (others.length > MAX_LAST_VALUES) this.#lastValues.delete(others[0]);
  }
}
