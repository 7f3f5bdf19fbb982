import { MeshError } from "../../../base/api/actor/errors.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import { coordinatorOf, sectorOf } from "../../../base/coordination/topology/topology.ts";
import { toUserRef } from "../../../base/coordination/topology/tree-refs.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { type CallHeader, fieldsOf } from "../calls/call-header.ts";
import type { ActionFunction } from "../catalog.ts";
import { withCall } from "../schedules/schedule-table.ts";
import type { SideCommitter, Transaction } from "../transaction.ts";
import { forbidden } from "../users.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { type EventHost, subscribersOf } from "./event-host.ts";
import {
  firstPosition,
  type JoinRequest,
  MOVED,
  SUBSCRIBE,
  SWEEP,
  SWEEP_MS,
  UNSUBSCRIBE,
} from "./notices.ts";
import type { Subscriber } from "./subscribers.ts";

/** Maximum subscriptions of one agent, and maximum encoded bytes of a subscriber's user. */
const MAX_SUBSCRIBERS = 100_000;
const MAX_USER_BYTES = 8192;
/** Maximum subscriptions that one sweep ends, to stay within the limit on an action's sends. */
const SWEPT_AT_ONCE = 1000;
/** The id of the scheduled sweep. The ids of the user's scheduled calls begin at 1. */
const SWEEP_ID = -1;

type Parts = Pick<WorkerParts, "thread" | "codec" | "callMain"> & {
  readonly committer: SideCommitter;
};

/**
 * The built-in actions that begin and end subscriptions. Each runs the kind's hook in its own transaction.
 *
 * - A subscriber subscribes again, with a gap, if it returns after `graceMs`, to another process, or to a restarted
 *   mesh without a `dataDir`. It does not learn that it was refused meanwhile, or that its agent was destroyed and
 *   created again.
 * - A subscription that began before its agent existed, and has had no event, may get a gap in place of
 *   `MESH_DESTROYED`.
 */
export class SubscriptionActions {
  readonly #parts: Parts;
  readonly #events: EventHost;

  constructor(parts: Parts, events: EventHost) {
    this.#parts = parts;
    this.#events = events;
  }

  /** The built-in action of this name for one transaction; undefined if there is none. */
  find(action: unknown, transaction: Transaction): ActionFunction | undefined {
    if (action === SUBSCRIBE)
      return (ctx, request) => this.#subscribe(ctx, transaction, request as JoinRequest);
    if (action === UNSUBSCRIBE) return (ctx, ...args) => this.#unsubscribe(ctx, transaction, args);
    return action === SWEEP ? (ctx) => this.#sweep(ctx, transaction) : undefined;
  }

  /**
   * Whether a subscription can begin while the given transaction's action is awaiting. It cannot if `onSubscribe` has
   * to run, which needs a turn.
   */
  mayJoin({ activation, kind, action }: Transaction, { id }: JoinRequest): boolean {
    const hasHook =
      kind.definition.onSubscribe !== undefined && !activation.subscribers?.byId.has(id);
    return !hasHook && kind.actions.has(action);
  }

