// Any value that agents can send may appear in a conflict, in quarantine, or as an answer that is compared with others.
import * as fc from "fast-check";
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import type { Conflict } from "../../base/api/services/conflict-log.ts";
import type { Mesh } from "../../index.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { startMesh, until } from "../support/mesh.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const CLUSTER = "sector-2/cluster-1";

const ODD: readonly (readonly [string, unknown])[] = [
  ["nothing", undefined],
  ["null", null],
  ["numbers that JSON lacks", [Number.NaN, Number.POSITIVE_INFINITY, -0, 2 ** 60]],
  ["bigints up to 64 bits", { least: -(2n ** 63n), most: 2n ** 64n - 1n }],
  ["dates, also one that is none", [new Date(0), new Date(-1.5e12), new Date(Number.NaN)]],
  ["text that is none in UTF-8 or in a database", ["\ud800", "a\0b", "\u2028"]],
  [
    "bytes",
    { bytes: new Uint8Array([0, 255]), buffer: Buffer.from("x"), none: new ArrayBuffer(0) },
  ],
  ["long numbers", [new Float64Array([0.1, -1]), new BigInt64Array([1n])]],
  ["a map and a set", { map: new Map([["a", new Map([[1, 1n]])]]), set: new Set([1, "1"]) }],
  ["an error and a pattern", [new TypeError("no"), /a/gi]],
  [
    "names that mean something",
    JSON.parse('{"$date":1,"$object":{"$bigint":"x"},"constructor":{},"length":-1}'),
  ],
  ["a list with holes", Object.assign([], { 3: 1 })],
  ["what is nested as deep as is written", nested(150)],
  ["what is nested deeper", nested(201)],
  ["what is nested as deep as can travel", nested(900)],
];

function nested(levels: number): unknown {
  let value: unknown = 1n;
  for (let level = 0; level < levels; level++) value = level % 2 === 0 ? [value] : { in: value };
  return value;
}

/** Any value that survives a round trip unchanged. */
const anything = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 5 },
    fc.string({ unit: "binary" }),
    fc.double().map((number) => number + 0),
    fc.boolean(),
    fc.constantFrom(null, undefined),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
    fc.date(),
    fc.uint8Array({ maxLength: 20 }),
    fc.array(tie("value"), { maxLength: 4 }),
    fc.dictionary(fc.string(), tie("value"), { maxKeys: 4, noNullPrototype: true }),
  ),
})).value;

/** The value as its receiver sees it. */
function travelled(value: unknown): unknown {
  const codec = new PayloadCodec();
  return codec.decodeOwn(codec.encode(value));
}

describe("any sendable value", () => {
  let mesh: Mesh;
  beforeAll(async () => {
    mesh = await startMesh("commanded");
  });
  afterAll(() => mesh.stop({ deadlineMs: 0 }));

  /** Makes an agent end its turn with this conflict, and returns the record. */
  async function recorded(detail: object, more: object = {}): Promise<Conflict> {
    const { recorded: before, told } = mesh.conflicts.counts();
    mesh.tell(AGENT, { do: "conflict", detail: { type: "OF_NO_TYPE", ...detail }, ...more });
    await until("the conflict", () => mesh.conflicts.counts().told > told);
    await mesh.conflicts.settled();
    assert.isAbove(mesh.conflicts.counts().recorded, before);
    assert.include(mesh.conflicts.counts(), { waiting: 0, lost: 0 });
    const [newest] = await mesh.conflicts.list({ limit: 1 });
    return newest;
  }

  async function isRecorded(value: unknown): Promise<void> {
    const { record } = await recorded({ expected: value, received: [value], conflictingData: 1 });
    if (record.missing !== undefined) assert.match(record.missing, /expected .* 200 levels/);
    else assert.deepEqual(record.expected, travelled(value));
  }

  async function isHeld(value: unknown): Promise<void> {
    const { record } = await recorded({}, { value });
    const held = await mesh.quarantine.show(record.conflictId);
    if (held === undefined)
      assert.match(record.missing ?? "", /cannot be quarantined: .* 200 levels/);
    else assert.deepEqual((held.value as { value: unknown }).value, travelled(value));
  }

  /** All agents give the same answer, some with its members in a different order. */
  async function accusesNobody(value: unknown): Promise<void> {
    const question = { do: "reorder", value: { a: value, b: 1, c: [value] } };
    const { responses, groups } = await mesh.ask(
      { select: CLUSTER, sample: 5, oneTruth: true },
      question,
    );
    assert.equal(responses, 5);
    assert.include([1, 5], groups.length);
    const { ready } = await mesh.scatterGather(
      { payload: question, at: "now" },
      { select: CLUSTER, oneTruth: true },
    );
    assert.equal(ready, 5);
    // An agent that had been accused by now would not answer this.
    await mesh.ask({ select: CLUSTER, sample: 5 }, { do: "nothing" });
    assert.equal(mesh.status().agents.quarantined, 0);
  }

  for (const [name, check] of [
    ["is recorded of a conflict, or said to be missing", isRecorded],
    ["is held with its message, or said not to be", isHeld],
    ["is an answer that accuses nobody who gives it too", accusesNobody],
  ] as const) {
    describe(name, () => {
      for (const [what, value] of ODD) test(what, () => check(value));
      test("anything", async () => {
        await fc.assert(fc.asyncProperty(anything, check), { numRuns: 50 });
      }, 60_000);
    });
  }

  for (const [what, detail] of [
    ["nothing", null],
    ["a detail without a type", {}],
    ["a type that is no text, and cannot be made one", { type: { toString: 1 } }],
  ] as const) {
    test(`${what} in place of a conflict's detail does no harm`, async () => {
      const { told } = mesh.conflicts.counts();
      const message = { do: "conflict", detail };
      assert.equal((await mesh.ask(AGENT, message)).state, -1);
      const operation = { payload: message, at: "now" } as const;
      const { conflict } = await mesh.scatterGather(operation, { select: CLUSTER });
      assert.equal(conflict, 5);
      await until("all six", () => mesh.conflicts.counts().told === told + 6);
      assert.deepEqual(mesh.status().restarts, { agents: 0, workers: 0 });
    });
  }

  test("invalid parts of a detail are omitted, and reported as omitted", async () => {
    // Compared with a number, it throws.
    const unfit = { valueOf: 1, toString: 1 };
    const { record } = await recorded({
      type: "CONTEXT_DIVERGENCE",
      divergenceDepth: unfit,
      causationId: unfit,
      events: unfit,
      contextHash: "0f",
    });
    assert.match(record.missing ?? "", /divergenceDepth .*; causationId .*; events /);
    assert.equal(record.contextHash, "0f");
    assert.equal(record.strategy.method, "HUMAN_REVIEW");
  });
});
