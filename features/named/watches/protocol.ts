/**
 * The messages between hubs and workers about watches. A hub is a node's main thread, where watchers listen. A worker
 * only notifies a hub, once, that an agent has changed. The hub then sends a `WatchRequest`, one at a time, so several
 * commits merge into one update and a watcher never returns to an older value.
 */
import type { ErrorReply, LargeReply } from "../../../base/api/named/call.ts";

/** A hub asks the worker at least this often, ms, which also makes up for a lost notice. */
export const RENEW_MS = 10_000;
/** The longest that a watched read may await, ms. */
export const READ_MS = 10_000;

/**
 * A view: one evaluation of a read, which several watchers may share. `edits` or `error` is set only if the result has
 * changed.
 */
export interface ViewReport {
  readonly id: number;
  /**
   * The encoded edits to the view's previous value. They contain the whole value if the view is new or last had an
   * error.
   */
  readonly edits?: Uint8Array;
  readonly error?: ErrorReply;
}

/** The state of a hub's watches of one agent. */
export interface WatchReport {
  /** All views that are in use. */
  readonly views: readonly ViewReport[];
  /** The watchers that now use a different view, each with that view's id. */
  readonly moved: readonly (readonly [watcher: number, view: number])[];
  /** The watchers that the kind's `allow` has refused, and that the worker has forgotten. */
  readonly refused: readonly number[];
}

/** The reply to a `WatchRequest`. `report` is an encoded {@link WatchReport}. */
export type WatchReply =
  | { readonly status: "unchanged" | "unloaded" | "forgotten" }
  | { readonly status: "changed"; readonly report: Uint8Array | LargeReply };
