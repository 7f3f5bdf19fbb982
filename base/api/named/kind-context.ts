import type { ArrivalTime } from "../../coordination/planning/arrival-time.ts";
import type { ActorContext, TellOptions } from "../actor/context.ts";
import type { DelegateOptions, DelegationResult } from "../actor/delegation.ts";
import type { Target } from "../actor/ref.ts";
import type { AllOptions, KindDelegateOptions } from "./all.ts";
import type {
  AgentHandle,
  CallOptions,
  GroupHandle,
  KindAt,
  KindName,
  OneWayHandle,
  OneWayOptions,
} from "./handle.ts";
import type { Kind } from "./kind.ts";
import type { Llm } from "./llm.ts";
import type { DeclaredSignals, ReceivedSignal, ReceiveOptions, SignalValue } from "./signals.ts";
import type { StepContext, StepOptions } from "./steps.ts";
import type { ReadonlyTablesOf, TablesOf } from "./tables.ts";

/**
 * Declare `kinds` here to pass a kind's name to `ctx.get` in TypeScript.
 *
 * @example
 * declare module "mesh-30k" {
 *   interface Register { kinds: typeof import("./kinds.ts") }
 * }
 */
// biome-ignore lint/suspicious/noEmptyInterface: users extend it by declaration merging
export interface Register {}

type Registered = Register extends { kinds: infer Kinds } ? Kinds : Record<never, never>;

/** What `authenticate` returns for a client. Declare `user` in {@link Register} to give it a type. */
// biome-ignore lint/suspicious/noExplicitAny: actions without that declaration must be able to use it
export type User = Register extends { user: infer Declared } ? Declared : any;

/** Who made the current call: `ctx.caller`. */
export interface CallOrigin {
  /** The calling user. Set only for a call from a client, or through a handle with the option `user`. */
  readonly user: User;
  /** The caller's address. Set only for a call from an agent or a device. */
  readonly address?: string | undefined;
  /** The subscriber's id, in `onSubscribe` and `onUnsubscribe`. */
  readonly subscription?: string | undefined;
}

/** Options of `ctx.emit`. */
export interface EmitOptions {
  /**
   * The subscribers that get the event: by id, or by a predicate. If the field is omitted, all subscribers get it. If
   * it is present but undefined, none does.
   */
  readonly to?:
    | undefined
    | string
    | readonly string[]
    | ((subscriber: { readonly id: string; readonly user: User }) => boolean);
  /** T, the moment at which the subscribers' handlers run. */
  readonly at?: ArrivalTime;
  /** For cursors and typing: the event writes nothing to disk, and a subscriber that is offline or behind misses it. */
  readonly volatile?: boolean;
}

/** The arguments of `ctx.emit` for the `events` of a kind. */
export type EmitArguments<Events> = unknown extends Events
  ? [name: string, value?: unknown, options?: EmitOptions]
  : {
      [Name in keyof Events & string]: Events[Name] extends { readonly value?: infer Value }
        ? undefined extends Value
          ? [name: Name, value?: Value, options?: EmitOptions]
          : [name: Name, value: Value, options?: EmitOptions]
        : never;
    }[keyof Events & string];

/** The types of what a kind declares besides its state and actions. */
export interface Declarations<Tables = unknown, Events = unknown, Signals = unknown> {
  readonly tables: Tables;
  readonly events: Events;
  readonly signals?: Signals;
}

type FieldOf<Of, Field extends string> = Field extends keyof Of
  ? unknown extends Of[Field]
    ? unknown
    : NonNullable<Of[Field]>
  : unknown;

type SignalsOf<Declared> = DeclaredSignals<FieldOf<Declared, "signals">>;

/** Undefined if `receive` with these options may time out. */
type TimeoutOf<Options> = "timeoutMs" extends keyof Options ? undefined : never;

/**
 * The `ctx` of a kind's actions, for a helper function: `ContextOf<typeof order>`. If an action returns the helper's
 * result, give that action a return type, because the kind's type would otherwise depend on itself.
 *
 * @example
 * const isPaid = (ctx: ContextOf<typeof order>): boolean => ctx.state.status === "paid";
 */
export type ContextOf<Of extends { readonly state: (key: string) => unknown }> = KindContext<
  ReturnType<Of["state"]>,
  Of extends { readonly actions: infer Actions } ? keyof Actions : string,
  Declarations<FieldOf<Of, "tables">, FieldOf<Of, "events">, FieldOf<Of, "signals">>
