import { expect, test } from "vitest";
import { binaryHeadBytes, binaryIn, writeBinaryHead } from "./binary.ts";
import { PayloadCodec } from "./payload.ts";

test.each([0, 1, 255, 256, 65_535, 65_536, 200_000])(
  "%i bytes get the codec's header",
  (length) => {
    const value = Buffer.alloc(length, 7);
    const encoded = new PayloadCodec().encodeBytes(value);
    const head = new Uint8Array(1 + binaryHeadBytes(length));
    writeBinaryHead(head, 1, length);
    expect([...head.subarray(1)]).toEqual([...encoded.subarray(0, encoded.length - length)]);
    expect(value.equals(binaryIn(encoded))).toBe(true);
  },
);

test("another value is not taken for binary data", () => {
  expect(() => binaryIn(new PayloadCodec().encodeBytes("text"))).toThrow(TypeError);
});
