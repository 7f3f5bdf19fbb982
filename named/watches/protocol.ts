/**
 * What hubs and workers say about watches. A worker only tells a hub that an agent has changed, once. The hub then asks
 * with a `WatchRequest`, one at a time, so the commits in between are merged and no value goes back.
 */
import type { ErrorReply, LargeReply } from "../../api/named/call.ts";

/** A hub asks at least this often, which also repairs a lost notice, ms. */
export const RENEW_MS = 10_000;
/** The longest that a watched read may await, ms. */
export const READ_MS = 10_000;

/** One evaluation of a read, which several watchers may share. It has its encoded edits or its error if it has changed. */
export interface ViewReport {
  readonly id: number;
  /** From no value, if the view is new or has had an error. */
  readonly edits?: Uint8Array;
  readonly error?: ErrorReply;
}

/** The state of a hub's watches of one agent. */
export interface WatchReport {
  /** All views that are in use. */
  readonly views: readonly ViewReport[];
  /** The watchers that have a new view. */
  readonly moved: readonly (readonly [watcher: number, view: number])[];
  /** The watchers that the kind's `allow` has refused, and that the worker has forgotten. */
  readonly refused: readonly number[];
}

/** The reply to a `WatchRequest`. `report` is an encoded {@link WatchReport}. */
export type WatchReply =
  | { readonly status: "unchanged" | "unloaded" | "forgotten" }
  | { readonly status: "changed"; readonly report: Uint8Array | LargeReply };