>;

/** A call that an agent has scheduled for itself. */
export interface ScheduledCall {
  readonly id: number;
  readonly action: string;
  readonly args: readonly unknown[];
  /** When the call runs next, ms since the epoch. */
  readonly dueMs: number;
  /** The period, ms; only for a call scheduled with `every`. */
  readonly everyMs?: number;
  /** Only for a call of `cron`: its expression and time zone. */
  readonly cron?: string;
  readonly timeZone?: string;
}

/** Options of `ctx.schedule.cron`. */
export interface CronOptions<Args extends readonly unknown[] = readonly unknown[]> {
  /** An IANA name, such as `Europe/Berlin`. Default UTC, whatever the machine's zone. */
  readonly timeZone?: string;
  /** The action's arguments. */
  readonly args?: Args;
}

/**
 * Schedules calls of the agent's own actions. They are saved with the state and wake an unloaded agent. An agent may
 * have 1,000; one more throws MESH_SCHEDULE_LIMIT. `after`, `at`, `every` and `cron` return an id for `cancel`.
 */
export interface Schedule<Name = string> {
  /**
   * Runs the action once after `delayMs`, whatever the wall clock does. If it throws, it is retried after 1, 2, 4, 8 and
   * 16 s, and then becomes a dead letter. Throws MESH_DELAY_IS_DATE for a timestamp.
   *
   * @example
   * const id = ctx.schedule.after(60_000, "remind");
   */
  after(delayMs: number, action: Name, ...args: unknown[]): number;
  /**
   * Like `after`, but runs the action when the wall clock reaches `time`: a Date, or ms since the epoch. Throws
   * MESH_INVALID_OPTION for a date in 1970, as seconds give.
   *
   * @example
   * ctx.schedule.at(new Date("2030-01-01T09:00:00Z"), "remind");
   */
  at(time: Date | number, action: Name, ...args: unknown[]): number;
  /**
   * Runs the action every `periodMs` (≥ 1), skipping missed periods. Scheduling the same call again does not add a
   * second one. A call that throws becomes a dead letter, unless the period is under a minute.
   *
   * @example
   * ctx.schedule.every(3_600_000, "remind");
   */
  every(periodMs: number, action: Name, ...args: unknown[]): number;
  /**
   * Like `every`, at the times of a cron expression, with an optional first field for seconds. A call that throws becomes
   * a dead letter. Throws InvalidOptionError for an invalid expression or time zone, and if no date matches.
   *
   * @example
   * ctx.schedule.cron("0 9 * * MON-FRI", "remind", { timeZone: "Europe/Berlin" });
   */
  cron(expression: string, action: Name, options?: CronOptions): number;
  /**
   * Cancels one scheduled call by its id, or all scheduled calls of an action, even of one that has since been renamed.
   * Returns the number cancelled.
   *
   * @example
   * ctx.schedule.cancel("remind");
   */
  cancel(idOrAction: number | Name | (string & Record<never, never>)): number;
  /** The scheduled calls, earliest first. */
  list(): ScheduledCall[];
}

/**
 * The `ctx` of an action. An action is a transaction. Its changes to `state`, `tables` and `schedule`, its `destroy`,
 * its one-way calls and its tells all take effect when it returns, and none does if it throws. Using any of those after
 * the action has ended throws MESH_ACTION_ENDED.
 */
export interface KindContext<
  State = unknown,
  Name = string,
  Declared extends Declarations = Declarations,
