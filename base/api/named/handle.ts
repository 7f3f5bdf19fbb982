import type { Priority } from "../actor/context.ts";
import type { RefusalError } from "../actor/refusal.ts";
import type { Conflict } from "../actor/result.ts";
import type { Forecast } from "../operation/prediction.ts";
import type { AllForecastOptions, AllOptions, AllResult, KindDelegateOptions } from "./all.ts";
import type { Kind } from "./kind.ts";
import type { FieldsOf, FindOptions, Match, Where } from "./queries.ts";
import type { SignalMethods } from "./signals.ts";
import type { SchemaInput } from "./standard-schema.ts";

/**
 * Options of `get`; they apply to every call through the handle.
 *
 * @example
 * await mesh.get("counter", "orders", { idempotencyKey: "order-17", timeoutMs: 5000 }).add(1);
 */
export interface CallOptions {
  /**
   * The call rejects with MESH_TIMEOUT after this time, ms; its action may still have run. Default 30,000, or at least
   * 600,000 in a mesh with `llm`. For a stream it applies to each value.
   *
   * For a call that an action awaits, the default covers only the wait for the called action to begin. An explicit
   * timeout also cancels that action (docs/workflows.md).
   */
  readonly timeoutMs?: number;
  /** Rejects the call with the signal's reason. A waiting call is dropped; a running action's `ctx.signal` aborts, and a run is cancelled. */
  readonly signal?: AbortSignal;
  /** The call's priority, from 0 (background) to 3 (critical). Default 1. */
  readonly priority?: Priority;
  /**
   * A stream that is not read for this long is cancelled, ms, up to an hour. Default 60,000; in a mesh with `llm`, the
   * same default as for `timeoutMs`.
   */
  readonly streamIdleMs?: number;
  /**
   * Makes a call safe to repeat: text of up to 512 bytes. For at least 24 hours, another call of the same agent and
   * action with the same key returns the first result, and runs nothing. If its arguments differ, it rejects with
   * MESH_KEY_REUSED.
   *
   * If the first call threw, the action runs again, and skips the steps that are final in its history
   * (docs/workflows.md).
   */
  readonly idempotencyKey?: string;
  /** With false, a call of an agent that does not exist rejects with MESH_NOT_FOUND. Default true. */
  readonly create?: boolean;
  /**
   * Server only: calls as this user. The user becomes `ctx.caller.user`, must pass the kind's `allow`, and has separate
   * idempotency keys. If the field is present but undefined, `allow` is asked about an anonymous user. With an
   * `idempotencyKey`, the user must be a string, a number, or an object with an `id` or `sub`.
   */
  readonly user?: unknown;
  readonly oneWay?: false;
}

/**
 * Options of `get` for calls that do not wait for their action. If the action throws, the call becomes a dead letter.
 */
export interface OneWayOptions {
  readonly oneWay: true;
  /** With false, a call of an agent that does not exist is a dead letter. Default true. */
  readonly create?: boolean;
  /** A repeated call with the same key runs nothing; see {@link CallOptions.idempotencyKey}. */
  readonly idempotencyKey?: string;
  /** Calls as this user; see {@link CallOptions.user}. A call that `allow` refuses is dropped. */
  readonly user?: unknown;
  /**
   * If it aborts before the call is accepted, the call rejects with the signal's reason and its action does not run.
   */
  readonly signal?: AbortSignal;
  /** The call's priority, from 0 (background) to 3 (critical). Default 1. */
  readonly priority?: Priority;
}

/** The arguments that a caller passes to an action. */
export type ArgumentsOf<Action> = Action extends (ctx: never, ...args: infer Args) => unknown
  ? Args
  : Action extends { readonly input: infer Schema }
    ? undefined extends SchemaInput<Schema>
      ? [input?: SchemaInput<Schema>]
      : [input: SchemaInput<Schema>]
    : Action extends
          | { prepare(ctx: never, ...args: infer Args): unknown }
          | { read(ctx: never, ...args: infer Args): unknown }
          | { run(ctx: never, ...args: infer Args): unknown }
      ? Args
      : never;

/** The value that a call of an action resolves to. A conflict or a refusal is none, because the call rejects. */
export type ResultOf<Action> = Exclude<ReturnOf<Action>, Conflict | RefusalError>;

type ReturnOf<Action> = Action extends (...args: never[]) => infer Result
  ? Awaited<Result>
  : Action extends { run(...args: never[]): infer Result }
    ? Awaited<Result>
    : Action extends
          | { act(...args: never[]): infer Result }
          | { read(...args: never[]): infer Result }
      ? Awaited<Result>
      : never;

type AnyGenerator<Value = unknown, Last = unknown> =
  AsyncGenerator<Value, Last, never> | Generator<Value, Last, never>;

/**
 * What a call returns for an action's result: a stream for a generator, else a promise. An untyped result can be used
 * as either.
 */
export type Returned<Result> = 0 extends 1 & Result
  ? Promise<Result> & AsyncIterable<Result>
  : [Result] extends [never]
    ? Promise<never>
    : [Result] extends [AnyGenerator<infer Value, infer Last>]
      ? AsyncGenerator<Value, Last, void>
      : Promise<Result>;

/**
 * A handle whose calls go to a group of agents. Generator actions are not supported. `Form` selects the result's type.
 */
export type GroupHandle<Of extends Kind, Form extends "all" | "forecast" | "one"> = GroupMethods<
  Of,
  Form
