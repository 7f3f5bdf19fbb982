/** The start of a response. Endpoints may refuse a request there, after they have sent the status 200. */
import type { StreamPart } from "./responses.ts";
import { APICallError } from "./sdk.ts";

/** Parts that an endpoint sends before its model has written anything. */
const PREAMBLE: ReadonlySet<string> = new Set([
  "stream-start",
  "response-metadata",
  "custom",
  "ping",
  "raw",
]);

interface Streamed {
  readonly stream: ReadableStream<StreamPart>;
  readonly response?: { readonly headers?: Record<string, string> | undefined } | undefined;
}

/** Whether a part follows the preamble of its response. */
export function isOutput({ type }: StreamPart): boolean {
  return !PREAMBLE.has(type);
}

/**
 * Resolves with the same response once its output has begun. If an error with a status comes first, it rejects as the
 * provider would for that status, so that the request is waited for or retried in the same way.
 */
export async function withOutputBegun<Response extends Streamed>(
  streamed: Response,
  signal: AbortSignal | undefined,
): Promise<Response> {
  const reader = streamed.stream.getReader();
  const cancel = (): void => void reader.cancel(signal?.reason).catch(() => {});
  const head: StreamPart[] = [];
  if (signal?.aborted) cancel();
  signal?.addEventListener("abort", cancel);
  // A stream that has broken rejects the next read too, which reports it.
  await readPreamble(reader, head).catch(() => {});
  signal?.removeEventListener("abort", cancel);
  const last = head.at(-1);
  const refusal = last?.type === "error" ? refusalOf(last.error, streamed) : undefined;
  if (refusal !== undefined) {
    cancel();
    throw refusal;
  }
  const source = {
    async pull(controller: ReadableStreamDefaultController<StreamPart>): Promise<void> {
      const part = head.shift() ?? (await reader.read()).value;
      if (part === undefined) controller.close();
      else controller.enqueue(part);
    },
    cancel: (reason: unknown) => reader.cancel(reason),
  };
  // It does not read ahead, because an error would discard the parts in its queue.
  return { ...streamed, stream: new ReadableStream(source, { highWaterMark: 0 }) };
}

/** Adds the preamble and the part after it to `head`. */
async function readPreamble(
  reader: ReadableStreamDefaultReader<StreamPart>,
  head: StreamPart[],
): Promise<void> {
  for (let next = await reader.read(); !next.done; next = await reader.read()) {
    head.push(next.value);
    if (isOutput(next.value)) return;
  }
}

function refusalOf(error: unknown, { response }: Streamed): Error | undefined {
  // Some providers pass the error on as the endpoint has sent it, with its status as `code`.
  const { code, statusCode = code, message, isRetryable, data = error } = Object(error);
  if (APICallError.isInstance(error)) return error;
  if (typeof statusCode !== "number" || statusCode < 400 || statusCode > 599) return undefined;
  return new APICallError({
    message: String(message),
    url: "",
    requestBodyValues: undefined,
    statusCode,
    isRetryable,
    responseBody: JSON.stringify(data),
    ...(response?.headers && { responseHeaders: response.headers }),
  });
}
