/**
 * The messages between agents and hubs. A hub is the main thread of one incarnation of a node, where subscribers
 * listen. Hubs call agents; agents send notices to hubs after each commit. Notices keep their order but may be lost. A
 * hub detects a loss from the positions (sequence numbers) of events.
 */

/** Built-in action: takes a {@link JoinRequest}, and returns the position after which the subscriber gets events. */
export const SUBSCRIBE = "\0subscribe";
/**
 * Built-in action that ends a subscription. It takes the subscription's id, and the id of its hub or null for any hub.
 * A third argument skips `onUnsubscribe`, and a fourth says that `close()` waits for the answer.
 */
export const UNSUBSCRIBE = "\0unsubscribe";
/** Built-in scheduled action: ends the subscriptions of hubs that are gone, and sends the others a heartbeat. */
export const SWEEP = "\0sweep";
/**
 * The name of an internal event that ends the subscriptions listed in its `to`. It has a position like any other event,
 * so a hub that has missed it sees a gap and delivers no later event to those subscriptions.
 */
export const REVOKED = "\0revoked";
/**
 * The error code for a hub whose subscription another hub has taken. Requests through different nodes arrive in any
 * order, so only the client knows which hub is current. A client that gets this error resumes the subscription.
 */
export const MOVED = "MESH_SUBSCRIPTION_MOVED";
/** The period of {@link SWEEP}, ms. */
export const SWEEP_MS = 10_000;

/** A bare agent is stored only because it has subscribers. Its first event position is a multiple of this. */
const BARE_STEP = 1024;

/** Opens or resumes a subscription. */
export interface JoinRequest {
  readonly id: string;
  readonly hub: string;
  readonly after: number | undefined;
  /**
   * True if the hub resumes after a missed notice. Unlike a subscriber's own request, that must not take the
   * subscription from another hub.
   */
  readonly isRepair: boolean;
  /**
   * The earlier ids of a hub whose node has rejoined. The hub may take over the subscription only from one of these.
   */
  readonly formerHubs?: readonly string[];
}

/**
 * An event. An agent's events have consecutive positions, except that a volatile event repeats the position of the
 * event before it.
 */
export interface EventNotice {
  readonly type: "event" | "volatile";
  readonly position: number;
  readonly name: string;
  readonly value: Uint8Array;
  readonly atMs: number | undefined;
  /** The ids of the subscriptions that get the event; undefined for all. */
  readonly to: readonly string[] | undefined;
  /** Set if the event is resent: the id of the one subscription that missed it. */
  readonly replayFor?: string;
  /** The serial number of a volatile event: see `EventPlace`. */
  readonly serial?: number;
}

/**
 * A notice for watches.
 * - `changed`: a watched agent has committed.
 * - `lists changed`: a worker has changes for the hub's watched queries.
 * - `restarted`: these sectors have a new worker, which knows no watches.
 */
export type WatchNotice =
  | { readonly type: "changed" }
  | { readonly type: "lists changed"; readonly link: number }
  | { readonly type: "restarted"; readonly sectors: readonly number[] };

/** One message of an agent to a hub. */
export type Notice =
  | EventNotice
  | WatchNotice
  | {
      readonly type: "joined";
      readonly id: string;
      readonly position: number;
      readonly hasGap: boolean;
      readonly serial?: number;
    }
  | {
      readonly type: "heartbeat";
      readonly position: number;
      readonly subscribers: number;
      readonly serial?: number;
      /** A subscription that another hub has just taken. */
      readonly movedId?: string;
    }
  | { readonly type: "destroyed" };

/** A notice with its sender and receiver. */
export interface Posted {
  readonly agent: string;
  readonly hub: string;
  readonly notice: Notice;
  /**
   * When the notice's action committed, in ms of the sender's clock. If a takeover has happened since, that action was
   * undone.
   */
  readonly madeMs?: number;
}

/** What a worker asks of main, which first waits until no takeover can undo the node's commits so far. */
export type EventRequest =
  | { readonly type: "confirm" }
  | { readonly type: "deliver"; readonly notices: readonly Posted[] }
  | Extract<WatchNotice, { type: "restarted" }>
  | { readonly type: "find gone hubs"; readonly hubs: readonly string[] };

/** Whether a transaction failed only because the disk or the store cannot take it now. */
export function isOutage(error: unknown): boolean {
  return /^MESH_(JOURNAL_DISK|STORE|STORE_FENCED|OVERFLOW_FULL)$/.test(Object(error).code);
}

/** Whether a notice is for the hub's watches, and not its subscriptions. */
export function isForWatches(notice: Notice): notice is WatchNotice {
  return (
    notice.type === "changed" || notice.type === "lists changed" || notice.type === "restarted"
  );
}

/** Whether a notice is an event, volatile or not. */
export function isEvent(notice: Notice): notice is EventNotice {
  return notice.type === "event" || notice.type === "volatile";
}

/**
 * The position at which an agent's first subscription begins: at least `least`, and a multiple of `BARE_STEP` exactly
 * if the agent is bare.
 */
export function firstPosition(least: number, isBare: boolean): number {
  if (isBare) return Math.ceil(least / BARE_STEP) * BARE_STEP;
  return isBarePosition(least) ? least + 1 : least;
}

/**
 * Whether a position may be that of a bare agent (`bare-agents.ts`). If the agent is
 * gone, a subscriber that resumes from there has a gap, and is not told that it was destroyed.
 */
export function isBarePosition(position: number): boolean {
  return position % BARE_STEP === 0;
}

/** An upper estimate of a notice's encoded size, bytes. */
export function sizeOf(agent: string, notice: Notice): number {
  const own = 256 + 3 * agent.length;
  if (!isEvent(notice)) return own;
  return own + notice.value.length + (notice.to?.reduce((sum, id) => sum + id.length + 2, 0) ?? 0);
}
