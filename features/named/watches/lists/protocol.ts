/**
 * The messages between hubs and workers about lists, which are watched queries. A hub is a node's main thread, and
 * registers each list with every worker. A worker notes the agents whose commits affect a list, and notifies the hub
 * once. The hub then asks for those agents' current fields, one request at a time, so several commits merge into one
 * update and no entry returns to an older value.
 */
import type { LargeReply } from "../../../../base/api/named/call.ts";
import type { CallOrigin } from "../../../../base/api/named/client-port.ts";

/** What a worker needs to know of a list. */
export interface ListDefinition {
  readonly kind: string;
  readonly where: unknown;
  readonly origin: CallOrigin;
}

/** An agent's index fields as JSON, or null if it does not belong in the list. */
export type ListChange = readonly [list: number, key: string, fields: string | null];

/** The reply to a `ListRequest`. After `forgotten`, the hub makes a new link and runs its queries again. */
export type ListReply =
  | { readonly status: "forgotten" }
  | {
      readonly status: "linked";
      /** The sectors whose commits the worker reports. */
      readonly sectors: readonly number[];
      /** The kinds whose `allow` reads the clock, so that access can change without a commit. */
      readonly timedKinds: readonly string[];
      /** An encoded array of {@link ListChange}. */
      readonly changes: Uint8Array | LargeReply;
    };
