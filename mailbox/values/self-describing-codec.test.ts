import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { PayloadCodec } from "./payload.ts";

/** Few keys, so that shapes repeat, both alone and nested. */
const key = fc.constantFrom("id", "text", "parameters", "é", "1", "a b", "constructor");
const { message } = fc.letrec((tie) => ({
  value: fc.oneof(
    { depthSize: "small", withCrossShrink: true },
    fc.integer({ min: -300, max: 300 }),
    fc.constantFrom(null, true, 0.5, "", "words"),
    fc.string({ maxLength: 60 }),
    fc.array(tie("value"), { maxLength: 4 }),
    tie("message"),
  ),
  message: fc.dictionary(key, tie("value"), { maxKeys: 5, noNullPrototype: true }),
}));

function written(codec: PayloadCodec, value: unknown): Uint8Array {
  const length = codec.encodeDescribed(value);
  return codec.bytes.slice(0, length);
}

describe("a self-describing message", () => {
  test("is readable by any codec, whatever was written and read before it", async () => {
    const table = { read: () => [["id"], ["text", "id"]], replace: () => false };
    await fc.assert(
      fc.property(fc.array(message, { maxLength: 60 }), (messages) => {
        const sender = new PayloadCodec();
        const readers = [new PayloadCodec(), new PayloadCodec(table)];
        const all = messages.map((sent) => written(sender, sent));
        for (const reader of readers)
          expect(all.map((bytes) => reader.decodeBytes(bytes))).toEqual(messages);
        // Read as a forwarder would: in reverse order.
        expect(all.toReversed().map((bytes) => new PayloadCodec().decodeBytes(bytes))).toEqual(
          messages.toReversed(),
        );
      }),
      { numRuns: 300 },
    );
  });

  test("stores each key once, however many objects have that shape", () => {
    const codec = new PayloadCodec();
    const steps = Array.from({ length: 40 }, (_, step) => ({ step, isFinished: false }));
    const keyed = codec.encodeKeyed({ steps });
    const bytes = written(codec, { steps });
    expect(bytes.length).toBeLessThan(keyed / 3);
    expect(Buffer.from(bytes).toString("latin1").split("isFinished")).toHaveLength(2);
  });

  test("falls back to inline keys when they are long, or there are too many shapes", () => {
    const codec = new PayloadCodec();
    const reader = new PayloadCodec();
    for (let i = 0; i < 2_000; i++) {
      const sent = {
        [`key ${i}`]: i,
        inner: { [`another ${i}`]: "é" },
        long: { ["k".repeat(i)]: i },
      };
      expect(reader.decodeBytes(written(codec, sent))).toEqual(sent);
    }
  });

  test("that cannot be encoded throws, and the next one is intact", () => {
    const codec = new PayloadCodec();
    for (let i = 0; i < 3; i++) {
      const refused = { id: i, inner: { text: "", [`new ${i}`]: Symbol("no value") } };
      expect(() => codec.encodeDescribed(refused)).toThrow();
      const next = { id: i, inner: { text: "", [`new ${i}`]: 1 } };
      expect(new PayloadCodec().decodeBytes(written(codec, next))).toEqual(next);
    }
  });

  test("throws when truncated, extended, or given invalid shapes", () => {
    const sent = { id: 7, inner: { text: "some text of forty characters or so, plus" } };
    const whole = written(new PayloadCodec(), sent);
    const reader = new PayloadCodec();
    expect(reader.decodeBytes(whole)).toEqual(sent);
    for (let cut = 0; cut < whole.length; cut++)
      expect(() => reader.decodeBytes(whole.subarray(0, cut)), `cut at ${cut}`).toThrow();
    expect(() => reader.decodeBytes(Buffer.concat([whole, new Uint8Array(1)]))).toThrow();
    for (const shapes of [[0xc0], [0x91, 1], [0x91, 0x91, 1], [0x93], []]) {
      const head = [0xc1, 2, shapes.length, ...shapes, 0, 0, 0, 0, 0].slice(0, 8);
      expect(() => reader.decodeBytes(Uint8Array.from([...head, 0x40, 1])), `${shapes}`).toThrow();
    }
  });
});
