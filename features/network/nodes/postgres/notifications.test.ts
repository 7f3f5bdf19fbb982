import { expect, test } from "vitest";
import { channelOf, messageAssembler, payloadsOf } from "./notifications.ts";

const NAME = "n".repeat(64);

test.each([0, 1, 5_699, 5_700, 5_701, 1_000_000])(
  "a message of %i bytes fits PostgreSQL's rules",
  (length) => {
    const bytes = Buffer.alloc(length, "abc");
    const message = {
      sender: "f".repeat(16),
      number: 2 ** 50,
      subject: `link.${NAME}.${NAME}`,
      bytes,
    };
    const payloads = payloadsOf(message);
    expect(Math.max(...payloads.map((each) => each.length))).toBeLessThan(8_000);
    expect(new Set(payloads).size).toBe(payloads.length);
    const received = ["", "not a part", "a 1 0 9 cut AAAA", ...payloads]
      .map(messageAssembler())
      .filter(Boolean);
    expect(received).toMatchObject([{ subject: message.subject, number: message.number }]);
    expect(bytes.equals(received[0].bytes)).toBe(true);
  },
);

test("a node's channel carries no frames of other nodes or meshes", () => {
  const channel = channelOf(NAME, "link.*.b");
  expect(channel).toMatch(/^[a-z0-9_]{1,63}$/);
  expect(channelOf(NAME, "link.a.b")).toBe(channel);
  expect([channelOf(NAME, "link.b.a"), channelOf("other", "link.a.b")]).not.toContain(channel);
});
