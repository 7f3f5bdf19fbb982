/** Reads the body of a chat endpoint's successful response. */

import { createParser } from "eventsource-parser";
import { MeshError } from "../../base/api/actor/errors.ts";
import { parseJson } from "../../base/coordination/primitives/values.ts";
import { EndpointError } from "./endpoint-error.ts";
import { fieldsOf } from "./json-fields.ts";

/** Error code for a successful response that is not a chat completion, such as a web page. */
export const NOT_A_COMPLETION = "MESH_LLM_NOT_A_COMPLETION";

/** The data of a stream's last event. */
const DONE = "[DONE]";
/** Matches the end of a text whose last line is that event. */
const ENDS_WITH_DONE = /[\r\n]data: ?\[DONE\]$/;
/** Characters kept from the end of a stream, to find its last line. */
const TAIL = 4_096;

/** Resolves with the body's next text, or with undefined at its end. */
type NextText = () => Promise<string | undefined>;

/**
 * Passes each event, or the one JSON value, to `onChunk`, and resolves whether the endpoint signalled the end. The first
 * character tells which it is, because content types are often wrong. Rejects with EndpointError for an error in a
 * stream, and with {@link NOT_A_COMPLETION} for a page or a value without a list in `listField`.
 */
export async function readResponse(
  response: Response,
  onChunk: (chunk: unknown) => void,
  listField: "choices" | "output",
): Promise<boolean> {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  const next: NextText = async () => {
    const bytes = (await reader?.read())?.value;
    return bytes && decoder.decode(bytes, { stream: true });
  };
  try {
    let text = await next();
    while (text?.trim() === "") text = await next();
    if (text === undefined) return false;
    if (/^\s*</.test(text)) throw notACompletion();
    if (!/^\s*[{[]/.test(text)) return await readEvents(text, next, onChunk);
    for (let more = await next(); more !== undefined; more = await next()) text += more;
    const completion = parseJson(text);
    if (completion === undefined) throw notACompletion();
    onChunk(completion);
    if (!Array.isArray(fieldsOf(completion)[listField])) throw notACompletion();
    return true;
  } finally {
    reader?.cancel().catch(() => {});
  }
}

async function readEvents(
  first: string,
  next: NextText,
  onChunk: (chunk: unknown) => void,
): Promise<boolean> {
  let isDone = false;
  const parser = createParser({
    onEvent({ data }) {
      isDone ||= data.startsWith(DONE);
      if (!isDone && data !== "") onChunk(chunkOf(data));
    },
  });
  let tail = "\n";
  // Some endpoints keep the connection open after the last event, and may not even end its line.
  for (let text: string | undefined = first; text !== undefined; text = await next()) {
    parser.feed(text);
    tail = (tail + text).slice(-TAIL);
    if (isDone || ENDS_WITH_DONE.test(tail.trimEnd())) break;
  }
  // Ends a last event that lacks its empty line.
  if (/[\r\n]$/.test(tail) || ENDS_WITH_DONE.test(tail)) parser.feed("\n\n");
  // Some versions of llama.cpp report errors in a field that event parsers ignore.
  const error = /\nerror: ?(.+)/.exec(tail)?.[1];
  if (error !== undefined) throw EndpointError.inResponse({ error: parseJson(error) ?? error });
  return isDone;
}

/** Throws SyntaxError, or EndpointError if the event reports an error. */
function chunkOf(json: string): unknown {
  const chunk: unknown = JSON.parse(json);
  const { error } = fieldsOf(chunk);
  if (error) throw EndpointError.inResponse({ error });
  return chunk;
}

function notACompletion(): MeshError {
  return new MeshError(NOT_A_COMPLETION, "the response is not a chat completion: check the URL");
}
