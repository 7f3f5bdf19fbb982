import type { Behavior } from "../api/actor/behavior.ts";
import type {
  ActorContext,
  AskOptions,
  Envelope,
  TellOptions,
  Timer,
  Timers,
  TokenRequest,
} from "../api/actor/context.ts";
import { AskCycleError, deadlineError, MeshError, UnknownActorError } from "../api/actor/errors.ts";
import type { Clock, Log, Random } from "../api/actor/ports.ts";
import type { Receipt } from "../api/actor/receipt.ts";
import type { ActorRef, Target } from "../api/actor/ref.ts";
import type { Answer } from "../api/actor/result.ts";
import { addressOf, indexOfAddress } from "../coordination/address.ts";
import { refOf, rowOfRef, tagOf } from "../coordination/child-ref.ts";
import { type ImpedanceClass, impedanceClassName } from "../coordination/impedance-class.ts";
import type { Topology } from "../coordination/topology.ts";
import { FRAME_SEQUENCE_F64 } from "../mailbox/frame.ts";
import { SLOT_FRAME } from "../mailbox/layout.ts";
import { seededRandom } from "../platform/clock.ts";
import type { Dispatcher } from "../runtime/dispatch/dispatcher.ts";
import { CellTimers } from "./cell-timers.ts";
import { ChildContext } from "./child-context.ts";
import { deadlineOf, isAtMessage } from "./current-message.ts";
import { SlotEnvelope } from "./envelope.ts";
import { bytesOfToken, isEnclosing } from "./messaging/capability-guard.ts";
import { checkAskOptions, deadlineAfter } from "./messaging/send-options.ts";
import type { TurnSends } from "./messaging/turn-sends.ts";

/** Default of `ask`'s timeout, ms. */
export const DEFAULT_ASK_MS = 5000;

/** Fields that few agents need; allocated on first use. */
export interface CellExtras {
  timers?: CellTimers;
  controller?: AbortController | undefined;
  /** The timer that aborts `signal` at the message's deadline. */
  deadlineTimer?: number;
  stash?: number[];
  log?: Log;
  random?: Random;
  envelope?: Envelope | undefined;
  /** Stop when the current turn is over. */
  stopping?: boolean;
  measured?: { rttMs: number; processingMs: number } | undefined;
  waitsFor?: string | undefined;
  /** What the last turn was waiting for when its message timed out; cleared when a later turn ends in time. */
  waitedFor?: string | undefined;
  /** What the open turn has sent durably. */
  sends?: TurnSends | undefined;
  /** The version that the agent switches to when the current turn is over. */
  nextBehavior?: Behavior;
  effects?: TurnEffects | undefined;
}

/** What a rollback of the open turn has to undo besides the state. */
export interface TurnEffects {
  /** The behavior, and the number of the last timer, before the turn. */
  readonly behavior: Behavior;
  readonly lastTimer: number;
  /** Spawned by the turn. */
  readonly children: number[];
}

const NO_DESK = "delegating a token requires the mesh's keys, which this thread cannot access";

/**
 * Clears the per-turn fields. Avoids `delete`, which puts an object into dictionary mode, and writes only existing
 * fields, so that the object does not grow: the collector copies it for every suspended turn.
 */
export function forgetTurn(extras: CellExtras): void {
  if (extras.deadlineTimer !== undefined) extras.deadlineTimer = 0;
  if (extras.controller !== undefined) extras.controller = undefined;
  if (extras.effects !== undefined) extras.effects = undefined;
  if (extras.envelope !== undefined) extras.envelope = undefined;
  if (extras.measured !== undefined) extras.measured = undefined;
  if (extras.waitsFor !== undefined) extras.waitsFor = undefined;
  if (extras.waitedFor !== undefined) extras.waitedFor = undefined;
}

/** Maximum length of a `waitsFor` text, characters. */
const MAX_WAITS_FOR = 200;

/**
 * One incarnation of one agent on its thread: its state, and the {@link ActorContext} that its behavior
 * sees. A restart makes a new cell, so a stale continuation of the old incarnation is recognised and refused.
 */