> extends Pick<
    ActorContext,
    "envelope" | "signal" | "clock" | "random" | "log" | "ask" | "waitsFor" | "measured"
  > {
  readonly kind: string;
  readonly key: string;
  /** This agent's address, `kind:key`. */
  readonly address: string;
  /**
   * The agent's state. Change it in place, or assign a new value, which is copied. It may hold whatever
   * `structuredClone` can copy, up to 16 MiB (MESH_STATE_TOO_LARGE). If it holds an agent handle or an instance with
   * methods or private fields, the action fails with MESH_UNSUPPORTED_VALUE.
   *
   * @example
   * ctx.state.status = "paid";
   */
  state: State;
  /**
   * Assign any data here to show it to reads and watches while the action runs. The data is copied and frozen, is never
   * stored, and becomes undefined when the action commits or rolls back. A function in it throws
   * MESH_UNSUPPORTED_VALUE.
   *
   * @example
   * ctx.progress = { done: 3, total: 10 };
   */
  // biome-ignore lint/suspicious/noExplicitAny: each action of a kind may show another type
  progress: any;
  /**
   * Schedules calls of this agent's own actions.
   *
   * @example
   * ctx.schedule.after(60_000, "remind");
   */
  readonly schedule: Schedule<Name>;
  /**
   * The tables that the kind declares, by name.
   *
   * @example
   * ctx.tables.notes.set(1, "Leave it at the door");
   */
  readonly tables: TablesOf<Declared["tables"]>;
  /**
   * The user or agent that made this call.
   *
   * @example
   * if (ctx.caller.user?.id !== ctx.state.owner) throw refuse("NOT_OWNER");
   */
  readonly caller: CallOrigin;
  /**
   * In-memory data for resources such as sockets. It is empty each time the agent is loaded, and is neither stored nor
   * rolled back.
   */
  // biome-ignore lint/suspicious/noExplicitAny: it holds whatever `onLoad` puts there
  local: Record<string, any>;
  /**
   * Runs the function `run` as a step, stores its result, and resolves to a copy of that result. When the action runs
   * again after a crash or an error, a finished step returns its stored result without running. A call with a step is a
   * workflow, and continues even if its caller goes away (docs/workflows.md).
   *
   * Rejects with the stored copy of the last attempt's error, MESH_CANCELLED or MESH_STEP_LIMIT. If `run` changes the
   * action's transaction, the whole run fails with MESH_STEP_CHANGES. It also fails if it uses a part of the result that
   * cannot be stored, such as the body of a `Response`.
   *
   * @example
   * const receipt = await ctx.step("charge", ({ id }) => charge(ctx.state.cents, { idempotencyKey: id }));
   */
  step<Result>(
    name: string,
    run: (step: StepContext) => Result,
    options?: StepOptions,
  ): Promise<Awaited<Result>>;
  /**
   * Sends an event to the agent's subscribers after the commit.
   *
   * @example
   * ctx.emit("changed", ctx.state.status);
   */
  emit(...event: EmitArguments<Declared["events"]>): void;
  /** The mesh's language model. Throws MESH_NO_LLM if it has none. Model calls are not rolled back. */
  readonly llm: Llm;
  /**
   * A handle for one-way calls that belong to this action's transaction. Each is delivered once, or not at all if this
   * action throws.
   *
   * @example
   * ctx.get(counter, "orders", { oneWay: true }).add(1);
   */
  get<Of extends Kind>(kind: Of, key: string, options: OneWayOptions): OneWayHandle<Of, void>;
  get<Of extends KindName<Registered>>(
    kind: Of,
    key: string,
    options: OneWayOptions,
  ): OneWayHandle<KindAt<Registered, Of>, void>;
  /**
   * A handle of another agent. Its calls are sent at once and are not rolled back with this action. A call that would
   * deadlock rejects with MESH_ASK_CYCLE.
   *
   * @example
   * const count = await ctx.get(counter, "orders").add(1);
   */
  get<Of extends Kind>(kind: Of, key: string, options?: CallOptions): AgentHandle<Of>;
  get<Of extends KindName<Registered>>(
    kind: Of,
    key: string,
    options?: CallOptions,
  ): AgentHandle<KindAt<Registered, Of>>;
  /**
   * Like `mesh.all`, but leaves out this agent. The calls are sent at once and are not rolled back with this action.
   *
   * @example
   * const { ready } = await ctx.all(lamp, { at: "in 1s" }).flash("green");
   */
  all<Of extends Kind>(kind: Of, options?: AllOptions): GroupHandle<Of, "all">;
  all<Of extends KindName<Registered>>(
    kind: Of,
    options?: AllOptions,
  ): GroupHandle<KindAt<Registered, Of>, "all">;
  /**
   * A handle whose calls each go to the active agent of a kind, other than this one, that is predicted to finish first.
   * Takes the kind's definition, not its name. A call rejects with MESH_NO_CAPABLE_AGENT if there is no such agent;
   * in a run, it waits for one until its timeout.
   *
   * @example
   * const report = await ctx.delegate(worker, { idempotent: true }).research({ topic: "tides" });
   */
  delegate<Of extends Kind>(kind: Of, options?: KindDelegateOptions): GroupHandle<Of, "one">;
  /** As `mesh.delegate`: gives any other value, as a task, to the best fixed agent, or the best that `to` selects. */
  delegate<Value = unknown>(
    task: unknown,
    options?: DelegateOptions,
  ): Promise<DelegationResult<Value>>;
  /** Sends to an agent of the fixed topology when the action returns; durably by default if there is a `dataDir`. */
  tell<M>(target: Target<M>, message: M, options?: TellOptions): void;
  /**
   * The date, ms since the epoch. A replay gets the same date at the same place. It advances only when the action gets
   * the outcome of something that it has awaited through `ctx`; `ctx.clock` is the live clock.
   *
   * @example
   * const tomorrow = new Date(ctx.now() + 86_400_000);
   */
  now(): number;
  /**
   * Resolves after a delay in ms or at a Date, and at once if that has passed. Rejects at the call's deadline, or if the
   * call's run is cancelled.
   *
   * Other calls to this agent wait meanwhile, except reads, subscriptions, signals and cancellations. A workflow
   * stores the time at which the sleep ends, and is unloaded during a long sleep.
   *
   * @example
   * await ctx.sleep(60_000);
   */
  sleep(time: number | Date): Promise<void>;
  /**
   * Waits for the first of several signals, and resolves with its name and value.
   *
   * @example
   * const { name, value } = await ctx.receive(["paid", "declined"]);
   */
  receive<
    Signal extends keyof SignalsOf<Declared>,
    Options extends ReceiveOptions = Record<never, never>,
  >(
    names: readonly Signal[],
    options?: Options,
  ): Promise<ReceivedSignal<SignalsOf<Declared>, Signal> | TimeoutOf<Options>>;
  /**
   * Waits for one of the kind's `signals`, and resolves with its value, or with undefined after `timeoutMs`. A signal
   * that came earlier in this run is received at once. The call becomes a run, which is unloaded, cancelled and replayed
   * as in a sleep (docs/signals.md).
   *
   * Rejects with MESH_CANCELLED, InvalidOptionError, and in a generator or `prepare` with MESH_UNSUPPORTED.
   *
   * @example
   * const payment = await ctx.receive("paid", { timeoutMs: 3_600_000 });
   * ctx.state.status = payment === undefined ? "expired" : "paid";
   */
  receive<
    Signal extends keyof SignalsOf<Declared>,
    Options extends ReceiveOptions = Record<never, never>,
  >(
    name: Signal,
    options?: Options,
  ): Promise<SignalValue<SignalsOf<Declared>[Signal]> | TimeoutOf<Options>>;
  /**
   * Deletes the state, the tables and the schedule when the action returns. The next call creates the agent again.
   *
   * @example
   * if (ctx.state.status === "expired") ctx.destroy();
   */
  destroy(): void;
}

