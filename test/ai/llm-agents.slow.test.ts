// LLM agents, against a local endpoint that streams at measured rates.
import type { ServerResponse } from "node:http";
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import type { Answer, LlmAgentOptions, LlmAnswer, Mesh } from "../../index.ts";
import { type ChatServer, measuredRequests, startChatServer } from "../support/chat-server.ts";
import { createMesh, readyValue, SMALL, until } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";

function start(url: string, more: Partial<LlmAgentOptions> = {}): Promise<Mesh> {
  const llm = { url, model: "llama", apiKey: "known", backoffMs: 20, maxBackoffMs: 50, ...more };
  return createMesh({ ...SMALL, agent: { llm } });
}

function ask(mesh: Mesh, agent: string, message: unknown): Promise<Answer<LlmAnswer>> {
  return mesh.ask<unknown, LlmAnswer>(agent as never, message, { timeoutMs: 20_000 });
}

test("a model's latency is predicted from the prompt and the expected output length", async () => {
  await using chat = await startChatServer();
  await using mesh = await start(chat.url);
  const saying = (words: number) => ({ prompt: `say ${words} words`, expectedTokens: words });
  const neededMs = async (payload: unknown): Promise<number> => {
    const { skips } = await mesh.forecast({ payload, at: "in 20ms" }, { select: ONE });
    return skips[0]?.reason === "insufficient_lead_time" ? skips[0].wouldNeedMs : 0;
  };
  await until("its times are known", async () => {
    readyValue(await ask(mesh, ONE, saying(10)));
    return (await neededMs(saying(1))) > 0;
  });
  // The agent has not seen a request of any of these lengths.
  const shortMs = await neededMs(saying(1));
  assert.isAbove(await neededMs(saying(250)), 5 * shortMs);
  assert.isAbove(await neededMs({ ...saying(1), prompt: "say ".repeat(5_000) }), 5 * shortMs);
});

