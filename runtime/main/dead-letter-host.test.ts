import { expect, test, vi } from "vitest";
import { MESSAGE_VERB } from "../../actors/thread/names.ts";
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import { type DeadLetterHostParts, deadLetterHost } from "./dead-letter-host.ts";

test.each([
  ["a call", ["service:a", "pay", 1], ["service:a", "pay", 1]],
  ["a task that calls an action", ["service", "pay", 1], ["service:a", "pay", 1]],
  ["any other task", { id: 1 }, ["service:a", MESSAGE_VERB, { id: 1 }]],
])("the letter of %s is replayed with its agent's name", async (_, message, sent) => {
  const tell = vi.fn(async () => "accepted");
  const view = { names: {}, topology: { coordinatorBase: 10, sectors: 1 } };
  const host = deadLetterHost({ tell, dispatcher: { view } } as unknown as DeadLetterHostParts);
  expect(await host.resend({ target: "service:a", message } as DeadLetter)).toBe(true);
  expect(tell).toHaveBeenCalledWith(10, sent);
});