/** What a `read` action and `onUnload` get: the agent as of its last commit. A change throws MESH_READ_ONLY. */
export interface ReadContext<State = unknown, Tables = unknown>
  extends Pick<KindContext, "kind" | "key" | "address" | "caller" | "local" | "clock" | "log"> {
  readonly state: State;
  /** What the running action has assigned to `ctx.progress`; undefined if none runs. */
  readonly progress: KindContext["progress"];
  readonly tables: ReadonlyTablesOf<Tables>;
}

/** The `ctx` of a kind's `allow`. The state cannot be changed through it. */
export interface RuleContext<State = unknown>
  extends Pick<
    ReadContext<State>,
    "kind" | "key" | "address" | "state" | "caller" | "clock" | "log"
  > {}

/** The request that `allow` decides on. For a subscription, and for a match of `find`, both fields are absent. */
export interface AccessRequest {
  readonly action?: string | undefined;
  /** The arguments as the user sent them, before any `input` schema has checked them. */
  readonly args?: readonly unknown[] | undefined;
}

/** What `onLoad` gets. */
export interface LoadContext<State = unknown, Tables = unknown> extends ReadContext<State, Tables> {
  /**
   * Queues a call of one of the agent's own actions. It may be used after `onLoad` has returned, for example in a
   * socket's listener. The queued call is lost in a crash. Returns false if the call was refused, or the agent has been
   * unloaded.
   */
  send(action: string, ...args: unknown[]): boolean;
}
