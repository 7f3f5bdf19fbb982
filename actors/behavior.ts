import type { ActorContext } from "./context.ts";
import type { RefusalError } from "./refusal.ts";
import type { Conflict, Ready, Result } from "./result.ts";
import type { Signal } from "./signal.ts";

/** What `receive` may give back: a result, a refusal, nothing (which is READY without a value), or a promise of one. */
export type Received<Answer> = Outcome<Answer> | Promise<Outcome<Answer>>;

// biome-ignore lint/suspicious/noConfusingVoidType: a handler without a return statement returns void
type Outcome<Answer> = Result<Answer> | RefusalError | void;

/** Why {@link Behavior.cleanup} is called. */
export interface CleanupReason {
  readonly reason:
    | "failed"
    /** By an operator. */
    | "killed"
    /** Without a failure of its own: by an operator, or together with a sibling that failed. */
    | "restarted"
    | "quarantined"
    /** By `ctx.stop`, with its parent, or because the mesh was scaled down. */
    | "stopped"
    /** The mesh stops. */
    | "shutdown"
    /** Another node continues the agent. */
    | "moved"
    /** The agent continues, with a state that `restore` or `init` makes anew. */
    | "rolled-back"
    /** The agent continues, with a state that another version of its module has restored. */
    | "reloaded";
  /** With `failed`: what was thrown. */
  readonly error?: unknown;
}

/**
 * What an actor is: the user's code, apart from its state. One behavior object serves every agent of a
 * shard, so it must keep nothing of its own; what an agent remembers lives in `State`
 * (OTP's callback module against its loop).
 */
