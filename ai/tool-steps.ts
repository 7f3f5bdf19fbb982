/** Makes each call of a tool a step, so that a finished one does not run again after a crash. */
import { isGenerator } from "../api/named/kind.ts";
import type { KindContext } from "../api/named/kind-context.ts";
import type { StepContext } from "../api/named/steps.ts";
import type { ModelSteps } from "./model-steps.ts";
import { isToolUIPart, type ToolSet, type UIMessage } from "./sdk.ts";

/** Characters of a tool's name and its call's id in the name of its step. */
const MAX_NAME_LENGTH = 500;

interface CallOptions {
  readonly toolCallId: string;
  readonly abortSignal?: AbortSignal | undefined;
}
type Execute = (input: unknown, options: CallOptions) => unknown;

/** The tool calls of one answer. */
export class ToolSteps {
  /** The ids of the calls that have begun. */
  readonly started: Set<string> = new Set();
  readonly #ctx: Pick<KindContext, "step" | "signal">;
  readonly #requests: ModelSteps;
  readonly #onInterrupted: (error: unknown) => void;
  /** By the ids of the calls, which some providers repeat in the next request. */
  readonly #outputs = new Map<string, { readonly request: number; readonly output: unknown }>();

  /** `onInterrupted` is called if a step is cancelled, or meets the deadline. */
  constructor(
    ctx: Pick<KindContext, "step" | "signal">,
    requests: ModelSteps,
    onInterrupted: (error: unknown) => void,
  ) {
    this.#ctx = ctx;
    this.#requests = requests;
    this.#onInterrupted = onInterrupted;
  }

  /** The same tools, with each `execute` in a step. */
  wrap(tools: ToolSet): ToolSet {
    const entries = Object.entries(tools).map(([name, tool]) => {
      if (tool.execute === undefined) return [name, tool];
      const own = tool.execute.bind(tool) as Execute;
      const execute: Execute = isGenerator(tool.execute)
        ? (input, options) => this.#stream(name, own, input, options)
        : (input, options) => this.#call(name, own, input, options);
      return [name, { ...tool, execute }];
    });
    return Object.fromEntries(entries);
  }

  /** Adds the results that were still on their way through the AI SDK when the answer was cut off. */
  withOutputs(message: UIMessage): UIMessage {
    const parts = message.parts.map((part) => {
      if (!isToolUIPart(part) || part.state === "output-error") return part;
      if (part.state === "output-available" && part.preliminary !== true) return part;
      const known = this.#outputs.get(part.toolCallId);
      if (known?.request !== this.#requests.count) return part;
      return { ...part, state: "output-available", output: known.output, preliminary: undefined };
    });
    return { ...message, parts } as UIMessage;
  }

  async #call(
    name: string,
    execute: Execute,
    input: unknown,
    options: CallOptions,
    onPreliminary?: (output: unknown) => void,
  ): Promise<unknown> {
    const { toolCallId, abortSignal } = options;
    const request = this.#requests.count;
    const run = async ({ signal }: StepContext): Promise<unknown> => {
      this.started.add(toolCallId);
      const either = AbortSignal.any(abortSignal ? [signal, abortSignal] : [signal]);
      let output = await execute(input, { ...options, abortSignal: either });
      if (Symbol.asyncIterator in Object(output)) {
        const outputs = output as AsyncIterable<unknown>;
        output = undefined;
        for await (output of outputs) onPreliminary?.(asJson(output));
      }
      return asJson(output);
    };
    await this.#requests.stored;
    // Only an approved call comes before the first request. A stop must not leave it open whether that has paid.
    const cancellable = request > 0;
    try {
      const step = `tool ${name} ${toolCallId}`.slice(0, MAX_NAME_LENGTH);
      const output = await this.#ctx.step(step, run, { cancellable });
      this.#outputs.set(toolCallId, { request, output });
      return output;
    } catch (error) {
      if (this.#ctx.signal.aborted) this.#onInterrupted(error);
      throw error;
    }
  }

  /** For a tool that yields preliminary results. A replay has only the last. */
  #stream(name: string, execute: Execute, input: unknown, options: CallOptions): unknown {
    return new ReadableStream({
      start: (controller) => {
        const show = (output: unknown): void => controller.enqueue(output);
        const finish = (output: unknown): void => {
          show(output);
          controller.close();
        };
        this.#call(name, execute, input, options, show)
          .then(finish)
          .catch((error) => controller.error(error));
      },
    });
  }
}

/** What a model and a browser get of a result. */
function asJson(output: unknown): unknown {
  return JSON.parse(JSON.stringify(output) ?? "null");
}
