import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Behavior } from "./behavior.ts";
import type { DelegateOptions, DelegationResult } from "./delegation.ts";
import type { AnyEvent } from "./event-type.ts";
import type { MeshMessage, Verb } from "./message.ts";
import type { AgentClock, AgentLog, Random } from "./ports.ts";
import type { Receipt } from "./receipt.ts";
import type { ActorRef, RoleRef, Takes, Target, Uninferred } from "./ref.ts";
import type { RemoteSystem } from "./remote-system.ts";
import type { Answer } from "./result.ts";

/**
 * The priority of a message: 0 background, 1 normal, 2 high, 3 critical. Priority 3 has a dedicated lane between
 * threads and an eighth of each worker's custody. It ignores the mailbox limit, and overtakes its thread's waiting
 * sends to the same target.
 *
 * An agent and its children together may send 100 priority-3 messages a second, until the target's mailbox holds twice
 * its limit. Further ones are delivered and ordered as priority 2. Sends from the main thread are not counted.
 */
export type Priority = 0 | 1 | 2 | 3;

export interface SendOptions {
  /** The message's priority, from 0 (background) to 3 (critical). Default 1. */
  readonly priority?: Priority;
  /**
   * The message is dropped (a dead letter) if its turn has not begun after this time, ms. Default: never.
   *
   * A send that expires while it is `waiting` is `dropped`. An ask expires at the earlier of this and `timeoutMs`: if
   * its turn has not begun, it resolves TRANSIT at that moment. A turn that has begun is awaited until the timeout,
   * except on another node.
   */
  readonly ttlMs?: number;
  /**
   * Capabilities that the receiver must have. Checked before sending and again before the turn. If one is missing, the
   * answer is CONFLICT (`CAPABILITY_MISMATCH`).
   */
  readonly requiresCapabilities?: readonly string[];
  /**
   * Capability token for an agent whose behavior has `guarded`, from `mesh.trust.grant` or `ctx.passOn`. Either bytes
   * or base64url text, as `tokens grant` prints it.
   */
  readonly token?: Uint8Array | string;
}

export interface TellOptions extends SendOptions {
  /**
   * The receipt is `accepted` only once the message is on disk, and an accepted message is handled even after a crash of the
   * process. A turn that changes a stored state does not need it: its tells are stored with that change. Requires a mesh with a `dataDir` (else `MESH_NO_JOURNAL`).
   */
  readonly durable?: boolean;
  /** At-most-once delivery: the message is not redelivered if its worker dies. Cannot be combined with `durable`. */
  readonly volatile?: boolean;
}

export interface AskOptions extends SendOptions {
  /** The answer is TRANSIT when none came within this time, ms. Default 5,000. No work starts after it. */
  readonly timeoutMs?: number;
  /**
   * Rejects the ask with the signal's reason. A waiting message is dropped; a running turn's `ctx.signal` aborts.
   *
   * The abort is sent once, and not repeated after a worker's death or a sector's move, so the work may still be done.
   * It does not cut `ctx.timers.sleep` short.
   */
  readonly signal?: AbortSignal;
  /**
   * No turn of the asking agent waits for the answer, so the ask cannot be part of a deadlock. Set it for an ask that
   * a handler begins and does not await. Default false.
   */
  readonly detached?: boolean;
}

/** Options of `ctx.spawn`. */
export interface SpawnOptions {
  /**
   * The child's `ctx.name`. Listings, incidents and the log show its beginning after the address: `spawned-3/sensor-7`. It
   * need not be unique.
   */
  readonly name?: string;
}

/** Options of `ctx.delegate`. */
export interface AgentDelegateOptions<State = unknown, Message = unknown, Value = unknown>
  extends Omit<DelegateOptions, "to" | "token" | "detached"> {
  /** A role's export, or any selection that `mesh.delegate` takes. Default best_available. */
  readonly to?: Behavior<State, Message, Value> | string;
}