export interface Behavior<State = unknown, Message = unknown, Answer = unknown> {
  /** What this agent can do; at most 64 distinct names in a mesh. Used for routing and checked before it. */
  readonly capabilities?: readonly string[];
  /**
   * What other agents may have this one do with a token only (`token` of a send), by name: capabilities that every
   * message needs, or a function that tells them of one message. Who brings no token that is his own, names them and
   * holds for this agent is answered CONFLICT, `CAPABILITY_MISMATCH`, and `receive` does not see the message. What
   * comes from outside the mesh needs none.
   */
  readonly guarded?: readonly string[] | ((message: Message) => readonly string[]);
  /**
   * Its state is on disk before anyone is told what a turn came to: asks of this agent are answered after that. Needs
   * `snapshot` and `restore`, and a mesh with a `dataDir`. Without it, states are on disk within the mesh's
   * `checkpointMs`.
   */
  readonly durable?: boolean;
  /**
   * What the agent restarts with after it has failed. `restore`: its last snapshot, so only the failed turn's changes
   * are dropped; needs `snapshot` and `restore`. `init`: a new state, and the stored one is deleted. Default `restore`
   * in a mesh with a `dataDir`, `init` without one.
   */
  readonly onFailure?: "restore" | "init";
  /** Makes a new state, whenever the agent starts without a snapshot. */
  init(ctx: ActorContext<Message>): State | Promise<State>;
  /**
   * Handles one message; never called again before it has settled. Return {@link ready},
   * {@link conflict} or {@link refuse}; throwing anything but a refusal is a failure and goes to the supervisor.
   */
  receive(
    state: State,
    message: Message,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): Received<Answer>;
  /**
   * The moment itself: called at T for a message of an operation with a time, if `receive` was READY before
   * (READY-hold), and at once if it is READY later. `receive` prepares, `act` does; `message` is the same. A behavior
   * without it has acted when its result is let go.
   */
  act?(
    state: State,
    message: Message,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): Received<unknown>;
  /** Hears of the end of a watched actor or of a child's failure. Without it, signals are dropped. */
  signal?(
    state: State,
    signal: Signal,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): void | Promise<void>;
  /** Runs when the agent is stopped in good order; bounded by the supervisor's shutdown time. */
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
   * A value (copied by the mesh's `values` mode) from which {@link restore} makes the same state. With it, the state
   * survives the death of the worker, and each message has its effect on it exactly once.
   */
  snapshot?(state: State): unknown;
  /**
   * The inverse of {@link snapshot}. It runs instead of `init`, so it also starts the agent's timers and children. If
   * it throws, the agent is stopped and its snapshot is kept.
   */
  restore?(snapshot: unknown, ctx: ActorContext<Message>): State;
  /**
   * What this agent would make of `message` if `context` were its context: one branch of two that a conflict of
   * contexts is reconciled by. Only looks: it changes neither the state nor its arguments, and sends nothing.
   *
   * Like `resend` and `provenance`, it is called between turns, also while a turn awaits.
   */
  branch?(state: State, context: unknown, message: unknown): unknown;
  /**
   * The payload that this agent sent under this id (`envelope.messageId` at its receiver), sent again because what
   * arrived had another hash than was promised. Only looks; undefined when it has it no more.
   */
  resend?(state: State, messageId: string): unknown;
  /**
   * How much work this message is, above 0, in whatever unit: how long the agent takes for more and less of it is
   * learned, and sent ahead of T accordingly. Used where an operation says no `payloadWeight`; default 1 for all. Only
   * looks, and at nothing but the message: it is called on main as well.
   */
  weigh?(message: Message): number;
  /**
   * Whether twice the weight takes about twice as long. That is then believed from the first message on, and only what
   * differs from it is learned; else it takes some hundred messages until weight tells. Default false.
   */
  readonly takesByWeight?: boolean;
  /** Ids of messages, or addresses, from which this agent has `value`, one for each source of its own. Only looks. */
  provenance?(state: State, value: unknown): readonly string[];
  /**
   * What the agent has loaded and works from, and no turn changes (data, as in a message): instructions, a catalogue, the
   * digest of a model. Its hash is looked at with every heartbeat; an agent whose context is no longer what it was is
   * restarted, and quarantined if that does not bring it back (spec 6.1).
   *
   * It is hashed each time, so keep it small: return a digest of anything large. After `mesh.restart`, the newly loaded
   * context is the reference.
   */
  context?(state: State): unknown;
  /**
   * Takes over the context of a healthy agent of the same module, where `init` does not bring it back: called by
   * `mesh.heal` after `init` and before the first turn. Returns the state to go on with, whose `context` is then the
   * same. The result is dropped if it would change a stored snapshot.
   */
  adoptContext?(state: State, context: unknown, ctx: ActorContext<Message, NoInfer<State>>): State;
  /**
   * For agents that stand for something elsewhere: asked at each heartbeat how far away and how slow the
   * other side is. In-process agents need none: the runtime measures them. One that rejects, as one that does not
   * settle, is a heartbeat missed (TRANSIENT_NETWORK); one that throws is a failure of the agent.
   */
  probe?(
    state: State,
    ctx: ActorContext<Message, NoInfer<State>>,
  ): Probe | undefined | Promise<Probe | undefined>;
}

/** What a behavior says of how heavy messages are. */
export type Weighing = Pick<Behavior, "weigh" | "takesByWeight">;

/** What `behavior` says of the weight of `message`; 1 where it says nothing, or nothing that can be. */
export function weightOf(behavior: Weighing | undefined, message: unknown): number {
  if (behavior?.weigh === undefined) return 1;
  try {
    const weight = behavior.weigh(message);
    return weight > 0 && weight <= MAX_WEIGHT ? weight : 1;
  } catch {
    // A message that it cannot make sense of; its turn will say so.
    return 1;
  }
}

/**
 * How many times as long as one of weight 1 a message is known to take at an agent of `behavior`. A predictor is told
 * delays divided by it, and what it says is multiplied with it.
 */
export function proportionOf(behavior: Weighing | undefined, weight: number): number {
  return behavior?.takesByWeight === true ? weight : 1;
}

/** As of `payloadWeight`. */
const MAX_WEIGHT = 1e6;

/** A measurement of something that is elsewhere (spec 4.1). */
export interface Probe {
  /** Round trip to the other side, ms. */
  readonly rttMs?: number;
  /** How long the other side worked, ms. */
  readonly processingMs?: number;
  /**
   * The other side's clock when it received the probe, ms of the epoch: from it the mesh learns how far that
   * clock is from its own, and tells T by it (`operation.localArrivalMs`).
   */
  readonly clockMs?: number;
}

/**
 * A {@link Behavior} as {@link defineAgent} infers it. `Returned` is all that `receive` returns, so that its answers may
 * have several types. `Restored` and `InitMessage` default to `Snapshot` and `Message`; they are separate so that a hook
 * that is written earlier does not settle those.
 */
export interface AgentDefinition<State, Message, Returned, Snapshot, Restored, InitMessage>
  extends Omit<Behavior<State, Message>, "init" | "receive" | "snapshot" | "restore"> {
  /** See {@link Behavior.init}. */
  init(ctx: ActorContext<InitMessage>): State | Promise<State>;
  /** See {@link Behavior.receive}. */
  receive(state: State, message: Message, ctx: ActorContext<Message, NoInfer<State>>): Returned;
  /** See {@link Behavior.snapshot}. */
  snapshot?(state: State): Snapshot;
  /** Gets what `snapshot` returned; see {@link Behavior.restore}. */
  restore?(snapshot: Restored, ctx: ActorContext<InitMessage>): State;
}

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
>(
  behavior: AgentDefinition<State, Message, Returned, Snapshot, Restored, InitMessage>,
): Behavior<State, Message, AnswerOf<Returned>>;
export function defineAgent(behavior: Behavior): Behavior {
  if (typeof behavior.init !== "function" || typeof behavior.receive !== "function") {
    throw new TypeError("defineAgent: a behavior needs both `init` and `receive` functions");
  }
  if ((behavior.snapshot === undefined) !== (behavior.restore === undefined)) {
    throw new TypeError(
      "defineAgent: `snapshot` and `restore` come as a pair; one of them is missing",
    );
  }
  if (behavior.adoptContext !== undefined && behavior.context === undefined)
    throw new TypeError(
      "defineAgent: `adoptContext` needs `context`, which tells what was adopted",
    );
  if (behavior.durable === true && behavior.snapshot === undefined) {
    throw new TypeError("defineAgent: `durable` needs `snapshot` and `restore`");
  }
  checkOnFailure(behavior);
  return behavior;
}

/** Throws TypeError when `onFailure` is not one of its two values, or is `restore` without a snapshot to restore. */
export function checkOnFailure(behavior: Pick<Behavior<never>, "onFailure" | "snapshot">): void {
  const { onFailure } = behavior;
  if (onFailure !== undefined && onFailure !== "restore" && onFailure !== "init") {
    throw new TypeError(
      `defineAgent: onFailure: expected "restore" or "init", got ${JSON.stringify(onFailure)}`,
    );
  }
  if (onFailure === "restore" && behavior.snapshot === undefined)
    throw new TypeError('defineAgent: `onFailure: "restore"` needs `snapshot` and `restore`');
}

export type { Conflict, Ready, Result };
