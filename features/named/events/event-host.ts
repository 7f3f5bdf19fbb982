import { checkDateUnit } from "../../../base/api/actor/date-check.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { Clock } from "../../../base/api/actor/ports.ts";
import type { EmitOptions } from "../../../base/api/named/kind-context.ts";
import { readArrivalTime } from "../../../base/coordination/planning/arrival-time.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { NO_ACTION, RuleScope, readsClock } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import { unknownEvent } from "../calls/stubs.ts";
import { AgentTable } from "../tables/agent-table.ts";
import { committed } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import { hasUser } from "../users.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { settleBareAgent } from "./bare-agents.ts";
import { NoticeQueue } from "./notice-queue.ts";
import { type EventNotice, type Notice, type Posted, REVOKED, SWEEP, sizeOf } from "./notices.ts";
import { RecentEvents } from "./recent-events.ts";
import {
  type EventChanges,
  SUBSCRIBER_TABLE,
  type Subscriber,
  Subscribers,
} from "./subscribers.ts";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store" | "callMain">;

/** The key of the row in the subscribers' table that stores the position (sequence number) of the latest event. */
const POSITION = 0;
/** Maximum bytes of one event, which must fit a message between nodes, and of all events of one action. */
const MAX_EVENT_BYTES = 256 * 1024;
const MAX_ACTION_BYTES = 16 * 1024 * 1024;
const BATCH_BYTES = 4 * 1024 * 1024;
/** Maximum recipients in one notice. */
const MAX_RECIPIENTS = 1000;
const EMIT_OPTIONS: readonly string[] = ["to", "at", "volatile"];

