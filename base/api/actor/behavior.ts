import { checkBehavior } from "./behavior-check.ts";
import type { ActorContext } from "./context.ts";
import type { DeclaredEvents, EmitOf, WithEvents } from "./declared-events.ts";
import type { RefusalError } from "./refusal.ts";
import type { Conflict, Ready, Result } from "./result.ts";
import type { Signal } from "./signal.ts";

/** What `receive` may return: a result, a refusal, nothing (READY without a value), or a promise of one of these. */
export type Received<Answer> = Outcome<Answer> | Promise<Outcome<Answer>>;

// biome-ignore lint/suspicious/noConfusingVoidType: a handler without a return statement returns void
type Outcome<Answer> = Result<Answer> | RefusalError | void;

/** Why {@link Behavior.cleanup} is called. */
export interface CleanupReason {
  readonly reason:
    | "failed"
    /** An operator killed the agent. */
    | "killed"
    /** The agent is restarted although it did not fail: by an operator, or together with a sibling that failed. */
    | "restarted"
    | "quarantined"
    /** The agent was stopped by `ctx.stop`, together with its parent, or because the mesh was scaled down. */
    | "stopped"
    /** The mesh stops. */
    | "shutdown"
    /** The agent moves to another node. */
    | "moved"
    /** The agent continues with a replacement state from `restore` or `init`. */
    | "rolled-back"
    /** The agent continues, with a state that another version of its module has restored. */
    | "reloaded";
  /** What was thrown, if `reason` is `failed`. */
  readonly error?: unknown;
}

/**
 * An actor's code, separate from its state, like an OTP callback module. All agents on a worker share one behavior
 * object, so it must be stateless: keep per-agent data in `State`.
 */
