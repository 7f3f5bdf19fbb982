/** The control requests that threads send each other, and their replies. */

import type { ErrorDetails } from "../../base/api/actor/error-details.ts";
import type { RoleMatch } from "../../base/api/mesh/role-queries.ts";
import type { Children } from "../../base/api/mesh/supervision.ts";
import type { BrowseQuery } from "../../base/api/named/browse.ts";
import type { AccessRequest } from "../../base/api/named/kind-context.ts";
import type { FailureClass } from "../../base/api/services/failure-api.ts";
import type { TapEntry } from "../../base/api/services/tap-api.ts";
import type { Sender } from "../../base/api/services/why-api.ts";
import type { RemoteClockReading } from "../../base/coordination/clocks/remote-clocks.ts";
import type { Member } from "../../base/coordination/topology/member-record.ts";
import type { IndexRange } from "../../base/coordination/topology/placement.ts";

/** An ask whose caller has aborted it. Sender, number and time identify a message on every node (`origin-id.ts`). */
export interface AbortRequest {
  readonly verb: "abort";
  readonly sequence: number;
  readonly createdMs: number;
  /** With either, an ask that has not begun is answered with a refusal. A `withdrawal` does not abort a turn that has begun. */
  readonly manner?: "withdrawal" | "recall";
}

/** Restart the agents [from, to). Copies of the stored states that it deletes or replaces are kept under `resetId`. */
export type RestartRequest = IndexRange & {
  readonly resetId: string;
} & (
    | { readonly verb: "restart" | "restart-keeping-state" }
    | { readonly verb: "undo-restart"; readonly restore: string }
  );

/** A context copied from a healthy agent for agents that have lost theirs. */
export interface SharedContext {
  readonly context: unknown;
  /** Hash of the context as a receiver decodes it. */
  readonly hash: number;
}

/** Main's request to heal the agents [from, to) of one cluster that belong to one behavior module. */
export interface HealRequest extends IndexRange {
  readonly module: number;
  readonly shared?: SharedContext;
}

/** A call of one of a behavior's read-only hooks. */
export type Look =
  | { readonly hook: "branch"; readonly context: unknown; readonly message: unknown }
  | { readonly hook: "resend"; readonly messageId: string }
  | { readonly hook: "provenance"; readonly value: unknown };

/** The snapshot of an agent. */
export type SavedState = readonly [agent: number, snapshot: unknown];

/** An active named agent. */
export type NamedRow = readonly [row: number, name: string];

/** Moves agents to or from this node. */
export interface MoveRequest extends IndexRange {
  readonly verb: "move-in" | "move-out";
  /** The states they start with: this thread's earlier ones, those of a cut, those handed off to it, or none. */
  readonly states: "own" | "cut" | "given" | "none";
  /** When the sector became reachable here, ms. If set, new calls of named agents wait for a {@link ReleaseCallsRequest}. */
  readonly holdSinceMs?: number;
  /** With `move-in`: the number of the {@link DeliveredRequest} that follows. */
  readonly arrival?: number;
  /** With `move-out`: another node has taken the agents over from the journal's copy. */
  readonly isLost?: boolean;
}

/** Follows the messages that have waited for an arriving sector, on their lane. */
interface DeliveredRequest {
  readonly verb: "delivered";
  readonly sector: number;
  readonly arrival: number;
}

/** A message that `init` or `restore` sends to its own agent. */
export type StartTell = readonly [agent: number, message: unknown];

/** Lists the {@link StartTell}s that the agents' next start will make again. */
interface StartTellsRequest extends IndexRange {
  readonly verb: "start-tells";
}

/** As `holdSinceMs`: a time before every call, so that the calls that have waited for the sector are held too. */
export const HOLD_ALL_CALLS = -1;

/** Follows the calls that have waited for a sector, on their lane. */
interface ReleaseCallsRequest {
  readonly verb: "release-calls";
}

/** An agent of this tier on another node awaits the agent `name`. See `features/named/admission/call-tiers.ts`. */
interface InheritTierRequest {
  readonly verb: "inherit-tier";
  readonly name: string;
  readonly tier: number;
}

/** Asks a worker for its `ForwardingProgress`. */
export interface ForwardingRequest {
  readonly verb: "forwarding";
}

/** Has a worker send what the agents of a departed sector have queued under `rows`. The reply is a `QueuedSends`. */
interface SendQueuedRequest {
  readonly verb: "send-queued";
  readonly sector: number;
  readonly rows: readonly number[];
}

/** Asks a worker whether it has events of these agents that main has yet to get. */
interface WaitingEventsRequest extends IndexRange {
  readonly verb: "waiting-events";
  /** A `stopped` hook that has yet to begin counts too. */
  readonly withHooks: boolean;
}

