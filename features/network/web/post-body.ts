/** Parses the body of a POST as the arguments of a call. */

import type { IncomingHttpHeaders } from "node:http";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { parseJson } from "../../../base/coordination/primitives/values.ts";
import { valueText } from "../../client/mesh/values.ts";

/** The encodings of byte order marks, which overrule a declared charset, as they do in browsers. */
const MARKS: readonly (readonly [mark: readonly number[], charset: string])[] = [
  [[0xef, 0xbb, 0xbf], "utf-8"],
  [[0xff, 0xfe], "utf-16le"],
  [[0xfe, 0xff], "utf-16be"],
];

/** Matches the parameter `charset`, or the quoted value of another parameter, so that the text in it is skipped. */
const CHARSET_OR_QUOTED = /;\s*charset\s*=\s*"?([^\s";]+)|=\s*"(?:[^"\\]|\\.)*"?/gi;

const UTF_8 = new TextDecoder("utf-8", { fatal: true });

/** A JSON array is the arguments, and a JSON object the only one. Throws InvalidOptionError and MESH_UNSUPPORTED_VALUE. */
export function parseArguments(body: Buffer, headers: IncomingHttpHeaders): unknown[] {
  const text = decode(body, headers);
  const value = parseJson(text || "[]");
  if (typeof value !== "object" || value === null)
    throw new InvalidOptionError("body", text, "a JSON object, or a JSON array of arguments");
  const args = Array.isArray(value) ? value : [value];
  // Refuses the depth that `connectMesh` refuses.
  valueText(args, "args");
  return args;
}

function decode(body: Buffer, headers: IncomingHttpHeaders): string {
  const { "content-type": contentType = "", "content-encoding": compression } = headers;
  const charset =
    MARKS.find(([mark]) => mark.every((byte, index) => body[index] === byte))?.[1] ??
    declaredCharset(contentType) ??
    "utf-8";
  try {
    if (charset.toLowerCase() === "utf-8") return UTF_8.decode(body);
    const decoder = new TextDecoder(charset, { fatal: true });
    // As a stream, because the fast path of some Node versions takes windows-1252 for Latin-1, and loses the euro sign.
    return decoder.decode(body, { stream: true }) + decoder.decode();
  } catch {
    if (compression !== undefined && compression !== "identity")
      throw new InvalidOptionError("Content-Encoding", compression, "an uncompressed body");
    const expected =
      "a known encoding in which the body's bytes are valid; send valid UTF-8, or declare the body's charset in Content-Type";
    throw new InvalidOptionError("charset", charset, expected);
  }
}

/** Unlike `util.MIMEType`, it accepts spaces around `=` and a malformed type, on which senders may rely. */
function declaredCharset(contentType: string): string | undefined {
  if (!contentType.includes(";")) return undefined;
  for (const [, charset] of contentType.matchAll(CHARSET_OR_QUOTED))
    if (charset !== undefined) return charset;
  return undefined;
}
