import { MeshStoppedError } from "../../../base/api/actor/errors.ts";
import type { EventPlace } from "../../../base/api/named/call.ts";
import type {
  EventListener,
  Listening,
  ListenRequest,
} from "../../../base/api/named/client-port.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { setNewest } from "../../../base/coordination/primitives/bounded-map.ts";
import { backOffMs } from "../../../base/platform/back-off.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { type HeaderFields, NOT_FOUND } from "../calls/call-header.ts";
import { DESTROYED } from "../calls/protocol.ts";
import { isErrorAbout } from "../error-subjects.ts";
import { FORBIDDEN, userOf } from "../users.ts";
import { destroyed, Feed, type FeedPorts, type Member } from "./feed.ts";
import {
  isBarePosition,
  isForWatches,
  isOutage,
  type JoinRequest,
  MOVED,
  type Posted,
  SUBSCRIBE,
  SWEEP_MS,
  UNSUBSCRIBE,
} from "./notices.ts";

/** Heartbeats that an agent may miss before its subscriptions are renewed. */
const MISSED_HEARTBEATS = 4;
const RETRY = { firstMs: 100, mostMs: SWEEP_MS };
/** Maximum number of ended subscriptions whose error is kept, to report it to subscribers that were offline. */
const MAX_ENDED = 100_000;
/** Maximum number of this hub's earlier ids to remember. Agents may still have subscriptions under those ids. */
const MAX_FORMER_IDS = 16;
/** Error codes that mean the agent could not be reached, so the call may or may not have run. */
const TRANSIENT: readonly unknown[] = [
  "MESH_TIMEOUT",
  "MESH_UNDELIVERABLE",
  "MESH_CALL_UNCERTAIN",
  "MESH_MODE",
  "MESH_FROZEN",
];

/** The dependencies of {@link EventHub}. */
export interface HubPorts extends Pick<FeedPorts, "decode"> {
  readonly later: Scheduler;
  /** The id by which agents know this hub. */
  id(): string;
  /**
   * An agent that has issued an event position of at least this value cannot have been lost in a restart. If it is
   * missing, it was destroyed.
   */
  readonly keptSince: number;
  /** Calls a built-in action. */
  call(
    agent: string,
    header: HeaderFields,
    action: string,
    args: readonly unknown[],
  ): Promise<unknown>;
}

/** The subscriptions that listen on this node. A subscription that has missed something is repaired by resuming it. */
export class EventHub {
  readonly #ports: HubPorts;
  readonly #feedPorts: FeedPorts;
  readonly #feeds = new Map<string, Feed>();
  /** The errors with which subscriptions ended, by subscription id. */
  readonly #ended = new Map<string, Error>();
  #formerIds: readonly string[] = [];
  #isChecking = false;
  #isClosed = false;

