/** `mesh-30k/react`: hooks for watches, calls and events. */
import {
  createContext,
  createElement,
  type ReactNode,
  useContext,
  useEffect,
  useMemo,
  useRef,
  useSyncExternalStore,
} from "react";
import type { EventHandlers, SubscribeOptions, Subscription } from "../api/named/events.ts";
import type {
  AgentHandle,
  ArgumentsOf,
  KindAt,
  KindName,
  ResultOf,
  UntypedKinds,
} from "../api/named/handle.ts";
import { NOT_ACTIONS } from "../api/named/handle-display.ts";
import type { ReadName, Watch } from "../api/named/watches.ts";
import type { MeshClient } from "./mesh/api.ts";

/** What `useWatch` returns. */
export interface WatchState<Value> {
  /** Undefined until the first result, unless the provider has an `initial` one. */
  readonly value: Value | undefined;
  /** As that of a `Watch`. */
  readonly error: Watch["error"];
  /** "loading" until the server has answered, and then that of the `Watch`. */
  readonly status: "loading" | Watch["status"];
}

/** The action of a kind with this name. */
type ActionAt<Kinds, Name extends keyof Kinds, Read> = KindAt<Kinds, Name>["actions"][Read &
  keyof KindAt<Kinds, Name>["actions"]];

/** A value that a server has read. `watch` has the arguments of the `useWatch` that it is for. */
export type InitialValue<Kinds> = {
  [Name in KindName<Kinds>]: {
    [Read in ReadName<KindAt<Kinds, Name>>]: {
      readonly watch: readonly [Name, string, Read, ...ArgumentsOf<ActionAt<Kinds, Name, Read>>];
      readonly value: ResultOf<ActionAt<Kinds, Name, Read>>;
    };
  }[ReadName<KindAt<Kinds, Name>>];
}[KindName<Kinds>];

/** The props of `MeshProvider`. */
export interface MeshProviderProps<Kinds> {
  /** What `connectMesh` returns, or resolves to. It must be the same in each render. Undefined on a server. */
  readonly client?: MeshClient<Kinds> | PromiseLike<MeshClient<Kinds>> | undefined;
  /** What a server renders, and a browser until its watches have their first values. */
  readonly initial?: readonly InitialValue<Kinds>[] | undefined;
  readonly children?: ReactNode;
}

/** A provider, and the hooks for the components below it. */
export interface MeshHooks<Kinds> {
  MeshProvider(props: MeshProviderProps<Kinds>): ReactNode;
  /** The live result of a read. Components with equal arguments share a watch. With an undefined key it stays "loading". */
  useWatch<Name extends KindName<Kinds>, Read extends ReadName<KindAt<Kinds, Name>>>(
    kind: Name,
    key: string | undefined,
    read: Read,
    ...args: ArgumentsOf<ActionAt<Kinds, Name, Read>>
  ): WatchState<ResultOf<ActionAt<Kinds, Name, Read>>>;
  /** A handle that is the same in each render. Its calls wait until the client has connected. */
  useAgent<Name extends KindName<Kinds>>(kind: Name, key: string): AgentHandle<KindAt<Kinds, Name>>;
  /** Subscribes while the component is mounted and has a key. The functions of the latest render are called. */
  useEvents<Name extends KindName<Kinds>>(
    kind: Name,
    key: string | undefined,
    handlers: EventHandlers<KindAt<Kinds, Name>>,
    options?: Pick<SubscribeOptions, "onGap" | "onError">,
  ): void;
}

type Watched = readonly [kind: string, key: string, read: string, ...args: unknown[]];

interface SharedWatch {
  state: WatchState<unknown>;
  readonly listeners: Set<() => void>;
  readonly abort: AbortController;
}

/** The client of one provider, and the watches that its components share. */
class ProvidedClient {
  /** Undefined until it has connected. */
  client: MeshClient | undefined;
  readonly connected: Promise<MeshClient>;
  readonly watches = new Map<string, SharedWatch>();

  constructor(given: MeshProviderProps<UntypedKinds>["client"]) {
    if (given !== undefined && !("then" in given)) this.client = given;
    this.connected = Promise.resolve(given).then((client) => {
      if (client === undefined) throw new Error("MeshProvider has no client");
      this.client = client;
      return client;
    });
    // The hooks report it.
    this.connected.catch(() => {});
  }

  subscribe(
    id: string,
    watched: Watched,
    first: WatchState<unknown>,
    listener: () => void,
  ): () => void {
    const { listeners, abort } = this.watches.get(id) ?? this.#open(id, watched, first);
    listeners.add(listener);
    return () => {
      listeners.delete(listener);
      // StrictMode, and a component that replaces another, subscribe again at once.
      queueMicrotask(() => {
        if (listeners.size > 0 || abort.signal.aborted) return;
        this.watches.delete(id);
        abort.abort();
      });
    };
  }

