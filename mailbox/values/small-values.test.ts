import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { createPackr, NO_SHAPES } from "./msgpack.ts";
import { PayloadCodec } from "./payload.ts";
import { isPlainKey } from "./plain-values.ts";
import { type Shape, ShapeTable, shapesBytes } from "./shapes.ts";
import { SmallReader, UNREAD } from "./small-reader.ts";
import { declareTuple, NOT_SMALL, SMALL_BYTES, SmallWriter } from "./small-writer.ts";

const SHAPES: Shape[] = [["t"], ["t", "n"], ["n", "t"], [], ["0", "7", "a b"], ["t", "n", "more"]];

function parts(shapes: readonly Shape[]) {
  const writer = new SmallWriter();
  const reader = new SmallReader();
  writer.learn(shapes);
  reader.learn(shapes);
  const structures = shapes.map((keys) => [...keys]);
  const packr = createPackr({ structures, maxSharedStructures: 32, maxOwnStructures: 0 });
  const read = (bytes: Uint8Array): unknown => {
    const padded = new Uint8Array(bytes.length + 8 - (bytes.length % 4)).fill(0xa5);
    padded.set(bytes);
    return reader.read(new Int32Array(padded.buffer), 0, bytes.length);
  };
  return { writer, packr, reader, read };
}

function codecs(): PayloadCodec[] {
  const memory = new SharedArrayBuffer(shapesBytes(2));
  return [0, 1].map((thread) => new PayloadCodec(new ShapeTable(memory, thread)));
}

/** Sends it three times: msgpackr handles the first value of a shape, on each side. */
function copied([sender, receiver]: PayloadCodec[], value: unknown): unknown {
  let copy: unknown;
  for (let i = 0; i < 3; i++) {
    const length = sender.encode(value);
    copy = receiver.decode(sender.words, sender.bytes, 0, length);
  }
  return copy;
}

const EDGES = [0x1f, 0x20, 0x3f, 0x40, 0x7f, 0x80, 0xff, 0x7fff, 0xffff, 2 ** 31, 2 ** 32 - 1];
const { small } = fc.letrec((tie) => ({
  small: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom(null, true, false),
    fc.constantFrom(0, ...EDGES.flatMap((edge) => [edge, edge + 1, -edge, -edge - 1])),
    fc.integer(),
    fc.double({ noNaN: true }).map((number) => number + 0),
    fc.string({ unit: "binary-ascii", maxLength: 40, size: "max" }),
    fc.array(tie("small"), { maxLength: 3 }),
    fc.array(fc.nat(9), { minLength: 14, maxLength: 18 }),
    fc
      .tuple(fc.constantFrom(...SHAPES), fc.array(fc.option(tie("small"), { nil: undefined })))
      .map(([keys, values]) => Object.fromEntries(keys.map((key, i) => [key, values[i]]))),
  ),
}));

