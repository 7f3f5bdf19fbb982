// LLM agents on several nodes: budgets and rate-limit waits apply mesh-wide.
import { assert } from "vitest";
import type { Answer } from "../../index.ts";
import { type ChatServer, startChatServer } from "../support/chat-server.ts";
import { until } from "../support/mesh.ts";
import { NodeProcess } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

/** Runs a task on two nodes with LLM agents. */
async function withNodes(
  llm: object,
  act: (nodes: readonly NodeProcess[], chat: ChatServer) => Promise<void>,
): Promise<void> {
  await using chat = await startChatServer(100);
  const server = await NatsServer.start();
  const agent = { llm: { url: chat.url, model: "llama", ...llm } };
  const nodes = ["a", "b"].map((name) => new NodeProcess(name, server.url, { agent }));
  try {
    await Promise.all(nodes.map(({ ready }) => ready));
    await act(nodes, chat);
  } finally {
    await Promise.all(nodes.map((node) => node.kill()));
    await server.stop();
  }
}

test("two nodes share one budget, and use it up without exceeding it", async () => {
  // As in llm-agents.test.ts: the maximum that a call may use. It actually uses 6.
  const most = 11 + 4 + 32 + 8;
  await withNodes({ budget: { mesh: { tokens: most + 6 * 6 } } }, async (nodes, chat) => {
    const states: number[] = [];
    const hosts = new Set<string>();
    for (let i = 0; i < 10; i++) {
      const address = `sector-${1 + (i % 4)}/cluster-1/agent-1`;
      hosts.add(await nodes[0].do("hostOf", address));
      const prompt = { prompt: "say 3 words", maxTokens: 8 };
      const { state } = await nodes[0].do<Answer>("ask", address, prompt, { timeoutMs: 20_000 });
      states.push(state);
    }
    assert.equal(hosts.size, 2);
    assert.deepEqual(states, [1, 1, 1, 1, 1, 1, 1, -1, -1, -1]);
    assert.equal(chat.billed(), 7 * 6);
  });
}, 60_000);

test("when one node is rate-limited, the other waits too", async () => {
  await withNodes({}, async ([node], chat) => {
    const addresses = [1, 2, 3, 4].map((sector) => `sector-${sector}/cluster-1/agent-1`);
    const hosts = await Promise.all(addresses.map((address) => node.do("hostOf", address)));
    const [one, other] = ["a", "b"].map((name) => addresses[hosts.indexOf(name)]);
    const ask = (address: string, timeoutMs = 1_000): Promise<Answer> =>
      node.do("ask", address, "say 3 words", { timeoutMs });
    assert.equal((await ask(other, 20_000)).state, 1);
    chat.intercept = (response) => {
      chat.intercept = undefined;
      response.writeHead(429, { "retry-after": "3600" }).end("quota exceeded");
      return true;
    };
    assert.notEqual((await ask(one)).state, 1);
    await until("the other waits", async () => (await ask(other)).state !== 1);
    const { length } = chat.calls;
    for (const address of [one, other]) assert.notEqual((await ask(address)).state, 1);
    assert.lengthOf(chat.calls, length);
  });
}, 60_000);
