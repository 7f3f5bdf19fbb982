import { isDeepStrictEqual } from "node:util";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { addExtension, Packr } from "msgpackr";
import { describe, expect, test } from "vitest";
import { AuthorizedMessage } from "./authorized-message.ts";
import { MAX_DEPTH } from "./max-depth.ts";
import { PayloadCodec } from "./payload.ts";
import { ShapeTable, shapesBytes } from "./shapes.ts";

/** Encoded in each of the three ways, and decoded by a codec of the default mode. */
function copies(mode: "exact" | "forward", value: unknown): unknown[] {
  const memory = new SharedArrayBuffer(shapesBytes(2));
  const sender = new PayloadCodec(new ShapeTable(memory, 0), { mode });
  const receiver = new PayloadCodec(new ShapeTable(memory, 1));
  return (["encode", "encodeKeyed", "encodeDescribed"] as const).map((how) => {
    const length = sender[how](value);
    return receiver.decodeBytes(sender.bytes.slice(0, length));
  });
}

function expectKept(mode: "exact" | "forward", value: unknown): void {
  for (const copy of copies(mode, value)) expect(isDeepStrictEqual(copy, value)).toBe(true);
}

function nested(levels: number, wrap: (inner: unknown) => unknown): unknown {
  let value: unknown = 1;
  for (let level = 0; level < levels; level++) value = wrap(value);
  return value;
}

class Money {
  #cents = 1;
  toJSON() {
    return this.#cents;
  }
}

class Point {
  x = 1;
}

describe("edge cases", () => {
  test.each([
    ["minus zero", [-0, { a: -0 }]],
    ["lone surrogates", ["hi \ud83d", `${"x".repeat(100)}\udc00`]],
    ["a leading byte order mark", `\ufeff${"x".repeat(100)}`],
    ["the key __proto__", JSON.parse('{"__proto__": {"polluted": 1}, "__proto_": 2}')],
    ["keys that differ in a lone surrogate", { "\ud800": 1, "\ud801": 2, "\ufffd": 3 }],
    ["the key __keys__", [{ a: 1, __keys__: 2 }, { a: 3 }]],
    ["keys named like methods", { constructor: "a", toJSON: "b", hasOwnProperty: 1 }],
    ["70,000 keys", Object.fromEntries(Array.from({ length: 70_000 }, (_, i) => [`k${i}`, i]))],
    ["extreme dates", [new Date(8.64e15), new Date(-8.64e15), new Date(-1)]],
  ])("%s arrive unchanged", (_, value) => expectKept("exact", value));

  test("a circular value is refused with both ends of the cycle", () => {
    const order = { lines: [{ order: {} }] };
    order.lines[0].order = order;
    expect(() => copies("exact", { order })).toThrow(
      "value.order.lines[0].order is circular: it refers back to value.order;",
    );
  });

  test.each([
    ["arrays", (inner: unknown) => [inner]],
    ["objects", (inner: unknown) => ({ inner })],
    ["objects with odd keys", (inner: unknown) => ({ __keys__: inner })],
    ["maps", (inner: unknown) => new Map([["a", inner]])],
    ["errors", (inner: unknown) => new Error("e", { cause: inner })],
    ["arrays with holes", (inner: unknown) => Object.assign([], { 1: inner })],
  ])("%s decode at the depth limit and are refused beyond it", (_, wrap) => {
    expect(copies("exact", nested(MAX_DEPTH, wrap))).toHaveLength(3);
    expect(() => copies("exact", nested(MAX_DEPTH + 1, wrap))).toThrow(
      /^value.{1,200} 1000 levels/,
    );
  });

  test("a sparse array of a billion items is refused at once", () => {
    expect(() => copies("exact", { list: new Array(1e9) })).toThrow(/^value.list .* too large/);
  });

  test("an enclosed message keeps its token, and paths begin at its content", () => {
    expectKept("exact", new AuthorizedMessage(["a"], Buffer.from("token"), { zero: -0 }));
    const enclosed = new AuthorizedMessage([], undefined, { id: Symbol("id") });
    expect(() => copies("exact", enclosed)).toThrow("value.id is a symbol");
  });
});

