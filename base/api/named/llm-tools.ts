/** The tools that an action can offer to a language model. */
import { InvalidOptionError } from "../actor/errors.ts";
import type { ArgumentsOf } from "./handle.ts";
import { isGenerator, isKind, type Kind } from "./kind.ts";
import type { SchemaOutput, StandardSchema } from "./standard-schema.ts";

/** What a tool is told about one of its calls. */
export interface ToolCallContext {
  /** The model's id for the call. It may repeat, so it is no idempotency key: use the `id` of a step inside the tool. */
  readonly id: string;
  /** Aborts when the model request is cancelled. Pass it on to `fetch` and `ctx.get`. */
  readonly signal: AbortSignal;
}

/** What the model is told about a tool. */
export interface ToolDescription {
  /** What the tool does and when to use it. */
  readonly description?: string;
  /**
   * The JSON Schema of the arguments. Default: derived from the `input` schema, or else no arguments. Set it if your
   * schema library lacks Standard JSON Schema. Without `input`, the arguments are not checked.
   */
  readonly parameters?: Readonly<Record<string, unknown>>;
}

/** The arguments that a tool with this `input` gets. */
export type ToolInput<Schema> =
  Schema extends StandardSchema<unknown, unknown> ? SchemaOutput<Schema> : unknown;

/** A function that the model may call. Its result, or the message of its error, goes back to the model. */
export interface FunctionTool<Schema = unknown> extends ToolDescription {
  /** A Standard Schema for the arguments. Invalid ones go back to the model, and `run` is not called. */
  readonly input?: Schema;
  run(input: ToolInput<Schema>, call: ToolCallContext): unknown;
}

/** An action of another agent that the model may call. Made by {@link actionTool}. */
export interface ActionTool extends ToolDescription {
  readonly kind: Kind;
  readonly action: string;
  readonly key: string | ((input: never) => string);
  /** A schema for the model's arguments that replaces the action's own. */
  readonly input?: unknown;
}

/** The options of {@link actionTool}. `Input` is the type of the validated arguments. */
export interface ActionToolOptions<Input> extends ToolDescription {
  /** The key of the agent to call, or a function that chooses it from the arguments. */
  readonly key: string | ((input: Input) => string);
}

/** The type of an action's argument as its `input` schema produces it; unknown if it has no schema. */
export type ActionInput<Action> = Action extends { readonly input: infer Schema }
  ? SchemaOutput<Schema>
  : unknown;

/**
 * Gives a tool's `run` the type of its `input`. A tool that is written inside a request needs no such call.
 *
 * @example
 * const weather = defineTool({ input: z.object({ city: z.string() }), run: ({ city }) => forecasts[city] });
 */
export function defineTool<Schema>(tool: FunctionTool<Schema>): FunctionTool<Schema> {
  return tool;
}

/**
 * Offers an action of another agent as a tool. The model's arguments are the action's one argument, described and
 * checked by the action's `input` schema. Throws InvalidOptionError for an unknown action or a generator.
 *
 * @example
 * const research = actionTool(worker, "research", { description: "Researches a topic", key: ({ topic }) => topic });
 */
export function actionTool<Of extends Kind, Name extends keyof Of["actions"] & string, Input>(
  kind: Of,
  action: Name,
  options: ActionToolOptions<NoInfer<Input>> & {
    /** A schema for the model's arguments, for an action that has none of its own. */
    readonly input: StandardSchema<unknown, Input> &
      StandardSchema<unknown, ArgumentsOf<Of["actions"][Name]>[0]>;
  },
): ActionTool;
export function actionTool<Of extends Kind, Name extends keyof Of["actions"] & string>(
  kind: Of,
  action: Name,
  options: ActionToolOptions<ActionInput<Of["actions"][Name]>> & { readonly input?: undefined },
): ActionTool;
export function actionTool(
  kind: Kind,
  action: string,
  options: ActionToolOptions<never>,
): ActionTool {
  if (!isKind(kind))
    throw new InvalidOptionError("actionTool: kind", kind, "the result of defineKind");
  const actions = kind.actions as Readonly<Record<string, { readonly run?: unknown }>>;
  const usable = Object.keys(actions).filter(
    (name) => !isGenerator(actions[name].run ?? actions[name]),
  );
  if (!usable.includes(action))
    throw new InvalidOptionError(
      "actionTool: action",
      action,
      `one that is no generator (${usable.join(", ")})`,
    );
  const key = options?.key;
  if (typeof key !== "string" && typeof key !== "function")
    throw new InvalidOptionError("actionTool: key", key, "a key, or a function that returns one");
  return { ...options, kind, action };
}
