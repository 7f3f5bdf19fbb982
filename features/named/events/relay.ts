import type { Clock } from "../../../base/api/actor/ports.ts";
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { NoticeQueue } from "./notice-queue.ts";
import type { EventRequest, Posted } from "./notices.ts";

/** How long the subscribers of a hub that has ended get to resume elsewhere, ms. */
const GRACE_MS = 8000;
/** Maximum bytes of a batch of notices, so that it fits one message between nodes. */
const BATCH_BYTES = 256 * 1024;
/** Maximum number of ended hubs to remember. */
const MAX_ENDED = 1000;

/** Access to the hubs of a mesh. A hub is a node's main thread, where subscribers listen. */
export interface HubNetwork {
  /** The ids of the running hubs, this node's first. */
  hubs(): readonly string[];
  /** Sends notices to {@link EventRelay.deliver} on another node. */
  send(hub: string, notices: readonly Posted[]): Promise<unknown>;
}

/** Passes the notices of this node's agents to their hubs. */
export class EventRelay {
  /** Takes notices for this node's hub. */
  readonly deliver: (notices: readonly Posted[]) => void;
  readonly #clock: Clock;
  readonly #startedMs: number;
  readonly #queues = new Map<string, NoticeQueue>();
  /** By hub id: when the hub was first found missing, ms. */
  readonly #missedMs = new Map<string, number>();
  #network: HubNetwork;
  #isAlone = true;

  /** `id` is the hub's id until {@link join} is called. It differs for each start of the mesh. */
  constructor(id: string, clock: Clock, deliver: (notices: readonly Posted[]) => void) {
    this.deliver = deliver;
    this.#clock = clock;
    this.#startedMs = clock.nowMs();
    this.#network = { hubs: () => [id], send: async () => {} };
  }

  /** The id of this node's hub. */
  get id(): string {
    return this.#network.hubs()[0];
  }

  /** Connects the relay to the hubs of the other nodes. */
  join(network: HubNetwork): void {
    this.#network = network;
    this.#isAlone = false;
  }

  /** Routes a worker's notices to their hubs, or returns which of the given hubs are gone. */
  serve(request: Exclude<EventRequest, { type: "confirm" }>): readonly string[] | undefined {
    const live = this.#network.hubs();
    for (const hub of this.#queues.keys()) if (!live.includes(hub)) this.#queues.delete(hub);
    for (const hub of live) this.#missedMs.delete(hub);
    if (request.type === "find gone hubs")
      return request.hubs.filter((hub) => !live.includes(hub) && this.#isOverdue(hub));
    const notices =
      request.type === "deliver"
        ? request.notices
        : live.map((hub) => ({ agent: "", hub, notice: request }));
    for (const posted of notices)
      if (live.indexOf(posted.hub) > 0) this.#queueOf(posted.hub).add(posted);
    this.deliver(notices.filter(({ hub }) => hub === live[0]));
    return undefined;
  }

  #isOverdue(hub: string): boolean {
    const nowMs = this.#clock.nowMs();
    const sinceMs = this.#missedMs.get(hub) ?? (this.#isAlone ? this.#startedMs : nowMs);
    if (this.#missedMs.size >= MAX_ENDED) this.#missedMs.clear();
    this.#missedMs.set(hub, sinceMs);
    return nowMs - sinceMs >= GRACE_MS;
  }

  #queueOf(hub: string): NoticeQueue {
    const send = (batch: readonly Posted[]): Promise<unknown> => this.#network.send(hub, batch);
    return getOrCreate(this.#queues, hub, () => new NoticeQueue(BATCH_BYTES, send));
  }
}
