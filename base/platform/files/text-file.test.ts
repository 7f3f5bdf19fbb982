import { expect, test } from "vitest";
import { decodeTextFile } from "./text-file.ts";

const TEXT = "node: a\r\njoin-password: Grüße€\r\n";
const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a mark", Buffer.from(`\ufeff${TEXT}`)],
  ["UTF-16LE", utf16(`\ufeff${TEXT}`)],
  ["UTF-16BE", utf16(`\ufeff${TEXT}`).swap16()],
  ["UTF-16LE without a mark", utf16(TEXT)],
  ["UTF-16BE without a mark", utf16(TEXT).swap16()],
])("%s is read", (_, bytes) => {
  expect(decodeTextFile(bytes, "f")).toBe(TEXT);
});

test.each([
  ["Windows-1252", Buffer.from("a: 1\nb: Grüße", "latin1"), /line 2, but perhaps Windows-1252/],
  ["half a character", utf16(`\ufeff${TEXT}`).subarray(0, -1), /cut off/],
  ["UTF-16 appended to UTF-8", Buffer.concat([Buffer.from(TEXT), utf16("a: 1")]), /NUL/],
])("%s is refused with the fix", (_, bytes, reason) => {
  expect(() => decodeTextFile(bytes, "f")).toThrow(reason);
  expect(() => decodeTextFile(bytes, "f")).toThrow("save it as UTF-8");
});