export class AgentCell implements ActorContext {
  /** Its registry row, which for a topology agent is also its ref. */
  readonly self: ActorRef;
  /** What the behavior's hooks are given: the cell itself, unless it is a spawned child. */
  readonly context: ActorContext;
  readonly dispatcher: Dispatcher;
  behavior: Behavior;
  state: unknown = undefined;
  /** Slot of the message of the current turn; 0 between turns. */
  slot = 0;
  /** A turn is suspended: it awaits a promise, or its sends wait for capacity. */
  busy = false;
  alive = true;
  sendsWaiting = 0;
  /** Waiting sends of its turn that exist only in this heap, not in custody. */
  sendsLoose = 0;
  /** The agent that spawned it; −1 for topology agents. */
  parent = -1;
  /** The turn of its parent in which it was spawned; NaN when none ran. */
  bornIn: number = Number.NaN;
  /** The behavior that it started with, before any `become`. */
  readonly origin: Behavior;
  extras: CellExtras | undefined = undefined;

  constructor(dispatcher: Dispatcher, self: number, behavior: Behavior) {
    this.dispatcher = dispatcher;
    this.self = self;
    this.behavior = behavior;
    this.origin = behavior;
    const ref = refOf(dispatcher.view.topology, dispatcher.view.registry, self);
    this.context = ref === self ? this : new ChildContext(this, ref);
  }

  get more(): CellExtras {
    this.extras ??= {};
    return this.extras;
  }

  get address(): string {
    return addressOf(this.dispatcher.view.topology, this.self);
  }

  /** The agent whose keys identify it: itself, or for a spawned child its topmost ancestor. */
  get identity(): number {
    let identity = this.self;
    for (
      let { parent } = this;
      parent >= 0;
      parent = this.dispatcher.agents.cellOf(parent)?.parent ?? -1
    )
      identity = parent;
    return identity;
  }

  get impedanceClass(): ImpedanceClass {
    return impedanceClassName(this.dispatcher.view.registry.class[this.self]);
  }

  get clock(): Clock {
    return this.dispatcher.ports.clock;
  }

  get random(): Random {
    const { more, dispatcher, self } = this;
    // One generator per agent and incarnation, so that its values do not depend on other agents' draws.
    more.random ??= seededRandom(
      dispatcher.plan.seed +
        self * 0x9e3779b1 +
        dispatcher.view.registry.generation[self] * 0x85ebca6b,
    );
    return more.random;
  }

  get log(): Log {
    const { more } = this;
    more.log ??= namedLog(this.dispatcher.ports.log, this.address);
    return more.log;
  }

  get timers(): Timers<unknown> {
    const { more } = this;
    more.timers ??= new CellTimers(this);
    return more.timers;
  }

  get envelope(): Envelope {
    const { more } = this;
    if (this.slot === 0)
      throw new MeshError("MESH_NO_MESSAGE", `${this.address} is not handling a message`);
    more.envelope ??= new SlotEnvelope(this.dispatcher, this.slot, this.self);
    return more.envelope;
  }

  get signal(): AbortSignal {
    const { more, dispatcher } = this;
    if (more.controller === undefined) {
      const controller = new AbortController();
      more.controller = controller;
      if (!this.alive) controller.abort(endedError(this));
      const { deadlineMs } = this;
      if (deadlineMs !== Number.POSITIVE_INFINITY) {
        const target = {
          onTimer: (_: number, nowMs: number): void => {
            // A debugger's pause may have moved the deadline.
            const dueMs = this.alive ? this.deadlineMs : 0;
            if (dueMs > deadlineMs && dueMs > nowMs && Number.isFinite(dueMs))
              more.deadlineTimer = dispatcher.wheel.schedule(dueMs, target, 0);
            else controller.abort(deadlineError());
          },
        };
        more.deadlineTimer = dispatcher.wheel.schedule(deadlineMs, target, 0);
      }
    }
    return more.controller.signal;
  }

  /** Identifies the open turn among this agent's turns. NaN, which equals nothing, between turns. */
  get turn(): number {
    if (this.slot === 0) return Number.NaN;
    const { doubles } = this.dispatcher.view.custody;
    const sequence = doubles[((this.slot + SLOT_FRAME) >>> 1) + FRAME_SEQUENCE_F64];
    // An operation can give an agent two turns: receive and act.
    const { operations } = this.dispatcher;
    const acts = operations.has(this.slot) && operations.isActing(this.slot, this.self);
    return acts ? -sequence : sequence;
  }

