import { expect, test } from "vitest";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { checkExpansion, checkValues } from "./isolated-values.ts";

const codec = new PayloadCodec();
const encoded = (value: unknown): Buffer => {
  const length = codec.encode(value);
  return Buffer.from(codec.bytes.slice(0, length));
};
const bytes = (text: string): Buffer => Buffer.from(text.replaceAll(" ", ""), "hex");

const long = "x".repeat(70_000);
const HONEST: readonly unknown[] = [
  ...[null, undefined, true, 0, -1, 100, 127, 128, -200, 70_000, 2 ** 40, -(2 ** 40), 1.5, 12n],
  ...["", "short", long.slice(0, 40), long.slice(0, 300), long],
  ...[new Date(5), new Date(1e12), new Date(-1e15), new Set([1, 2]), new Map([["a", 1]]), /a/g],
  ...[new Uint8Array(3), new Uint8Array(300), new Uint8Array(70_000), new Float64Array(9)],
  ...[[], {}, Array.from({ length: 20 }, (_, i) => i), new Array(70_000).fill(1)],
  Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`key-${i}`, { i, none: undefined }])),
];

test("any value that a well-behaved process writes passes", () => {
  for (const value of HONEST) expect(() => checkValues(encoded([value, { value }]))).not.toThrow();
});

test("exact values pass, unless their references expand to more values than a frame may have", () => {
  const exact = new PayloadCodec();
  let doubling: unknown = new Set([-0]);
  for (let level = 0; level < 19; level++) {
    if (level === 10) expect(() => checkExpansion(doubling)).not.toThrow();
    doubling = new Map([[doubling, doubling]]);
  }
  const length = exact.encode(doubling);
  expect(() => checkValues(Buffer.from(exact.bytes.slice(0, length)))).not.toThrow();
  expect(() => checkExpansion(exact.decodeOwn(length))).toThrow(/more than 262144 values/);
});

test("more values than a frame may have are refused before they are allocated", () => {
  const bloat = Buffer.alloc(300_005, 0x80);
  bloat[0] = 0xdd;
  bloat.writeUInt32BE(300_000, 1);
  expect(() => checkValues(bloat)).toThrow(/more than 262144 values/);
});

test("references, shapes and anything else that expands on decoding are refused", () => {
  // A list with a number, and references to it. Each level of such lists is as long as all lower levels together.
  expect(() => checkValues(bytes("92 d6 69 00000001 91 01 d6 70 00000001"))).toThrow(
    /an extension 105/,
  );
  expect(() => checkValues(bytes("d4 72 40 91 a1 61 01"))).toThrow(/an extension 114/);
  expect(() => checkValues(bytes("c7 04 62 00000001 a1 61"))).toThrow(/an extension 98/);
});

test("a truncated value, or one with trailing data, is refused", () => {
  const whole = encoded({ list: [1, "two", new Date(3)] });
  for (let end = 0; end < whole.length; end++)
    expect(() => checkValues(whole.subarray(0, end))).toThrow(RangeError);
  expect(() => checkValues(Buffer.concat([whole, bytes("c0")]))).toThrow(
    /trailing bytes after a value/,
  );
});
