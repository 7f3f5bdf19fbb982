// An adapter refuses a caller's bad message. The agent does not fail, so it stays available to other callers.
import { TaskState } from "@a2a-js/sdk";
import { expect, test } from "vitest";
import type { Mesh } from "../../index.ts";
import { startA2aServer } from "../support/a2a-server.ts";
import { startChatServer } from "../support/chat-server.ts";
import { createMesh, readyValue, SMALL, until } from "../support/mesh.ts";
import { say, startOtherSide } from "../support/other-side.ts";

const ONE = "sector-1/cluster-1/agent-1";
const PATIENT = { timeoutMs: 30_000 };
/** More than the failures after which an agent is quarantined. */
const REPEATS = 8;

async function expectRefusals(
  mesh: Mesh,
  messages: readonly (readonly [message: unknown, why: RegExp])[],
  code = "MESH_INVALID_INPUT",
): Promise<void> {
  for (const [message, why] of messages)
    for (let i = 0; i < REPEATS; i++)
      await expect(mesh.ask(ONE, message, PATIENT)).rejects.toMatchObject({
        name: "RefusalError",
        code,
        message: expect.stringMatching(why),
      });
  expect(mesh.status().restarts.agents).toBe(0);
}

test("an llm agent refuses bad fields before it sends a request", async () => {
  await using chat = await startChatServer(10);
  const budget = { mesh: { usd: 1 } };
  const llm = { url: chat.url, model: "m", budget, price: { input: 1, output: 2 } };
  await using mesh = await createMesh({ ...SMALL, agent: { llm } });
  await expectRefusals(mesh, [
    [{ prompt: 5 }, /^prompt: expected text, got 5/],
    [{ messages: "x" }, /^messages: expected a non-empty list/],
    [{ prompt: "hi", maxTokens: 0 }, /^maxTokens: expected a whole number/],
    [{ prompt: "hi", model: "dear" }, /^model: expected m,/],
    [{ prompt: "hi", seed: 1n }, /BigInt/],
    [{ order: 1n }, /BigInt/],
  ]);
  expect(chat.calls).toHaveLength(0);
  readyValue(await mesh.ask(ONE, "hi", PATIENT));
});

test("a 404 refuses a message that names another model, and fails the agent for its own model", async () => {
  await using other = await startOtherSide((_, response) =>
    say(response, 404, { error: { message: "no such model" } }),
  );
  await using mesh = await createMesh({ ...SMALL, agent: { llm: { url: other.url, model: "m" } } });
  const message = { prompt: "hi", model: "typo" };
  await expectRefusals(mesh, [[message, /404 no such model/]], "MESH_REMOTE_REFUSED");
  await expect(mesh.ask(ONE, "hi", PATIENT)).rejects.toMatchObject({ code: "MESH_AGENT_FAILED" });
});

test("an http agent refuses a message that has no JSON form", async () => {
  await using other = await startOtherSide((_, response) => say(response, 200, "done"));
  await using mesh = await createMesh({ ...SMALL, agent: { http: { url: other.url } } });
  await expectRefusals(mesh, [[{ order: 1n }, /BigInt/]]);
  expect(readyValue(await mesh.ask(ONE, "hi", PATIENT))).toBe("done");
});

test("an a2a agent refuses a message that has no JSON form", async () => {
  await using remote = await startA2aServer(() => [
    { state: TaskState.TASK_STATE_COMPLETED, data: { isDone: true } },
  ]);
  await using mesh = await createMesh({ ...SMALL, agent: { a2a: { url: remote.url } } });
  await expectRefusals(mesh, [
    [{ order: 1n }, /BigInt/],
    [1n, /BigInt/],
  ]);
  expect(readyValue(await mesh.ask(ONE, "hi", PATIENT))).toEqual({ isDone: true });
});

test("a human agent refuses bad questions and those above its limit, and answers the others", async () => {
  await using mesh = await createMesh({ ...SMALL, agent: { human: {} } });
  const first = mesh.ask(ONE, { text: "Go?", id: "first", about: 1n }, PATIENT);
  await expectRefusals(mesh, [
    [{ txt: "?" }, /^text: expected/],
    [{ text: "?", id: 7 }, /^id: expected/],
    [{ text: "?", withinMs: 0 }, /^withinMs: expected/],
    [{ text: "?", withinMs: 1n }, /^withinMs: expected/],
    [{ text: "?", replyTo: "sector-9" }, /^replyTo: expected/],
  ]);
  for (let i = 1; i < 512; i++) await mesh.tell(ONE, `Question ${i}?`);
  await until("512 open items", async () => (await mesh.inbox.list()).length === 512);
  await expectRefusals(mesh, [["One more?", /^512 questions/]], "MESH_INBOX_FULL");
  await mesh.inbox.approve("first");
  expect(readyValue(await first)).toMatchObject({ approved: true });
  await mesh.stop({ deadlineMs: 0 });
});
