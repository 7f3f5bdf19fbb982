import type { ArrivalTime } from "../../coordination/planning/arrival-time.ts";
import type { ActorContext, TellOptions } from "../actor/context.ts";
import type { Target } from "../actor/ref.ts";
import type { DelegateOptions, DelegationResult } from "../operation/delegation.ts";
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

/** The origin of a call. */
export interface CallOrigin {
  /** Only for a client, and for a handle with the option `user`. */
  readonly user: User;
  /** Only for an agent or a device. */
  readonly address?: string | undefined;
  /** The subscriber's id, in `onSubscribe` and `onUnsubscribe`. */
  readonly subscription?: string | undefined;
}

/** Options of `ctx.emit`. */
export interface EmitOptions {
  /** The subscribers that get the event: by id, or by a predicate. Without the field, all do; if it is undefined, none. */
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
export interface Declarations<Tables = unknown, Events = unknown> {
  readonly tables: Tables;
  readonly events: Events;
}

/** A call that an agent has scheduled for itself. */
export interface ScheduledCall {
  readonly id: number;
  readonly action: string;
  readonly args: readonly unknown[];
  /** When it runs next, ms since the epoch. */
  readonly dueMs: number;
  /** Only for a call of `every`. */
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
   * 16 s, and then becomes a dead letter.
   */
  after(delayMs: number, action: Name, ...args: unknown[]): number;
  /** Like `after`, when the wall clock shows a date, or ms since the epoch. */
  at(time: Date | number, action: Name, ...args: unknown[]): number;
  /** Runs the action every `periodMs` (≥ 1), skipping missed periods. Repeating the same call adds no second one. */
  every(periodMs: number, action: Name, ...args: unknown[]): number;
  /**
   * Like `every`, at the times of a cron expression, with an optional first field for seconds. Throws InvalidOptionError
   * for an invalid expression or time zone, and if no date matches.
   */
  cron(expression: string, action: Name, options?: CronOptions): number;
  /** Cancels one call by its id, or all calls of an action, even one that has been renamed. Returns how many. */
  cancel(idOrAction: number | Name | (string & Record<never, never>)): number;
  /** The scheduled calls, earliest first. */
  list(): ScheduledCall[];
}

/**
 * What an action gets. An action is a transaction: its changes to `state`, `tables` and `schedule`, `destroy`, its one-way calls
 * and its tells all take effect when it returns, and none does if it throws. Using those after the action has ended
 * throws MESH_ACTION_ENDED.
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
  /** `kind:key` */
  readonly address: string;
  /**
   * Change it, or assign a new one, which is copied. Saved as `structuredClone` copies it, up to 16 MiB
   * (MESH_STATE_TOO_LARGE). A handle or an instance with private fields in it fails the action (MESH_UNSUPPORTED_VALUE).
   */
  state: State;
  /**
   * Assign any data to show it to reads and watches while the action runs. It is copied and frozen, is never stored, and
   * becomes undefined with the action's commit or rollback. A function in it throws MESH_UNSUPPORTED_VALUE.
   */
  // biome-ignore lint/suspicious/noExplicitAny: each action of a kind may show another type
  progress: any;
  readonly schedule: Schedule<Name>;
  readonly tables: TablesOf<Declared["tables"]>;
  readonly caller: CallOrigin;
  /** For resources such as sockets. It begins empty at each load, and is neither stored nor rolled back. */
  // biome-ignore lint/suspicious/noExplicitAny: it holds whatever `onLoad` puts there
  local: Record<string, any>;
  /**
   * Runs `run`, and stores its result before it resolves to a copy. The call is then a run: it outlives its caller, and
   * after a crash or an error a finished step returns that result without running. Rejects with the last error,
   * MESH_CANCELLED or MESH_STEP_LIMIT.
   */
  step<Result>(
    name: string,
    run: (step: StepContext) => Result,
    options?: StepOptions,
  ): Promise<Awaited<Result>>;
  /** Sends an event to the agent's subscribers after the commit. */
  emit(...event: EmitArguments<Declared["events"]>): void;
  /** The mesh's language model. Throws MESH_NO_LLM if it has none. Model calls are not rolled back. */
  readonly llm: Llm;
  /** A handle whose calls belong to this action's transaction: each is delivered once, or not at all if it throws. */
  get<Of extends Kind>(kind: Of, key: string, options: OneWayOptions): OneWayHandle<Of, void>;
  get<Of extends KindName<Registered>>(
    kind: Of,
    key: string,
    options: OneWayOptions,
  ): OneWayHandle<KindAt<Registered, Of>, void>;
  /**
   * A handle of another agent. Its calls leave at once and are not rolled back with this action. A call that would
   * deadlock rejects with MESH_ASK_CYCLE.
   */
  get<Of extends Kind>(kind: Of, key: string, options?: CallOptions): AgentHandle<Of>;
  get<Of extends KindName<Registered>>(
    kind: Of,
    key: string,
    options?: CallOptions,
  ): AgentHandle<KindAt<Registered, Of>>;
  /** As `mesh.all`, without this agent. Its calls leave at once and are not rolled back with this action. */
  all<Of extends Kind>(kind: Of, options?: AllOptions): GroupHandle<Of, "all">;
  all<Of extends KindName<Registered>>(
    kind: Of,
    options?: AllOptions,
  ): GroupHandle<KindAt<Registered, Of>, "all">;
  /**
   * A handle whose calls each go to the active agent of a kind, other than this one, that is predicted to finish first.
   * Takes the kind's definition, not its name. A call rejects with MESH_NO_CAPABLE_AGENT if there is no such agent.
   */
  delegate<Of extends Kind>(kind: Of, options?: KindDelegateOptions): GroupHandle<Of, "one">;
  /** As `mesh.delegate`: gives any other value, as a task, to the best agent of the fixed topology. */
  delegate<Value = unknown>(
    task: unknown,
    options?: DelegateOptions,
  ): Promise<DelegationResult<Value>>;
  /** Sends to an agent of the fixed topology when the action returns; durably by default if there is a `dataDir`. */
  tell<M>(target: Target<M>, message: M, options?: TellOptions): void;
  /**
   * Resolves after `delayMs`, or at once if that is negative; rejects at the call's deadline, or if its run is cancelled.
   * Other calls to this agent wait meanwhile. A run stores the sleep's end, and is unloaded during a long one.
   */
  sleep(delayMs: number): Promise<void>;
  /** Deletes the state, the tables and the schedule when the action returns. The next call creates the agent again. */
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

/** What a kind's `allow` gets. Its state cannot be changed. */
export interface RuleContext<State = unknown>
  extends Pick<
    ReadContext<State>,
    "kind" | "key" | "address" | "state" | "caller" | "clock" | "log"
  > {}

/** What a user wants of an agent. A subscription and a match of `find` have neither field. */
export interface AccessRequest {
  readonly action?: string | undefined;
  /** As the user sent them: an `input` schema has not checked them yet. */
  readonly args?: readonly unknown[] | undefined;
}

/** What `onLoad` gets. */
export interface LoadContext<State = unknown, Tables = unknown> extends ReadContext<State, Tables> {
  /**
   * Queues a call of one of the agent's own actions, also later, from a listener. A crash loses it. Returns false if it
   * was refused, or the agent has been unloaded.
   */
  send(action: string, ...args: unknown[]): boolean;
}
