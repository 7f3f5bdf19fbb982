/** `mesh-30k/react`: hooks for watches, queries, calls and events. */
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
import type { EventHandlers, SubscribeOptions } from "../../base/api/named/events.ts";
import type {
  AgentHandle,
  ArgumentsOf,
  CallOptions,
  KindAt,
  KindName,
  OneWayHandle,
  OneWayOptions,
  ResultOf,
  UntypedKinds,
} from "../../base/api/named/handle.ts";
import type { FieldsOf, IndexFields, Where } from "../../base/api/named/queries.ts";
import type { ListOptions, MatchesOf, ReadName } from "../../base/api/named/watches.ts";
import type { MeshClient } from "./mesh/api.ts";
import { MountedSubscription } from "./react/mounted-subscription.ts";
import { ProvidedClient } from "./react/provided-client.ts";
import { findIdOf, idOf, type WatchSource, type WatchState } from "./react/shared-watches.ts";

export type { WatchState };

/** The long form of `useWatch`'s third argument. */
export interface ReadOptions<Read> {
  readonly read: Read;
  /** While a watch with new arguments is "loading", `value` stays that of the earlier ones. Default false. */
  readonly keepPrevious?: boolean;
}

/** Options of `useFind`. */
export interface UseFindOptions<Fields = IndexFields>
  extends ListOptions<Fields>,
    Pick<ReadOptions<never>, "keepPrevious"> {}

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

/** The matches that a server has found. `find` has the arguments of the `useFind` that they are for. */
export type InitialMatches<Kinds> = {
  [Name in KindName<Kinds>]: {
    readonly find: readonly [
      Name,
      Where<FieldsOf<KindAt<Kinds, Name>>>,
      ListOptions<FieldsOf<KindAt<Kinds, Name>>>?,
    ];
    readonly value: MatchesOf<KindAt<Kinds, Name>>;
  };
}[KindName<Kinds>];

/** The props of `MeshProvider`. */
export interface MeshProviderProps<Kinds> {
  /** What `connectMesh` returns, or resolves to. It must be the same in each render. Undefined on a server. */
  readonly client?: MeshClient<Kinds> | PromiseLike<MeshClient<Kinds>> | undefined;
  /** What a server renders, and a browser until its watches have their first values. */
  readonly initial?: readonly (InitialValue<Kinds> | InitialMatches<Kinds>)[] | undefined;
  readonly children?: ReactNode;
}

/** A provider, and the hooks for the components below it. */
export interface MeshHooks<Kinds> {
  MeshProvider(props: MeshProviderProps<Kinds>): ReactNode;
  /**
   * The live result of a read. Components with equal arguments share a watch. Without a key it stays "loading".
   *
   * @example
   * const { value: cards = [], error } = useWatch("board", "plans", "cards", "todo");
   */
  useWatch<Name extends KindName<Kinds>, Read extends ReadName<KindAt<Kinds, Name>>>(
    kind: Name,
    key: string | null | undefined,
    read: Read | ReadOptions<Read>,
    ...args: ArgumentsOf<ActionAt<Kinds, Name, Read>>
  ): WatchState<ResultOf<ActionAt<Kinds, Name, Read>>>;
  /**
   * The live matches of a query. Components with equal arguments share a watch. Without a `where` it stays "loading".
   *
   * @example
   * const { value: orders = [] } = useFind("order", { owner: "ada" }, { orderBy: "cents" });
   */
  useFind<Name extends KindName<Kinds>>(
    kind: Name,
    where: Where<FieldsOf<KindAt<Kinds, Name>>> | null | undefined,
    options?: UseFindOptions<FieldsOf<KindAt<Kinds, Name>>>,
  ): WatchState<MatchesOf<KindAt<Kinds, Name>>>;
  /**
   * A handle with the options of `get`, which is the same while those are equal. Its calls wait until the client has connected.
   *
   * @example
   * const room = useAgent("room", "lobby");
   * const onClick = () => room.say("hello");
   */
  useAgent<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options?: CallOptions,
  ): AgentHandle<KindAt<Kinds, Name>>;
  /** The same for one-way calls. */
  useAgent<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options: OneWayOptions,
  ): OneWayHandle<KindAt<Kinds, Name>, Promise<void>>;
  /**
   * Subscribes while the component is mounted and has a key, and tries again if `allow` refuses. The functions of the latest render are called.
   *
   * @example
   * useEvents("order", "o-17", { changed: (status) => show(status) });
   */
  useEvents<Name extends KindName<Kinds>>(
    kind: Name,
    key: string | null | undefined,
    handlers: EventHandlers<KindAt<Kinds, Name>>,
    options?: Pick<SubscribeOptions, "onGap" | "onError">,
  ): void;
}

