/**
 * What agents and hubs say to each other. A hub is the main thread of one run of one node, where subscribers listen.
 * Hubs call agents; agents send notices after their commit. Notices keep their order but may be lost, which a hub sees
 * from the positions of events.
 */

/** Built-in action: takes a {@link JoinRequest}, and returns the position after which the subscriber gets events. */
export const SUBSCRIBE = "\0subscribe";
/** Built-in action: takes a subscription's id, and its hub or null for any. */
export const UNSUBSCRIBE = "\0unsubscribe";
/** Built-in scheduled action: ends the subscriptions of hubs that are gone, and sends the others a heartbeat. */
export const SWEEP = "\0sweep";
/**
 * The name of an event that ends the subscriptions in its `to`. It has a position like any other, so a hub that has lost
 * it passes on no later event.
 */
export const REVOKED = "\0revoked";
/** The period of {@link SWEEP}, ms. */
export const SWEEP_MS = 10_000;

/** The first position of a bare agent is a multiple of this. */
const BARE_STEP = 1024;

/** Opens or resumes a subscription. */
export interface JoinRequest {
  readonly id: string;
  readonly hub: string;
  readonly after: number | undefined;
  /** The hub asks, not the subscriber, so it must not take the subscription from another hub. */
  readonly isRepair: boolean;
  /** The same for a hub that has rejoined: it may take the subscription only from these, its earlier ids. */
  readonly formerHubs?: readonly string[];
}

/** An event. Those of one agent have consecutive positions, except that a volatile one has that of the event before it. */
export interface EventNotice {
  readonly type: "event" | "volatile";
  readonly position: number;
  readonly name: string;
  readonly value: Uint8Array;
  readonly atMs: number | undefined;
  /** The subscriptions that get it; undefined for all. */
  readonly to: readonly string[] | undefined;
  /** It is sent again, for this subscription. */
  readonly replayFor?: string;
  /** Only for a volatile one: see `EventPlace`. */
  readonly serial?: number;
}

/** A watched agent has committed; a worker has changes for a hub's lists; or these sectors have a new worker, which knows no watches. */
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
    }
  | { readonly type: "destroyed" };

/** A notice with its sender and receiver. */
export interface Posted {
  readonly agent: string;
  readonly hub: string;
  readonly notice: Notice;
  /** When its action committed, in ms of the sender's clock. A takeover since then has undone that action. */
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

/** The position at which an agent's first subscription begins, from `least` on. */
export function firstPosition(least: number, isBare: boolean): number {
  if (isBare) return Math.ceil(least / BARE_STEP) * BARE_STEP;
  return isBarePosition(least) ? least + 1 : least;
}

/**
 * Whether a position may be that of an agent which only its subscribers had stored (`bare-agents.ts`). If the agent is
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