/** Reads agents' current states. With `isLast`, another node continues from them, so the agents are halted first. */
interface StatesRequest extends IndexRange {
  readonly verb: "states";
  readonly isLast: boolean;
}

/** Lists a sector's active agents of a kind, from the row `from` on. */
export interface ListNamedRequest {
  readonly verb: "list-named";
  readonly kind: string;
  readonly sector: number;
  readonly from: number;
  /** Keeps the worker's agents of the kind loaded for `ms`. 0 ends the lease, and lists nothing. */
  readonly lease?: { readonly id: string; readonly ms: number };
}

/** Has a sector's worker store the changed index fields of a kind. It waits up to `waitMs` for a build to end. */
export interface SyncIndexRequest {
  readonly verb: "sync-index";
  readonly kind: string;
  readonly sector: number;
  readonly waitMs: number;
  /** The fields that the query needs. */
  readonly fields: readonly string[];
}

/** The reply to it. */
export interface IndexProgress {
  readonly isComplete: boolean;
  /** Stored agents that the build has passed. */
  readonly checked: number;
  /** The store's error. */
  readonly storeError?: string;
}

/** Asks a kind's `allow` about agents of one sector. */
export interface CheckAccessRequest {
  readonly verb: "check-access";
  readonly kind: string;
  readonly sector: number;
  readonly keys: readonly string[];
  readonly user: unknown;
  readonly request: AccessRequest;
}

/** The reply to it. */
export interface AllowedKeys {
  /** For the first keys: null if refused. Otherwise empty, or without an action the JSON of the agent's index fields. */
  readonly verdicts: readonly (string | null)[];
}

/** Tells an agent's worker which watchers have come and gone at a hub, and asks what has changed for its watchers. */
export interface WatchRequest {
  readonly verb: "watch-reads";
  readonly agent: string;
  readonly hub: string;
  readonly id: number;
  /** The id of the hub's request before it; 0 to begin again. */
  readonly after: number;
  /** With the encodings of each one's call and origin. */
  readonly added: readonly (readonly [id: number, call: Uint8Array, origin: Uint8Array])[];
  readonly removed: readonly number[];
}

/** Tells a sector's worker which watched queries have come and gone at a hub, and asks which entries have changed. */
export interface ListRequest {
  readonly verb: "watch-lists";
  readonly hub: string;
  readonly sector: number;
  /** Names a series of requests, which `isNew` begins. A later one has a higher number. */
  readonly link: number;
  readonly isNew: boolean;
  readonly added: readonly (readonly [id: number, definition: Uint8Array])[];
  readonly removed: readonly number[];
}

/** Asks for bytes of a result that did not fit its answer. */
export interface ResultPartRequest extends IndexRange {
  readonly verb: "result-part";
  readonly id: string;
}

/** Gives rows to devices of one sector that are offline, as far as it can spare them. */
export interface LoadDevicesRequest {
  readonly verb: "load-devices";
  readonly sector: number;
  readonly names: readonly string[];
}

/** Lists a sector's devices that may act on an operation although it was aborted, from the row `from` on. */
export interface ListUnreachedRequest {
  readonly verb: "list-unreached";
  readonly operationId: string;
  readonly sector: number;
  readonly from: number;
}

/** Tells a sector's devices not to act on a message that an earlier process may have sent them: each when it is connected. */
export interface WithdrawFromDevicesRequest {
  readonly verb: "withdraw-from-devices";
  readonly sector: number;
  /** Tells this withdrawal from a later one of the same operation. */
  readonly messageId: string;
  readonly operationId: string;
  /** The time until its T, ms. */
  readonly leftMs: number;
}

/** Stores a new member in the target's row. For a lead, that is a cluster, whose declared agents get the next refs. */
export interface EnrollRequest extends Pick<Member, "ref" | "key" | "args"> {
  readonly verb: "enroll";
}

/** The steps of `mesh.add` and `mesh.remove`: see `actors/lifecycle/member-roster.ts`. */
type MemberRequest =
  | EnrollRequest
  | { readonly verb: "start-member" }
  | { readonly verb: "dismiss"; readonly ref: number };

/** The answer to a {@link MemberRequest}. */
export interface MemberReply {
  readonly failure?: ErrorDetails;
}

/** Opens or reads a tap, or closes it. `agent` is a ref, or the name of a named agent. */
export interface TapRequest {
  readonly verb: "tap" | "untap";
  readonly id: string;
  readonly agent: number | string;
  /** The row of a child, if the request comes from another node, and so is sent to its ancestor. */
  readonly childRow?: number | undefined;
}

/** The reply to `tap`. */
export interface TapReply {
  /** The worker did not have this tap. */
  readonly isNew: boolean;
  readonly entries: readonly TapEntry[];
}

