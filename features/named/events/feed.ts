import { MeshError } from "../../../base/api/actor/errors.ts";
import type { AgentEvent, CallOrigin, EventListener } from "../../../base/api/named/client-port.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { DESTROYED } from "../calls/protocol.ts";
import { forbidden } from "../users.ts";
import { type EventNotice, type Notice, REVOKED, type WatchNotice } from "./notices.ts";

/** How long a caller waits for the notices of its call, which may be lost, ms. */
export const NOTICE_WAIT_MS = 1000;

/** One subscription, as seen by its hub: the main thread on which its subscriber listens. */
export interface Member {
  readonly id: string;
  readonly origin: CallOrigin;
  /** Undefined while the subscriber is disconnected, and once the subscription has ended. */
  listener: EventListener | undefined;
  /** The position (sequence number) of the last event that this subscription has processed. */
  position: number | undefined;
  /** The subscription gets events only while it is `live` or `closing`. `behind` means that it has missed a notice. */
  state: "joining" | "live" | "behind" | "closing";
  /** The id that the hub had when the subscription last joined its agent. */
  hub: string;
  /** True until the subscriber has its answer. A repair waits for that, because its error would fail the opening. */
  isOpening: boolean;
}

/** The dependencies of a {@link Feed}. */
export interface FeedPorts {
  readonly later: Scheduler;
  decode(value: Uint8Array): unknown;
  /** Called when a member has missed a notice. */
  onBehind(feed: Feed, member: Member): void;
  /** Called when the agent has ended a member's subscription. */
  onEnded(feed: Feed, member: Member, error: MeshError): void;
}

/** The error for the subscribers of an agent that no longer exists. */
export function destroyed(agent: string): MeshError {
  return new MeshError(DESTROYED, `${agent} was destroyed`);
}

/** Gives the notices of one agent to its subscriptions at this hub, and finds those that have missed one. */
export class Feed {
  readonly agent: string;
  readonly members: Map<string, Member> = new Map();
  /** The highest position that any notice had. */
  position = 0;
  /** The serial number of the agent's last volatile event, according to the notices received so far. */
  serial = 0;
  /** The number of the hub's periodic checks since the agent's last notice. */
  silentChecks = 0;
  readonly #ports: FeedPorts;
  readonly #waiting = new Set<{ isDone(): boolean; resolve(): void }>();

  constructor(agent: string, ports: FeedPorts) {
    this.agent = agent;
    this.#ports = ports;
  }

  take(notice: Exclude<Notice, WatchNotice>): void {
    this.silentChecks = 0;
    if (notice.type === "destroyed") {
      const error = destroyed(this.agent);
      // A subscription that is still joining is kept: it will subscribe to the agent that is created next under this
      // name.
      for (const member of this.members.values())
        if (member.state !== "joining") this.#ports.onEnded(this, member, error);
      return;
    }
    this.position = Math.max(this.position, notice.position);
    this.serial = notice.serial ?? this.serial;
    if (notice.type === "joined") this.#takeJoined(notice.id, notice.position, notice.hasGap);
    else if (notice.type !== "heartbeat") this.#takeEvent(notice);
    else if (notice.movedId !== undefined) {
      const member = this.members.get(notice.movedId);
      if (member !== undefined) this.markBehind(member);
    } else {
      const live = [...this.members.values()].filter(
        ({ state, listener }) => state === "live" && listener,
      );
      for (const member of live)
        if (member.position !== notice.position || notice.subscribers < live.length)
          this.markBehind(member);
    }
  }

  #takeJoined(id: string, position: number, hasGap: boolean): void {
    const member = this.members.get(id);
    if (member?.state !== "joining" && member?.state !== "behind") return;
    member.state = "live";
    // The notice may answer an earlier request with the same id, so compare positions to detect skipped events.
    const skips = hasGap || position > (member.position ?? position);
    if (skips || member.position === undefined) member.position = position;
    if (skips) member.listener?.onGap(position);
  }

  #takeEvent({ type, position, name, value, atMs, to, replayFor }: EventNotice): void {
    const event: AgentEvent = {
      agent: this.agent,
      position,
      name,
      atMs,
      isVolatile: type === "volatile",
      value: this.#ports.decode(value),
    };
    const recipients = to && new Set(to);
    for (const member of replayFor === undefined
      ? this.members.values()
      : [this.members.get(replayFor)]) {
      if (member?.state !== "live" && member?.state !== "closing") continue;
      const next = (member.position as number) + (event.isVolatile ? 0 : 1);
      if (position > next) this.markBehind(member);
      if (position !== next) continue;
      member.position = position;
      if (recipients?.has(member.id) === false) continue;
      if (name === REVOKED) this.#ports.onEnded(this, member, forbidden(this.agent));
      else member.listener?.onEvent(event);
    }
  }

  markBehind(member: Member): void {
    if (member.state !== "live" || member.listener === undefined) return;
    member.state = "behind";
    this.#ports.onBehind(this, member);
  }

  /** Whether the member is still current: it has not ended, and no resumed subscription with its id has replaced it. */
  has(member: Member): boolean {
    return this.members.get(member.id) === member;
  }

  /** Removes a member. */
  end(member: Member): void {
    if (this.has(member)) this.members.delete(member.id);
    member.listener = undefined;
  }

  /** Resolves once `isDone`, or after a second. */
  async until(isDone: () => boolean): Promise<void> {
    if (isDone()) return;
    await new Promise<void>((done) => {
      const resolve = (): void => {
        cancel();
        this.#waiting.delete(waiter);
        done();
      };
      const waiter = { isDone, resolve };
      const cancel = this.#ports.later(NOTICE_WAIT_MS, resolve);
      this.#waiting.add(waiter);
    });
  }

  /**
   * Resolves the {@link until} calls whose condition is met, or all of them if `isFinal`. Call it after a batch of
   * notices.
   */
  settle(isFinal: boolean): void {
    for (const waiter of this.#waiting) if (isFinal || waiter.isDone()) waiter.resolve();
  }
}
