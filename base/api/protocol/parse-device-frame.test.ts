import * as fc from "fast-check";
import { expect, test } from "vitest";
import { MAX_DEPTH } from "./frames.ts";
import { encodeHeartbeat, HEARTBEAT_HEADER_BYTES } from "./heartbeat.ts";
import { checkHeartbeat, FrameError, parseDeviceFrames } from "./parse-device-frame.ts";

const proof = { publicKey: "ab".repeat(32), signature: "cd".repeat(64) };
const VALID = [
  { type: "hello", version: 1, instance: "i" },
  { type: "join", agent: 0, kind: "lamp", key: "é", joinToken: "t", capabilities: ["a"], ...proof },
  { type: "join", agent: 65_535, kind: "lamp", key: "", ticket: "t" },
  { type: "leave", agent: 1 },
  { type: "ready", agent: 1, id: "m", value: { a: ['"[{\\'] }, processingMs: 1.5 },
  { type: "acted", agent: 1, id: "m", at: -5.25 },
  { type: "failed", agent: 1, id: "m", error: { message: "no", code: "E" } },
  { type: "call", agent: 1, id: "c", kind: "k", key: "x", action: "a", args: [1], timeoutMs: 5 },
  { type: "rekey", agent: 1, ...proof },
];
const bytesOf = (value) => Buffer.from(JSON.stringify(value));
const parse = (value) => parseDeviceFrames(bytesOf(value));

/** Parsing gives frames that the mesh can use unchecked, or a short FrameError. Returns whether it gave frames. */
function isAccepted(bytes) {
  let frames = [];
  try {
    frames = parseDeviceFrames(bytes);
  } catch (error) {
    expect(error).toBeInstanceOf(FrameError);
    expect(error.message.length).toBeLessThan(250);
    return false;
  }
  for (const frame of frames) {
    const model = VALID.find(({ type }) => type === frame.type);
    for (const [field, value] of Object.entries(model))
      if (field !== "value" && frame[field] !== undefined)
        expect(frame[field].constructor).toBe(value.constructor);
    if ("agent" in model) expect(frame.agent & 0xffff).toBe(frame.agent + 0);
    if ("id" in model) expect(frame.id.length).toBeLessThanOrEqual(64);
  }
  return true;
}

test("accepts every frame, singly and in a batch, with unknown fields and nulls", () => {
  for (const frame of VALID) expect(parse({ ...frame, later: 1 })).toMatchObject([frame]);
  expect(parse(VALID)).toEqual(VALID);
  expect(parse({ ...VALID[2], capabilities: null })).toEqual([VALID[2]]);
});

test("an error names the field, but never shows a token", () => {
  expect(() => parse({ ...VALID[3], agent: 65_536 })).toThrow(/^leave.agent: .*65535, got 65536/);
  expect(() => parse({ type: "toString" })).toThrow(/^type: expected one of hello/);
  expect(() => parse({ ...VALID[2], ticket: null })).toThrow(/signature, or a ticket/);
  expect(() => parse({ ...VALID[1], joinToken: "secret".repeat(99) })).toThrow(/got "string"$/);
  expect(() => parseDeviceFrames(Buffer.from([0x22, 0xff, 0x22]))).toThrow(/UTF-8/);
});

test("limits nesting, not counting brackets in strings", () => {
  const nested = (depth) => JSON.parse(`${"[".repeat(depth)}${"]".repeat(depth)}`);
  expect(parse({ ...VALID[4], value: nested(MAX_DEPTH - 1) })).toHaveLength(1);
  expect(() => parse({ ...VALID[4], id: "\\", value: nested(MAX_DEPTH) })).toThrow(/nesting/);
  expect(parse({ ...VALID[4], value: `"${"[".repeat(500)}` })).toHaveLength(1);
});

test("fuzz: frames with fields replaced by any value", async () => {
  const changed = fc
    .constantFrom(...VALID)
    .chain((frame) =>
      fc
        .tuple(
          fc.constantFrom(...Object.keys(frame)),
          fc.option(fc.jsonValue(), { nil: undefined }),
        )
        .map(([field, value]) => bytesOf({ ...frame, [field]: value })),
    );
  const accepted = (await fc.sample(changed, { numRuns: 2000 })).filter(isAccepted).length;
  expect(accepted).toBeGreaterThan(100);
  expect(accepted).toBeLessThan(1600);
});

test("fuzz: frames with bytes changed, cut off or random", async () => {
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 });
  const damaged = fc
    .tuple(
      fc.subarray(VALID, { minLength: 1, maxLength: 2 }),
      edits,
      fc.option(fc.nat(300), { freq: 2, nil: undefined }),
    )
    .map(([frames, changes, length]) => {
      const bytes = bytesOf(frames);
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
      return bytes.subarray(0, length);
    });
  expect(
    (await fc.sample(fc.oneof(damaged, damaged, fc.uint8Array()), { numRuns: 4000 })).filter(
      isAccepted,
    ).length,
  ).toBeGreaterThan(10);
});

test("fuzz: a heartbeat is accepted only with finite stamps and all its records", async () => {
  const records = fc.array(
    fc.record({ agent: fc.nat(), processingMs: fc.float(), queueDepth: fc.nat() }),
  );
  const time = fc.oneof(fc.double(), fc.constantFrom(0, Number.NaN, Number.POSITIVE_INFINITY));
  const stamps = fc.record({ pingId: fc.nat(), pingArrivedMs: time, sentMs: time });
  const property = fc.property(
    stamps,
    records,
    fc.oneof(fc.constant(0), fc.nat(60)),
    (given, all, cut) => {
      const bytes = encodeHeartbeat(given, all);
      const check = () =>
        checkHeartbeat(new DataView(bytes.buffer), Math.max(0, bytes.length - cut));
      const isTimed = [given.pingArrivedMs, given.sentMs].every((ms) => Math.abs(ms) < 2 ** 53);
      expect(bytes.length).toBe(HEARTBEAT_HEADER_BYTES + 16 * all.length);
      if (cut === 0 && isTimed) expect(check()).toBe(all.length);
      else expect(check).toThrow(FrameError);
    },
  );
  await fc.assert(property, { numRuns: 1000 });
});

test("a value that cannot be read fails only its own frame", () => {
  const ready = (value) => `{"type":"ready","agent":0,"id":"m","typed":true,"value":${value}}`;
  const call = JSON.stringify(VALID[7]).replace("[1]", "[-Infinity]");
  const values = ['{"celsius":NaN}', '{"$type":"Function"}', '"\\"NaN"'];
  const error = { code: "MESH_UNSUPPORTED_VALUE" };
  expect(parseDeviceFrames(Buffer.from(`[${values.map(ready)},${call}]`))).toMatchObject([
    { type: "failed", error: { message: expect.stringContaining('"celsius" is NaN') } },
    { type: "failed", error },
    { type: "ready", value: '"NaN' },
    { type: "call", error },
  ]);
});
