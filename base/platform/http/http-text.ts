/** Reads a response's body as the text that its headers describe. */
import { brotliDecompressSync, gunzipSync, inflateSync } from "node:zlib";
import type { RawHttpReply } from "./http-pool.ts";

type Decompress = (bytes: Uint8Array, options: { maxOutputLength: number }) => Uint8Array;

const DECOMPRESSORS: ReadonlyMap<string, Decompress> = new Map<string, Decompress>([
  ["identity", (bytes) => bytes],
  ["gzip", gunzipSync],
  ["x-gzip", gunzipSync],
  ["deflate", inflateSync],
  ["br", brotliDecompressSync],
]);
const CHARSET = /;\s*charset\s*=\s*"?([\w.:-]{1,40})/i;

/** Why a body has no text. */
export interface Unreadable {
  /** Continues a sentence about the body, such as `is not text in utf-8`. */
  readonly problem: string;
  readonly isTooLong?: boolean;
}

/** Decompresses a body to at most `maxBytes`, and decodes its charset, by default UTF-8. It replaces no character. */
export function textOf(reply: RawHttpReply, maxBytes: number): string | Unreadable {
  if (reply.bytes.length === 0) return "";
  const bytes = decompressed(reply, maxBytes);
  if ("problem" in bytes) return bytes;
  const charset = CHARSET.exec(reply.contentType ?? "")?.[1] ?? "utf-8";
  try {
    return new TextDecoder(charset, { fatal: true }).decode(bytes);
  } catch {
    return { problem: `is not text in ${charset}; expected JSON, or text with its charset` };
  }
}

function decompressed(reply: RawHttpReply, maxBytes: number): Uint8Array | Unreadable {
  const encoding = reply.contentEncoding?.trim().toLowerCase() || "identity";
  const decompress = DECOMPRESSORS.get(encoding);
  if (decompress === undefined)
    return { problem: "has a Content-Encoding other than gzip, deflate or br" };
  try {
    return decompress(reply.bytes, { maxOutputLength: maxBytes });
  } catch (error) {
    if (Object(error).code !== "ERR_BUFFER_TOO_LARGE")
      return { problem: `is not the ${encoding} that its Content-Encoding declares` };
    return { problem: `has more than ${maxBytes} bytes`, isTooLong: true };
  }
}