/** Makes events and subscriptions part of transactions, and sends their notices once no crash can undo them. */
export class EventHost {
  readonly recent: RecentEvents = new RecentEvents();
  readonly #parts: Parts;
  readonly #queue: NoticeQueue;
  /** The events, as `kind.name`, whose undefined `to` has been reported. */
  readonly #warned = new Set<string>();

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#queue = new NoticeQueue(BATCH_BYTES, async (notices) => {
      await committed(parts.thread);
      await parts.callMain({ type: "deliver", notices });
    });
  }

  /**
   * Whether a loaded agent has stored subscribers that are not in memory yet. An agent has subscribers exactly while
   * `SWEEP` is scheduled.
   */
  needsLoad(activation: Activation): boolean {
    if (activation.subscribers !== undefined || !Number.isFinite(activation.dueMs)) return false;
    return activation.schedule.calls.some(({ action }) => action === SWEEP);
  }

  /** Reads the subscribers of a loaded agent. Rejects with MESH_STORE. */
  async load(activation: Activation): Promise<void> {
    const subscribers = new Subscribers();
    for (const [key, value] of await new AgentTable(
      this.#parts,
      { activation },
      SUBSCRIBER_TABLE,
    ).list()) {
      if (key === POSITION) subscribers.position = value as number;
      else subscribers.add(value as Subscriber);
    }
    subscribers.bareAt = activation.schedule.bareAt;
    activation.subscribers = subscribers;
  }

  changesOf(transaction: Transaction): EventChanges {
    const { position } = subscribersOf(transaction);
    transaction.events ??= { position, notices: [], events: [], eventBytes: 0 };
    return transaction.events;
  }

  /** Adds or replaces a subscription, which gets the events after `position`. */
  join(transaction: Transaction, subscriber: Subscriber, position: number): void {
    Object.assign(this.changesOf(transaction), { joining: subscriber, position });
    const table = new AgentTable(this.#parts, transaction, SUBSCRIBER_TABLE);
    table.set(subscriber.id, subscriber);
    table.set(POSITION, position);
  }

  leave(transaction: Transaction, subscriber: Subscriber): void {
    this.changesOf(transaction).leaving = subscriber;
    new AgentTable(this.#parts, transaction, SUBSCRIBER_TABLE).delete(subscriber.id);
  }

  /** `ctx.emit`. Its arguments are checked even without subscribers, so that a mistake shows at once. */
  emit(transaction: Transaction, name: string, given: unknown, options: EmitOptions = {}): void {
    const { activation, kind, cell } = transaction;
    transaction.checkOpen();
    if (kind.outline.events?.includes(name) !== true) throw unknownEvent(kind.outline, name);
    const { volatile = false } = knownOptions("emit: options", options, EMIT_OPTIONS);
    if (typeof volatile !== "boolean")
      throw new InvalidOptionError("emit: volatile", volatile, "true or false");
    const value = this.#parts.codec.copyOf(given, `events.${name}`);
    if (value.length > MAX_EVENT_BYTES) {
      const text = `the event ${name} of ${activation.name} has ${value.length} bytes, at most ${MAX_EVENT_BYTES}; emit a reference to the data`;
      throw new MeshError("MESH_SEND_LIMIT", text);
    }
    const atMs = dateOf(options.at, cell.clock);
    const { byId } = subscribersOf(transaction);
    const joining = transaction.events?.joining;
    const groups = "to" in options ? recipientsOf(options.to, byId, joining) : [undefined];
    if ("to" in options && options.to === undefined) this.#warnOnce(transaction, name);
    const isHeard = byId.size > 0 || joining !== undefined;
    for (const to of groups) {
      const event = { type: "event", position: 0, name, value, atMs, to } as const;
      if (volatile) {
        if (isHeard) addVolatile(transaction, event);
        continue;
      }
      const changes = this.changesOf(transaction);
      changes.eventBytes += sizeOf(activation.name, event);
      const fits = changes.eventBytes <= MAX_ACTION_BYTES;
      if (!isHeard) {
        changes.unheard ??= [];
        if (fits) changes.unheard.push(event);
      } else if (fits) this.#add(transaction, changes, event);
      else throw tooManyEvents(activation.name);
    }
    if (volatile || transaction.run?.changes === undefined) return;
    const to = "to" in options ? groups.flatMap((ids) => ids ?? []) : undefined;
    transaction.run.changes.onChange({ type: "event", name, value, atMs, to });
  }

  #add(transaction: Transaction, changes: EventChanges, event: EventNotice): void {
    const position = changes.position + 1;
    new AgentTable(this.#parts, transaction, SUBSCRIBER_TABLE).set(POSITION, position);
    changes.position = position;
    changes.events.push({ ...event, position });
  }

  #replaceEvents(transaction: Transaction, events: Omit<EventNotice, "position">[]): void {
    const changes = this.changesOf(transaction);
    changes.position -= changes.events.length;
    changes.events = events.map((event) => ({ ...event, position: ++changes.position }));
    new AgentTable(this.#parts, transaction, SUBSCRIBER_TABLE).set(POSITION, changes.position);
  }

  /** Gives an agent's first subscriber what its running action has emitted so far. */
  emitUnheard(transaction: Transaction): void {
    const changes = transaction.events;
    if (changes === undefined) return;
    changes.position = subscribersOf(transaction).position;
    for (const event of changes.unheard?.splice(0) ?? []) this.#add(transaction, changes, event);
  }

  /** The reverse, when the last subscriber has left. The next one's events get new positions. */
  keepUnheard({ events: changes }: Transaction): void {
    if (changes !== undefined) changes.unheard = changes.events.splice(0);
  }

  #warnOnce({ kind, activation }: Transaction, event: string): void {
    if (this.#warned.has(`${kind.name}.${event}`)) return;
    this.#warned.add(`${kind.name}.${event}`);
    const text = "emit: `to` is undefined, so no subscriber got the event; omit `to` to reach all";
    this.#parts.thread.ports.log.warn({ actor: activation.name, event }, text);
  }

  /** Call it before an action of an agent that has had subscribers commits. */
  beforeCommit(transaction: Transaction): void {
    settleBareAgent(transaction, this.#parts.codec);
    this.#revokeForbidden(transaction);
  }

  /**
   * Ends the subscriptions that `allow` refuses in the state that the action has produced, before the action's events
   * are sent.
   */
  #revokeForbidden(transaction: Transaction): void {
    const { activation, kind, events, volatile, action } = transaction;
    const { subscribers } = activation;
    const joining = events?.joining;
    if (kind.definition.allow === undefined || !(subscribers?.byId.size || joining)) return;
    // The rule may depend on the time, so check it before events and at sweeps even if the state is unchanged.
    const isDue = events?.events.length || volatile || (action === SWEEP && readsClock(kind));
    if (!isDue && !transaction.hasChangedState(this.#parts.codec)) return;
    const { users } = subscribers as Subscribers;
    const scope = RuleScope.live(this.#parts, activation);
    const refused: string[] = [];
    for (const { user, ids } of users)
      if (!scope.allows(user, NO_ACTION)) for (const id of ids) refused.push(id);
    if (hasUser(joining) && !scope.allows(joining.user, NO_ACTION)) refused.push(joining.id);
    if (refused.length === 0) return;
    const changes = this.changesOf(transaction);
    const value = this.#parts.codec.copyOf(undefined, "event");
    const notice = { type: "event", name: REVOKED, value, atMs: undefined } as const;
    const all = [...inGroups(refused).map((to) => ({ ...notice, to })), ...changes.events];
    this.#replaceEvents(transaction, all);
  }

  /** Applies the changes of a transaction that commits. */
  apply({ activation, events: changes, volatile, isDestroying }: Transaction): void {
    const subscribers = activation.subscribers as Subscribers;
    const { name: agent } = activation;
    const madeMs = this.#parts.thread.ports.clock.nowMs();
    const broadcast = (notice: Notice): void => {
      for (const hub of subscribers.hubs.keys())
        subscribers.unsent.push({ agent, hub, notice, madeMs });
    };
    if (changes !== undefined) {
      subscribers.position = changes.position;
      if (changes.joining !== undefined) subscribers.add(changes.joining);
      if (changes.leaving !== undefined) subscribers.remove(changes.leaving.id);
      for (const [hub, notice] of changes.notices)
        subscribers.unsent.push({ agent, hub, notice, madeMs });
    }
    const between = volatile?.events ?? [];
    let position = subscribers.position - (changes?.events.length ?? 0);
    let [passed, next] = [0, 0];
    const broadcastVolatile = (): void => {
      while (between[next]?.position <= passed) broadcast({ ...between[next++], position });
    };
    for (const event of changes?.events ?? []) {
      if (event.name === REVOKED) for (const id of event.to ?? []) subscribers.revoke(id);
      else {
        broadcastVolatile();
        passed++;
      }
      position = event.position;
      this.recent.add(agent, event);
      broadcast(event);
    }
    broadcastVolatile();
    subscribers.serial = between.at(-1)?.serial ?? subscribers.serial;
    if (isDestroying) {
      broadcast({ type: "destroyed" });
      for (const id of subscribers.byId.keys()) subscribers.remove(id);
    }
    if (subscribers.byId.size === 0) this.recent.forget(agent);
  }

  /** Queues the notices of a commit, in the cycle that has taken its snapshot. */
  publish({ unsent }: Subscribers): void {
    for (const posted of unsent) this.#queue.add(posted);
    unsent.length = 0;
  }

  /** Queues one notice. */
  post(posted: Posted): void {
    this.#queue.add(posted);
  }
}

/** The committed subscribers. Stored ones are loaded before any action runs. */
export function subscribersOf({ activation }: Transaction): Subscribers {
  activation.subscribers ??= new Subscribers();
  return activation.subscribers;
}

function addVolatile(transaction: Transaction, event: EventNotice): void {
  const { activation, events, cell } = transaction;
  transaction.volatile ??= { events: [], bytes: 0 };
  const { volatile } = transaction;
  volatile.bytes += sizeOf(activation.name, event);
  if (volatile.bytes > MAX_ACTION_BYTES) throw tooManyEvents(activation.name);
  // Derive the serial from the clock, so that serials keep growing after the agent is unloaded and loaded again.
  const last = volatile.events.at(-1)?.serial ?? subscribersOf(transaction).serial;
  const serial = Math.max(last + 1, Math.floor(wallNowMs(cell.clock) * 1000));
  volatile.events.push({
    ...event,
    type: "volatile",
    position: events?.events.length ?? 0,
    serial,
  });
}

function tooManyEvents(agent: string): MeshError {
  const text = `an action of ${agent} exceeded its limit of ${MAX_ACTION_BYTES} bytes of emitted events; continue in a scheduled call`;
  return new MeshError("MESH_SEND_LIMIT", text);
}

/** The ids that `to` picks, in groups for one notice each. */
function recipientsOf(
  to: EmitOptions["to"],
  byId: ReadonlyMap<string, Subscriber>,
  joining: Subscriber | undefined,
): string[][] {
  if (to === undefined) return [];
  let ids: string[];
  if (typeof to === "function") {
    const all = joining === undefined ? [...byId.values()] : [...byId.values(), joining];
    ids = all.filter(({ id, user }) => to({ id, user })).map(({ id }) => id);
  } else {
    const given: unknown[] = Array.isArray(to) ? to : [to];
    if (!given.every((id) => typeof id === "string"))
      throw new InvalidOptionError(
        "emit: to",
        to,
        "a function, a subscription's id, or an array of ids",
      );
    ids = [...new Set(given)].filter((id) => byId.has(id) || id === joining?.id);
  }
  return inGroups(ids);
}

function inGroups(ids: readonly string[]): string[][] {
  const length = Math.ceil(ids.length / MAX_RECIPIENTS);
  return Array.from({ length }, (_, i) => ids.slice(i * MAX_RECIPIENTS, (i + 1) * MAX_RECIPIENTS));
}

/** Parses the option `at` of `emit` into ms since the epoch; undefined means at once. */
function dateOf(at: EmitOptions["at"], clock: Clock): number | undefined {
  if (at === undefined || at === "now") return undefined;
  const nowMs = wallNowMs(clock);
  // Throw the error below instead of the parser's, which mentions a quorum. Events have none.
  const arrival = attempt(() => readArrivalTime(at, nowMs));
  if (arrival?.kind === "time") {
    checkDateUnit("emit: at", arrival.atMs, nowMs);
    return arrival.atMs;
  }
  throw new InvalidOptionError(
    "emit: at",
    at,
    'a Date, ms since the epoch, or a delay such as "in 2s"',
  );
}
