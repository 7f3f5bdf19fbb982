/** Parses a chat completion, streamed or not: its text, finish reason and token usage. */
import { createParser } from "eventsource-parser";
import { MeshError } from "../../api/actor/errors.ts";

/** What has been read from a stream so far. */
export interface ChatStream {
  text: string;
  finish: string;
  /** As reported by the endpoint; undefined until then. */
  usage: { readonly promptTokens: number; readonly completionTokens: number } | undefined;
  /** Number of chunks with text, which approximates the token count. */
  pieces: number;
  /** Arrival time of the first text, ms; 0 until then. */
  firstMs: number;
  /** The endpoint has signalled the end of the stream. */
  done: boolean;
}

interface Chunk {
  readonly choices?: readonly {
    readonly delta?: { readonly content?: unknown };
    /** Present in a non-streamed completion. */
    readonly message?: { readonly content?: unknown };
    readonly finish_reason?: unknown;
  }[];
  readonly usage?: {
    readonly prompt_tokens?: unknown;
    readonly completion_tokens?: unknown;
  } | null;
  readonly error?: { readonly message?: unknown } | null;
  /** The error format of FastChat and its derivatives; the message is in `text`. */
  readonly error_code?: number;
  readonly text?: unknown;
}

/** Used to estimate the token count of a non-streamed answer. */
const LETTERS_PER_TOKEN = 4;

/** Reads a stream to its end. Updates `seen` as it goes, so that usage is known even if the stream breaks. */
export async function readChatStream(
  chunks: AsyncIterable<Uint8Array>,
  seen: ChatStream,
  nowMs: () => number,
): Promise<void> {
  const decoder = new TextDecoder();
  const parser = createParser({ onEvent: ({ data }) => take(data, seen, nowMs) });
  for await (const chunk of chunks) {
    parser.feed(decoder.decode(chunk, { stream: true }));
    // Some endpoints keep the connection open after `[DONE]`.
    if (seen.done) break;
  }
  mustBeWhole(seen);
}

/** Reads the response of an endpoint that ignored the request to stream. */
export async function readWholeChat(
  chunks: AsyncIterable<Uint8Array>,
  seen: ChatStream,
  nowMs: () => number,
): Promise<void> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of chunks) text += decoder.decode(chunk, { stream: true });
  take(text, seen, nowMs);
  seen.done = true;
  seen.pieces = Math.ceil(seen.text.length / LETTERS_PER_TOKEN);
  mustBeWhole(seen);
}

/** Whether the answer is complete, even if the stream failed afterwards. */
export function isWhole({ finish, done, pieces }: ChatStream): boolean {
  return finish === "" ? done && pieces > 0 : finish !== "error";
}

function mustBeWhole(seen: ChatStream): void {
  if (!isWhole(seen)) throw new MeshError("MESH_REMOTE_BROKEN", "the stream ended prematurely");
}

/** The initial, empty stream state. */
export function newChatStream(): ChatStream {
  return { text: "", finish: "", usage: undefined, pieces: 0, firstMs: 0, done: false };
}

function take(data: string, seen: ChatStream, nowMs: () => number): void {
  if (data === "[DONE]") {
    seen.done = true;
    return;
  }
  const { choices, usage, error, error_code: errorCode, text } = JSON.parse(data) as Chunk;
  if (error || errorCode)
    throw new MeshError(
      "MESH_REMOTE_BROKEN",
      `the endpoint reported: ${String(error?.message ?? text)}`,
    );
  for (const { delta, message, finish_reason } of choices ?? []) {
    const piece = (delta ?? message)?.content;
    if (typeof piece === "string" && piece !== "") {
      seen.firstMs ||= nowMs();
      seen.pieces++;
      seen.text += piece;
    }
    if (typeof finish_reason === "string") seen.finish = finish_reason;
  }
  const { prompt_tokens: prompt, completion_tokens: completion } = usage ?? {};
  if (isCount(prompt) && isCount(completion))
    seen.usage = { promptTokens: prompt, completionTokens: completion };
}

function isCount(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0;
}
