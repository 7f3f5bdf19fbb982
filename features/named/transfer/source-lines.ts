/** Splits what an import reads into lines. */
import { createReadStream } from "node:fs";
import { Readable } from "node:stream";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { ImportSource } from "../../../base/api/named/transfer.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";

/** Longest line, bytes. The largest state takes less, even if all its characters are escaped. */
export const MAX_LINE_BYTES: number = 128 * 1024 * 1024;
const NEWLINE = 0x0a;

/** The bytes of a line without its newline, or an object that stands for one. Null is a line that is too long. */
export type SourceLine = Uint8Array | object | null;

/**
 * Yields the lines of a source. Rejects with InvalidOptionError for an unsupported source, with the source's own
 * error, or with the signal's reason.
 */
export async function* sourceLines(
  given: ImportSource,
  signal: AbortSignal | undefined,
): AsyncGenerator<SourceLine> {
  // A file that is opened and never read would stay open.
  signal?.throwIfAborted();
  const source =
    typeof given === "string" || given instanceof URL ? createReadStream(given) : given;
  if (!(Symbol.iterator in Object(source) || Symbol.asyncIterator in Object(source)))
    throw new InvalidOptionError("source", given, "a path, a stream, or an iterable of lines");
  const isStream =
    source instanceof ReadableStream || (source instanceof Readable && !source.readableObjectMode);
  let parts: Uint8Array[] = [];
  let length = 0;
  const endLine = (): Uint8Array => {
    const line = parts.length === 1 ? parts[0] : Buffer.concat(parts);
    [parts, length] = [[], 0];
    return line;
  };
  for await (const item of signal === undefined ? source : abortable(source, signal)) {
    if (typeof item !== "string" && !(item instanceof Uint8Array)) {
      yield Object(item);
      continue;
    }
    const bytes = typeof item === "string" ? Buffer.from(item) : item;
    let from = 0;
    for (let end = bytes.indexOf(NEWLINE); end >= 0; end = bytes.indexOf(NEWLINE, from)) {
      parts.push(bytes.subarray(from, end));
      from = end + 1;
      yield endLine();
    }
    // Copy the unfinished line, because the source may reuse its buffer.
    if (from < bytes.length) parts.push(Buffer.from(bytes.subarray(from)));
    length += bytes.length - from;
    if (length > MAX_LINE_BYTES) return yield null;
    if (typeof item === "string" && !isStream && !item.endsWith("\n")) yield endLine();
  }
  if (parts.length > 0) yield endLine();
}

/** Yields the items of `source`, and rejects when `signal` aborts, also while the source is silent. */
async function* abortable(
  source: Iterable<unknown> | AsyncIterable<unknown>,
  signal: AbortSignal,
): AsyncGenerator<unknown> {
  const items = (async function* (): AsyncGenerator<unknown, void> {
    yield* source;
  })();
  try {
    for (;;) {
      signal.throwIfAborted();
      const { done, value } = await untilAborted(items.next(), [signal]);
      if (done) return;
      yield value;
    }
  } finally {
    // A silent source can close only after its next item, so the abort does not wait for that.
    const closing = items.return();
    if (signal.aborted) closing.catch(() => {});
    else await closing;
  }
}
