import { expect, test } from "vitest";
import { StoredLetters } from "./stored-letters.ts";

function filled(maxLetters, maxBytes, lengths) {
  const evicted = [];
  const letters = new StoredLetters(({ sequence }) => evicted.push(sequence), maxLetters, maxBytes);
  for (const [id, length] of lengths.entries())
    letters.add({
      letter: { id },
      record: { sequence: id, payload: { bytes: new Uint8Array(length) } },
    });
  return { evicted, kept: letters.all().map(({ letter }) => letter.id) };
}

test("the oldest letters are evicted at the count limit and at the byte limit", () => {
  expect(filled(2, 100, [1, 1, 1])).toEqual({ evicted: [0], kept: [1, 2] });
  expect(filled(9, 100, [30, 30, 30, 70])).toEqual({ evicted: [0, 1], kept: [2, 3] });
});

test("dropped and expired letters are evicted before older ones that failed", () => {
  const evicted = [];
  const letters = new StoredLetters(({ sequence }) => evicted.push(sequence), 2, 100);
  const reasons = ["refused", "expired", "dropped-oldest", "failed", "mailbox-full", "poison"];
  for (const [id, reason] of reasons.entries())
    letters.add({ letter: { id }, record: { sequence: id, reason } });
  expect(evicted).toEqual([1, 2, 4, 0]);
});