describe("a message to a language model", () => {
  let chat: ChatServer;
  let mesh: Mesh;
  beforeAll(async () => {
    chat = await startChatServer();
    mesh = await start(chat.url, { system: "Be brief.", price: { input: 2, output: 10 } });
  });
  afterAll(async () => {
    await mesh.stop();
    await chat[Symbol.asyncDispose]();
  });

  test("is a streamed completion, whose tokens and cost are counted", async () => {
    const answer = readyValue(await ask(mesh, ONE, { prompt: "say 4 words", maxTokens: 9 }));
    const [{ json, authorization }] = chat.calls;
    assert.equal(authorization, "Bearer known");
    assert.deepEqual(json.messages, [
      { role: "system", content: "Be brief." },
      { role: "user", content: "say 4 words" },
    ]);
    assert.deepInclude(json, { model: "llama", max_tokens: 9, stream: true });
    assert.equal(answer.text, "word word word word");
    assert.deepInclude(answer, { finish: "stop", promptTokens: 5, completionTokens: 4 });
    assert.approximately(answer.usd, (5 * 2 + 4 * 10) / 1e6, 1e-9);
    const [{ firstTokenMs, tokenMs }] = measuredRequests("anyscale_70b");
    assert.isAtLeast(answer.firstTokenMs, firstTokenMs - 2);
    assert.isAtLeast(answer.totalMs, firstTokenMs + 3 * Math.floor(tokenMs) - 2);
    const cut = readyValue(await ask(mesh, ONE, { prompt: "say 9 words", maxTokens: 2 }));
    assert.deepInclude(cut, { finish: "length", completionTokens: 2 });
  });

  test("that cannot be accepted is a CONFLICT", async () => {
    chat.intercept = (response) => {
      response.writeHead(400).end('{"error":{"message":"too long a context"}}');
      return true;
    };
    const answer = await ask(mesh, ONE, "anything");
    assert.equal(answer.state, -1);
    if (answer.state === -1) assert.match(String(answer.conflict.received), /too long a context/);
  });

  test("is retried when the stream breaks off", async () => {
    const before = chat.calls.length;
    chat.intercept = (response) => {
      if (chat.calls.length > before + 1) return false;
      response.writeHead(200);
      response.write('data: {"choices":[{"delta":{"content":"half of"}}]}\n\n');
      setTimeout(() => response.destroy(), 5);
      return true;
    };
    assert.equal(readyValue(await ask(mesh, ONE, "again")).text, "word word word");
  });

  const USED = { prompt_tokens: 5, completion_tokens: 2 };
  const piece = (content: string, rest: object = {}): object => ({
    choices: [{ delta: { content } }],
    ...rest,
  });
  test.each<{
    endpoint: string;
    type?: string;
    says: readonly unknown[];
    finish: string;
    end?: (response: ServerResponse) => void;
  }>([
    {
      endpoint: "answers as a whole",
      type: "application/json; charset=utf-8",
      says: [
        { choices: [{ message: { content: "Hi there" }, finish_reason: "stop" }], usage: USED },
      ],
      finish: "stop",
    },
    {
      endpoint: "says with each piece that there is no error",
      says: [piece("Hi ", { error: null }), piece("there", { error: null, usage: USED }), "[DONE]"],
      finish: "",
    },
    {
      endpoint: "keeps the line open when it is done",
      says: [piece("Hi "), piece("there", { usage: USED }), "[DONE]"],
      finish: "",
      end: () => {},
    },
    {
      endpoint: "hangs up before it says that it is done",
      says: [piece("Hi "), piece("there"), { choices: [{ finish_reason: "stop" }], usage: USED }],
      finish: "stop",
      end: (response) => void setTimeout(() => response.destroy(), 20),
    },
  ])("is answered by an endpoint that $endpoint", async ({ type, says, finish, end }) => {
    const before = chat.calls.length;
    chat.intercept = (response) => {
      response.writeHead(200, { "content-type": type ?? "text/event-stream" });
      response.write(type ? JSON.stringify(says[0]) : eventsOf(says));
      if (end === undefined) response.end();
      else end(response);
      return true;
    };
    const answer = readyValue(await ask(mesh, ONE, "anything"));
    assert.deepInclude(answer, { text: "Hi there", finish, promptTokens: 5, completionTokens: 2 });
    assert.lengthOf(chat.calls, before + 1);
  });

  test.each([
    ["in its own words", [piece("Hal"), { text: "HIGH TRAFFIC", error_code: 50_002 }, "[DONE]"]],
    ["as OpenAI has it", [piece("Hal"), { error: { message: "overloaded" } }, "[DONE]"]],
    ["by how it ended", [{ choices: [{ delta: {}, finish_reason: "error" }] }, "[DONE]"]],
    ["by saying nothing", ["[DONE]"]],
  ])("is retried when the endpoint reports a failure %s", async (_, says) => {
    const before = chat.calls.length;
    chat.intercept = (response) => {
      if (chat.calls.length > before + 1) return false;
      response.writeHead(200, { "content-type": "text/event-stream" }).end(eventsOf(says));
      return true;
    };
    assert.equal(readyValue(await ask(mesh, ONE, "again")).text, "word word word");
  });

  test("omits parameters that the endpoint rejects, from then on", async () => {
    const before = chat.calls.length;
    chat.intercept = (response, { json }) => {
      if (json.stream_options === undefined) return false;
      response.writeHead(422).end('{"detail":[{"loc":["body","stream_options"],"msg":"extra"}]}');
      return true;
    };
    for (let i = 0; i < 2; i++)
      assert.equal(readyValue(await ask(mesh, ONE, "again")).text, "word word word");
    assert.lengthOf(chat.calls, before + 3);
  });

  test("waits on all threads when the endpoint has told one of them that a quota is used up", async () => {
    const before = chat.calls.length;
    const pauseMs = 1000;
    let saidMs = 0;
    chat.intercept = (response) => {
      if (saidMs > 0) return false;
      saidMs = performance.now();
      response
        .writeHead(429, { "retry-after": String(pauseMs / 1000) })
        .end("3 requests per minute");
      return true;
    };
    const first = ask(mesh, ONE, "me first");
    await until("the word of it", () => saidMs > 0);
    await until("the pause", async () =>
      (await mesh.why(ONE)).current?.waitsFor?.includes("too many calls"),
    );
    const rest = mesh.select("llm").map((agent) => ask(mesh, mesh.address(agent), "me too"));
    for (const answer of await Promise.all([first, ...rest])) assert.equal(answer.state, 1);
    const later = chat.calls.slice(before + 1);
    assert.lengthOf(later, 41);
    const earliestMs = Math.min(...later.map(({ atMs }) => atMs)) - saidMs;
    assert.isAtLeast(earliestMs, pauseMs - 5);
  });
});

function eventsOf(says: readonly unknown[]): string {
  const lines = says.map((one) => (typeof one === "string" ? one : JSON.stringify(one)));
  return lines.map((line) => `data: ${line}\n\n`).join("");
}

