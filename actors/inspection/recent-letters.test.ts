import { expect, test } from "vitest";
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import { KEPT_LETTERS, MAX_LETTER_BYTES, RecentLetters } from "./recent-letters.ts";

function filled(count: number, bytes: number, letters = new RecentLetters()): RecentLetters {
  for (let id = 1; id <= count; id++) letters.add({ id } as DeadLetter, bytes);
  return letters;
}

test("small letters are limited by their number", () => {
  const kept = filled(5 * KEPT_LETTERS, 100).all();
  expect(kept.length).toBeGreaterThanOrEqual(KEPT_LETTERS);
  expect(kept.length).toBeLessThanOrEqual(1.25 * KEPT_LETTERS);
});

test("large letters are limited by their bytes, and the newest stay", () => {
  const kept = filled(KEPT_LETTERS, 50_000).all();
  expect(kept.length * 50_000).toBeLessThanOrEqual(MAX_LETTER_BYTES);
  expect(kept.length * 50_000).toBeGreaterThan(0.75 * MAX_LETTER_BYTES);
  expect(kept.at(-1)?.id).toBe(KEPT_LETTERS);
});

test("deleted letters leave their room to others", () => {
  const letters = filled(16, MAX_LETTER_BYTES / 16);
  letters.deleteWhere(({ id }) => id > 1);
  expect(filled(15, MAX_LETTER_BYTES / 16, letters).all()).toHaveLength(16);
});

test.each(["dropped-oldest", "mailbox-full", "expired"])(
  "a flood of %s letters does not push out one that failed",
  (reason) => {
    const letters = new RecentLetters();
    letters.add({ id: 0, reason: "failed" } as DeadLetter, 100);
    for (let id = 1; id <= 2000; id++) letters.add({ id, reason } as DeadLetter, 50_000);
    const ids = letters.all().map(({ id }) => id);
    expect([ids[0], ids.at(-1), ids.length < 400]).toEqual([0, 2000, true]);
  },
);
