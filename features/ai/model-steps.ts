/** Makes each request to a model a step, so that a replay gets the same response, or failure, without asking again. */
import {
  type AdmittedRequest,
  CHANGES_NOTHING,
  KEEPS_ERROR,
} from "../../base/api/named/ai-port.ts";
import { targetOf } from "./model-target.ts";
import { withAcceptedPrompt } from "./prompt.ts";
import {
  failureOf,
  recordPart,
  redactMessage,
  restoredError,
  type StoredFailure,
  type StreamPart,
  withoutRetryDelay,
  withUrl,
} from "./responses.ts";
import {
  gateway,
  type LanguageModel,
  type LanguageModelMiddleware,
  wrapLanguageModel,
} from "./sdk.ts";
import { either, type StepRunner } from "./step-runner.ts";
import { isOutput, withOutputBegun } from "./stream-start.ts";
import { requestStepName, type Transcript } from "./transcript.ts";

/** A model may think for longer than the default deadline of an action, ms. It includes the wait for a slot. */
const REQUEST_MS = 30 * 60_000;
const STEP_OPTIONS = { timeoutMs: REQUEST_MS, [CHANGES_NOTHING]: true, [KEEPS_ERROR]: true };
/** The wait before the AI SDK's first retry, ms. It doubles for each further one. */
const FIRST_RETRY_MS = 2000;

type WrapStream = NonNullable<LanguageModelMiddleware["wrapStream"]>;
type Call = Pick<Parameters<WrapStream>[0], "model" | "params">;
type Streamed = Awaited<ReturnType<WrapStream>>;
type Generated = Awaited<ReturnType<NonNullable<LanguageModelMiddleware["wrapGenerate"]>>>;

/** One request of the loop, which the AI SDK may attempt several times. */
interface Request {
  readonly name: string;
  attempts: number;
}

/** The step of one attempt. The request is made outside of it, so that the steps of callbacks do not become part of it. */
interface Attempt<Stored> {
  /** Resolves when the request may leave, with a signal that aborts at the step's end. A replay resolves with undefined. */
  readonly begun: Promise<AbortSignal | undefined>;
  /** Settles when the outcome is on disk. */
  readonly ended: Promise<Stored>;
  readonly delayMs: number;
  succeed(stored: Stored): Promise<Stored>;
  /** Resolves when the failure is on disk. Rejects if the step has been interrupted or has timed out instead. */
  fail(error: unknown, parts?: readonly StreamPart[]): Promise<void>;
}

/** The requests of one loop. */
export class ModelSteps {
  readonly #runner: StepRunner;
  readonly #transcript: Transcript | undefined;
  /** By the id of a tool call, the step of the response that has it. */
  readonly #responses = new Map<string, Promise<unknown>>();

  constructor(runner: StepRunner, transcript: Transcript | undefined) {
    this.#runner = runner;
    this.#transcript = transcript;
  }

  /** Resolves when the response with this tool call is on disk. Undefined for an approved call from an earlier loop. */
  responseWith(toolCallId: string): Promise<unknown> | undefined {
    return this.#responses.get(toolCallId);
  }

  /** The model for one request of the loop. */
  recorded(model: LanguageModel, label: string): LanguageModel {
    const request: Request = { name: requestStepName(label), attempts: 0 };
    const provider = globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway;
    const recorder: LanguageModelMiddleware = {
      wrapGenerate: (call) => this.#generate(request, call),
      wrapStream: (call) => this.#stream(request, call),
    };
    return wrapLanguageModel({
      model: typeof model === "string" ? provider.languageModel(model) : model,
      middleware: this.#transcript === undefined ? recorder : [withAcceptedPrompt, recorder],
    });
  }

