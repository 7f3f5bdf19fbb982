/** Runs the AI SDK's loop of requests and tools inside a run, so that a replay repeats none that has finished. */
import { checkLoopOptions } from "./loop-options.ts";
import { ModelSteps } from "./model-steps.ts";
import type { LanguageModel, ToolSet } from "./sdk.ts";
import { type DurableContext, StepRunner } from "./step-runner.ts";
import { ToolSteps } from "./tool-steps.ts";
import type { Transcript } from "./transcript.ts";

/** What `durable` reads of the options of `generateText`, `streamText` and `ToolLoopAgent`. */
export interface LoopOptions {
  readonly model: LanguageModel;
  readonly tools?: ToolSet | undefined;
  readonly abortSignal?: AbortSignal | undefined;
  readonly prepareStep?: ((step: LoopStep) => Prepared | PromiseLike<Prepared>) | undefined;
  readonly prepareCall?:
    | ((call: LoopOptions) => LoopOptions | PromiseLike<LoopOptions>)
    | undefined;
}

/** What `prepareStep` gets and returns. */
export interface LoopStep {
  readonly model: LanguageModel;
  readonly stepNumber: number;
  /** The same list for all requests of one call. */
  readonly steps: object;
}
type Prepared = { readonly model?: LanguageModel | undefined } | undefined;

/**
 * Returns the options of the AI SDK's `generateText`, `streamText` or `ToolLoopAgent`, with each model request and each
 * tool call as a step of the action. Requests wait for the limit of their endpoint and model. A tool's result is stored
 * and returned as JSON. Await the result, or read its stream to the end, before the action returns. Throws
 * InvalidOptionError without an action's `ctx` or a model.
 *
 * @example
 * async research(ctx, topic: string) {
 *   const { text } = await generateText(durable(ctx, { model, tools, prompt: topic }));
 *   return text;
 * }
 */
export function durable<Options extends { readonly model: LanguageModel }>(
  ctx: DurableContext,
  options: Options,
): Options {
  const runner = new StepRunner(ctx);
  checkLoopOptions("durable: options", options, "the AI SDK's options, with a model");
  const { prepareCall } = options as LoopOptions;
  if (prepareCall === undefined) return { ...options, ...(withSteps(runner, options) as object) };
  // An agent's `prepareCall` may replace the model and the tools.
  const prepareDurably = async (call: LoopOptions): Promise<LoopOptions> => {
    const prepared = (await prepareCall(call)) ?? call;
    return { ...prepared, ...withSteps(runner, prepared) };
  };
  return { ...options, prepareCall: prepareDurably };
}

/** The options to replace, so that requests and tools are steps. Only a chat's answer has a `transcript`. */
export function withSteps(
  runner: StepRunner,
  { tools, abortSignal, prepareStep }: LoopOptions,
  transcript?: Transcript,
): Partial<LoopOptions> {
  const requests = new ModelSteps(runner, transcript);
  /** Calls may run concurrently, so the names of their steps must differ. */
  const callNumbers = new WeakMap<object, number>();
  const labelOf = ({ steps, stepNumber }: LoopStep): string => {
    if (transcript !== undefined) return `${stepNumber + 1}`;
    if (!callNumbers.has(steps)) callNumbers.set(steps, runner.port.beginLoop());
    return `${callNumbers.get(steps)}.${stepNumber + 1}`;
  };
  return {
    ...(tools && { tools: new ToolSteps(runner, requests, transcript).wrap(tools) }),
    abortSignal: runner.signalWith(abortSignal),
    // Here, so that a model which the user's own `prepareStep` picks is recorded too.
    async prepareStep(step) {
      const label = labelOf(step);
      const prepared = await prepareStep?.(step);
      return { ...prepared, model: requests.recorded(prepared?.model ?? step.model, label) };
    },
  };
}