/** Tests the states of a role's agents in these sectors, from the row `from` on, for a short time. */
export interface SearchRequest {
  readonly verb: "search-states";
  readonly role: string;
  readonly sectors: IndexRange;
  readonly from: number;
  /** See `features/named/queries/conditions.ts`. */
  readonly conditions: readonly {
    readonly field: string;
    readonly intervals: readonly (readonly [from: string, to: string])[];
  }[];
  /** Those of the conditions, and that of the order. */
  readonly fields: readonly string[];
}

/** The reply to it. */
export interface SearchReply {
  readonly matches: readonly RoleMatch[];
  /** Those of the request's fields that some state has. */
  readonly present: readonly string[];
  /** The fields of one state; undefined if the slice had none. */
  readonly example?: readonly string[] | undefined;
  /** The row at which the next slice begins. */
  readonly next?: number;
  /** Set if nothing was searched, because the worker stops, or a sector arrives there or has left. */
  readonly isUnsettled?: true;
  /** Set if the role is unknown: those that exist. */
  readonly roles?: readonly string[];
}

/** Registers or removes a death watch on the watched actor's thread. */
export interface DeathWatchRequest {
  readonly verb: "watch" | "unwatch";
  readonly watcher: number;
  readonly watched: number;
  /** Identifies the watch in its signals. */
  readonly watchId: number;
}

/** A control request that the named agents' host answers. */
export type NamedRequest =
  | { readonly verb: "stop-named" }
  | { readonly verb: "flush-named"; readonly isFinal: boolean; readonly name?: string }
  | ListNamedRequest
  | SyncIndexRequest
  | CheckAccessRequest
  | WatchRequest
  | ListRequest
  | ResultPartRequest
  | { readonly verb: "check-import"; readonly agents: Uint8Array | string }
  | { readonly verb: "inspect-named"; readonly name: string }
  | { readonly verb: "count-calls" }
  | ReleaseCallsRequest
  | InheritTierRequest;

/** A control request from main to a worker, or from one thread to another. */
export type Request =
  | DeathWatchRequest
  | { readonly verb: "inspect"; readonly withSenders?: boolean }
  | ({ readonly verb: "browse" } & Pick<BrowseQuery, "path" | "from">)
  | ({ readonly verb: "count-unsaved" } & IndexRange)
  | TapRequest
  | SearchRequest
  | NamedRequest
  | LoadDevicesRequest
  | ListUnreachedRequest
  | WithdrawFromDevicesRequest
  | RestartRequest
  | AbortRequest
  | { readonly verb: "join" | "leave"; readonly from: number; readonly to: number }
  | MemberRequest
  | MoveRequest
  | DeliveredRequest
  | StartTellsRequest
  | ForwardingRequest
  | SendQueuedRequest
  | WaitingEventsRequest
  | StatesRequest
  | (IndexRange & {
      readonly verb: "adopt";
      readonly names?: readonly NamedRow[] | undefined;
      readonly states: readonly SavedState[];
    })
  | { readonly verb: "withdraw"; readonly asks: readonly number[] }
  | { readonly verb: "kill" | "share-context" }
  | { readonly verb: "pause" | "resume"; readonly from: number; readonly to: number }
  | { readonly verb: "sync-frozen"; readonly name: string }
  | { readonly verb: "look"; readonly look: Look }
  | { readonly verb: "clock" }
  /** How many agents the target's worker still holds back, because their turns may kill it again. */
  | { readonly verb: "count-suspects" }
  | { readonly verb: "disable"; readonly low: number; readonly high: number }
  | { readonly verb: "quarantine"; readonly reason: string; readonly failure: FailureClass }
  | { readonly verb: "give-up" }
  | ({ readonly verb: "heal" } & HealRequest)
  | { readonly verb: "renew-sectors"; readonly sectors: readonly number[] }
  | { readonly verb: "renew" | "deputise"; readonly thread: number };

/** A worker's description of one of its agents, as text. */
export interface InspectReply {
  readonly state: string;
  /** The agent is not running, and `state` is its snapshot. */
  readonly isStored?: true;
  readonly children?: Children;
  /** Messages in its stash; absent if there are none. */
  readonly stashed?: number;
  /** The message of the current turn. */
  readonly message?: string;
  readonly waitsFor?: string;
  /** What the last turn was waiting for when it timed out. */
  readonly waitedFor?: string;
  readonly unreadableState?: string;
  readonly clock?: RemoteClockReading;
  /** The next message in its mailbox. */
  readonly head?: string;
  readonly senders?: readonly Sender[];
  /** Tells that wait for their T; absent if there are none. */
  readonly held?: number;
  /** See `NamedRouter.hasOnlyRepeats`. */
  readonly hasOnlyRepeats?: boolean;
}
