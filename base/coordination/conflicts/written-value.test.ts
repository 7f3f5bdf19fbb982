import * as fc from "fast-check";
import { assert, test } from "vitest";
import { readValue, whyUnwritable, writeMeaning, writeValue } from "./written-value.ts";

const value = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.string(),
    fc.double(),
    fc.boolean(),
    fc.constant(null),
    fc.constant(undefined),
    fc.bigInt(),
    fc.date(),
    fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes)),
    fc.array(tie("value"), { maxLength: 4 }),
    fc.dictionary(
      fc.oneof(fc.string(), fc.constantFrom("$date", "$bytes", "$object", "$undefined", "10", "9")),
      tie("value"),
      { maxKeys: 4, noNullPrototype: true },
    ),
  ),
})).value;

test("values round-trip", async () => {
  await fc.assert(
    fc.property(value, (written) => {
      assert.deepEqual(readValue(writeValue(written)), written);
    }),
    { numRuns: 500 },
  );
});

test("equal values are written identically, whatever their key order", () => {
  assert.equal(writeValue({ b: 1, a: { d: 2, c: 3 } }), writeValue({ a: { c: 3, d: 2 }, b: 1 }));
  assert.notEqual(writeValue({ a: 1 }), writeValue({ a: "1" }));
  assert.notEqual(writeValue(undefined), writeValue({ $undefined: true }));
});

test("non-data values and endless structures are refused", () => {
  assert.throws(() => writeValue(() => 1), TypeError);
  const circle: { self?: unknown } = {};
  circle.self = circle;
  assert.throws(() => writeValue(circle), TypeError);
});

test("sets, maps, typed arrays and regular expressions keep their types", () => {
  const all = [
    new Set([1n]),
    new Map([[{ a: 1 }, new Map([[1, 2]])]]),
    new Float32Array([0.5]),
    /a/g,
  ];
  assert.deepEqual(readValue(writeValue(all)), all);
  assert.deepEqual(readValue(writeValue({ $object: ["Set", 1] })), { $object: ["Set", 1] });
});

test("sets compare equal in any order, and errors compare by name, message and fields", () => {
  assert.equal(writeMeaning(new Set([1, 2])), writeMeaning(new Set([2, 1])));
  assert.notEqual(writeMeaning(new Set([1])), writeMeaning([1]));
  assert.notEqual(writeMeaning(new Error("a")), writeMeaning(new Error("b")));
  const written = writeValue(Object.assign(new TypeError("a"), { code: 1 }));
  assert.equal(writeValue(readValue(written)), written);
});

test("equivalent values compare equal, and unwritable values are not compared", () => {
  assert.equal(writeMeaning({ b: undefined, a: [1n] }), writeMeaning({ a: [1n] }));
  assert.notEqual(writeMeaning({ a: 1n }), writeMeaning({ a: 1 }));
  assert.isUndefined(writeMeaning(nested(201)));
});

test("reports in advance what cannot be written, allowing for extra nesting around a value", () => {
  assert.isUndefined(whyUnwritable(nested(200)));
  assert.deepEqual(readValue(writeValue(nested(200))), nested(200));
  assert.match(whyUnwritable(nested(200), 1) ?? "", /200 levels/);
  assert.match(whyUnwritable([{ of: Symbol("a") }]) ?? "", /symbol/);
});

function nested(levels: number): unknown {
  let value: unknown = 1;
  for (let level = 0; level < levels; level++) value = level % 2 === 0 ? [value] : { in: value };
  return value;
}