  #open(id: string, [kind, key, read, ...args]: Watched, state: WatchState<unknown>): SharedWatch {
    const shared: SharedWatch = { state, listeners: new Set(), abort: new AbortController() };
    const { signal } = shared.abort;
    let watch: Watch | undefined;
    const show = (next: Partial<WatchState<unknown>>): void => {
      shared.state = { ...shared.state, ...next };
      for (const listener of shared.listeners) listener();
    };
    const onStatus = (status: Watch["status"]): unknown => watch && show({ status });
    const open = async (): Promise<void> => {
      const client = await this.connected;
      const opened = await client
        .watch(kind, key, { signal, onStatus, allowError: true })
        [read](...args);
      watch = opened;
      opened.subscribe((value, error) =>
        show({ error, status: opened.status, ...(!error && { value }) }),
      );
    };
    open().catch((error) => show({ error, status: "closed" }));
    this.watches.set(id, shared);
    return shared;
  }
}

/** Equal for equal arguments, also of the types that JSON lacks. */
function idOf(watched: readonly unknown[]): string {
  return JSON.stringify(watched, function (this: Record<string, unknown>, key, value) {
    const given = this[key];
    if (given instanceof Map || given instanceof Set) return [given.constructor.name, ...given];
    const isExact = typeof given === "string" || (typeof given === "object" && given === value);
    return isExact ? value : `\0${typeof given} ${value}`;
  });
}

/**
 * Makes a provider and hooks that are typed by the kinds. Call it once, in a module of its own.
 *
 * @example
 * export const { MeshProvider, useWatch, useAgent, useEvents } = meshHooks<typeof kinds>();
 */
export function meshHooks<Kinds = UntypedKinds>(): MeshHooks<Kinds> {
  type Provided = readonly [
    mesh: ProvidedClient,
    initial: ReadonlyMap<string, unknown>,
    hasClient: boolean,
  ];
  const context = createContext<Provided | undefined>(undefined);

  function useProvided(): Provided {
    const provided = useContext(context);
    if (provided === undefined)
      throw new Error("the mesh's hooks need a <MeshProvider> above them");
    return provided;
  }

  function MeshProvider({ client, initial, children }: MeshProviderProps<UntypedKinds>): ReactNode {
    const mesh = useMemo(() => new ProvidedClient(client), [client]);
    const value = useMemo((): Provided => {
      const values = new Map(initial?.map(({ watch, value }) => [idOf(watch), value]));
      return [mesh, values, client !== undefined];
    }, [mesh, client, initial]);
    return createElement(context.Provider, { value }, children);
  }

  function useWatch(...watched: Watched): WatchState<unknown> {
    const [mesh, initial, hasClient] = useProvided();
    const id = idOf(watched);
    const value = initial.get(id);
    // `id` stands for `watched`, and a later initial value is no news.
    const [subscribe, latest, first] = useMemo(() => {
      const state: WatchState<unknown> = { value, error: undefined, status: "loading" };
      const isWanted = hasClient && watched[1] !== undefined;
      return [
        (listener: () => void) =>
          isWanted ? mesh.subscribe(id, watched, state, listener) : () => {},
        () => mesh.watches.get(id)?.state ?? state,
        () => state,
      ] as const;
    }, [mesh, id]);
    return useSyncExternalStore(subscribe, latest, first);
  }

  function useAgent(kind: string, key: string): object {
    const [mesh] = useProvided();
    return useMemo(() => {
      const call = (action: string, args: unknown[]): unknown => {
        if (mesh.client !== undefined) return mesh.client.get(kind, key)[action](...args);
        // Only the server knows whether the action is a stream.
        const result = mesh.connected.then(() => call(action, args));
        return Object.assign(result, {
          async *[Symbol.asyncIterator]() {
            yield* (await result) as AsyncIterable<unknown>;
          },
        });
      };
      const get = (plain: object, action: string | symbol): unknown =>
        typeof action === "string" && !NOT_ACTIONS.includes(action)
          ? (...args: unknown[]) => call(action, args)
          : Reflect.get(plain, action);
      return new Proxy({}, { get });
    }, [mesh, kind, key]);
  }

  function useEvents(
    kind: string,
    key: string | undefined,
    handlers: Readonly<Record<string, ((value: unknown) => unknown) | undefined>>,
    options?: SubscribeOptions,
  ): void {
    const [mesh, , hasClient] = useProvided();
    const latest = useRef({ handlers, options });
    const names = JSON.stringify(Object.keys(handlers).sort());
    useEffect(() => {
      latest.current = { handlers, options };
    });
    useEffect(() => {
      if (key === undefined || !hasClient) return undefined;
      let isMounted = true;
      const own = JSON.parse(names).map((name: string) => [
        name,
        (value: unknown) => isMounted && latest.current.handlers[name]?.(value),
      ]);
      const onGap = (): unknown => isMounted && latest.current.options?.onGap?.();
      const onError = (error: Error): unknown =>
        isMounted && (latest.current.options?.onError ?? console.error)(error);
      const open = async (): Promise<Subscription | undefined> => {
        const client = await mesh.connected;
        // StrictMode has undone its first effect by now, so `onSubscribe` runs once.
        if (!isMounted) return undefined;
        return client
          .subscribe(kind, key, Object.fromEntries(own), { onGap, onError })
          .catch((error) => (error.code === "MESH_TIMEOUT" ? open() : Promise.reject(error)));
      };
      const opened = open().catch((error) => void onError(error));
      return () => {
        isMounted = false;
        void opened.then((subscription) => subscription?.close());
      };
    }, [mesh, hasClient, kind, key, names]);
  }

  return { MeshProvider, useWatch, useAgent, useEvents } as never;
}