> &
  (Form extends "all" ? SignalMethods<Of, Promise<AllResult<undefined>>> : unknown);

type GroupMethods<Of extends Kind, Form extends "all" | "forecast" | "one"> = {
  readonly [Name in keyof Of["actions"]]: Returned<ResultOf<Of["actions"][Name]>> extends Promise<
    infer Value
  >
    ? (
        ...args: ArgumentsOf<Of["actions"][Name]>
      ) => Promise<{ all: AllResult<Value>; forecast: Forecast; one: Value }[Form]>
    : never;
};

/**
 * A named agent as its caller sees it: one method for each action and signal of its kind. A signal's method resolves
 * once the signal is stored in a run, and rejects with MESH_RUN_NOT_FOUND if there is none.
 */
export type AgentHandle<Of extends Kind> = ActionMethods<Of> & SignalMethods<Of, Promise<void>>;

type ActionMethods<Of extends Kind> = {
  readonly [Name in keyof Of["actions"]]: (
    ...args: ArgumentsOf<Of["actions"][Name]>
  ) => Returned<ResultOf<Of["actions"][Name]>>;
};

/** A handle whose methods return `Sent` instead of the action's result. */
export type OneWayHandle<Of extends Kind, Sent> = OneWayMethods<Of, Sent> & SignalMethods<Of, Sent>;

type OneWayMethods<Of extends Kind, Sent> = {
  readonly [Name in keyof Of["actions"]]: (...args: ArgumentsOf<Of["actions"][Name]>) => Sent;
};

/** The names of the kinds among a module's exports. */
export type KindName<Kinds> = {
  [Name in keyof Kinds & string]: Kinds[Name] extends Kind ? Name : never;
}[keyof Kinds & string];

/** The kind that a module exports under a name. */
export type KindAt<Kinds, Name extends keyof Kinds> = Extract<Kinds[Name], Kind>;

/** Any kind with any actions: the types of a mesh whose kinds the compiler was not given. */
export type UntypedKinds = Record<
  string,
  // biome-ignore lint/suspicious/noExplicitAny: callers without types must be able to use results
  Kind<unknown, Record<string, (ctx: never, ...args: unknown[]) => any>>
>;

/** Access to named agents from outside the mesh. `Kinds` is the type of the kinds' module. */
export interface NamedAccess<Kinds = UntypedKinds> {
  /**
   * A handle whose calls resolve once they are accepted: with a `dataDir`, once they are on disk.
   *
   * @example
   * await mesh.get("counter", "visits", { oneWay: true }).add(1);
   */
  get<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options: OneWayOptions,
  ): OneWayHandle<KindAt<Kinds, Name>, Promise<void>>;
  /**
   * A handle of the agent `kind:key`, which its first call creates. A call rejects with what the action threw. Throws
   * MESH_UNKNOWN_KIND, and InvalidOptionError unless `key` is Unicode text of at most 512 bytes.
   *
   * @example
   * const count = await mesh.get("counter", "visits").add(1);
   */
  get<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options?: CallOptions,
  ): AgentHandle<KindAt<Kinds, Name>>;
  /**
   * Finds the active and stored agents whose index fields match. The result reflects every call that has been answered.
   * Iterating over it rejects with MESH_NO_INDEX, MESH_INDEX_INCOMPLETE, MESH_SECTOR_SILENT, MESH_STORE or
   * InvalidOptionError.
   *
   * @example
   * for await (const { key } of mesh.find("order", { owner: "ada", cents: { gte: 1000 } })) console.log(key);
   */
  find<Name extends KindName<Kinds>>(
    kind: Name,
    where?: Where<FieldsOf<Kinds[Name]>>,
    options?: FindOptions<FieldsOf<Kinds[Name]>>,
  ): AsyncGenerator<Match<FieldsOf<Kinds[Name]>>, void, void>;
  /**
   * A handle whose calls predict their outcome and run no action. They reject with MESH_NOBODY if no agent is selected.
   *
   * @example
   * const forecast = await mesh.all("lamp", { at: "in 1s", forecast: true }).flash("green");
   */
  all<Name extends KindName<Kinds>>(
    kind: Name,
    options: AllForecastOptions<FieldsOf<Kinds[Name]>>,
  ): GroupHandle<KindAt<Kinds, Name>, "forecast">;
  /**
   * A handle whose calls run the action at every active agent of the kind, at the time `at`. An agent's error is part
   * of the result. A call rejects with MESH_NOBODY_IN_TIME if no agent can be ready by then.
   *
   * @example
   * const { ready, failed } = await mesh.all("lamp", { at: "in 1s" }).flash("green");
   */
  all<Name extends KindName<Kinds>>(
    kind: Name,
    options?: AllOptions<FieldsOf<Kinds[Name]>>,
  ): GroupHandle<KindAt<Kinds, Name>, "all">;
  /**
   * A handle whose calls are tasks: each waits in a queue, and runs at one active agent of the kind that is free. A call
   * rejects with what the action threw, MESH_NO_CAPABLE_AGENT if no agent is up, MESH_TIMEOUT or MESH_TASKS_FULL.
   * A task for services that are all down waits until its timeout.
   *
   * @example
   * const report = await mesh.any("worker", { idempotent: true }).research({ topic: "tides" });
   */
  any<Name extends KindName<Kinds>>(
    kind: Name,
    options?: KindDelegateOptions,
  ): GroupHandle<KindAt<Kinds, Name>, "one">;
}