  constructor(ports: HubPorts) {
    this.#ports = ports;
    this.#feedPorts = {
      ...ports,
      onBehind: (feed, member) => void this.#repair(feed, member, 0),
      onEnded: (feed, member, error) => this.#fail(feed, member, error),
    };
  }

  /** See `ClientPort.listen`. */
  async listen(agent: string, request: ListenRequest, listener: EventListener): Promise<Listening> {
    const { id, after, restarts } = request;
    if (this.#isClosed) throw new MeshStoppedError();
    if (this.#ended.has(id)) throw this.#ended.get(id);
    const feed = this.#feeds.get(agent) ?? new Feed(agent, this.#feedPorts);
    const member: Member = {
      id,
      origin: userOf(request),
      listener,
      position: after,
      state: "joining",
      hub: "",
      isOpening: true,
    };
    this.#feeds.set(agent, feed);
    feed.members.set(id, member);
    if (!this.#isChecking) this.#check();
    let position: number;
    try {
      if (restarts) await this.#unsubscribe(feed, id, null);
      position = await this.#join(feed, member, false);
    } catch (error) {
      member.listener = undefined;
      // After a transient error the agent may have added the subscription anyway, and the subscriber may retry.
      if (isTransient(error)) this.#detach(feed, member, SWEEP_MS);
      else this.#fail(feed, member, error as Error);
      throw error;
    }
    member.isOpening = false;
    if (member.state === "joining" || this.#hasFormerId(member)) member.state = "behind";
    void this.#repair(feed, member, 0);
    return {
      position,
      close: () => this.#leave(feed, member, 0),
      detach: (graceMs) => this.#detach(feed, member, graceMs),
    };
  }

  /** The number of subscriptions with a connected listener, by kind. */
  counts(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const { agent, members } of this.#feeds.values()) {
      const kind = kindOfName(agent);
      let count = counts.get(kind) ?? 0;
      for (const { listener } of members.values()) if (listener !== undefined) count++;
      counts.set(kind, count);
    }
    return counts;
  }

  deliver(notices: readonly Posted[]): void {
    const touched = new Set<Feed | undefined>();
    for (const { agent, notice } of notices) {
      const feed = this.#feeds.get(agent);
      if (!isForWatches(notice)) feed?.take(notice);
      touched.add(feed);
    }
    for (const feed of touched) feed?.settle(false);
  }

  /** Whether a subscriber here still waits for the agent's events up to `place`. */
  isBehind(agent: string, place: EventPlace | undefined): boolean {
    if (place === undefined || this.#isClosed) return false;
    const feed = this.#feeds.get(agent);
    if (feed === undefined) return false;
    if (feed.position >= place.position && feed.serial >= (place.serial ?? 0)) return false;
    for (const { state, listener } of feed.members.values())
      if (state === "live" && listener !== undefined) return true;
    return false;
  }

  /**
   * Call it when this node has rejoined the mesh under a new id. Agents send nothing to the former id, so all
   * subscriptions resume.
   */
  onRejoined(formerId: string): void {
    this.#formerIds = [formerId, ...this.#formerIds].slice(0, MAX_FORMER_IDS);
    for (const feed of this.#feeds.values())
      for (const member of feed.members.values()) feed.markBehind(member);
  }

  /** Ends all waits and retries, because the mesh stops. Agents keep the subscriptions, for clients that resume. */
  close(): void {
    this.#isClosed = true;
    for (const feed of this.#feeds.values()) feed.settle(true);
  }

  async #join(feed: Feed, member: Member, isRepair: boolean): Promise<number> {
    const { id, origin, position: after, hub: before } = member;
    const hub = this.#ports.id();
    const request: JoinRequest =
      isRepair && hub !== before
        ? { id, hub, after, isRepair: false, formerHubs: [before, ...this.#formerIds] }
        : { id, hub, after, isRepair };
    if (!isRepair) member.hub = hub;
    const hasExisted =
      after !== undefined && after >= this.#ports.keptSince && !isBarePosition(after);
    const mustExist = isRepair || hasExisted;
    const header = mustExist ? { ...origin, mustExist } : origin;
    const position = await this.#ports
      .call(feed.agent, header, SUBSCRIBE, [request])
      .catch((error) => {
        throw isMissing(feed, error) ? destroyed(feed.agent) : error;
      });
    member.hub = hub;
    const waiting = isRepair ? "behind" : "joining";
    await feed.until(() => member.state !== waiting || this.#isClosed);
    return position as number;
  }

  /** Returns the position of the subscription's last event. */
  async #unsubscribe(
    feed: Feed,
    id: string,
    hub: string | null,
    isAwaited = false,
  ): Promise<number> {
    try {
      return (await this.#ports.call(feed.agent, { mustExist: true }, UNSUBSCRIBE, [
        id,
        hub,
        false,
        isAwaited,
      ])) as number;
    } catch (error) {
      if (isMissing(feed, error)) return 0;
      throw error;
    }
  }

  /** Ends a subscription with an error, which its listener gets unless it was closing. */
  #fail(feed: Feed, member: Member, error: Error): void {
    const { id, listener, state, position } = member;
    const { code } = Object(error);
    member.listener = undefined;
    if (state === "closing") return;
    if (position !== undefined && (code === FORBIDDEN || code === DESTROYED))
      setNewest(this.#ended, id, error, MAX_ENDED);
    // The agent keeps a subscription that its rule has refused, so that `onUnsubscribe` gets a turn.
    if (code === FORBIDDEN) void this.#leave(feed, member, 0);
    else feed.end(member);
    listener?.onError(error);
  }

  async #repair(feed: Feed, member: Member, failures: number): Promise<void> {
    if (member.state !== "behind" || member.isOpening) return;
    if (this.#isClosed || !feed.has(member) || !member.listener) return;
    const hub = this.#ports.id();
    try {
      await this.#join(feed, member, true);
    } catch (error) {
      // After a rejoin, the hub that has taken the subscription may be this one, under its new id.
      const isOutdated = Object(error).code === MOVED && hub !== this.#ports.id();
      if (!isTransient(error) && !isOutdated && !this.#isClosed)
        this.#fail(feed, member, error as Error);
    }
    if (this.#hasFormerId(member)) member.state = "behind";
    if (member.state === "behind")
      this.#ports.later(backOffMs(RETRY, failures + 1), () =>
        this.#repair(feed, member, failures + 1),
      );
  }

  /**
   * Whether a live subscription is registered under an earlier id of this hub: it joined before the node rejoined, or
   * the answer was lost.
   */
  #hasFormerId({ state, hub }: Member): boolean {
    return state === "live" && hub !== this.#ports.id();
  }

  #detach(feed: Feed, member: Member, graceMs: number): void {
    member.listener = undefined;
    this.#ports.later(graceMs, () => this.#leave(feed, member, 0));
  }

  async #leave(feed: Feed, member: Member, failures: number): Promise<void> {
    if (this.#isClosed || !feed.has(member)) return feed.end(member);
    if (member.state === "joining" || member.state === "behind") member.listener = undefined;
    member.state = "closing";
    try {
      const last = await this.#unsubscribe(feed, member.id, member.hub, failures === 0);
      await feed.until(() => !member.listener || feed.position >= last || this.#isClosed);
      feed.end(member);
    } catch {
      member.listener = undefined;
      this.#ports.later(backOffMs(RETRY, failures + 1), () =>
        this.#leave(feed, member, failures + 1),
      );
    }
  }

  #check(): void {
    for (const feed of this.#feeds.values()) {
      if (feed.members.size === 0) {
        feed.settle(true);
        this.#feeds.delete(feed.agent);
      } else if (++feed.silentChecks > MISSED_HEARTBEATS)
        for (const member of feed.members.values()) feed.markBehind(member);
    }
    this.#isChecking = this.#feeds.size > 0 && !this.#isClosed;
    if (this.#isChecking) this.#ports.later(SWEEP_MS, () => this.#check());
  }
}

/** Whether an error says only that the agent cannot be reached now. */
export function isTransient(error: unknown): boolean {
  return TRANSIENT.includes(Object(error).code) || isOutage(error);
}

/**
 * Whether the error says that this agent does not exist, rather than another agent that one of its hooks has called.
 */
function isMissing({ agent }: Feed, error: unknown): boolean {
  return isErrorAbout(error, NOT_FOUND, { agent });
}