describe("mode exact", () => {
  test("carries what structuredClone does, and forwarding changes nothing more", async () => {
    const anything = fc.anything({
      withBigInt: true,
      withBoxedValues: true,
      withMap: true,
      withSet: true,
      withSparseArray: true,
      withTypedArray: true,
      withNullPrototype: true,
      key: fc.oneof(fc.string({ unit: "binary" }), fc.constantFrom("__proto__", "__keys__")),
      stringUnit: fc.integer({ min: 0, max: 0xffff }).map((code) => String.fromCharCode(code)),
      maxDepth: 3,
    });
    const property = fc.property(anything, (value) => {
      const [copy] = copies("exact", value);
      expect(isDeepStrictEqual(copy, structuredClone(value))).toBe(true);
      expectKept("forward", copy);
    });
    await fc.assert(property, { numRuns: 300, seed: 1 });
  });

  test.each([
    ["binary types", [Buffer.from("a"), new Uint8Array([1]), new ArrayBuffer(3)]],
    ["views", [new DataView(new ArrayBuffer(2)), new Float64Array([1, 2, 3]).subarray(1)]],
    ["patterns and large integers", [/a+/giu, 2n ** 70n, -(2n ** 70n)]],
    ["the properties of an array", "abc".match(/b/)],
  ])("keeps %s", (_, value) => expectKept("exact", value));

  test("keeps an error's class, name, stack, cause and properties", () => {
    const cause = new AggregateError([new DOMException("late", "TimeoutError")], "all");
    const error = Object.assign(new RangeError("too far", { cause }), { code: "E_FAR" });
    const [copy] = copies("exact", error) as (typeof error)[];
    expect(copy).toBeInstanceOf(RangeError);
    expect({ ...copy }).toEqual({ code: "E_FAR" });
    expect([copy.message, copy.stack]).toEqual([error.message, error.stack]);
    const [inner] = (copy.cause as AggregateError).errors;
    expect([inner.name, inner.message]).toEqual(["TimeoutError", "late"]);
  });

  test.each([1, 100])("keeps an object that occurs twice as one, among %i", (count) => {
    const list = Array.from({ length: count }, (_, id) => ({ id }));
    const state = { list, last: list[count - 1] };
    for (const copy of copies("exact", state) as (typeof state)[])
      expect(copy.last).toBe(copy.list[count - 1]);
  });

  test("counts a shared object as two levels", () => {
    const chain = (length: number) => {
      const links: unknown[] = [];
      nested(length, (next) => links[links.push(new Set([next])) - 1]);
      return links.reverse();
    };
    expect(copies("exact", chain(MAX_DEPTH / 2))).toHaveLength(3);
    expect(() => copies("exact", chain(MAX_DEPTH / 2 + 1))).toThrow("levels deep");
  });

  test("refuses a value that doubles at each of 60 levels", () => {
    const doubling = nested(60, (inner) => [inner, inner]);
    expect(() => copies("exact", doubling)).toThrow("too large");
  });

  test("copies class instances and objects of another realm as plain objects", () => {
    const [copy] = copies("exact", [new Point(), runInNewContext("({ a: new Set([[1]]) })")]);
    expect(copy).toStrictEqual([{ x: 1 }, { a: new Set([[1]]) }]);
  });

  test.each([
    [{ a: [0, () => 1] }, "value.a[1] is a function"],
    [
      { "a b": new Map([["k", Promise.resolve()]]) },
      'value["a b"].get("k") is of type Promise, which cannot be copied; await it',
    ],
    [new Set([1, new URL("file:///")]), "value.values()[1] is of type URL"],
    [{ ids: new Map().keys() }, "value.ids is of type Map Iterator"],
    [new Map([[new WeakMap(), 1]]), "value.keys()[0] is of type WeakMap"],
    [
      { price: new (class Euros extends Money {})() },
      "value.price is an instance of Euros, whose private",
    ],
    [[new SharedArrayBuffer(1)], "value[0] is of type SharedArrayBuffer"],
  ])("refuses with the path: %#", (value, text) => {
    expect(() => copies("exact", value)).toThrow(text);
  });
});

test("a reference cannot reach an object of an earlier payload", () => {
  const codec = new PayloadCodec(undefined, { mode: "exact" });
  const secret = {};
  codec.decodeOwn(codec.encode([secret, secret]));
  expect(() => codec.decodeBytes(Buffer.from("d44100920c00", "hex"))).toThrow("an earlier object");
});

test("the host's msgpackr and the mesh's do not share extensions", () => {
  const codec = new PayloadCodec();
  const floats = new Float32Array([0.5]);
  const hosts = new Packr({ moreTypes: true });
  expect(hosts.unpack(hosts.pack(floats))).toStrictEqual(floats);
  expect(() => hosts.unpack(Buffer.from("d441009100", "hex"))).toThrow("Unknown extension");
  class Hosts {}
  addExtension({ Class: Hosts, type: 64, write: () => 0, read: () => new Hosts() });
  const enclosed = new AuthorizedMessage([], undefined, 1);
  expect(codec.decodeOwn(codec.encode(enclosed))).toStrictEqual(enclosed);
});