  /** The current message's deadline, ms of the mesh clock; Infinity if it has none. */
  get deadlineMs(): number {
    if (this.slot === 0) return Number.POSITIVE_INFINITY;
    return deadlineOf(this.dispatcher.view, this.slot);
  }

  tell<M>(target: Target<M>, message: M, options?: TellOptions): Receipt {
    this.#mustLive();
    this.dispatcher.readClock();
    const { capabilityGuard, outbox } = this.dispatcher;
    const index = resolve(this.dispatcher, target);
    const tag = tagOf(this.dispatcher.view.topology, target);
    const receipt = isEnclosing(options)
      ? capabilityGuard.tell(this.self, index, message, options, this, tag)
      : outbox.tell(this.self, index, message, options, this, tag);
    this.dispatcher.nudge();
    return receipt;
  }

  ask<M, A>(target: Target<M, A>, message: M, options?: AskOptions): Promise<Answer<A>> {
    const { dispatcher } = this;
    try {
      this.#mustLive();
      dispatcher.readClock();
      return openAsk(
        dispatcher,
        this.self,
        resolve(dispatcher, target),
        message,
        options,
        this,
        tagOf(dispatcher.view.topology, target),
      ) as Promise<Answer<A>>;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  spawn<S, M, A>(behavior: Behavior<S, M, A>): ActorRef<M, A> {
    this.#mustLive();
    return this.dispatcher.agents.spawn(this, behavior as Behavior) as ActorRef<M, A>;
  }

  stop(child?: ActorRef): void {
    this.#mustLive();
    if (child === undefined || child === this.context.self) this.dispatcher.agents.stopSoon(this);
    else this.dispatcher.agents.stopChild(this, child);
  }

  watch(actor: ActorRef): void {
    this.dispatcher.agents.watch(this.context.self, resolveRef(this.dispatcher, actor));
  }

  unwatch(actor: ActorRef): void {
    this.dispatcher.agents.unwatch(this.context.self, resolveRef(this.dispatcher, actor));
  }

  stash(): void {
    this.dispatcher.stashes.add(this);
  }

  unstashAll(): void {
    this.dispatcher.stashes.empty(this);
  }

  become(behavior: Pick<Behavior<never, never, unknown>, "receive">): void {
    const receive = behavior.receive as Behavior["receive"];
    this.recordEffects();
    this.behavior = {
      ...this.behavior,
      receive: (state, message, ctx) => receive.call(behavior, state, message, ctx),
    };
  }

  waitsFor(what: string): void {
    if (this.slot !== 0) this.more.waitsFor = String(what).slice(0, MAX_WAITS_FOR);
  }

  async passOn(given: Uint8Array | string, wish: TokenRequest): Promise<Uint8Array> {
    this.#mustLive();
    const { call } = this.dispatcher.ports;
    if (call === undefined) throw new MeshError("MESH_NO_DESK", NO_DESK);
    const token = bytesOfToken(given);
    const request = { kind: "pass-on", holder: this.self, token, wish };
    return (await call(request)) as Uint8Array;
  }

  measured(rttMs: number, processingMs: number): void {
    this.more.measured = { rttMs, processingMs };
  }

  /** Call before the open turn starts a timer, spawns or changes behavior. Undefined where nothing is rolled back. */
  recordEffects(): TurnEffects | undefined {
    if (this.slot === 0 || this.behavior.snapshot === undefined) return undefined;
    const { more, behavior } = this;
    more.effects ??= { behavior, lastTimer: more.timers?.last ?? 0, children: [] };
    return more.effects;
  }

  #mustLive(): void {
    if (!this.alive) throw endedError(this);
  }
}

function endedError(cell: AgentCell): MeshError {
  return new MeshError("MESH_INCARNATION_ENDED", `this incarnation of ${cell.address} has ended`);
}

/** Index of a ref or an address; UnknownActorError when the mesh has no such agent. */
export function resolve(dispatcher: Dispatcher, target: number | string): number {
  const { topology } = dispatcher.view;
  if (typeof target === "number") {
    const row = rowOfRef(topology, target);
    if (Number.isInteger(row) && row >= 0 && row < topology.rows && takesMessages(topology, row))
      return row;
    throw new UnknownActorError(
      target,
      `a ref of an agent (0 to ${topology.agents - 1}) or of a spawned child`,
    );
  }
  const index = indexOfAddress(topology, target);
  if (index >= 0 && takesMessages(topology, index)) return index;
  const last = addressOf(topology, topology.agents - 1);
  throw new UnknownActorError(target, `sector-1/cluster-1/agent-1 to ${last}`);
}

/** A ref as it is, or the ref of the actor that an address names now. Throws as {@link resolve} does. */
export function resolveRef(dispatcher: Dispatcher, target: number | string): number {
  const row = resolve(dispatcher, target);
  const { topology, registry } = dispatcher.view;
  return typeof target === "number" ? target : refOf(topology, registry, row);
}

/** Leads, coordinators and the orchestrator are runtime roles, and take no user messages. */
function takesMessages(topology: Topology, index: number): boolean {
  return index < topology.agents || index >= topology.spawnBase;
}

/**
 * Registers and sends an ask from an agent, or (without a cell) from outside the mesh. `onOpen` gets the ask's id, by
 * which the target's worker knows it. `tag` is that of the target's ref, if the target was given as a ref.
 */
export function openAsk(
  dispatcher: Dispatcher,
  asker: number,
  target: number,
  message: unknown,
  options: AskOptions | undefined,
  cell: AgentCell | undefined,
  tag: number | undefined,
  onOpen?: (ask: number) => void,
): Promise<Answer> {
  const { asks, outbox, view } = dispatcher;
  const signal = options?.signal;
  checkAskOptions(options);
  if (signal?.aborted) return Promise.reject(signal.reason);
  let sent = message;
  if (isEnclosing(options)) {
    const enclosed = dispatcher.capabilityGuard.enclose(asker, target, message, options, "ask");
    if ("type" in enclosed) return Promise.resolve({ state: -1, conflict: enclosed });
    sent = enclosed;
  }
  let edge = -1;
  // If the target child has ended, add no wait edge to the new child in its row.
  const hasEnded =
    target >= view.topology.spawnBase &&
    tag !== undefined &&
    tag !== view.registry.childTag[target];
  if (cell !== undefined && !hasEnded) {
    edge = view.waits.add(asker, target);
    const path = view.waits.findCycle(asker, target);
    if (path !== undefined) {
      view.waits.remove(asker, edge);
      return Promise.reject(
        new AskCycleError([...path, asker].map((index) => addressOf(view.topology, index))),
      );
    }
    view.registry.waitsOn[asker] = target;
  }
  const { nowMs } = dispatcher;
  const deadlineMs = deadlineAfter(nowMs, options?.timeoutMs ?? DEFAULT_ASK_MS);
  // With a TTL, the message may expire before the ask times out.
  const messageDeadlineMs = earlier(deadlineMs, deadlineAfter(nowMs, options?.ttlMs));
  return new Promise((resolveAnswer, rejectAnswer) => {
    const waiting = cell === undefined ? -1 : asker;
    const id = asks.open(waiting, edge, nowMs, deadlineMs, resolveAnswer, rejectAnswer, target);
    onOpen?.(id);
    try {
      const priority = options?.priority ?? 1;
      const sequence = outbox.ask(
        asker,
        target,
        sent,
        priority,
        id,
        messageDeadlineMs,
        cell,
        edge,
        tag,
      );
      if (signal !== undefined)
        asks.abortWith(id, signal, () => dispatcher.aborts.send(asker, target, sequence, nowMs));
      if (messageDeadlineMs !== deadlineMs)
        asks.expireAt(id, messageDeadlineMs, () => isAtMessage(dispatcher, target, sequence));
    } catch (error) {
      asks.reject(id, error);
    }
    dispatcher.nudge();
  });
}

/** The earlier of two deadlines, where 0 means never. */
function earlier(a: number, b: number): number {
  if (a === 0) return b;
  return b === 0 ? a : Math.min(a, b);
}

function namedLog(log: Log, actor: string): Log {
  return {
    debug: (fields, sentence) => log.debug({ actor, ...fields }, sentence),
    info: (fields, sentence) => log.info({ actor, ...fields }, sentence),
    warn: (fields, sentence) => log.warn({ actor, ...fields }, sentence),
    error: (fields, sentence) => log.error({ actor, ...fields }, sentence),
  };
}

export type { Timer };
