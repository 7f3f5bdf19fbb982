/** Turns the AI SDK's chunks into the message so far, at a cost for each token that does not depend on the tools' results. */
import type { KindContext } from "../../base/api/named/kind-context.ts";
import { readUIMessageStream, type UIMessage, type UIMessageChunk } from "./sdk.ts";

/** The fields of chunks and parts that may be large. */
const LARGE_FIELDS = ["input", "output", "url"];
/** The key of a placeholder. */
const PLACEHOLDER = "\0mesh value";

type Fields = Record<string, unknown>;

/**
 * The AI SDK copies the whole message for each chunk, so it gets placeholders for the large values. `ctx.progress` copies
 * each of those once, and keeps its copy when it is passed back.
 */
export class Drafts {
  /** The message so far. */
  latest: UIMessage;
  readonly #ctx: Pick<KindContext, "progress">;
  /** By the number in their placeholders. Each is replaced by its copy once that exists. */
  readonly #values = new Map<number, unknown>();
  #lastNumber = 0;
  /** The numbers in the latest message. */
  #shown: readonly number[] = [];

  constructor(ctx: Pick<KindContext, "progress">, begun: UIMessage) {
    this.#ctx = ctx;
    this.latest = begun;
  }

  /** Shows the message after each chunk, until the stream ends or `signal` aborts. */
  async show(
    chunks: ReadableStream<UIMessageChunk>,
    signal: AbortSignal,
    onError: (error: unknown) => void,
  ): Promise<void> {
    const parts = this.latest.parts.map((part) => this.#withPlaceholders(part));
    const stream = chunks.pipeThrough(
      new TransformStream<UIMessageChunk, UIMessageChunk>({
        transform: (chunk, controller) => controller.enqueue(this.#withPlaceholders(chunk)),
      }),
    );
    const message = structuredClone({ ...this.latest, parts });
    for await (const draft of readUIMessageStream({ message, stream, onError })) {
      if (signal.aborted) return;
      this.#publish(draft);
    }
  }

  #withPlaceholders<Item extends object>(item: Item): Item {
    let replaced = item as Fields;
    for (const field of LARGE_FIELDS) {
      if (replaced[field] === undefined) continue;
      this.#values.set(++this.#lastNumber, replaced[field]);
      replaced = { ...replaced, [field]: { [PLACEHOLDER]: this.#lastNumber } };
    }
    return replaced as Item;
  }

  #publish(draft: UIMessage): void {
    const filled: [part: number, field: string, index: number][] = [];
    for (const [at, part] of (draft.parts as Fields[]).entries()) {
      for (const field of LARGE_FIELDS) {
        const index = (part[field] as Record<string, number> | null | undefined)?.[PLACEHOLDER];
        if (index === undefined) continue;
        part[field] = this.#values.get(index);
        filled.push([at, field, index]);
      }
    }
    this.latest = draft;
    this.#ctx.progress = draft;
    const copies: Fields[] = this.#ctx.progress.parts;
    for (const [at, field, index] of filled) this.#values.set(index, copies[at][field]);
    // A tool may yield any number of preliminary results, each of which replaces the last.
    const shown = filled.map(([, , index]) => index);
    for (const index of this.#shown) if (!shown.includes(index)) this.#values.delete(index);
    this.#shown = shown;
  }
}
