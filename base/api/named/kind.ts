import { InvalidOptionError } from "../actor/errors.ts";
import { knownOptions } from "../actor/known-options.ts";
import type { CheckedFunction, PlainAction } from "./action-types.ts";
import type {
  AccessRequest,
  Declarations,
  KindContext,
  LoadContext,
  ReadContext,
  RuleContext,
} from "./kind-context.ts";
import type { IndexFields } from "./queries.ts";
import type { SchemaOutput } from "./standard-schema.ts";

/** Identifies a kind even when its module has imported another copy of this package. */
const BRAND = Symbol.for("mesh-30k.kind");
const HOOKS = ["allow", "index", "onLoad", "onUnload", "onSubscribe", "onUnsubscribe"] as const;
/** A valid name of a table or an event. Names that begin with `#` are reserved for the runtime. */
const DECLARED_NAME = /^(?!#|__proto__$)\P{C}{1,64}$/u;
const FIELDS: readonly string[] = [
  "state",
  "actions",
  "idleMs",
  "deadlineMs",
  "version",
  "migrate",
  "tables",
  "events",
  "signals",
  ...HOOKS,
];
/** A handle with a `then` method would be awaited as a promise. */
const RESERVED_ACTIONS: readonly string[] = ["then", "constructor", "__proto__"];
const MAX_VERSION = 2 ** 32 - 1;

/** A kind of named agent, made by {@link defineKind}. Its name is the name under which its module exports it. */
export interface Kind<
  State = unknown,
  Actions = unknown,
  Tables = unknown,
  Events = unknown,
  Fields = unknown,
  Signals = unknown,
> {
  /** Creates the state of a new agent. `defineKind` defaults it to an empty object. */
  readonly state: (key: string) => State;
  readonly actions: Actions;
  /**
   * Decides whether a user may make a request, from the state that the requested action would see. Any result but
   * `true` refuses the request with MESH_FORBIDDEN. It is called again for each subscribed user when the state changes.
   * It is not called for calls without a user.
   *
   * @example
   * allow: (ctx, { action }) => action === "status" || ctx.caller.user?.id === ctx.state.owner
   */
  allow?(ctx: NoInfer<RuleContext<State>>, request: AccessRequest): boolean;
  /** The ordered maps that each agent has, by name; each made by `table()`. */
  readonly tables?: Tables;
  /**
   * Returns the fields by which `find` and `where` select agents. It must depend only on the state. If it throws, the
   * action that changed the state fails.
   *
   * @example
   * index: (state) => ({ owner: state.owner, cents: state.cents })
   */
  index?(state: NoInfer<State>): Fields;
  /**
   * Runs before the first action after each load, to fill `ctx.local`. If it throws or takes over 30 s, the call that
   * loaded the agent fails.
   *
   * @example
   * onLoad: (ctx) => (ctx.local.cache = new Map())
   */
  onLoad?(ctx: NoInfer<LoadContext<State, Tables>>): unknown;
  /** Runs when the agent is unloaded, restarted or moved, or the mesh stops; not after a crash. */
  onUnload?(ctx: NoInfer<ReadContext<State, Tables>>): unknown;
  /** The events that its actions emit, by name; each made by `event()`. */
  readonly events?: Events;
  /**
   * The values that its runs can wait for with `ctx.receive`, by name; each a Standard Schema, or made by `signal()`. A
   * handle has a method for each, so none may have an action's name.
   */
  readonly signals?: Signals;
  /**
   * A transaction that runs for each new subscriber. If it throws, the subscription is refused.
   *
   * @example
   * onSubscribe: (ctx) => ctx.emit("changed", ctx.state.status, { to: ctx.caller.subscription })
   */
  onSubscribe?(ctx: NoInfer<KindContext<State, string, Declarations<Tables, Events>>>): unknown;
  /** A transaction that runs once for each `onSubscribe`, when that subscription has ended. */
  onUnsubscribe?(ctx: NoInfer<KindContext<State, string, Declarations<Tables, Events>>>): unknown;
  /** An agent without calls for this long is saved and unloaded, ms. Default 60,000; Infinity for never. */
  readonly idleMs?: number;
  /**
   * The longest that a one-way or scheduled action may run, ms; Infinity for no limit. At the deadline the action's
   * signal aborts and an incident is recorded, and 2 s later the action is rolled back. A direct call gets at least its
   * `timeoutMs`.
   *
   * The default is 300,000, counted from the end of the action's last step, `ctx.sleep`, call or model request.
   * For a workflow, a deadline that is set here is stored with the run, and cancels it with MESH_DEADLINE.
   */
  readonly deadlineMs?: number;
  /** The version of the state's layout, from 1. Default 1. */
  readonly version?: number;
  /**
   * Converts a state that was stored under the earlier version `from`. If it throws, the stored state is kept and the
   * agent's calls fail with MESH_STATE_UNREADABLE.
   *
   * @example
   * version: 2,
   * migrate: ({ euros, ...rest }) => ({ ...rest, cents: Math.round(euros * 100) })
   */
  // biome-ignore lint/suspicious/noExplicitAny: the types of earlier versions no longer exist
  readonly migrate?: (old: any, from: number) => NoInfer<State>;
}

/** What {@link defineKind} takes: a {@link Kind} whose `state` is optional. */
export interface KindDefinition<State, Actions, Tables, Events, Fields, Signals>
  extends Omit<Kind<State, Actions, Tables, Events, Fields, Signals>, "state"> {
  /** Creates the state of a new agent. A workflow that only changes other agents needs none. */
  readonly state?: (key: string) => State;
}

/** An action: a function of the context and the caller's arguments. `Name` is the union of the kind's actions. */
export type Action<State, Name = string> = (
  ctx: KindContext<State, Name>,
  ...args: never[]
) => unknown;

/**
 * An action with one argument, which is validated first. An invalid one fails with MESH_INVALID_INPUT.
 *
 * @example
 * actions: {
 *   add: { input: z.number().int().positive(), run: (ctx, cents) => (ctx.state.cents += cents) },
 * }
 */
export interface ValidatedAction<State, Name, Schema> {
  /** A Standard Schema, such as one of Zod or Valibot. */
  readonly input: Schema;
  run(ctx: KindContext<State, Name>, input: SchemaOutput<Schema>): unknown;
}

/**
 * An action in two parts, for `all`: `prepare` does the slow work before T, and `act` gets its result at T. `prepare`
 * may read and await, but fails with MESH_READ_ONLY if it changes anything. A direct call runs one after the other.
 */
export interface PreparedAction<State, Name> {
  prepare(ctx: KindContext<State, Name>, ...args: never[]): unknown;
  /**
   * Runs at T with the result of `prepare`. Give `prepared` a type annotation, which is checked against that result.
   */
  act(ctx: KindContext<State, Name>, prepared: never): unknown;
}

/** Requires that each `act` accepts what its `prepare` returns. */
export type MatchingPhases<Actions> = {
  [Name in keyof Actions]: Actions[Name] extends { prepare(...args: never[]): infer Prepared }
    ? { act: (ctx: never, prepared: Awaited<Prepared>) => unknown }
    : unknown;
};

/** Gives each action the types of its `ctx` and input. `Schemas` is inferred: by action, its `input`. */
export type ActionsOf<State, Schemas, Name, Actions, Declared extends Declarations> = {
  [Each in keyof Schemas]:
    | CheckedFunction<State, Name, Actions, Declared>
    | {
        readonly input?: Schemas[Each];
        /**
         * With true, a call of this action cancels the agent's open or retrying run, provided that the call passes
         * `input` and `allow`. The action itself then runs in its turn, like any other.
         */
        readonly interrupts?: boolean;
        run: CheckedFunction<
          State,
          Name,
          Actions,
          Declared,
          unknown extends Schemas[Each] ? never[] : [input: SchemaOutput<Schemas[Each]>]
        >;
      }
    | {
        readonly input?: Schemas[Each];
        read(
          ctx: ReadContext<State, Declared["tables"]>,
          ...args: unknown extends Schemas[Each] ? never[] : [input: SchemaOutput<Schemas[Each]>]
        ): unknown;
      }
    | Record<"prepare" | "act", CheckedFunction<State, Name, Actions, Declared>>;
};

/**
 * Declares a kind of named agent. Export it from the module that `createMesh({ kinds })` names. Throws
 * InvalidOptionError for an invalid definition.
 *
 * @example
 * export const counter = defineKind({
 *   state: () => ({ count: 0 }),
 *   actions: { add: (ctx, amount: number) => (ctx.state.count += amount) },
 * });
 */
export function defineKind<
  State,
  Schemas,
  Actions,
  Name extends PropertyKey = keyof Actions,
  Scheduled = unknown,
  Tables = unknown,
  Events = unknown,
  Fields extends IndexFields = IndexFields,
  Signals = unknown,
>(
  // `Scheduled` is `Actions` again. An action whose result comes from `ctx.schedule` fixes it too early, as unknown.
  definition: { readonly actions: Scheduled } & KindDefinition<
    State,
    Actions &
      Record<Name, unknown> &
      // With `keyof Schemas`, the first `ctx` fixes `Schemas`. Fixing it later would fix `Scheduled` too.
      ActionsOf<
        State,
        Schemas,
        NoInfer<Name> | keyof Schemas,
        Scheduled,
        Declarations<NoInfer<Tables>, NoInfer<Events>, NoInfer<Signals>>
      > &
      NoInfer<MatchingPhases<Actions>>,
    Tables,
    Events,
    Fields,
    Signals
  >,
): Kind<
  State,
  { [Each in keyof Actions]: PlainAction<Actions[Each]> },
  Tables,
  Events,
  Fields,
  Signals
>;
export function defineKind(definition: Partial<Kind>): Kind {
  if (typeof definition !== "object" || definition === null)
    throw invalid("definition", definition, "an object with `actions`");
  const {
    state = () => ({}),
    actions,
    idleMs = 0,
    deadlineMs = 1,
    version = 1,
    migrate,
  } = definition;
  knownOptions("defineKind", definition, FIELDS);
  if (typeof state !== "function")
    throw invalid("state", state, "a function that returns a new state, such as () => ({})");
  if (typeof idleMs !== "number" || !(idleMs >= 0))
    throw invalid("idleMs", idleMs, "ms from 0 up, or Infinity");
  if (typeof deadlineMs !== "number" || !(deadlineMs >= 1))
    throw invalid("deadlineMs", deadlineMs, "ms from 1 up, or Infinity");
  if (!Number.isInteger(version) || version < 1 || version > MAX_VERSION)
    throw invalid("version", version, "a whole number from 1 up");
  if (migrate !== undefined && typeof migrate !== "function")
    throw invalid("migrate", migrate, "a function (old, from) => state");
  if (typeof actions !== "object" || actions === null)
    throw invalid("actions", actions, "an object of functions");
  for (const [name, action] of Object.entries(actions)) checkAction(name, action);
  checkDeclared("tables", definition.tables, "isTable", "table()");
  checkDeclared("events", definition.events, "isEvent", "event()");
  checkSignals(definition.signals, actions);
  for (const hook of HOOKS) {
    const value = definition[hook];
    if (value !== undefined && (typeof value !== "function" || isGenerator(value)))
      throw invalid(hook, value, "a function that is no generator");
  }
  if (Object.prototype.toString.call(definition.allow) === "[object AsyncFunction]")
    throw invalid(
      "allow",
      definition.allow,
      "a function that is not async; await in the allow of attachMesh",
    );
  return Object.defineProperty({ ...definition, state, actions }, BRAND, { value: true });
}

/** Whether a value was made by {@link defineKind}. */
export function isKind(value: unknown): value is Kind {
  return typeof value === "object" && value !== null && BRAND in value;
}

/** Whether an action's function is a generator, synchronous or not. */
export function isGenerator(run: unknown): boolean {
  return Object.prototype.toString.call(run).includes("Generator");
}

function checkDeclared(field: string, declared: unknown, mark: string, maker: string): void {
  if (declared === undefined) return;
  if (typeof declared !== "object" || declared === null || Array.isArray(declared))
    throw invalid(field, declared, `an object, such as { lines: ${maker} }`);
  for (const [name, value] of Object.entries(declared)) {
    if (!DECLARED_NAME.test(name))
      throw invalid(
        field,
        name,
        "a name of 1 to 64 printable characters that does not begin with #",
      );
    if (value?.[mark] !== true) throw invalid(`${field}.${name}`, value, `the result of ${maker}`);
  }
}

function checkSignals(signals: unknown, actions: object): void {
  if (signals === undefined) return;
  if (typeof signals !== "object" || signals === null || Array.isArray(signals))
    throw invalid("signals", signals, "an object, such as { paid: signal() }");
  for (const [name, type] of Object.entries(signals)) {
    if (!DECLARED_NAME.test(name) || RESERVED_ACTIONS.includes(name)) {
      const expected = `a name of 1 to 64 printable characters that does not begin with #, other than ${RESERVED_ACTIONS.join(", ")}`;
      throw invalid("signals", name, expected);
    }
    if (Object.hasOwn(actions, name)) throw invalid("signals", name, "a name that no action has");
    if (type?.isSignal !== true && typeof type?.["~standard"]?.validate !== "function")
      throw invalid(`signals.${name}`, type, "a Standard Schema, or the result of signal()");
  }
}

function checkAction(name: string, action: unknown): void {
  if (RESERVED_ACTIONS.includes(name))
    throw invalid("actions", name, `a name other than ${RESERVED_ACTIONS.join(", ")}`);
  if (typeof action === "function") return;
  const { input, run, prepare, act, read, interrupts } = Object(action);
  if (interrupts !== undefined && (typeof interrupts !== "boolean" || !run || isGenerator(run)))
    throw invalid(
      `actions.${name}.interrupts`,
      interrupts,
      "true or false, next to a run that is no generator",
    );
  if (read !== undefined) {
    if (typeof read !== "function" || isGenerator(read) || (run ?? prepare ?? act) !== undefined)
      throw invalid(
        `actions.${name}`,
        action,
        "{ read } or { input, read }, where read is no generator",
      );
    if (input === undefined) return;
  } else if (run === undefined && (prepare ?? act) !== undefined) {
    for (const [part, value] of Object.entries({ prepare, act }))
      if (typeof value !== "function" || isGenerator(value))
        throw invalid(`actions.${name}.${part}`, value, "a function that is no generator");
    if (input === undefined) return;
  } else if (typeof run !== "function" || (prepare ?? act) !== undefined)
    throw invalid(`actions.${name}`, action, "a function, { input, run } or { prepare, act }");
  if (input === undefined && interrupts !== undefined) return;
  if (typeof input?.["~standard"]?.validate !== "function")
    throw invalid(`actions.${name}.input`, input, "a Standard Schema, such as z.string()");
}

function invalid(field: string, value: unknown, expected: string): InvalidOptionError {
  return new InvalidOptionError(`defineKind: ${field}`, value, expected);
}
