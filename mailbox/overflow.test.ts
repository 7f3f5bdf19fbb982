import * as fc from "fast-check";
import { expect, test } from "vitest";
import { DEFAULT_BOUNDS, hasRoom, type MailboxBounds } from "./overflow.ts";

const bounds: MailboxBounds = { ...DEFAULT_BOUNDS, maxMessages: 3, maxBytes: 1000 };

test("a mailbox accepts up to its exact message and byte limits, and no more", () => {
  expect(hasRoom(bounds, 2, 200, 100)).toBe(true);
  expect(hasRoom(bounds, 3, 300, 100)).toBe(false);
  expect(hasRoom(bounds, 1, 900, 100)).toBe(true);
  expect(hasRoom(bounds, 1, 901, 100)).toBe(false);
});

test("an empty mailbox accepts any message, or an oversized one could never be delivered", () => {
  expect(hasRoom(bounds, 0, 0, 5000)).toBe(true);
  expect(hasRoom(bounds, 1, 64, 5000)).toBe(false);
});

test("a mailbox filled to capacity never exceeds its limits, except by one large message", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 64, max: 1500 })), (messages) => {
      let depth = 0;
      let held = 0;
      for (const bytes of messages) {
        if (!hasRoom(bounds, depth, held, bytes)) continue;
        depth++;
        held += bytes;
      }
      expect(depth).toBeLessThanOrEqual(3);
      expect(held <= 1000 || depth === 1).toBe(true);
    }),
  );
});

test("by default only the lowest priority drops messages, and the shared default cannot be modified", () => {
  expect(DEFAULT_BOUNDS.overflow).toEqual(["drop-oldest", "block", "block", "block"]);
  expect(Object.isFrozen(DEFAULT_BOUNDS)).toBe(true);
  expect(Object.isFrozen(DEFAULT_BOUNDS.overflow)).toBe(true);
});