/** A request for a capability token. */
export interface TokenRequest {
  /** The holder: the only agent that can use the token. */
  readonly to: Target;
  /** The capabilities to grant. A delegated token may have only those of its parent, or fewer. */
  readonly capabilities: readonly string[];
  /** Valid targets: an agent, a cluster, a sector or `all`. Default: `all`, or the parent's audience if delegated. */
  readonly audience?: string;
  /** Lifetime, ms, up to 15 minutes. Default 5 minutes. A delegated token does not outlive its parent. */
  readonly ttlMs?: number;
}

/** Handle of a timer; `cancel` twice is harmless. */
export interface Timer {
  cancel(): void;
}

/**
 * Timers of one agent. A timer is a priority-1 message to the agent itself, and waits for its turn like any other.
 *
 * A timer that was cancelled, or that an earlier incarnation set, delivers nothing, even if it was already due.
 *
 * Timers end with the incarnation and are in no snapshot, so start them in `restore` as well as in `init`. A frozen
 * file keeps them with their remaining time, unless that hook starts its own; an old handle cannot cancel a restored
 * timer.
 */
export interface Timers<Message> {
  /** Tells the agent itself `message` after `delayMs` (≥ 0). */
  once(delayMs: number, message: Message): Timer;
  /**
   * Tells the agent itself `message` every `periodMs` (≥ 1), counted from the due time. Missed periods are skipped: at
   * most one of its messages waits in the mailbox or the stash.
   *
   * From a period of 200 ms on, it may fire up to 1% of its period late, and at most 50 ms, so that timers share a wakeup. It still does not drift.
   */
  every(periodMs: number, message: Message): Timer;
  /**
   * Tells the agent itself `message` once, after `delayMs` (≥ 0) without another call of `idle`. Call it for each message that is a
   * sign of life. With an equal message, a call only moves a stored time.
   *
   * An agent has one idle timer. A call replaces the earlier delay and message, even if that message already waits in the mailbox,
   * and the result of any call cancels the current timer. If a turn is rolled back, the timer from before that turn continues.
   */
  idle(delayMs: number, message: Message): Timer;
  /** Resolves after `delayMs`. Rejects at the deadline of the current turn's message, and when the agent stops or restarts. */
  sleep(delayMs: number): Promise<void>;
}

/** Metadata of the current turn's message. */
export interface Envelope {
  /** The sender; undefined when the message came from outside the mesh. */
  readonly sender: ActorRef | undefined;
  /** In a named agent's action: the address (`kind:key`) of the named agent or device that called it. */
  readonly senderName?: string;
  /** The sender's sequence number. Together with `sender` it identifies the message. */
  readonly sequence: number;
  readonly priority: Priority;
  /**
   * When the message was created, ms of the mesh clock. Under load, an agent's `tell` without options uses its thread's
   * last reading of the clock, which may be from before the sending turn began.
   */
  readonly createdMs: number;
  /** When the message expires, ms of the mesh clock; Infinity if it never does. */
  readonly deadlineMs: number;
  /**
   * True when the message was in the custody of a worker or process that died, whether or not its turn had begun. Its
   * external effects may have happened.
   */
  readonly redelivered: boolean;
  /**
   * Identifies the message in conflicts and traces: its sender and sequence number, or its operation's id. It may be
   * reused after the mesh restarts, so use `originId` to deduplicate.
   */
  readonly messageId: string;
  /** The current Lamport timestamp: greater than that of every message that led to this turn. */
  readonly lamport: number;
  /**
   * A permanent id for deduplication. It is unique to the message and the same for every delivery, even by another node
   * or process, and for a retry of an operation. `originId`, `causationId` and `granted` are computed on access, so a
   * copy such as `{ ...envelope }` lacks them.
   */
  readonly originId: string;
  /** Id of the message whose turn sent this one; undefined if there was none or it is no longer recorded. */
  readonly causationId: string | undefined;
  /**
   * Capabilities that the message's token grants the sender at this agent; empty without a token. A message from
   * outside the mesh needs no token and is granted everything that this agent guards.
   */
  readonly granted: readonly string[];
  /** The operation that the message belongs to; absent for other messages. */
  readonly operation?: OperationEnvelope;
  /** Present if the message is a task of `delegate`. */
  readonly isTask?: true;
}

