import assert from "node:assert/strict";
import { Packr } from "msgpackr";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { ShapeTable, shapesBytes } from "../../mailbox/values/shapes.ts";
import { type Bench, type Measured, type Metric, parameter } from "../harness/harness.ts";
import { usedBy } from "../harness/used.ts";

const TIMES = parameter("values encodings", { smoke: 50, full: 5_000 });

/** 8 kB with inline keys, and not all ASCII. */
const BOARD = {
  count: 0,
  cards: Array.from({ length: 100 }, (_, id) => ({
    id,
    title: `card ${id}`,
    done: false,
    tags: ["a", "b"],
    votes: 0,
    text: "some words of a card, é",
  })),
};

/** Messages have their keys in a table of shapes, and stored states have them inline. */
const FORMS = {
  exact: { isKeyed: false },
  state: { isKeyed: true },
} as const;

interface Form {
  readonly isKeyed: boolean;
}

interface Codec {
  encode(): Uint8Array;
  decode(bytes: Uint8Array): unknown;
}

/** Processor time of one call, µs, after as many for warming up. */
async function costOf(work: () => unknown): Promise<number> {
  const repeat = async (): Promise<void> => {
    for (let i = 0; i < TIMES; i++) work();
  };
  await repeat();
  return ((await usedBy(repeat)).coreMs * 1_000) / TIMES;
}

async function measure(measured: Measured, codecOf: (form: Form) => Codec): Promise<void> {
  for (const [name, form] of Object.entries(FORMS)) {
    const { encode, decode } = codecOf(form);
    measured(`encode.${name}`, await costOf(encode));
    const bytes = Buffer.from(encode());
    measured(`decode.${name}`, await costOf(() => decode(bytes)));
    assert.deepEqual(decode(bytes), BOARD);
  }
}

function meshCodec({ isKeyed }: Form): Codec {
  const codec = new PayloadCodec(new ShapeTable(new SharedArrayBuffer(shapesBytes(1)), 0));
  return {
    encode() {
      const length = isKeyed ? codec.encodeKeyed(BOARD) : codec.encode(BOARD);
      return codec.bytes.subarray(0, length);
    },
    decode: (bytes) => codec.decodeBytes(bytes),
  };
}

function msgpackr({ isKeyed }: Form): Codec {
  const packr = new Packr(isKeyed ? { useRecords: false } : { structures: [] });
  return { encode: () => packr.pack(BOARD), decode: (bytes) => packr.unpack(bytes) };
}

const COST: Metric = { unit: "µs", better: "less" };

/**
 * The mesh's codec, which also checks each value, against msgpackr alone. The value is a list of 100 cards, as a
 * message and as a stored state. msgpackr does not keep an object that occurs twice. The mesh
 * should take at most 1.3 times as long.
 */
export const values: Bench = {
  name: "values",
  question: "What do encoding and decoding a value of 8 kB cost?",
  metrics: Object.fromEntries(
    Object.keys(FORMS).flatMap((name) => [
      [`encode.${name}`, COST],
      [`decode.${name}`, COST],
    ]),
  ),
  ours: (measured) => measure(measured, meshCodec),
  peers: { msgpackr: (measured) => measure(measured, msgpackr) },
};