  async #generate(request: Request, call: Call): Promise<Generated> {
    const attempt = this.#begin<Generated>(request);
    const signal = await attempt.begun;
    let live: Generated | undefined;
    if (signal !== undefined) {
      const admitted = await this.#send(attempt, call, signal, (it) => call.model.doGenerate(it));
      admitted.onFirstToken();
      admitted.end();
      live = admitted.response;
      // The request's body is left out, because it has the whole prompt.
      const { content, finishReason, usage, providerMetadata, warnings, response } = live;
      const { id, timestamp, modelId } = response ?? {};
      void attempt.succeed({
        content: content.map((part) => withUrl(part, String)),
        response: { id, timestamp, modelId },
        finishReason,
        usage,
        providerMetadata,
        warnings,
      } as Generated);
    }
    const stored = await attempt.ended.catch((error) => Promise.reject(restoredError(error)));
    const content = stored.content.map((part) => withUrl(part, (url) => new URL(url)));
    for (const part of content) this.#notePart(part, attempt);
    return live ?? { ...stored, content };
  }

  async #stream(request: Request, call: Call): Promise<Streamed> {
    const attempt = this.#begin<readonly StreamPart[]>(request);
    const signal = await attempt.begun;
    if (signal === undefined) return { stream: await this.#replayed(attempt) };
    const admitted = await this.#send(attempt, call, signal, async (it) =>
      withOutputBegun(await call.model.doStream(it), it.abortSignal),
    );
    const reader = admitted.response.stream.getReader();
    const cancel = (error: unknown): void => {
      admitted.end({ error });
      reader.cancel(error).catch(() => {});
    };
    // A provider may ignore the signal.
    const aborted = either(signal, call.params.abortSignal);
    if (aborted.aborted) cancel(aborted.reason);
    aborted.addEventListener("abort", () => cancel(aborted.reason), { once: true });
    const abandoned = new AbortController();
    const stream = new ReadableStream<StreamPart>({
      // It reads at the endpoint's pace, so that a slow reader does not keep the slot.
      start: (controller) => {
        const pass = (part: StreamPart): void => {
          if (!abandoned.signal.aborted) controller.enqueue(part);
        };
        this.#record(attempt, admitted, reader, either(abandoned.signal, aborted), pass)
          .then(() => abandoned.signal.aborted || controller.close())
          .catch((error) => controller.error(error));
      },
      cancel(reason) {
        abandoned.abort(reason);
        cancel(reason);
      },
    });
    return { ...admitted.response, stream };
  }

  /** Passes a response on, and holds its end or its error back until the step has stored that. */
  async #record(
    attempt: Attempt<readonly StreamPart[]>,
    admitted: AdmittedRequest<unknown>,
    reader: ReadableStreamDefaultReader<StreamPart>,
    signal: AbortSignal,
    pass: (part: StreamPart) => void,
  ): Promise<void> {
    const parts: StreamPart[] = [];
    let finish: StreamPart | undefined;
    let hasOutput = false;
    try {
      for (let next = await reader.read(); !next.done; next = await reader.read()) {
        const part = next.value;
        if (part.type === "error") throw part.error;
        if (!hasOutput && isOutput(part)) admitted.onFirstToken();
        hasOutput ||= isOutput(part);
        recordPart(parts, part);
        this.#notePart(part, attempt);
        if (part.type === "finish") finish = part;
        else pass(part);
      }
      signal.throwIfAborted();
    } catch (error) {
      // A complete response has been billed, so it is used even if the stream failed afterwards.
      if (finish === undefined) {
        admitted.end({ error });
        // The end of the step aborts the signal too.
        const wasAborted = signal.aborted;
        await attempt.fail(error, wasAborted ? undefined : parts);
        if (wasAborted) throw error;
        return pass({ type: "error", error: withoutRetryDelay(error) });
      }
    }
    admitted.end();
    const stored = await attempt.succeed(parts);
    this.#transcript?.addResponse(stored);
    if (finish !== undefined) pass(finish);
  }

  async #replayed(attempt: Attempt<readonly StreamPart[]>): Promise<ReadableStream<StreamPart>> {
    let parts: readonly StreamPart[];
    try {
      parts = await attempt.ended;
      this.#transcript?.addResponse(parts);
    } catch (stored) {
      const error = restoredError(stored);
      const before = (Object(stored) as Partial<StoredFailure>).parts;
      if (before === undefined) throw error;
      parts = [...before, { type: "error", error }];
    }
    for (const part of parts) this.#notePart(part, attempt);
    return new ReadableStream({
      start(controller) {
        for (const part of parts) controller.enqueue(withUrl(part, (url) => new URL(url)));
        controller.close();
      },
    });
  }

  /** Sends a request when the model's limit admits it. An error ends the attempt. */
  async #send<Response>(
    attempt: Pick<Attempt<unknown>, "delayMs" | "fail">,
    { model, params }: Call,
    stepSignal: AbortSignal,
    send: (params: Call["params"]) => PromiseLike<Response>,
  ): Promise<AdmittedRequest<Response>> {
    const signal = either(stepSignal, params.abortSignal);
    try {
      const options = { signal, delayMs: attempt.delayMs };
      return await this.#runner.port.request(targetOf(model), options, () =>
        send({ ...params, abortSignal: signal }),
      );
    } catch (error) {
      await attempt.fail(error);
      throw withoutRetryDelay(error);
    }
  }

  #begin<Stored>(request: Request): Attempt<Stored> {
    let settle: { resolve(stored: Stored): void; reject(failure: StoredFailure): void };
    let ended!: Promise<Stored>;
    const begun = new Promise<AbortSignal | undefined>((begin) => {
      const run = ({ signal }: { readonly signal: AbortSignal }): Promise<Stored> =>
        new Promise((resolve, reject) => {
          settle = { resolve, reject };
          begin(signal);
        });
      ended = this.#runner.step(request.name, run, STEP_OPTIONS);
      const replay = (): void => begin(undefined);
      ended.then(replay, replay);
    });
    const retries = request.attempts++;
    return {
      begun,
      ended,
      delayMs: retries === 0 ? 0 : FIRST_RETRY_MS * 2 ** (retries - 1),
      succeed(stored) {
        settle.resolve(stored);
        return ended;
      },
      async fail(error, parts) {
        const failure = failureOf(error, parts);
        redactMessage(error);
        settle.reject(failure);
        await ended.catch((thrown) => thrown === failure || Promise.reject(thrown));
      },
    };
  }

  #notePart(part: { readonly type: string }, { ended }: Attempt<unknown>): void {
    if (part.type === "tool-call") this.#responses.set(Object(part).toolCallId, ended);
  }
}