/** Metadata that an agent receives with the payload of a multi-agent operation. */
export interface OperationEnvelope {
  /** The `operationId`, which is the same for all agents and for retries. A caller may reuse an id, so deduplicate by `originId`. */
  readonly id: string;
  readonly verb: Verb;
  /** T, when agents should be READY, ms of the mesh clock; undefined means as soon as possible. */
  readonly arrivalMs: number | undefined;
  /**
   * T on the clock of the external system that the agent proxies, as estimated from its exchanges; on the wall clock if
   * there is no estimate. For adapters whose external system waits for T and acts itself.
   */
  readonly localArrivalMs: number | undefined;
  /** True in `act`, false in `receive`. */
  readonly acting: boolean;
  /** The full message, with only this agent's part of the plan. Built on demand. */
  message(): MeshMessage;
}

/**
 * An agent's view of the mesh. The runtime and the simulator implement the same interface, so a behavior cannot tell
 * them apart. Each message has its own, and `init` and `restore` get one without a message. Valid for the life of the incarnation.
 *
 * A callback that outlives its turn may use `state` and `tell`; its changes reach a snapshot when the next turn
 * completes. After the incarnation has ended, `tell`, `ask`, `emit`, `delegate`, `spawn` and `stop` throw MESH_INCARNATION_ENDED.
 */
export interface ActorContext<
  Message = unknown,
  State = unknown,
  Emit extends AnyEvent = AnyEvent,
  Args = unknown,
