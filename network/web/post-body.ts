/** Reads the body of a POST as the arguments of a call. */

import type { IncomingMessage } from "node:http";
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { valueText } from "../../client/mesh/values.ts";
import { parseJson } from "../../coordination/primitives/values.ts";
import type { ClientLimits } from "./api.ts";
import { limitError } from "./limits.ts";

/** The encodings of byte order marks, which overrule a declared charset, as they do in browsers. */
const MARKS = [
  ["efbbbf", "utf-8"],
  ["fffe", "utf-16le"],
  ["feff", "utf-16be"],
];

/** Rejects with MESH_PAYLOAD_TOO_LARGE. */
export async function readBody(request: IncomingMessage, limits: ClientLimits): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    bytes += chunk.length;
    if (bytes > limits.maxMessageBytes) break;
    chunks.push(chunk);
  }
  if (bytes <= limits.maxMessageBytes) return Buffer.concat(chunks);
  // The rest is discarded, because many clients read no answer until they have sent it.
  request.resume();
  throw limitError(limits, "maxMessageBytes");
}

/** A JSON array is the arguments, and a JSON object the only one. Throws InvalidOptionError and MESH_UNSUPPORTED_VALUE. */
export function parseArguments(body: Buffer, contentType = ""): unknown[] {
  const text = decode(body, contentType);
  const value = parseJson(text || "[]");
  if (typeof value !== "object" || value === null)
    throw new InvalidOptionError("body", text, "a JSON object, or a JSON array of arguments");
  const args = Array.isArray(value) ? value : [value];
  // Refuses the depth that `connectMesh` refuses.
  valueText(args, "args");
  return args;
}

function decode(body: Buffer, contentType: string): string {
  const start = body.toString("hex", 0, 3);
  const charset =
    MARKS.find(([mark]) => start.startsWith(mark))?.[1] ??
    /;\s*charset\s*=\s*"?([^\s";]+)/i.exec(contentType)?.[1] ??
    "utf-8";
  try {
    const decoder = new TextDecoder(charset, { fatal: true });
    // As a stream, because the fast path of some Node versions takes windows-1252 for Latin-1, and loses the euro sign.
    return decoder.decode(body, { stream: true }) + decoder.decode();
  } catch {
    const expected =
      "a known encoding in which the body is valid; send UTF-8, or declare it in Content-Type";
    throw new InvalidOptionError("charset", charset, expected);
  }
}
