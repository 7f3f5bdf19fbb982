import * as fc from "fast-check";
import { expect, test } from "vitest";
import { exactValues } from "../../../test/support/exact-values.ts";
import { encodeValue, ValueDecoder } from "./json-values.ts";

const decode = (text, maxSize = 1e6) => new ValueDecoder(20, maxSize).decode(JSON.parse(text));
const copy = (value) => decode(encodeValue(value, 20));

test("any value arrives as structuredClone copies it", async () => {
  const values = fc.anything({
    withBigInt: true,
    withBoxedValues: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withSparseArray: true,
    withTypedArray: true,
    maxDepth: 4,
    key: fc.constantFrom("$", "__proto__", "toJSON", "1", "a", ""),
  });
  await fc.assert(
    fc.property(values, (value) => void expect(copy(value)).toStrictEqual(structuredClone(value))),
    { numRuns: 1000 },
  );
  const others = [
    exactValues(),
    Buffer.from("hi"),
    new DataView(new ArrayBuffer(2)),
    new ArrayBuffer(9000),
  ];
  expect(copy(others)).toStrictEqual(others);
});

test("a shared object stays one object, and an error has no stack", () => {
  const error = Object.assign(new (class Mine extends TypeError {})("no"), { code: 7 });
  const [, first, { second }] = copy([[undefined, 1n, new Date(0)], error, { second: error }]);
  expect(second).toBe(first);
  expect([first instanceof TypeError, first.code, first.stack]).toEqual([true, 7, undefined]);
});

test("what cannot be copied is refused with its path", () => {
  const cycle = [];
  cycle.push(cycle);
  for (const [value, path] of [
    [() => {}, ".a"],
    [Symbol(), ".a"],
    [new WeakMap(), ".a"],
    [cycle, ".a[0]"],
  ])
    expect(() => encodeValue({ a: value }, 20)).toThrow(expect.objectContaining({ path }));
});

test("a small text cannot stand for a huge, deep or foreign value", () => {
  let doubled = ["text"];
  for (let i = 0; i < 18; i++) doubled = [doubled, doubled];
  expect(() => copy(doubled)).toThrow("expands");
  expect(() => decode('{"$":["Array",4000000000]}')).toThrow("expands");
  expect(() => decode(`${"[".repeat(1e5)}${"]".repeat(1e5)}`)).toThrow("nested");
  for (const text of ['[{"$":["ref",0]}]', '{"$":["Function",""]}', '{"$":"Set"}', '{"$":null}'])
    expect(() => decode(text)).toThrow("malformed");
  expect(decode('{"__proto__":{"isAdmin":true}}').isAdmin).toBeUndefined();
});