const isMissing = (key: unknown): key is null | undefined => key === undefined || key === null;

/**
 * Makes a provider and hooks that are typed by the kinds. Call it once, in a module of its own.
 *
 * @example
 * export const { MeshProvider, useWatch, useFind, useAgent, useEvents } = meshHooks<typeof kinds>();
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
      const values = new Map(
        initial?.map((each) => [
          "watch" in each ? idOf(each.watch) : findIdOf(each.find),
          each.value,
        ]),
      );
      return [mesh, values, client !== undefined];
    }, [mesh, client, initial]);
    return createElement(context.Provider, { value }, children);
  }

  /** `source` is undefined while there is nothing to watch. */
  function useShared(source: WatchSource | undefined, keepPrevious: boolean): WatchState<unknown> {
    const [mesh, initial, hasClient] = useProvided();
    const id = source?.id;
    // `id` stands for `source`, and a later initial value is no news.
    const { subscribe, current, first } = useMemo(
      () => mesh.watches.storeFor(source, initial, hasClient),
      [mesh, id],
    );
    const state = useSyncExternalStore(subscribe, current, first);
    // Another client may be another user, who must not see this value.
    const previous = useMemo((): { value?: unknown } => ({}), [mesh]);
    const isLoading = state.status === "loading" && state.value === undefined && id !== undefined;
    const value = keepPrevious && isLoading ? previous.value : state.value;
    useEffect(() => {
      previous.value = value;
    });
    return useMemo(() => (value === state.value ? state : { ...state, value }), [state, value]);
  }

  function useWatch(
    kind: string,
    key: string | null | undefined,
    given: string | ReadOptions<string>,
    ...args: unknown[]
  ): WatchState<unknown> {
    const { read, keepPrevious = false } = typeof given === "string" ? { read: given } : given;
    const open: WatchSource["open"] = (client, options) =>
      client.watch(kind, key as string, options)[read](...args);
    const source = { id: idOf([kind, key, read, ...args]), agent: `${kind}:${key}`, open };
    return useShared(isMissing(key) ? undefined : source, keepPrevious);
  }

  function useFind(
    kind: string,
    where: Where | null | undefined,
    { keepPrevious = false, ...list }: UseFindOptions = {},
  ): WatchState<unknown> {
    const source: WatchSource | undefined = where
      ? {
          id: findIdOf([kind, where, list]),
          open: (client, options) => client.watchFind(kind, where, { ...list, ...options }),
        }
      : undefined;
    return useShared(source, keepPrevious);
  }

  function useAgent(kind: string, key: string, options?: CallOptions): object {
    const [mesh] = useProvided();
    const { signal, ...rest } = options ?? {};
    // The id of the options stands for them.
    return useMemo(() => mesh.handle(kind, key, options), [mesh, kind, key, signal, idOf(rest)]);
  }

  function useEvents(
    kind: string,
    key: string | null | undefined,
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
      if (isMissing(key) || !hasClient) return undefined;
      const subscription = new MountedSubscription(mesh.connected, {
        kind,
        key,
        events: JSON.parse(names),
        onEvent: (name, value) => latest.current.handlers[name]?.(value),
        onGap: () => latest.current.options?.onGap?.(),
        onError: (error) => (latest.current.options?.onError ?? console.error)(error),
      });
      mesh.subscriptions.add(subscription);
      return () => {
        mesh.subscriptions.delete(subscription);
        subscription.close();
      };
    }, [mesh, hasClient, kind, key, names]);
  }

  return { MeshProvider, useWatch, useFind, useAgent, useEvents } as never;
}
