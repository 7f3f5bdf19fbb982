/** Runs `streamText` inside a run, with its requests and tools as steps, and shows the answer as `ctx.progress`. */
import type { KindContext } from "../../base/api/named/kind-context.ts";
import { Drafts } from "./drafts.ts";
import { type LoopOptions, withSteps } from "./durable.ts";
import { errorTextOf } from "./error-text.ts";
import { beforeUnfinishedRequest, completed } from "./final-message.ts";
import { awaitsOutput, closed, pausedOrClosed, withRemovedToolsEnded } from "./open-parts.ts";
import {
  convertToModelMessages,
  getToolName,
  isToolUIPart,
  type ModelMessage,
  streamText,
  type UIMessage,
  type UIMessageChunk,
} from "./sdk.ts";
import { StepRunner } from "./step-runner.ts";
import { Transcript } from "./transcript.ts";

/** Requests in one answer, unless `stopWhen` is given. With the AI SDK's default of one, no tool's result gets a reply. */
const MAX_REQUESTS = 20;

/** What `streamText` takes. */
// biome-ignore lint/suspicious/noExplicitAny: the tools of each chat have their own types
type StreamOptions = Parameters<typeof streamText<any>>[0];

/** The options of the AI SDK's `streamText`. `messages` defaults to the chat's, and `stopWhen` to 20 requests. */
export type RespondOptions = Omit<StreamOptions, "prompt" | "messages"> & {
  readonly messages?: ModelMessage[] | undefined;
};

type Context = Pick<KindContext, "step" | "signal" | "progress" | "log">;

/** One attempt at an answer. */
export class Generation {
  /** Why the model has ended its last response. */
  finishReason: string | undefined;
  readonly transcript: Transcript = new Transcript();
  readonly #runner: StepRunner;
  readonly #drafts: Drafts;
  readonly #begun: UIMessage;
  #isComplete = false;

  /** `begun` is the answer so far, which has parts only if it continues. */
  constructor(ctx: Context, begun: UIMessage) {
    this.#runner = new StepRunner(ctx, { endsBetweenSteps: true });
    this.#drafts = new Drafts(ctx, begun);
    this.#begun = begun;
  }

  /** The answer as it is to be stored, also after a failure. */
  async message(clientTools: ReadonlySet<string>): Promise<UIMessage> {
    const draft = this.#drafts.latest;
    if (this.#isComplete) return pausedOrClosed(draft, clientTools);
    return closed(await completed(this.#begun, draft, this.transcript));
  }

  /** The names of the tools whose calls have no result yet. */
  get unansweredTools(): string[] {
    return this.#drafts.latest.parts.filter(isToolUIPart).filter(awaitsOutput).map(getToolName);
  }

  /**
   * Removes the output of the request that has failed with `error`, if another attempt may succeed. The AI SDK retries
   * only errors that precede the output, but an overloaded llama.cpp sends its 500 in the middle of a response.
   */
  rewindForRetry(error: unknown): boolean {
    const { isRetryable, statusCode } = Object(error);
    if (isRetryable !== true || !(statusCode >= 400)) return false;
    const earlier = beforeUnfinishedRequest(this.#begun, this.#drafts.latest, this.transcript);
    if (earlier !== undefined) this.#drafts.latest = earlier;
    return earlier !== undefined;
  }

  /** Rejects with the model's error, or with that of a step that was cancelled. */
  async run(options: RespondOptions, history: UIMessage[]): Promise<void> {
    const { signal } = this.#runner;
    const failed = new Promise<never>((_, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
    });
    try {
      // A provider or a callback may ignore the signal.
      await Promise.race([failed, this.#stream(options, history)]);
      this.#isComplete = true;
    } finally {
      this.#runner.abort();
    }
  }

  async #stream(options: RespondOptions, history: UIMessage[]): Promise<void> {
    const { tools = {} } = options;
    this.#drafts.latest = withRemovedToolsEnded(this.#begun, tools);
    const messages = history.map((each) => withRemovedToolsEnded(each, tools));
    const result = streamText({
      stopWhen: ({ steps }: { steps: unknown[] }) => steps.length >= MAX_REQUESTS,
      // The caller logs it. The AI SDK's default would print it too.
      onError() {},
      ...options,
      messages: options.messages ?? (await convertToModelMessages(messages, { tools })),
      ...withSteps(this.#runner, options as LoopOptions, this.transcript),
    } as StreamOptions);
    const errors = new Map<string, unknown>();
    const onError = (error: unknown): string => {
      const text = errorTextOf(error);
      errors.set(text, error);
      return text;
    };
    let failure: { readonly error: unknown } | undefined;
    // The stream is read to its end even after a failure, because only then have the callbacks ended.
    const withoutFailures = new TransformStream<UIMessageChunk, UIMessageChunk>({
      transform: (chunk, controller) => {
        if (chunk.type === "finish") this.finishReason = chunk.finishReason;
        if (chunk.type === "error") failure ??= { error: errors.get(chunk.errorText) };
        else if (chunk.type === "abort")
          failure ??= { error: new Error(`the request was aborted: ${chunk.reason}`) };
        else controller.enqueue(withAcceptedInput(withStoredError(chunk)));
      },
    });
    // The AI SDK would warn of a tool's error that `onError` has changed, although the model gets the same change.
    const uiOptions = { onError, sendSources: true, redactToolErrors: false };
    const chunks = result.toUIMessageStream(uiOptions);
    await this.#drafts.show(chunks.pipeThrough(withoutFailures), this.#runner.signal, (error) => {
      failure ??= { error };
    });
    if (failure !== undefined) throw failure.error;
    // The AI SDK reports no error for a stream that is closed early, as by a proxy.
    if (this.finishReason === "interrupted") throw new Error("the model's response was cut off");
  }
}

function withStoredError(chunk: UIMessageChunk): UIMessageChunk {
  if (chunk.type !== "tool-output-error" && chunk.type !== "tool-input-error") return chunk;
  return chunk.providerExecuted ? chunk : { ...chunk, errorText: errorTextOf(chunk.errorText) };
}

/** Within an answer, the AI SDK sends an input that is no JSON object back as an empty one. Later requests must too. */
function withAcceptedInput(chunk: UIMessageChunk): UIMessageChunk {
  const isGarbled = chunk.type === "tool-input-error" && typeof chunk.input !== "object";
  return isGarbled ? { ...chunk, input: {} } : chunk;
}