> {
  readonly self: ActorRef<Message>;
  /** This agent's address, such as `sector-7/cluster-4/agent-12`. */
  readonly address: string;
  /** This agent's name in the tree, such as `line-7/pump-2`, or the one that its parent gave it. Otherwise its address. */
  readonly name: string;
  /**
   * A copy of the arguments with which `mesh.add` has added this agent. A declared agent gets those of its cluster. Undefined
   * without any, and in a child.
   *
   * Declare their type in `init`, as in `init(ctx: ActorContext<Message> & { args: Limits })` or `init({ args }: { args: Limits })`.
   * The other hooks then get that type, and the compiler checks `mesh.add` against it. Nothing is checked at run time.
   */
  readonly args: Args;
  /** This agent's impedance class. */
  readonly impedanceClass: ImpedanceClass;
  /** The message of this `ctx`. Throws MESH_NO_MESSAGE in `init` and `restore`, and once its turn and its `later` have ended. */
  readonly envelope: Envelope;
  /**
   * In a turn: aborts at the message's deadline, when the caller aborts the ask, and when the incarnation ends. That also
   * applies after the turn has returned `later`.
   *
   * In `init` and `restore`: aborts when the incarnation ends, and when a rollback or reload runs the hook again.
   */
  readonly signal: AbortSignal;
  readonly clock: AgentClock;
  readonly random: Random;
  readonly log: AgentLog;
  readonly timers: Timers<Message>;
  /** For an agent that stands for an external system: reports its clock, presence and queue, and when it acted. */
  readonly remote: RemoteSystem;
  /** The agent's state, for timers and callbacks that outlive a turn. */
  readonly state: unknown;

  /**
   * Sends without waiting for an answer. Await the receipt for backpressure. Throws PayloadTooLargeError
   * and UnknownActorError.
   */
  tell<M, Exact = unknown>(
    target: Target<M> & Takes<Exact>,
    message: M & Uninferred<Exact>,
    options?: TellOptions,
  ): Receipt;
  /**
   * Sends and waits for the answer. Resolves READY, CONFLICT or (deadline) TRANSIT; rejects when the
   * handler failed, on an ask cycle (AskCycleError names its path), and when `options.signal` aborts.
   */
  ask<M, A, Exact = unknown>(
    target: Target<M, A> & Takes<Exact>,
    message: M & Uninferred<Exact>,
    options?: AskOptions,
  ): Promise<Answer<A>>;
  /**
   * The ref of a role of the tree, given as its export or its name: the role's only agent in this agent's cluster, or else
   * its only one in the mesh. Otherwise throws UnknownActorError with the candidates. The ref outlasts restarts.
   */
  find<S, M, A>(role: Behavior<S, M, A> | string): RoleRef<M, A>;
  /**
   * The refs of a role's agents in this agent's cluster, in the tree's order; none if the cluster lacks that role. Throws
   * UnknownActorError or InvalidOptionError for a role that the whole tree lacks.
   */
  findAll<S, M, A>(role: Behavior<S, M, A> | string): RoleRef<M, A>[];
  /** The ref of a name or an address, as `mesh.ref` gives it. Throws UnknownActorError. */
  ref<M = unknown, A = unknown>(name: string): RoleRef<M, A>;
  /**
   * Gives a task to a free agent of a selection, as `mesh.delegate` does, but never to this agent. With a role as `to`, its
   * agents are a pool. The task has no token, so agents with `guarded` cannot be selected.
   *
   * The wait is not checked for cycles. If this agent's worker dies, the task may still run.
   */
  delegate<S, M, A = unknown>(
    task: NoInfer<M>,
    options?: AgentDelegateOptions<S, M, A>,
  ): Promise<DelegationResult<A>>;
  /**
   * Sends an event to `mesh.on("emit")` on this node. The value is copied like a message, and this throws as `tell` does.
   *
   * A turn's events leave when it has committed, in order, and are dropped if it fails or is rolled back. Outside a turn
   * they leave at once, also from `stopped`. With a `dataDir`, an event that may show a change waits until that is on disk, unless
   * an act has emitted it, and arrives at least once. Throws MESH_TURN_LIMIT while 32 MiB of its worker's events wait for the main
   * thread, or while the listeners' backlog is full and this agent has a part in it.
   */
  emit(...event: Emit): void;
  /** Creates a child on the same worker, supervised by this actor. Throws SpawnLimitError if the worker has no room. */
  spawn<S, M, A>(behavior: Behavior<S, M, A>, options?: SpawnOptions): ActorRef<M, A>;
  /**
   * Stops this actor after the current turn, or one of its children.
   *
   * `stop(child)` takes effect at once. Children stop in reverse order, waiting messages become dead letters, and
   * `stopped` is called but not awaited. With the restart type `permanent` the actor starts again.
   */
  stop(child?: ActorRef): void;
  /**
   * Death watch: `signal` is called once with `terminated` when the actor ends, or if it has ended or never existed.
   * The signal follows every message that the actor has sent to the watcher. A restart, even a delayed one, does not
   * count as an end, nor does the death of a topology agent's worker.
   *
   * A watch ends with the watcher's incarnation: set it again in `init` and `restore`. A spawned child that died with its
   * worker is reported as `lost`, or as `stopped` once its slot has been reused.
   */
  watch(actor: ActorRef): void;
  /** Ends a death watch. No `terminated` follows, even if the actor has already ended. */
  unwatch(actor: ActorRef): void;
  /**
   * Puts the current message aside until `unstashAll`. The mailbox limit also limits the stash.
   *
   * The message is not completed: it returns to the mailbox at a restart or after the worker's death. A message of an
   * operation cannot be stashed.
   */
  stash(): void;
  /** Puts all stashed messages back in front of the mailbox, in their order. */
  unstashAll(): void;
  /** Handles the next messages with another behavior over the same state, until a restart. */
  become(behavior: Pick<Behavior<State, Message>, "receive">): void;
  /** Like the other `become`, for a behavior that declares other state or message types. */
  become(behavior: Pick<Behavior<never, never>, "receive">): void;
  /**
   * Describes what the current turn is waiting for ("GPU memory"). `why` and `inspect` show the text until the turn
   * ends or replaces it. At most 200 characters are kept.
   */
  waitsFor(
    what: string,
    options?: {
      /** The turn is queued for a limited resource, so it is not reported as stalled until the next `waitsFor`. */
      readonly isQueued?: boolean;
    },
  ): void;
  /**
   * Delegates all or part of a token that this agent holds to another agent. A token that exceeds its parent's
   * permissions is rejected when used. Rejects with MESH_TOKEN if this agent is not the holder, and with MESH_KEYS if
   * the mesh has no keys.
   */
  passOn(token: Uint8Array | string, grant: TokenRequest): Promise<Uint8Array>;
  /** Reports this turn's measurements of the external system, which replace the runtime's own. */
  measured(rttMs: number, processingMs: number): void;
}
