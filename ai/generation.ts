/** Runs `streamText` inside a run, with its requests and tools as steps, and shows the answer as `ctx.progress`. */
import { thrownMessage } from "../api/actor/error-details.ts";
import type { KindContext } from "../api/named/kind-context.ts";
import { ModelSteps } from "./model-steps.ts";
import { awaitsApproval, closed, paused, withRemovedToolsEnded } from "./open-parts.ts";
import { withoutRefusedParts } from "./prompt.ts";
import {
  convertToModelMessages,
  gateway,
  type LanguageModel,
  type ModelMessage,
  readUIMessageStream,
  streamText,
  type UIMessage,
  type UIMessageChunk,
  wrapLanguageModel,
} from "./sdk.ts";
import { ToolSteps } from "./tool-steps.ts";

/** Requests in one answer, unless `stopWhen` is given. With the AI SDK's default of one, no tool's result gets a reply. */
const MAX_REQUESTS = 20;
const MAX_ERROR_BYTES = 4096;

/** What `streamText` takes. */
// biome-ignore lint/suspicious/noExplicitAny: the tools of each chat have their own types
type StreamOptions = Parameters<typeof streamText<any>>[0];

/** The options of the AI SDK's `streamText`. `messages` defaults to the chat's, and `stopWhen` to 20 requests. */
export type RespondOptions = Omit<StreamOptions, "prompt" | "messages"> & {
  readonly messages?: ModelMessage[] | undefined;
};

type Context = Pick<KindContext, "step" | "signal" | "progress">;

/** One attempt at an answer. */
export class Generation {
  /** Why the model has ended its last response. */
  finishReason: string | undefined;
  readonly #ctx: Context;
  readonly #requests: ModelSteps;
  readonly #tools: ToolSteps;
  readonly #abort = new AbortController();
  #message: UIMessage;
  #isComplete = false;

  /** `message` is the answer so far, which has parts only if it continues. */
  constructor(ctx: Context, message: UIMessage) {
    // By steps, not by `ctx.signal`: a replay has to reach the step that was cancelled.
    const fail = (error: unknown): void => this.#abort.abort(error);
    this.#ctx = ctx;
    this.#message = message;
    this.#requests = new ModelSteps(ctx, fail);
    this.#tools = new ToolSteps(ctx, this.#requests, fail);
  }

  /** The answer as it is to be stored, also after a failure. */
  get message(): UIMessage {
    const { started } = this.#tools;
    const message = this.#tools.withOutputs(this.#message);
    const waits = this.#isComplete && message.parts.some(awaitsApproval);
    return waits ? paused(message, started) : closed(message, started);
  }

  /** Rejects with the model's error, or with that of a step that was cancelled. */
  async run(options: RespondOptions, history: UIMessage[]): Promise<void> {
    const { signal } = this.#abort;
    const failed = new Promise<never>((_, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
    });
    try {
      // A provider or a callback may ignore the signal.
      await Promise.race([failed, this.#stream(options, history)]);
      this.#isComplete = true;
    } finally {
      this.#abort.abort();
    }
  }

  async #stream(options: RespondOptions, history: UIMessage[]): Promise<void> {
    const { signal } = this.#abort;
    const { tools = {}, abortSignal, prepareStep } = options;
    this.#message = withRemovedToolsEnded(this.#message, tools);
    const messages = history.map((each) => withRemovedToolsEnded(each, tools));
    const result = streamText({
      stopWhen: ({ steps }: { steps: unknown[] }) => steps.length >= MAX_REQUESTS,
      // The caller logs it. The AI SDK's default would print it too.
      onError() {},
      ...options,
      messages: options.messages ?? (await convertToModelMessages(messages, { tools })),
      tools: this.#tools.wrap(tools),
      abortSignal: AbortSignal.any(abortSignal ? [signal, abortSignal] : [signal]),
      // Here, so that a model which the user's own `prepareStep` picks is recorded too.
      prepareStep: async (step: Parameters<NonNullable<typeof prepareStep>>[0]) => {
        const prepared = await prepareStep?.(step);
        return { ...prepared, model: this.#recorded(prepared?.model ?? step.model) };
      },
    } as StreamOptions);
    const errors = new Map<string, unknown>();
    const onError = (error: unknown): string => {
      const text = thrownMessage(error, MAX_ERROR_BYTES);
      errors.set(text, error);
      return text;
    };
    let failure: { readonly error: unknown } | undefined;
    // It ends the stream instead of failing it, which would drop the text that is still on its way.
    const untilFailure = new TransformStream<UIMessageChunk, UIMessageChunk>({
      transform: (chunk, controller) => {
        if (chunk.type === "finish") this.finishReason = chunk.finishReason;
        if (chunk.type !== "error" && chunk.type !== "abort") return controller.enqueue(chunk);
        const aborted = new Error(`the request was aborted: ${Object(chunk).reason}`);
        failure = { error: chunk.type === "error" ? errors.get(chunk.errorText) : aborted };
        controller.terminate();
      },
    });
    const drafts = readUIMessageStream({
      message: structuredClone(this.#message),
      stream: result.toUIMessageStream({ onError, sendSources: true }).pipeThrough(untilFailure),
      onError(error) {
        failure ??= { error };
      },
    });
    for await (const draft of drafts) {
      if (signal.aborted) break;
      this.#message = draft;
      this.#ctx.progress = draft;
    }
    if (failure !== undefined) throw failure.error;
    // The AI SDK reports no error for a stream that is closed early, as by a proxy.
    if (this.finishReason === "interrupted") throw new Error("the model's response was cut off");
  }

  #recorded(model: LanguageModel): LanguageModel {
    const provider = globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway;
    return wrapLanguageModel({
      model: typeof model === "string" ? provider.languageModel(model) : model,
      middleware: [withoutRefusedParts, this.#requests.middleware],
    });
  }
}