export interface Behavior<State = unknown, Message = unknown, Answer = unknown> {
  /** What this agent can do; at most 64 distinct names in a mesh. Used for routing and checked before sending. */
  readonly capabilities?: readonly string[];
  /**
   * Capabilities that other agents need a token for (the `token` send option): a list that applies to every message, or
   * a function that returns the list for one message. The token must belong to the sender, name these capabilities and
   * be valid for this agent. Otherwise the answer is CONFLICT (`CAPABILITY_MISMATCH`) and `receive` is not called.
   * Messages from outside the mesh need no token.
   */
  readonly guarded?: readonly string[] | ((message: Message) => readonly string[]);
  /**
   * Writes the state to disk after each turn, and answers other agents only then. Requires `snapshot`, `restore` and a mesh with a
   * `dataDir`. Without it, a state reaches the disk before the app learns of it, and otherwise within the mesh's `checkpointMs`.
   */
  readonly durable?: boolean;
  /**
   * What the agent restarts with after it has failed. `restore`: its last snapshot, so only the failed turn's changes
   * are dropped; needs `snapshot` and `restore`. `init`: a new state, and the stored one is deleted. Default `restore`
   * in a mesh with a `dataDir`, `init` without one.
   */
  readonly onFailure?: "restore" | "init";
  /** Creates the state whenever the agent starts without a snapshot. */
  init(ctx: ActorContext<Message>): State | Promise<State>;
  /**
   * Handles one message; never called again before it has settled. Return {@link ready},
   * {@link conflict}, {@link refuse} or `later`; throwing anything but a refusal is a failure and goes to the supervisor.
   */
  receive(
    state: State,
    message: Message,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): Received<Answer>;
  /**
   * Performs the action of a timed operation. Called at T if `receive` was READY earlier (READY-hold), or immediately
   * if it is READY after T. `receive` prepares and `act` executes; both get the same `message`. A behavior without
   * `act` counts as having acted when its held result is released.
   */
  act?(
    state: State,
    message: Message,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): Received<unknown>;
  /** Called when a watched actor terminates or a child fails. Without this hook, signals are dropped. */
  signal?(
    state: State,
    signal: Signal,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): void | Promise<void>;
  /**
   * Runs when the agent stops, moves to another node or its mesh stops, after its children have ended. It does not run at a
   * restart. It may send messages and events until it first awaits. Only if it has sent are its changes to the state saved,
   * and not if it throws, its `tell` is dropped, or the state is that of a failed or interrupted turn.
   *
   * In a running mesh, the next hook waits for it at most 5 s. When the mesh stops, all hooks together get 2 s.
   */
  stopped?(state: State, ctx: ActorContext<Message, NoInfer<State>>): void | Promise<void>;
  /**
   * Releases what `init` or `restore` opened: intervals, sockets, files. Runs once for each state that they returned,
   * whenever the incarnation ends (after `stopped`) or the state is replaced. A restart waits for it, at most 5 s. It
   * cannot send messages from an incarnation that has ended, and does not run when the worker itself dies.
   */
  cleanup?(
    state: State,
    why: CleanupReason,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): void | Promise<void>;
  /**
   * Returns a value from which {@link restore} can rebuild the state. The value is copied as by
   * `structuredClone`. With this hook, the state survives the death of the worker, and each message affects the state
   * exactly once.
   */
  snapshot?(state: State): unknown;
  /**
   * The inverse of {@link snapshot}. It runs instead of `init`, so it also starts the agent's timers and children. It may
   * be async. If it throws, the agent is stopped and its snapshot is kept.
   */
  restore?(snapshot: unknown, ctx: ActorContext<Message>): State;
  /**
   * Returns what this agent would conclude from `message` if its context were `context`. A context conflict is
   * reconciled by comparing two such branches. Must be read-only: it changes neither the state nor its arguments, and
   * sends nothing.
   *
   * Like `resend` and `provenance`, it is called between turns, also while a turn awaits.
   */
  branch?(state: State, context: unknown, message: unknown): unknown;
  /**
   * Returns the payload that this agent sent under `messageId` (the receiver's `envelope.messageId`), or undefined if
   * it no longer has it. Called when the received payload did not match its hash. Must be read-only.
   */
  resend?(state: State, messageId: string): unknown;
  /**
   * The amount of work in `message`, above 0, in any unit. The mesh learns how the agent's processing time depends on
   * the weight and adjusts the lead time. Used when an operation has no `payloadWeight`; default 1. Must be a pure
   * function of the message, because it is also called on the main thread.
   */
  weigh?(message: Message): number;
  /**
   * Whether processing time is roughly proportional to weight. If true, this is assumed from the first message and only
   * deviations are learned. Otherwise weight affects predictions only after a few hundred messages. Default false.
   */
  readonly takesByWeight?: boolean;
  /** Message ids or addresses from which this agent got `value`, one per independent source. Must be read-only. */
  provenance?(state: State, value: unknown): readonly string[];
  /**
   * The data that the agent has loaded and that no turn changes: instructions, a catalogue, a model digest. Plain data,
   * as in a message. Its hash is checked at every heartbeat. If it has changed, the agent is restarted, and quarantined
   * if the restart does not restore the context.
   *
   * It is hashed each time, so keep it small: return a digest of anything large. After `mesh.restart`, the newly loaded
   * context is the reference.
   */
  context?(state: State): unknown;
  /**
   * Adopts the context of a healthy agent of the same module when `init` does not restore it. `mesh.heal` calls this
   * after `init` and before the first turn. Returns the state to continue with, whose `context` must equal the given
   * one. The result is dropped if it would change a stored snapshot.
   */
  adoptContext?(state: State, context: unknown, ctx: ActorContext<Message, NoInfer<State>>): State;
  /**
   * For agents that proxy an external system: called at each heartbeat to measure its latency and processing time.
   * In-process agents need no probe, because the runtime measures them. A promise that rejects or never settles is a
   * missed heartbeat (TRANSIENT_NETWORK). A synchronous throw is a failure of the agent. Heartbeats pass `untimed`; a
   * circuit breaker, which needs its answer at once, does not.
   */
  probe?(
    state: State,
    ctx: ActorContext<Message, NoInfer<State>>,
    untimed?: UntimedWait,
  ): Probe | undefined | Promise<Probe | undefined>;
}

/** The parts of a behavior that describe message weight. */
export type Weighing = Pick<Behavior, "weigh" | "takesByWeight">;

/** The weight of `message` according to `behavior`; 1 if `weigh` is missing, throws or returns an invalid value. */
export function weightOf(behavior: Weighing | undefined, message: unknown): number {
  if (behavior?.weigh === undefined) return 1;
  try {
    const weight = behavior.weigh(message);
    return weight > 0 && weight <= MAX_WEIGHT ? weight : 1;
  } catch {
    // `weigh` cannot handle this message; its turn will report the error.
    return 1;
  }
}

/**
 * The known processing time of a message of this `weight`, relative to a message of weight 1. It is 1 unless the
 * behavior has `takesByWeight`. The predictor divides measured delays by this factor, and multiplies its predictions by
 * it.
 */
export function proportionOf(behavior: Weighing | undefined, weight: number): number {
  return behavior?.takesByWeight === true ? weight : 1;
}

/** The same limit as for `payloadWeight`. */
const MAX_WEIGHT = 1e6;

