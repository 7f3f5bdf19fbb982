import { expect, test } from "vitest";
import { outcomeOf } from "./messages.ts";
import { readMembers } from "./options.ts";

test.each([
  ["http://127.0.0.1:1/ready", 404, true],
  ["http://127.0.0.1:1/ready", 500, false],
  ["http://127.0.0.1:1", 404, false],
  [{ url: "http://127.0.0.1:1/app", health: "/ready" }, 404, false],
])("a call of %j that gets %i advises `health`: %s", (auth, status, isAdvised) => {
  const [member] = readMembers("service", { http: { members: { auth } } });
  const reply = { status, body: "", bytes: Buffer.alloc(0) };
  const { error } = outcomeOf(reply, { subject: "POST /flush", member, maxBytes: 100, wallMs: 0 });
  expect(error.message.includes("`health`")).toBe(isAdvised);
  expect(error.message).not.toContain("ready");
});
