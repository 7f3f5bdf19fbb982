// Remote A2A agents as mesh agents, against the SDK's server on this machine.
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type Message, TaskState } from "@a2a-js/sdk";
import { assert, describe, test } from "vitest";
import type { A2aAgentOptions, Mesh } from "../../index.ts";
import { type Step, startA2aServer } from "../support/a2a-server.ts";
import { createMesh, readyValue, SMALL, until } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const WORKING: Step = { state: TaskState.TASK_STATE_WORKING };
const done = (data: unknown): Step => ({ state: TaskState.TASK_STATE_COMPLETED, data });

function start(url: string, more: Partial<A2aAgentOptions> = {}): Promise<Mesh> {
  const a2a = { url, backoffMs: 5, maxBackoffMs: 20, ...more };
  return createMesh({ ...SMALL, agent: { a2a } });
}

function said(message: Message): unknown {
  return message.parts[0].content?.value;
}

async function failure(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    (value) => `resolved: ${JSON.stringify(value)}`,
    (error: Error) => error.message,
  );
}

describe("a message to a remote A2A agent", () => {
  test("is sent, followed until its task ends, and READY with its artifact", async () => {
    await using remote = await startA2aServer((message) => [
      WORKING,
      { ...done({ heard: said(message) }), afterMs: 60 },
    ]);
    await using mesh = await start(remote.url, {
      headers: { authorization: "Bearer of-the-test" },
    });
    const answer = await mesh.ask("sector-2/cluster-1/agent-3", { order: "tea" });
    assert.deepEqual(readyValue(answer), { heard: { order: "tea" } });
    assert.lengthOf(remote.messages, 1);
    const [{ messageId, metadata }] = remote.messages;
    assert.match(messageId, /^msg_/);
    assert.equal(metadata?.agent, "sector-2/cluster-1/agent-3");
    assert.isAtLeast(remote.headers.length, 3, "the card, the message, the task");
    for (const { authorization } of remote.headers)
      assert.equal(authorization, "Bearer of-the-test");
    assert.deepEqual(readyValue(await mesh.ask(ONE, "text")), { heard: "text" });
    assert.equal((await mesh.broadcast("all")).ready, 40);
    assert.isBelow(remote.cards(), 40, "the forty agents share the card and its probes");
  });

  test("goes to the card's URL only if its origin is the same or allowed", async () => {
    await using remote = await startA2aServer(() => [done("tea")]);
    const cards = createServer((_request, response) => {
      fetch(`${remote.url}/.well-known/agent-card.json`)
        .then((card) => card.text())
        .then((card) => response.setHeader("content-type", "application/json").end(card));
    });
    await new Promise<void>((resolve) => cards.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(cards.address() as AddressInfo).port}`;
    const headers = { authorization: "Bearer of-the-first" };
    try {
      await using wary = await start(url, { headers });
      const why = await failure(wary.ask(ONE, "tea"));
      assert.include(why, `its card names ${remote.url}, which is not among \`origins\``);
      assert.lengthOf(remote.messages, 0);
      await using told = await start(url, { headers, origins: [remote.url] });
      assert.equal(readyValue(await told.ask(ONE, "tea")), "tea");
    } finally {
      cards.close();
    }
  });

  test("that fails, is canceled or rejected is a CONFLICT, recorded as one", async () => {
    const ends: Record<string, TaskState> = {
      failed: TaskState.TASK_STATE_FAILED,
      canceled: TaskState.TASK_STATE_CANCELED,
      rejected: TaskState.TASK_STATE_REJECTED,
    };
    await using remote = await startA2aServer((message) => {
      const end = String(said(message));
      return [WORKING, { state: ends[end], text: `it was ${end}` }];
    });
    await using mesh = await start(remote.url);
    for (const end of Object.keys(ends)) {
      const answer = await mesh.ask(ONE, end);
      assert.equal(answer.state, -1);
      if (answer.state !== -1) continue;
      assert.deepEqual(answer.conflict.received, { [end]: `it was ${end}` });
      const type = end === "rejected" ? "CAPABILITY_MISMATCH" : "DATA_CONTRADICTION";
      assert.equal(answer.conflict.type, type);
    }
    await until("three conflicts", () => mesh.conflicts.counts().told === 3);
  });

  test("that needs input is TRANSIT at its deadline, and operators can see what it is waiting for", async () => {
    await using remote = await startA2aServer((message) => [
      said(message) === "paint it"
        ? { state: TaskState.TASK_STATE_INPUT_REQUIRED, text: "which colour?" }
        : { state: TaskState.TASK_STATE_COMPLETED, text: "I am here" },
    ]);
    await using mesh = await start(remote.url);
    // A mesh's first ask waits until the client is loaded.
    assert.equal((await mesh.ask(ONE, "are you there?", { timeoutMs: 20_000 })).state, 1);
    const answer = mesh.ask(ONE, "paint it", { timeoutMs: 4_000 });
    await until("what it waits for", async () =>
      JSON.stringify(await mesh.why(ONE)).includes("needs input: which colour?"),
    );
    assert.equal((await answer).state, 0);
    assert.lengthOf(remote.messages, 2, "it is asked for its task, and not sent again");
    assert.equal(mesh.status().restarts.agents, 0);
  });

  test("is resent with the same key after an error, and when its task was forgotten", async () => {
    let left = 1;
    await using remote = await startA2aServer(() => (left-- > 0 ? [WORKING] : [done("second")]));
    remote.trouble.push({ status: 503 }, { status: 429, retryAfter: "0.3" });
    await using mesh = await start(remote.url);
    const askedMs = performance.now();
    const answer = mesh.ask(ONE, "patience");
    await until("the task", () => remote.messages.length === 1);
    assert.isAtLeast(performance.now() - askedMs, 295, "it is asked again when it wants to be");
    remote.forget();
    assert.equal(readyValue(await answer), "second");
    assert.lengthOf(remote.messages, 2);
    assert.equal(remote.messages[0].messageId, remote.messages[1].messageId);
  });

  test("is TRANSIT while the server is down; without a deadline it fails after its retries", async () => {
    const nobody = await startA2aServer(() => []);
    await nobody[Symbol.asyncDispose]();
    await using mesh = await start(nobody.url, { attempts: 3 });
    assert.equal((await mesh.ask(ONE, "anybody?", { timeoutMs: 150 })).state, 0);
    assert.equal(mesh.status().restarts.agents, 0);
    mesh.tell(ONE, "anybody?");
    await until("the incident", () =>
      mesh.incidents().some(({ error }) => error.includes("remote task failed: http://127.0.0.1")),
    );
  });

  test("that gets a 4xx is refused, and its server's death is reported", async () => {
    const remote = await startA2aServer(() => [done("fine")]);
    await using mesh = await createMesh({
      ...SMALL,
      heartbeatMs: 300,
      agent: { a2a: { url: remote.url } },
    });
    for (let i = 0; i < 8; i++) {
      remote.trouble.push({ status: 400 });
      const error = await mesh.ask(ONE, "bad").catch((thrown) => thrown);
      assert.deepInclude(error, { code: "MESH_REMOTE_REFUSED", data: { status: 400 } });
    }
    assert.equal(readyValue(await mesh.ask(ONE, "good")), "fine");
    assert.equal(mesh.status().restarts.agents, 0);
    await remote[Symbol.asyncDispose]();
    await until("all are offline", () => mesh.status().agents.active === 0);
  });

  test("that is repeatedly told to back off completes once it is accepted", async () => {
    await using remote = await startA2aServer(() => [done("at last")]);
    remote.trouble.push(...Array.from({ length: 5 }, () => ({ status: 429 })));
    await using mesh = await start(remote.url, { attempts: 2 });
    mesh.tell(ONE, "whenever it suits you");
    await until("it is done", () => mesh.status().messages.handled === 1);
    assert.lengthOf(remote.messages, 1);
    assert.equal(mesh.status().restarts.agents, 0);
  });

  test("that is a task goes to another agent after a 503", async () => {
    await using remote = await startA2aServer(() => [done("elsewhere")]);
    remote.trouble.push({ status: 503 });
    await using mesh = await start(remote.url);
    const { answer, tried } = await mesh.delegate("work");
    assert.deepEqual([answer, tried.length], [{ state: 1, value: "elsewhere" }, 2]);
  });

  test("whose answer is too large is an agent failure", async () => {
    await using remote = await startA2aServer(() => [done("x".repeat(9_000))]);
    await using mesh = await start(remote.url, { maxResponseBytes: 5_000 });
    assert.match(await failure(mesh.ask(ONE, "long")), /more than \d+ bytes \(maxResponseBytes/);
    assert.lengthOf(remote.messages, 1);
  });
});

test.each([
  [{ url: "ftp://a" }, "agent.a2a.url: expected an http or https URL"],
  [{}, "agent.a2a.url: expected"],
  [{ url: "http://a", attempts: 0 }, "agent.a2a.attempts: expected a whole number from 1"],
  [{ url: "http://a", card: "x" }, 'agent.a2a: unknown option "card"'],
])("invalid options are named in the error: %j", async (a2a, sentence) => {
  const error = await failure(createMesh({ ...SMALL, agent: { a2a: a2a as never } }));
  assert.include(error, sentence);
});
