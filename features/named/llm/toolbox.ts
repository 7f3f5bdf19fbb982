import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { LlmAnswer } from "../../../base/api/mesh/llm-api.ts";
import type { Kind } from "../../../base/api/named/kind.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import type { LlmEvent } from "../../../base/api/named/llm.ts";
import type {
  ActionTool,
  FunctionTool,
  ToolCallContext,
} from "../../../base/api/named/llm-tools.ts";
import { copyThrown } from "../../../base/api/secrets/error-copy.ts";
import { toolResultJson } from "../../../base/api/secrets/tool-result.ts";
import { withCollections } from "../../../base/platform/json-collections.ts";
import { inToolSpan } from "../call-spans.ts";
import type { Run } from "../runs/run.ts";
import { recordedTool } from "../runs/steps.ts";
import { ModelSchema } from "./model-schema.ts";

/** A tool call as the model wrote it. */
export type ToolCall = NonNullable<LlmAnswer["toolCalls"]>[number];
/** What goes back to the model for one call. */
export type ToolResult = Extract<LlmEvent, { type: "tool-result" }>;

interface Tool {
  readonly description: string | undefined;
  readonly schema: ModelSchema;
  run(input: { value: unknown; written: unknown }, call: ToolCallContext): unknown;
}

/** The names that OpenAI and Anthropic accept. */
const TOOL_NAME = /^[\w-]{1,64}$/;
const FUNCTION_FIELDS = ["description", "input", "parameters", "run"];
const ACTION_FIELDS = ["description", "input", "parameters", "kind", "action", "key"];
/** Maximum tool calls that are run for one answer. Further calls get an error as their result. */
const MAX_CALLS = 64;
/** Maximum characters of a tool's result. A longer result is truncated. */
const MAX_CONTENT = 50_000;

/** The tools of one request. */
export class Toolbox {
  readonly #tools = new Map<string, Tool>();

  /** Throws InvalidOptionError for an invalid tool. */
  constructor(ctx: KindContext, tools: unknown = {}) {
    if (typeof tools !== "object" || tools === null || Array.isArray(tools))
      throw new InvalidOptionError("tools", tools, "tools by name: { search: { input, run } }");
    for (const [name, tool] of Object.entries(tools)) {
      if (!TOOL_NAME.test(name))
        throw new InvalidOptionError("tools", name, "names of up to 64 letters, digits, _ and -");
      this.#tools.set(name, toolOf(ctx, `tools.${name}`, tool));
    }
  }

  /** The `tools` field of a chat request. */
  get declarations(): readonly object[] {
    return Array.from(this.#tools, ([name, { description, schema }]) => ({
      type: "function",
      function: { name, ...(description && { description }), parameters: schema.json },
    }));
  }

  /**
   * Runs the tool calls of one answer concurrently. A tool's error becomes its result. Rejects only if the action has
   * ended.
   */
  run(calls: readonly ToolCall[], signal: AbortSignal, run?: Run): Promise<ToolResult[]> {
    return Promise.all(
      calls.map((call, index) => {
        const work = (): Promise<ToolResult> => this.#resultOf(call, index, signal);
        return run ? recordedTool(run, call.name, [call.id, call.arguments], work) : work();
      }),
    );
  }

  async #resultOf(call: ToolCall, index: number, signal: AbortSignal): Promise<ToolResult> {
    const head = { type: "tool-result", id: call.id, name: call.name } as const;
    try {
      if (index >= MAX_CALLS) throw new Error(`at most ${MAX_CALLS} tool calls are run at once`);
      const name = this.#tools.has(call.name) ? call.name : undefined;
      const value = await inToolSpan(name, call.id, () => this.#call(call, signal));
      return { ...head, content: cut(textOf(value)), isError: false };
    } catch (error) {
      const copy = copyThrown(error);
      const { code, message = copy } = Object(copy);
      if (code === "MESH_ACTION_ENDED") throw error;
      return { ...head, content: cut(`Error: ${textOf(message)}`), isError: true };
    }
  }

  async #call({ id, name, arguments: text }: ToolCall, signal: AbortSignal): Promise<unknown> {
    const tool = this.#tools.get(name);
    if (tool === undefined) {
      const known = [...this.#tools.keys()].join(", ") || "none";
      throw new Error(`there is no tool ${JSON.stringify(name)}; the tools are: ${known}`);
    }
    // Some models write nothing for a call without arguments.
    const input = await tool.schema.check("arguments", text.trim() || "{}");
    if (input.problem !== undefined) throw new Error(input.problem);
    signal.throwIfAborted();
    return tool.run(input, { id, signal });
  }
}

function toolOf(ctx: KindContext, field: string, given: unknown): Tool {
  const tool = (typeof given === "function" ? { run: given } : Object(given)) as
    | FunctionTool
    | ActionTool;
  checkFields(field, tool);
  const { description, parameters } = tool;
  const schemaOf = (input: unknown): ModelSchema =>
    new ModelSchema(`${field}.input`, input, parameters, "parameters");
  if ("run" in tool && typeof tool.run === "function")
    return {
      description,
      schema: schemaOf(tool.input),
      run: ({ value }, call) => tool.run(value, call),
    };
  if (!("action" in tool))
    throw new InvalidOptionError(field, given, "{ input, run }, or the result of actionTool");
  const { kind, key, action, input } = tool;
  const own = (kind.actions as Record<string, { readonly input?: unknown }>)[action].input;
  const hasArgument = (input ?? own ?? parameters) !== undefined;
  return {
    description,
    schema: schemaOf(input ?? own),
    run({ value, written }, { signal }) {
      const chosen = typeof key === "string" ? key : key(value as never);
      type Actions = Record<string, (ctx: never, ...args: unknown[]) => unknown>;
      const agent = ctx.get(kind as Kind<unknown, Actions>, chosen, { signal });
      // If the schema is the action's own, pass the raw input: the action validates again, and a transform must not run
      // twice.
      return hasArgument ? agent[action](input === undefined ? written : value) : agent[action]();
    },
  };
}

/** Rejects unknown fields of a tool. Ignoring one is unsafe, because it may be meant to keep the tool from running. */
function checkFields(field: string, tool: object): void {
  if ("needsApproval" in tool && tool.needsApproval !== undefined) {
    const expected =
      "no such field, because ctx.llm runs tools at once; for approvals, use defineChat of mesh-30k/ai";
    throw new InvalidOptionError(`${field}.needsApproval`, tool.needsApproval, expected);
  }
  const known = "action" in tool && !("run" in tool) ? ACTION_FIELDS : FUNCTION_FIELDS;
  for (const [name, value] of Object.entries(tool))
    if (value !== undefined && !known.includes(name))
      throw new InvalidOptionError(field, name, `only the fields ${known.join(", ")}`);
}

function textOf(value: unknown): string {
  if (typeof value === "string") return value;
  return toolResultJson(value, withCollections) ?? "done";
}

function cut(text: string): string {
  if (text.length <= MAX_CONTENT) return text;
  // Endpoints reject half a surrogate pair.
  const kept = text.slice(0, MAX_CONTENT).replace(/[\ud800-\udbff]$/, "");
  return `${kept}\n[${text.length - kept.length} more characters were cut]`;
}
