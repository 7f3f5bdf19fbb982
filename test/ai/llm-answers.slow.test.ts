// What callers of LLM agents get: tool calls, partial output, long answers, and errors that concern one call.
import { afterAll, assert, beforeAll, expect, test } from "vitest";
import { askLlm } from "../../dist/index.js";
import type { Mesh } from "../../index.ts";
import { type ChatServer, startChatServer } from "../support/chat-server.ts";
import { createMesh, readyValue, SMALL, until } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const PATIENT = { timeoutMs: 30_000 };

let chat: ChatServer;
let mesh: Mesh;
beforeAll(async () => {
  chat = await startChatServer(10);
  mesh = await createMesh({ ...SMALL, agent: { llm: { url: chat.url, model: "m" } } });
});
afterAll(async () => {
  await mesh.stop();
  await chat[Symbol.asyncDispose]();
});

const event = (delta, finish_reason = null) =>
  `data: ${JSON.stringify({ choices: [{ delta, finish_reason }] })}\n\n`;

/** The next requests get this reply. */
function replies(reply) {
  chat.intercept = (response) => {
    reply(response);
    return true;
  };
}

test("a tool call is returned with the message that continues the conversation", async () => {
  const tools = [{ type: "function", function: { name: "weather" } }];
  const call = { id: "a", type: "function", function: { name: "weather", arguments: "{}" } };
  replies((response) => response.end(event({ tool_calls: [call] }, "tool_calls")));
  const { toolCalls, message } = readyValue(await mesh.ask(ONE, { prompt: "hi", tools }, PATIENT));
  assert.deepEqual(toolCalls, [{ id: "a", name: "weather", arguments: "{}", input: {} }]);
  chat.intercept = undefined;
  const messages = [message, { role: "tool", tool_call_id: "a", content: "rain" }];
  readyValue(await mesh.ask(ONE, { messages, tools }, PATIENT));
  assert.deepInclude(chat.calls.at(-1).json, { messages, tools });
});

test("askLlm reports every piece before it resolves", async () => {
  chat.intercept = undefined;
  const pieces = [];
  const onDelta = ({ text }) => pieces.push(text);
  const answer = readyValue(await askLlm(mesh, ONE, "say 3 words", { ...PATIENT, onDelta }));
  assert.deepEqual(pieces, ["word", " word", " word"]);
  assert.equal(answer.text, pieces.join(""));
  assert.hasAllKeys(chat.calls.at(-1).json, ["model", "messages", "stream", "stream_options"]);
});

test("an abort after the first piece stops the request, and restarts nothing", async () => {
  let isClosed = false;
  replies((response) => {
    response.on("close", () => {
      isClosed = true;
    });
    response.write(event({ content: "Once" }));
  });
  const stop = new AbortController();
  const onDelta = ({ text }) => stop.abort(new Error(`read ${text}`));
  const options = { timeoutMs: 600_000, signal: stop.signal, onDelta };
  await expect(askLlm(mesh, ONE, "a story", options)).rejects.toThrow("read Once");
  await until("the connection closes", () => isClosed);
  await until("the turn ends", () => mesh.status().messages.inFlight === 0);
  assert.equal(mesh.status().restarts.agents, 0);
});

test("a long answer fits into a reply, and askLlm gets one that is longer than any reply", async () => {
  const message = { prompt: "a book", maxTokens: 128_000 };
  const writes = (bytes) =>
    replies((response) => response.end(event({ content: "x".repeat(bytes) }, "stop")));
  writes(250_000);
  assert.lengthOf(readyValue(await mesh.ask(ONE, message, PATIENT)).text, 250_000);
  writes(500_000);
  await expect(mesh.ask(ONE, message, PATIENT)).rejects.toThrow(/maxPayloadBytes.*askLlm/);
  assert.lengthOf(readyValue(await askLlm(mesh, ONE, message, PATIENT)).text, 500_000);
  assert.equal(mesh.status().restarts.agents, 0);
});

test("an account without credit refuses the message, and the next one is answered", async () => {
  replies((response) => response.writeHead(429).end('{"error":{"code":"insufficient_quota"}}'));
  await expect(mesh.ask(ONE, "hi", PATIENT)).rejects.toMatchObject({ code: "MESH_LLM_NO_CREDIT" });
  chat.intercept = undefined;
  readyValue(await mesh.ask(ONE, "hi", PATIENT));
  assert.equal(mesh.status().restarts.agents, 0);
});

test("askLlm reports the text of an agent in another process as one piece", async () => {
  const remote = { ask: async () => ({ state: 1, value: { text: "all of it" } }) };
  const pieces = [];
  await askLlm(remote, ONE, "hi", { onDelta: (delta) => pieces.push(delta) });
  assert.deepEqual(pieces, [{ type: "text", text: "all of it" }]);
});

// Last, because it kills a worker.
test("askLlm withdraws the pieces of a worker that died", async () => {
  replies((response) => {
    chat.intercept = undefined;
    response.write(event({ content: "Once" }));
  });
  const pieces = [];
  const onDelta = ({ type, text }) => pieces.push(text ?? type);
  const answer = askLlm(mesh, ONE, "say 1 words", { ...PATIENT, onDelta });
  await until("the first piece", () => pieces.length > 0);
  await mesh.kill("worker-1");
  readyValue(await answer);
  assert.deepEqual(pieces, ["Once", "restart", "word"]);
});
