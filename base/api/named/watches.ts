// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />

import type { ArgumentsOf, KindAt, KindName, ResultOf, UntypedKinds } from "./handle.ts";
import type { Kind } from "./kind.ts";
import type { FieldsOf, FindOptions, IndexFields, Match, Where } from "./queries.ts";

/**
 * The result of a `read` action or a query, kept up to date. It is a Svelte store.
 *
 * @example
 * await using status = await client.watch("order", "o-17").status();
 * console.log(status.value);
 */
export interface Watch<Value = unknown> extends AsyncDisposable {
  /** The latest result. It is frozen. Parts that did not change are the same objects as in the previous result. */
  readonly value: Value;
  /** Set while the read fails, and after MESH_FORBIDDEN, which closes the watch. `value` is then the last result. */
  readonly error: (Error & { readonly code?: string }) | undefined;
  /** The state of the watch. While it is "offline", `value` may be out of date. */
  readonly status: "live" | "offline" | "closed";
  /** Calls `listener` now, and at each change of `value` or `error`. Returns a function that stops that. */
  subscribe(listener: (value: Value, error: Watch["error"]) => unknown): () => void;
  /** Ends the watch. No listener is called afterwards. */
  close(): Promise<void>;
}

/** Options of `watch`. */
export interface WatchOptions {
  /** How long to wait for the first value, ms. Default: the default timeout of a call. */
  readonly timeoutMs?: number;
  /** Closes the watch. If there is no value yet, the call that opens the watch rejects with the signal's reason. */
  readonly signal?: AbortSignal;
  /** Resolves even if the first read fails or is late, with `error` set and no `value` yet. Default false. */
  readonly allowError?: boolean;
  /** Called when `status` changes. */
  readonly onStatus?: (status: Watch["status"]) => unknown;
  /** Server only: watches as this user, as the option `user` of `get` does. */
  readonly user?: unknown;
}

/** The order and the page of matches that a watched query shows. */
export interface ListOptions<Fields = IndexFields>
  extends Pick<FindOptions<Fields>, "orderBy" | "reverse" | "after"> {
  /** Maximum number of matches, up to 1,000. Default 100. */
  readonly limit?: number;
}

/** Options of `watchFind`. */
export interface WatchFindOptions<Fields = IndexFields> extends ListOptions<Fields>, WatchOptions {}

/** The value of a watched query of the kind `Of`. */
export type MatchesOf<Of> = readonly Match<FieldsOf<Of>>[];

/** The names of a kind's `read` actions. */
export type ReadName<Of extends Kind> = string extends keyof Of["actions"]
  ? string
  : {
      [Name in keyof Of["actions"] & string]: Of["actions"][Name] extends { read: unknown }
        ? Name
        : never;
    }[keyof Of["actions"] & string];

/** A named agent with one method for each `read` action. `Missing` is added to the type of a value. */
export type WatchHandle<Of extends Kind, Missing = never> = {
  readonly [Name in ReadName<Of> & keyof Of["actions"]]: (
    ...args: ArgumentsOf<Of["actions"][Name]>
  ) => Promise<Watch<ResultOf<Of["actions"][Name]> | Missing>>;
};

/** Access to the reads and queries of named agents as live values. */
export interface WatchAccess<Kinds = UntypedKinds> {
  /**
   * A handle whose calls resolve with a {@link Watch} of a `read` action, once it has its first value. They create no
   * agent, and reject with what the read threw, MESH_FORBIDDEN, MESH_NOT_A_READ, MESH_WATCH_LIMIT or MESH_TIMEOUT.
   *
   * @example
   * const cards = await client.watch("board", "plans").cards("todo");
   * cards.subscribe(show);
   */
  watch<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options?: WatchOptions & { readonly allowError?: false },
  ): WatchHandle<KindAt<Kinds, Name>>;
  /** With `allowError`, the watch may have no value yet, so its value may be undefined. */
  watch<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options: WatchOptions,
  ): WatchHandle<KindAt<Kinds, Name>, undefined>;
  /**
   * The matches of `find` as a {@link Watch}, which follows the agents that come, change and go. Rejects with
   * InvalidOptionError, MESH_NO_INDEX, MESH_FORBIDDEN, MESH_WATCH_LIMIT or MESH_TIMEOUT.
   *
   * @example
   * const threads = await client.watchFind("thread", { owner: "ada" }, { orderBy: "updatedMs", reverse: true });
   * threads.subscribe(show);
   */
  watchFind<Name extends KindName<Kinds>>(
    kind: Name,
    where?: Where<FieldsOf<KindAt<Kinds, Name>>>,
    options?: WatchFindOptions<FieldsOf<KindAt<Kinds, Name>>> & { readonly allowError?: false },
  ): Promise<Watch<MatchesOf<KindAt<Kinds, Name>>>>;
  /** With `allowError`, the watch may have no matches yet, so its value may be undefined. */
  watchFind<Name extends KindName<Kinds>>(
    kind: Name,
    where: Where<FieldsOf<KindAt<Kinds, Name>>> | undefined,
    options: WatchFindOptions<FieldsOf<KindAt<Kinds, Name>>>,
  ): Promise<Watch<MatchesOf<KindAt<Kinds, Name>> | undefined>>;
}