describe("small values", () => {
  test("are written as msgpackr writes them, and read back equal", async () => {
    const { writer, packr, read } = parts(SHAPES);
    await fc.assert(
      fc.property(small, (value) => {
        const length = writer.write(value);
        const bytes = writer.bytes.slice(0, length);
        expect(length).not.toBe(NOT_SMALL);
        expect(bytes).toEqual(new Uint8Array(packr.pack(value)));
        expect(read(bytes)).toStrictEqual(value);
      }),
      { numRuns: 2_000 },
    );
  });

  test("may be a string of any length that fits", () => {
    const { writer, packr, read } = parts(SHAPES);
    for (let length = 0; length < 500; length++) {
      const value = { t: "x".repeat(length), n: 1 };
      const bytes = writer.bytes.slice(0, writer.write(value));
      expect(Buffer.compare(bytes, packr.pack(value))).toBe(0);
      expect(read(bytes)).toEqual(value);
    }
  });

  test("may have text beyond ASCII, unless it is invalid or begins with a byte order mark", () => {
    const { packr, read } = parts(SHAPES);
    for (const character of ["é", "€", "😀"])
      for (let length = 1; length < 100; length++) {
        const value = { t: character.repeat(length), n: 1 };
        expect(read(packr.pack(value))).toEqual(value);
      }
    for (const length of [2, 20, 40]) {
      const bytes = packr.pack("é".repeat(length));
      bytes[bytes.length - 1] = 0xff;
      expect(read(bytes)).toBe(UNREAD);
      expect(read(packr.pack(`\ufeff${"x".repeat(length)}`))).toBe(UNREAD);
    }
  });

  test("are read at any length while they are nearly all text", () => {
    const { packr, reader } = parts(SHAPES);
    const chat = Array.from({ length: 40 }, (_, n) => ({ t: `${"Привет 😀 ".repeat(40)}${n}`, n }));
    const bytes = packr.pack(chat);
    expect(reader.readBytes(bytes)).toEqual(chat);
    for (const cut of [1, 2, 700]) expect(reader.readBytes(bytes.subarray(0, -cut))).toBe(UNREAD);
    const numbers = { t: chat[0].t, n: Array(1000).fill(0.5) };
    expect(reader.readBytes(packr.pack(numbers))).toBe(UNREAD);
  });

  test("have no long text with a lone surrogate or a byte order mark", () => {
    const { writer } = parts(SHAPES);
    const text = "Привет ".repeat(500);
    for (const t of [`${text}\ud800`, `\udc00${text}`, `\ufeff${text}`])
      expect(writer.write({ t })).toBe(NOT_SMALL);
    expect(writer.write({ t: `${text}\ufffd` })).not.toBe(NOT_SMALL);
  });

  test("may be long, and have any well-formed text and dates", async () => {
    const { writer, packr } = parts(SHAPES);
    const keyed = createPackr(NO_SHAPES);
    const text = fc
      .tuple(
        fc.constantFrom("", "é", "€", "😀"),
        fc.constantFrom(0, 12, 28, 250, 20_000),
        fc.string({ unit: fc.constantFrom(..."a\x7f\x80\u07ff\u0800\uffff😀"), maxLength: 12 }),
      )
      .map(([first, pad, rest]) => first + "x".repeat(pad) + rest);
    const ms = fc.oneof(
      fc.nat({ max: 2 ** 32 * 1000 - 1 }),
      fc.nat(9).map((s) => s * 1000),
    );
    const item = fc.oneof(
      small,
      text,
      ms.map((time) => new Date(time)),
    );
    await fc.assert(
      fc.property(fc.array(item, { maxLength: 10 }), text, (t, key) => {
        const bytes = writer.bytes.slice(0, writer.write({ t }));
        expect(Buffer.compare(bytes, packr.pack({ t }))).toBe(0);
        const inline = writer.bytes.slice(0, writer.writeKeyed({ [key]: t }));
        expect(Buffer.compare(inline, keyed.pack({ [key]: t }))).toBe(0);
      }),
      { numRuns: 500 },
    );
  });

  test("are whole or not small, whatever stands at the limit", () => {
    const { writer, packr } = parts(SHAPES);
    for (const last of ["é".repeat(15), "€".repeat(31), "😀".repeat(40), new Date(1)])
      for (let free = 0; free < 180; free += 7) {
        const value = [...[0, 0, 0, 0, 3 + free].map((less) => "x".repeat(52_425 - less)), last];
        const expected = packr.pack(value);
        const length = writer.write(value);
        expect(length).toBe(expected.length > SMALL_BYTES ? NOT_SMALL : expected.length);
        if (length > 0) expect(Buffer.compare(writer.bytes.subarray(0, length), expected)).toBe(0);
      }
  });

  test("may be a short Buffer, a declared tuple, or an object with inline keys", async () => {
    const { writer, packr } = parts(SHAPES);
    const written = (length: number) => packr.unpack(Buffer.from(writer.bytes.slice(0, length)));
    expect(written(writer.write(Buffer.from("abc")))).toEqual(Buffer.from("abc"));
    const flat = { t: 1 };
    const call = ["lamp:a", 70, flat];
    expect(written(writer.write(call))).toEqual(call);
    declareTuple(call);
    expect(written(writer.write(call))).toEqual(call);
    for (const shared of [[flat, flat], [flat, { t: flat }], [Object.assign([1], flat)]]) {
      declareTuple(shared);
      expect(writer.write(shared)).toBe(NOT_SMALL);
    }
    const key = fc.oneof(fc.constantFrom("__proto__", "__keys__", "constructor"), fc.string());
    await fc.assert(
      fc.property(fc.array(fc.tuple(key, small), { maxLength: 4 }), (entries) => {
        const value = Object.fromEntries(entries);
        const length = writer.writeKeyed(value);
        if (length !== NOT_SMALL)
          expect(Object.entries(written(length))).toEqual(Object.entries(value));
      }),
    );
    expect(written(writer.writeKeyed({ unknown: 100, shape: "" }))).toEqual({
      unknown: 100,
      shape: "",
    });
  });

  test("leave everything else to msgpackr", () => {
    class Point {
      t = 1;
    }
    const circular: { t: unknown } = { t: 1 };
    circular.t = circular;
    const { writer } = parts(SHAPES);
    const inherits = Object.assign(Object.create({ n: 1 }), { t: 1 });
    const others = [
      -0,
      1n,
      "\ud800",
      "\ufeffa",
      `${"x".repeat(99)}\udc00`,
      "x".repeat(0x10000),
      "é".repeat(0x8000),
      new Array(0x10000).fill(0),
      () => 1,
      Symbol(),
      new Date(-1),
      new Date(2 ** 32 * 1000),
      new Date(Number.NaN),
      new Map(),
    ];
    const objects = [
      new Point(),
      inherits,
      circular,
      { other: 1 },
      { n: 1 },
      new Array(2),
      [].values(),
    ];
    for (const other of [...others, ...objects, new Array(SMALL_BYTES / 32).fill("é".repeat(16))]) {
      expect(writer.write(other)).toBe(NOT_SMALL);
      expect(writer.write({ t: other })).toBe(NOT_SMALL);
    }
  });

  test("bypass msgpackr on a thread that was second to add their shape", () => {
    const [first, second] = codecs();
    second.encode({ other: 1 });
    first.encode({ t: 1 });
    second.encode({ t: 2 });
    second.encode({ t: 3 });
    expect(second.bytes).toBe(new SmallWriter().bytes);
  });

  test("keep an object that occurs twice one object in exact mode", () => {
    const twice = { t: 1 };
    const pair = codecs();
    copied(pair, { t: { t: 1 }, n: { t: 2 } });
    const copy = copied(pair, { t: twice, n: twice }) as { t: object; n: object };
    expect(copy.t).toBe(copy.n);
    const many = Array.from({ length: 600 }, (_, t) => ({ t }));
    for (const at of [0, 510, 511, 512, 599]) {
      const copies = copied(pair, [...many, many[at]]) as object[];
      expect(copies[600]).toBe(copies[at]);
    }
  });

  test("are read from any bytes as msgpackr reads them, or not at all", async () => {
    const { packr, read } = parts(SHAPES);
    const markers = [0x40, 0x41, 0x43, 0x5f, 0x92, 0xa1, 0xcb, 0xcd, 0xd4, 0xd9, 0xdc, 0, 1, 2];
    const byte = fc.oneof(fc.nat(255), fc.constantFrom(...markers));
    let readable = 0;
    await fc.assert(
      fc.property(fc.array(byte, { maxLength: 6 }), (list) => {
        const value = read(Uint8Array.from(list));
        if (value === UNREAD) return;
        readable++;
        expect(value).toStrictEqual(packr.unpack(Buffer.from(list)));
      }),
      { numRuns: 5_000 },
    );
    expect(readable).toBeGreaterThan(100);
  });

  test("with inline keys are read as msgpackr reads them, or not at all", async () => {
    const { packr } = parts([]);
    const reader = new SmallReader();
    const special = fc.constantFrom("__proto__", "__keys__", "constructor", "_id", "7", 7, null);
    const value = fc.oneof(fc.integer(), fc.string(), fc.array(fc.boolean()));
    let readable = 0;
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.oneof(special, fc.string()), value)), (entries) => {
        const members = entries.flat().map((member) => Buffer.from(packr.pack(member)));
        const bytes = Buffer.concat([Buffer.of(0xde, 0, entries.length), ...members]);
        expect(reader.readBytes(bytes.subarray(0, -1))).toBe(UNREAD);
        const record = reader.readBytes(bytes);
        if (record === UNREAD) return;
        readable++;
        expect(Object.entries(record)).toStrictEqual(Object.entries(packr.unpack(bytes)));
        expect(Object.getPrototypeOf(record)).toBe(Object.prototype);
      }),
      { numRuns: 500 },
    );
    expect(readable).toBeGreaterThan(50);
  });

  test("may have any text as a key", async () => {
    const code = ['"}; throw 1; ({"', "\\", "\u2028", "`", "*/", "constructor", "__proto__"];
    const key = fc.oneof(fc.constantFrom(...code), fc.string({ unit: "binary", maxLength: 8 }));
    await fc.assert(
      fc.property(fc.uniqueArray(key, { maxLength: 4 }), (keys) => {
        const value = Object.fromEntries(keys.map((name, i) => [name, i]));
        const copy = copied(codecs(), value) as object;
        expect(Object.entries(copy)).toEqual(Object.entries(value));
        expect(Object.getPrototypeOf(copy)).toBe(Object.prototype);
        const { writer, read } = parts([Object.keys(value)]);
        const length = writer.write(value);
        if (keys.includes("constructor") || !keys.every(isPlainKey)) expect(length).toBe(NOT_SMALL);
        else expect(read(writer.bytes.slice(0, length))).toStrictEqual(value);
      }),
      { numRuns: 100 },
    );
  });

  test("never get their prototype from a stored shape", () => {
    const { read } = parts([["__proto__"], []]);
    expect(read(Uint8Array.of(0x40, 0x41))).toBe(UNREAD);
  });

  test("are read where code generation is disallowed", () => {
    const built = new URL("../../dist/mailbox/values/small-reader.js", import.meta.url);
    const script = `
      const { SmallReader } = await import(${JSON.stringify(built)});
      const reader = new SmallReader();
      reader.learn([["t", "n"]]);
      const words = new Int32Array(Uint8Array.of(0x40, 0xa1, 0x61, 7).buffer);
      console.log(JSON.stringify(reader.read(words, 0, 4)));`;
    const flags = ["--disallow-code-generation-from-strings", "--input-type=module"];
    const output = execFileSync(process.execPath, [...flags, "-e", script], { encoding: "utf8" });
    expect(JSON.parse(output)).toEqual({ t: "a", n: 7 });
  });
});

test("nested states have msgpackr's bytes, so that an unchanged stored state stays unchanged", async () => {
  const writer = new SmallWriter();
  const general = createPackr(NO_SHAPES);
  let small = 0;
  await fc.assert(
    fc.property(fc.json({ maxDepth: 3 }), fc.nat(300), (text, n) => {
      const state = { list: [n, {}], nested: JSON.parse(text) };
      const length = writer.writeKeyed(state);
      if (length === NOT_SMALL) return;
      small++;
      const written = [...writer.bytes.subarray(0, length)];
      expect(written).toEqual([...general.pack(state)]);
    }),
  );
  expect(small).toBeGreaterThan(20);
  const twice = [];
  const circular = { list: [] };
  circular.list.push(circular);
  const extended = Object.assign([1], { more: 2 });
  for (const state of [{ a: twice, b: { twice } }, circular, { extended }, { a: [].keys() }])
    expect(writer.writeKeyed(state)).toBe(NOT_SMALL);
});
