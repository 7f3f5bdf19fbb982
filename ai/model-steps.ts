/** Makes each request to a model a step, so that a replay gets the same response without asking again. */
import type { KindContext } from "../api/named/kind-context.ts";
import type { LanguageModelMiddleware } from "./sdk.ts";

/** A model may think for longer than the default deadline of an action, ms. */
const REQUEST_MS = 30 * 60_000;

type WrapStream = NonNullable<LanguageModelMiddleware["wrapStream"]>;
type Response = Awaited<ReturnType<WrapStream>>;
type StreamPart = Response["stream"] extends ReadableStream<infer Part> ? Part : never;

/** The step of one request. It stays open while the AI SDK retries, so a replay never meets a failed attempt. */
interface RequestStep {
  /** Resolves with the stored response in a replay, and otherwise with undefined once the request may leave. */
  readonly replayed: Promise<readonly StreamPart[] | undefined>;
  /** Resolves when the response is on disk. */
  store(parts: readonly StreamPart[]): Promise<unknown>;
}

/** The requests of one answer, which are made one after the other. */
export class ModelSteps {
  /** The requests that have begun. */
  count = 0;
  /** Resolves when the latest response is on disk. No tool may run before that. */
  stored: Promise<unknown> = Promise.resolve();
  readonly middleware: LanguageModelMiddleware;
  readonly #ctx: Pick<KindContext, "step">;
  readonly #onFailure: (error: unknown) => void;
  #open: RequestStep | undefined;

  /** `onFailure` is called if a step is cancelled, times out or cannot be stored. */
  constructor(ctx: Pick<KindContext, "step">, onFailure: (error: unknown) => void) {
    this.#ctx = ctx;
    this.#onFailure = onFailure;
    this.middleware = { wrapStream: ({ doStream }) => this.#request(doStream) };
  }

  async #request(doStream: () => PromiseLike<Response>): Promise<Response> {
    this.#open ??= this.#begin();
    const step = this.#open;
    const parts = await step.replayed;
    if (parts !== undefined) {
      this.#open = undefined;
      return { stream: streamOf(parts.map(restored)) };
    }
    const response = await doStream();
    return { ...response, stream: response.stream.pipeThrough(this.#recorder(step)) };
  }

  #begin(): RequestStep {
    let respond: (parts: readonly StreamPart[]) => void;
    let ended!: Promise<readonly StreamPart[]>;
    const response = new Promise<readonly StreamPart[]>((resolve) => {
      respond = resolve;
    });
    const replayed = new Promise<readonly StreamPart[] | undefined>((resolve, reject) => {
      const run = (): typeof response => {
        resolve(undefined);
        return response;
      };
      ended = this.#ctx.step(`model request ${++this.count}`, run, { timeoutMs: REQUEST_MS });
      ended.then(resolve, (error) => {
        this.#onFailure(error);
        reject(error);
      });
    });
    this.stored = ended;
    const store = (parts: readonly StreamPart[]): Promise<unknown> => {
      respond(parts);
      return ended;
    };
    return { replayed, store };
  }

  /** Passes a response on, and holds its end back until the step has stored it. */
  #recorder(step: RequestStep): TransformStream<StreamPart, StreamPart> {
    const parts: StreamPart[] = [];
    let isOver = false;
    const store = async (): Promise<void> => {
      if (isOver) return;
      isOver = true;
      this.#open = undefined;
      await step.store(parts);
    };
    return new TransformStream({
      async transform(part, controller) {
        // The AI SDK retries the request, or the answer fails.
        if (part.type === "error") isOver = true;
        if (!isOver) record(parts, part);
        if (part.type === "finish") await store();
        controller.enqueue(part);
      },
      flush: store,
    });
  }
}

/** Adds a part as it can be stored, and joins the pieces of a text. */
function record(parts: StreamPart[], part: StreamPart): void {
  const last = parts.at(-1);
  if (part.type === "raw") return;
  if ("delta" in part && last?.type === part.type && last.id === part.id) {
    if (last.providerMetadata === undefined && part.providerMetadata === undefined) {
      parts[parts.length - 1] = { ...last, delta: last.delta + part.delta };
      return;
    }
  }
  parts.push(withFileUrl(part, String));
}

function restored(part: StreamPart): StreamPart {
  return withFileUrl(part, (url) => new URL(url));
}

/** A file that the model has made may be a `URL`, which a step cannot store. */
function withFileUrl(part: StreamPart, convert: (url: URL) => unknown): StreamPart {
  if (!("data" in part) || part.data.type !== "url") return part;
  return { ...part, data: { ...part.data, url: convert(part.data.url) as URL } };
}

function streamOf(parts: readonly StreamPart[]): ReadableStream<StreamPart> {
  return new ReadableStream({
    start(controller) {
      for (const part of parts) controller.enqueue(part);
      controller.close();
    },
  });
}
