import { assert, test } from "vitest";
import { AcceptedMessages } from "./accepted-messages.ts";

test("recent messages are remembered once each, and older ones are evicted in order", () => {
  const accepted = new AcceptedMessages(100);
  for (let sequence = 0; sequence < 250; sequence++) {
    accepted.add(sequence % 3, sequence, 0);
    accepted.add(sequence % 3, sequence, 0);
  }
  for (let sequence = 0; sequence < 250; sequence++)
    assert.equal(accepted.has(sequence % 3, sequence), sequence >= 150, String(sequence));
  assert.isFalse(accepted.has(1, 249));
});

test("a message that was removed and added again is remembered as long as any other", () => {
  const accepted = new AcceptedMessages(3);
  accepted.add(7, 1, 0);
  accepted.delete(7, 1);
  for (const sequence of [2, 1, 3]) accepted.add(7, sequence, 0);
  assert.isTrue(accepted.has(7, 1));
});

test("forgetting a sector removes only that sector's messages", () => {
  const accepted = new AcceptedMessages();
  for (let sequence = 0; sequence < 100; sequence++) accepted.add(7, sequence, sequence % 2);
  accepted.forget(1);
  for (let sequence = 0; sequence < 100; sequence++)
    assert.equal(accepted.has(7, sequence), sequence % 2 === 0);
});
