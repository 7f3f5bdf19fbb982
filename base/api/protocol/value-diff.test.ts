import * as fc from "fast-check";
import { expect, test } from "vitest";
import { applyFrozen, EditType, withoutAppends } from "./edits.ts";
import { encodeValue } from "./json-values.ts";
import { diffValues } from "./value-diff.ts";

/** Few keys and leaves, so that two values have much in common. */
const { value } = fc.letrec((tie) => {
  const key = fc.constantFrom("a", "b", "c", "0", "7", "1234567890", "__proto__", "toString");
  const entries = fc.array(fc.tuple(key, tie("value")), { maxLength: 5 });
  return {
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(0, -0, 1, Number.NaN, "x", "xy", "xyz", null, undefined),
      fc.nat(1).chain((n) => fc.constantFrom(new Date(n), new Set([n]), Uint8Array.of(n))),
      fc.array(tie("value"), { maxLength: 7 }),
      entries.map((pairs) => Object.fromEntries(pairs)),
      entries.map((pairs) => new Map(pairs)),
    ),
  };
});

/** With the order of keys, and without shared objects. */
function textOf(given: unknown): string {
  if (Array.isArray(given)) return `[${given.map(textOf)}]`;
  if (given instanceof Map) return `Map${textOf([...given])}`;
  const isPlain = Object(given) === given && Object.getPrototypeOf(given) === Object.prototype;
  return isPlain ? `Object${textOf(Object.entries(given))}` : encodeValue(given, 9);
}

test("the edits between any two values make the second of the first, and change neither", async () => {
  const property = fc.property(value, value, (old, next) => {
    const [before, after] = [textOf(old), textOf(next)];
    const edits = diffValues(old, next);
    expect([textOf(applyFrozen(old, edits)), textOf(old)]).toEqual([after, before]);
    const older = withoutAppends(edits, next);
    expect(older.map(([type]) => type)).not.toContain(EditType.APPEND);
    expect(textOf(applyFrozen(old, older))).toBe(after);
    expect(edits.length === 0).toBe(before === after);
    expect(diffValues(next, structuredClone(next))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 2000 });
});

test("text that grows at its end is the added part, unless that splits a character", () => {
  expect(diffValues({ parts: [{ text: "Once" }] }, { parts: [{ text: "Once upon" }] })).toEqual([
    [EditType.APPEND, "parts", 0, "text", " upon"],
  ]);
  expect(diffValues("a\ud83d", "a😀")).toEqual([[EditType.SET, "a😀"]]);
});

const cards = Array.from({ length: 500 }, (_, id) => ({ id, text: `card ${id}`, tags: ["a"] }));
const card = { id: -1 };

test.each([
  ["an insertion", cards.toSpliced(200, 0, card), 0],
  ["a deletion", cards.toSpliced(200, 30), 0],
  ["a window that slides", [...cards.slice(1), card], 0],
  ["a move", cards.toSpliced(400, 1).toSpliced(3, 0, cards[400]), 1],
  ["changes at both ends", cards.map((it) => (it.id % 499 ? it : { ...it, text: "" })), 2],
])("%s in a list is a small patch, and the other items keep their identity", (_, next, lost) => {
  const edits = diffValues({ cards }, structuredClone({ cards: next }));
  const patched = applyFrozen({ cards }, edits).cards;
  expect(JSON.stringify(edits).length).toBeLessThan(120);
  expect(patched).toEqual(next);
  expect(patched.filter((it) => it.id >= 0 && !cards.includes(it))).toHaveLength(lost);
});

test("an array's holes and further properties are part of its value", () => {
  const withHole = Object.assign([], { 0: 1, 2: 3 });
  const lists = [[1, undefined, 3], [1, 2, 3], withHole, Object.assign([1, 2, 3], { extra: 1 })];
  for (const old of lists) {
    for (const next of lists) {
      const [before, after] = [[{ list: old }], [{ list: structuredClone(next) }]];
      const edits = diffValues(before, after);
      expect(encodeValue(applyFrozen(before, edits), 9)).toBe(encodeValue(after, 9));
      expect(edits.length === 0).toBe(old === next);
    }
  }
});
