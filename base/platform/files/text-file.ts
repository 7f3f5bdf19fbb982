/** Decodes the text files that people save with an editor or a shell. */

import { isUtf8 } from "node:buffer";

/** A file that is neither UTF-8 nor UTF-16. The message has the path, the reason and the fix, but none of the content. */
export class TextEncodingError extends Error {
  override readonly name = "TextEncodingError";
}

/**
 * Decodes UTF-8, or UTF-16 as Windows PowerShell writes it, and drops a byte order mark. Throws TextEncodingError for
 * anything else: the bytes do not say which legacy code page they are in, and a wrong guess would change a password.
 */
export function decodeTextFile(bytes: Buffer, path: string): string {
  const refuse = (reason: string): Error =>
    new TextEncodingError(`${path} ${reason}; save it as UTF-8`);
  const encoding = encodingOf(bytes);
  if (encoding === "utf-8" && !isUtf8(bytes)) {
    const lines = bytes.toString("latin1").split(/\r\n?|\n/);
    const line = lines.findIndex((text) => !isUtf8(Buffer.from(text, "latin1"))) + 1;
    throw refuse(`is not UTF-8 in line ${line}, but perhaps Windows-1252 ("ANSI")`);
  }
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw refuse("begins as UTF-16, but is cut off or mixed with another encoding");
  }
  if (text.includes("\0")) throw refuse("has NUL characters, as in UTF-32 or a mix of encodings");
  return text;
}

/** Without a byte order mark, UTF-16 shows in the zero byte of a first character that is ASCII. */
function encodingOf([first, second]: Buffer): "utf-8" | "utf-16le" | "utf-16be" {
  if ((first === 0xff && second === 0xfe) || second === 0) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || first === 0) return "utf-16be";
  return "utf-8";
}