test("a call that may have been billed counts in full, also when a gateway gave up on it", async () => {
  await using chat = await startChatServer();
  chat.intercept = (response) => {
    response.writeHead(504).end("upstream timed out");
    return true;
  };
  const budget = { mesh: { tokens: 1_000 } };
  await using mesh = await start(chat.url, { maxTokens: 100, budget });
  const answer = await ask(mesh, ONE, "hello");
  assert.equal(answer.state, -1, "the budget is over");
  const most = 100 + 16 * 2 + "hello".length + "user".length;
  assert.lengthOf(chat.calls, Math.floor(1_000 / most));
});

test("an answer that is too long is paid for once", async () => {
  await using chat = await startChatServer();
  await using mesh = await start(chat.url, { maxResponseBytes: 1_000 });
  const error = await ask(mesh, ONE, "say 100 words").catch((failed: Error) => failed);
  assert.match((error as Error).message, /more than 1000 bytes \(maxResponseBytes/);
  assert.lengthOf(chat.calls, 1);
});

test("a call without a deadline keeps waiting through repeated rate limits", async () => {
  await using chat = await startChatServer(10);
  chat.intercept = (response) => {
    if (chat.calls.length > 5) return false;
    response.writeHead(429, { "retry-after": "0.1" }).end();
    return true;
  };
  await using mesh = await start(chat.url, { attempts: 2 });
  mesh.tell(ONE, "whenever it suits you");
  await until("it is done", () => mesh.status().messages.handled === 1);
  assert.lengthOf(chat.calls, 6);
  assert.equal(mesh.status().restarts.agents, 0);
});

test("budgets are enforced when agents on all threads race for them", async () => {
  await using chat = await startChatServer(10);
  // The maximum that a call may use: 11 bytes plus framing for the prompt, and 8 for the answer. It actually uses 6.
  const most = 11 + 4 + 32 + 8;
  const budget = { mesh: { tokens: most + 6 * 6 }, cluster: { tokens: most + 6 } };
  await using mesh = await start(chat.url, { budget });
  const prompt = { prompt: "say 3 words", maxTokens: 8 };
  const agents = mesh.select("llm");
  assert.lengthOf(agents, 40);
  const answers = await Promise.all(agents.map((agent) => ask(mesh, mesh.address(agent), prompt)));
  const ready = answers.filter(({ state }) => state === 1).length;
  const conflicts = answers.flatMap((answer) => (answer.state === -1 ? [answer.conflict] : []));
  assert.equal(ready + conflicts.length, 40);
  // Calls wait for siblings to release their reservations, so no call that would fit was refused.
  assert.equal(ready, 7);
  assert.isAtMost(chat.billed(), budget.mesh.tokens);
  const byCluster = new Map<string, number>();
  for (const [i, { state }] of answers.entries()) {
    const cluster = mesh.address(agents[i]).replace(/\/agent-\d+$/, "");
    byCluster.set(cluster, (byCluster.get(cluster) ?? 0) + (state === 1 ? 6 : 0));
  }
  assert.isAtMost(Math.max(...byCluster.values()), budget.cluster.tokens);
  const whose = new Set(
    conflicts.map(({ expected }) => /budget of (\S+):/.exec(String(expected))?.[1]),
  );
  assert.isTrue(whose.has("mesh"), [...whose].join());
});

test("a dead worker's reservation counts as spent, and its message is answered", async () => {
  await using chat = await startChatServer(20);
  const most = 6 + 4 + 32 + 8;
  await using mesh = await start(chat.url, { budget: { mesh: { tokens: 2 * most } } });
  chat.intercept = () => chat.calls.length === 1;
  const answer = ask(mesh, ONE, { prompt: "expect", maxTokens: 8 });
  await until("the call", () => chat.calls.length === 1);
  await mesh.kill("worker-1");
  assert.equal(readyValue(await answer).text, "word word word");
  // The first call may have been billed in full, which leaves too little for another.
  const refused = await ask(mesh, "sector-4/cluster-2/agent-5", { prompt: "expect", maxTokens: 8 });
  assert.equal(refused.state, -1);
});

test.each([
  [{ model: "m" }, "agent.llm.url: expected the base URL of an API"],
  [{ url: "http://a" }, "agent.llm.model: expected a model"],
  [
    { url: "http://a", model: "m", budget: { mesh: { eur: 1 } } },
    "agent.llm.budget.mesh: unknown option",
  ],
  [
    { url: "http://a", model: "m", price: { input: -1 } },
    "agent.llm.price.input: expected a number",
  ],
])("invalid options are named in the error: %j", async (llm, sentence) => {
  const error = await createMesh({ ...SMALL, agent: { llm: llm as never } }).catch((e: Error) => e);
  assert.include((error as Error).message, sentence);
});
