import { assert, test } from "vitest";
import { AcceptedMessages } from "./accepted-messages.ts";

test("the last messages are known, once each, and older ones are forgotten in their order", () => {
  const accepted = new AcceptedMessages(100);
  for (let sequence = 0; sequence < 250; sequence++) {
    accepted.add(sequence % 3, sequence, 0);
    accepted.add(sequence % 3, sequence, 0);
  }
  for (let sequence = 0; sequence < 250; sequence++)
    assert.equal(accepted.has(sequence % 3, sequence), sequence >= 150, String(sequence));
  assert.isFalse(accepted.has(1, 249));
});

test("one that has left and come again is known for as long as any other", () => {
  const accepted = new AcceptedMessages(3);
  accepted.add(7, 1, 0);
  accepted.delete(7, 1);
  for (const sequence of [2, 1, 3]) accepted.add(7, sequence, 0);
  assert.isTrue(accepted.has(7, 1));
});

test("a sector forgets its own, and no others", () => {
  const accepted = new AcceptedMessages();
  for (let sequence = 0; sequence < 100; sequence++) accepted.add(7, sequence, sequence % 2);
  accepted.forget(1);
  for (let sequence = 0; sequence < 100; sequence++)
    assert.equal(accepted.has(7, sequence), sequence % 2 === 0);
});