  /**
   * Begins a subscription while the action of `during` is awaiting. The subscriber gets that action's events. Rejects
   * with MESH_ACTION_ENDED if the action ends first.
   */
  async joinDuring(
    during: Transaction,
    header: CallHeader | undefined,
    request: JoinRequest,
  ): Promise<number> {
    let position = 0;
    await this.#parts.committer.commitDuring(during, (side) => {
      const isFirst = subscribersOf(side).byId.size === 0;
      side.header = header;
      position = this.#join(side, request);
      if (!isFirst) return;
      side.whenCommitted(() => {
        if (during.newSchedule !== undefined) this.#scheduleSweep(during, SWEEP_MS);
        this.#events.emitUnheard(during);
      });
    });
    return position;
  }

  /** Whether a subscription can end while a run sleeps or waits for a signal. `onUnsubscribe` would need a turn. */
  mayLeave({ activation, kind, run }: Transaction, id: string): boolean {
    const isKnown = activation.subscribers?.byId.has(id) === true;
    return isKnown && run?.hasLongWait === true && kind.definition.onUnsubscribe === undefined;
  }

  /** The counterpart of {@link joinDuring}. The sweep stays, and cancels itself. */
  async leaveDuring(during: Transaction, id: string, hub: string | null): Promise<number> {
    let position = 0;
    await this.#parts.committer.commitDuring(during, (side) => {
      const subscribers = subscribersOf(side);
      if (this.#leave(side, id, hub) === undefined) return;
      position = subscribers.position;
      if (subscribers.byId.size === 1) side.whenCommitted(() => this.#events.keepUnheard(during));
    });
    return position;
  }

  /** Returns the subscriber, unless it is unknown or at another hub. */
  #leave(transaction: Transaction, id: string, hub: unknown): Subscriber | undefined {
    const known = subscribersOf(transaction).byId.get(id);
    if (known === undefined || (hub !== null && known.hub !== hub)) return undefined;
    this.#events.leave(transaction, known);
    return known;
  }

  async #subscribe(
    ctx: KindContext,
    transaction: Transaction,
    request: JoinRequest,
  ): Promise<number> {
    const isNew = !subscribersOf(transaction).byId.has(request.id);
    const position = this.#join(transaction, request);
    if (isNew) await transaction.kind.definition.onSubscribe?.(ctx as never);
    return position;
  }

  /** Returns the position after which the subscriber gets events. */
  #join(transaction: Transaction, request: JoinRequest): number {
    const { activation, cell, header } = transaction;
    const { id, hub, after, isRepair, formerHubs } = request;
    const { byId, hubs, position, revoked, serial } = subscribersOf(transaction);
    const known = byId.get(id);
    // Refuse to resume a revoked subscription. Its user may be allowed again, but must not get the events from while
    // access was denied.
    if (revoked.has(id)) throw forbidden(activation.name);
    const isElsewhere = known !== undefined && known.hub !== hub;
    if (isElsewhere && (isRepair || formerHubs?.includes(known.hub) === false))
      throw new MeshError(MOVED, "the subscription was resumed on another node");
    const { codec } = this.#parts;
    const { user, isAnonymous } = fieldsOf(header);
    const bytes = codec.copyOf(user, "user");
    if ((known === undefined && byId.size >= MAX_SUBSCRIBERS) || bytes.length > MAX_USER_BYTES) {
      const text = `${activation.name} allows at most ${MAX_SUBSCRIBERS} subscribers (it has ${byId.size}), each with a user of at most ${MAX_USER_BYTES} bytes (this one has ${bytes.length}); close subscriptions, or pass a smaller user`;
      throw new MeshError("MESH_SUBSCRIBER_LIMIT", text);
    }
    // A resumed subscription gets the user of the new login, whose rights may differ from the old one's.
    const subscriber = { id, hub, user: codec.decode(bytes), ...(isAnonymous && { isAnonymous }) };
    const { notices } = this.#events.changesOf(transaction);
    if (isElsewhere) {
      // This request may be a late one, from a connection that the client has left. The other hub then takes it back.
      const subscribers = (hubs.get(known.hub) as number) - 1;
      notices.push([known.hub, { type: "heartbeat", position, subscribers, serial, movedId: id }]);
    }
    if (known !== undefined) {
      const seen = Math.max(after ?? 0, known.since);
      const missed = this.#events.recent.between(activation.name, seen, position);
      const from = missed === undefined ? position : seen;
      this.#events.join(transaction, { ...subscriber, since: known.since }, position);
      notices.push([
        hub,
        { type: "joined", id, position: from, hasGap: from !== (after ?? seen), serial },
      ]);
      for (const event of missed ?? []) notices.push([hub, { ...event, replayFor: id }]);
      return from;
    }
    // Derive positions from the clock, so that they keep growing after the agent is destroyed, or after a restart
    // without a data directory.
    const least = Math.max(position, Math.floor(wallNowMs(cell.clock) * 1000));
    const isBare = transaction.action === SUBSCRIBE && !activation.exists;
    const since = byId.size > 0 ? position : firstPosition(least, isBare);
    if (byId.size === 0) this.#scheduleSweep(transaction, SWEEP_MS);
    this.#events.join(transaction, { ...subscriber, since }, since);
    notices.push([
      hub,
      { type: "joined", id, position: since, hasGap: after !== undefined, serial },
    ]);
    return since;
  }

  /** Returns the position of the subscriber's last event. */
  async #unsubscribe(
    ctx: KindContext,
    transaction: Transaction,
    [id, hub, skipsHook]: unknown[],
  ): Promise<number> {
    const { byId, position } = subscribersOf(transaction);
    const known = this.#leave(transaction, id as string, hub);
    if (known === undefined) return 0;
    if (byId.size === 1) this.#scheduleSweep(transaction, undefined);
    if (skipsHook === true) return position;
    transaction.header = { user: known.user };
    // If the hook throws, unsubscribe again without it, so that the subscription does not stay forever.
    transaction.fallback = [ctx.address, UNSUBSCRIBE, id, hub, true];
    await transaction.kind.definition.onUnsubscribe?.(ctx as never);
    return position;
  }

  async #sweep(ctx: KindContext, transaction: Transaction): Promise<void> {
    const { byId, hubs, position, serial } = subscribersOf(transaction);
    if (byId.size === 0) return this.#scheduleSweep(transaction, undefined);
    const gone = (await this.#parts.callMain({
      type: "find gone hubs",
      hubs: [...hubs.keys()],
    })) as readonly string[];
    const { notices } = this.#events.changesOf(transaction);
    for (const [hub, subscribers] of hubs)
      notices.push([hub, { type: "heartbeat", position, subscribers, serial }]);
    if (gone.length === 0) return;
    const { topology } = this.#parts.thread.view;
    const coordinator = coordinatorOf(topology, sectorOf(topology, transaction.activation.row));
    const orphans = [...byId.values()].filter(({ hub }) => gone.includes(hub));
    for (const { id, hub } of orphans.slice(0, SWEPT_AT_ONCE))
      ctx.tell(toUserRef(topology, coordinator), [ctx.address, UNSUBSCRIBE, id, hub]);
    if (orphans.length > SWEPT_AT_ONCE) this.#scheduleSweep(transaction, 0);
  }

  /** Schedules the periodic sweep to begin after `delayMs`, or cancels it if `delayMs` is undefined. */
  #scheduleSweep(transaction: Transaction, delayMs: number | undefined): void {
    const { schedule, cell } = transaction;
    const rest = { ...schedule, calls: schedule.calls.filter(({ id }) => id !== SWEEP_ID) };
    const args = this.#parts.codec.copyOf([], "arguments");
    const dueMs = wallNowMs(cell.clock) + (delayMs ?? 0);
    const call = { id: SWEEP_ID, action: SWEEP, args, dueMs, everyMs: SWEEP_MS, failures: 0 };
    transaction.schedule = delayMs === undefined ? rest : withCall(rest, call);
  }
}