/**
 * For a probe that must wait before it can be sent, such as for a connection. Settles as `ready` does. Until then the
 * agent misses no heartbeat and gets no further probe from them. Only a call before the probe's first `await` counts.
 */
export type UntimedWait = <T>(ready: Promise<T>) => Promise<T>;

/** A measurement of an external system. */
export interface Probe {
  /** Round-trip time to the external system, ms. */
  readonly rttMs?: number;
  /** Processing time at the external system, ms. */
  readonly processingMs?: number;
  /** Messages that wait at the external system, as for `ctx.remote.setQueueDepth`. Omitted, the last value stays. */
  readonly queueDepth?: number;
  /**
   * The external clock's time when it received the probe, ms since the epoch. The mesh estimates the clock offset from
   * it and converts T to that clock (`operation.localArrivalMs`).
   */
  readonly clockMs?: number;
}

/**
 * A {@link Behavior} as {@link defineAgent} infers it. `Returned` is the whole return type of `receive`, so that
 * answers may have several types. `Restored` and `InitMessage` default to `Snapshot` and `Message`. They are separate
 * parameters so that the compiler does not fix those two types from whichever hook is written first.
 */
export interface AgentDefinition<
  State,
  Message,
  Returned,
  Snapshot,
  Restored,
  InitMessage,
  Events = unknown,
  Args = unknown,
> extends Omit<
    Behavior<State, Message>,
    "init" | "receive" | "act" | "signal" | "stopped" | "snapshot" | "restore"
  > {
  /**
   * What the agent emits, such as `{ switched: event<boolean>() }`. The compiler then checks `ctx.emit`, and with the module's
   * type also `mesh.on("emit")`. Nothing is checked at run time.
   */
  readonly events?: Events & DeclaredEvents;
  /** See {@link Behavior.init}. */
  init(ctx: ActorContext<InitMessage, unknown, EmitOf<Events>, Args>): State | Promise<State>;
  /** See {@link Behavior.receive}. */
  receive(state: State, message: Message, ctx: TurnContext<State, Message, Events, Args>): Returned;
  /** See {@link Behavior.act}. */
  act?(
    state: State,
    message: Message,
    ctx: TurnContext<State, Message, Events, Args>,
  ): Received<unknown>;
  /** See {@link Behavior.signal}. */
  signal?(
    state: State,
    signal: Signal,
    ctx: TurnContext<State, Message, Events, Args>,
  ): void | Promise<void>;
  /** See {@link Behavior.stopped}. */
  stopped?(state: State, ctx: TurnContext<State, Message, Events, Args>): void | Promise<void>;
  /** See {@link Behavior.snapshot}. */
  snapshot?(state: State): Snapshot;
  /** Gets what `snapshot` returned; see {@link Behavior.restore}. */
  restore?(
    snapshot: Restored,
    ctx: ActorContext<InitMessage, unknown, EmitOf<Events>, Args>,
  ): State | Promise<State>;
}

type TurnContext<State, Message, Events, Args> = ActorContext<
  Message,
  NoInfer<State>,
  EmitOf<Events>,
  NoInfer<Args>
>;

/** A behavior whose type has that of its `ctx.args`, if it declares one. `argsType` exists only for the compiler. */
type WithArgs<Of, Args> = unknown extends Args ? Of : Of & { readonly argsType?: [Args] };

/** The union of the values that a handler answers READY with; `unknown` when it has none. */
export type AnswerOf<Returned> = [ReadyOf<Returned>] extends [never]
  ? unknown
  : ReadyOf<Returned>["value"];

type ReadyOf<Returned> = Extract<Awaited<Returned>, Ready>;

/**
 * Declares an agent; the types of its state, messages and answers are inferred.
 *
 * @example
 * export default defineAgent({
 *   capabilities: ["count"],
 *   init: () => ({ seen: 0 }),
 *   receive(state, message: { add: number }) {
 *     state.seen += message.add;
 *     return ready(state.seen);
 *   },
 * });
 */
export function defineAgent<
  State,
  Message,
  Answer = unknown,
  Returned extends Received<Answer> = Received<Answer>,
  Snapshot = unknown,
  Restored = Snapshot,
  InitMessage = Message,
  Events = unknown,
  Args = unknown,
>(
  behavior: AgentDefinition<
    State,
    Message,
    Returned,
    Snapshot,
    Restored,
    InitMessage,
    Events,
    Args
  >,
): WithArgs<WithEvents<Behavior<State, Message, AnswerOf<Returned>>, Events>, Args>;
export function defineAgent(behavior: Behavior): Behavior {
  checkBehavior(behavior, "defineAgent");
  return behavior;
}

export type { Conflict, Ready, Result };
