// Runs the files of examples/chat-recipes in a test mesh.
import { once } from "node:events";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { testMesh } from "../../dist/testing/index.js";
import { serveProviders } from "../support/chat-providers.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { call, lineOf } from "../support/test-chat.ts";

const modelsFor = (baseURL: string): string => `
import { createAnthropic } from "@ai-sdk/anthropic";
import { MockEmbeddingModelV4 } from "ai/test";
export const model = createAnthropic({ baseURL: "${baseURL}", apiKey: "k" })("claude-sonnet-4-5");
export const tools = {};
const doEmbed = async ({ values }) => ({ embeddings: values.map((text) => (/cat/.test(text) ? [1, 0] : [0, 1])), warnings: [] });
export const embeddingModel = new MockEmbeddingModelV4({ doEmbed });
`;

async function start(name, script = (_) => ({ words: ["ok"] })) {
  const models = await serveProviders(script);
  onTestFinished(models.close);
  const text = readFileSync(join(ROOT, "examples/chat-recipes", name), "utf8");
  const { directory } = projectWith({ [name]: text, "models.js": modelsFor(models.url) });
  mkdirSync(join(directory, "node_modules"), { recursive: true });
  for (const each of ["ai", "@ai-sdk", "@modelcontextprotocol"])
    symlinkSync(join(ROOT, "node_modules", each), join(directory, "node_modules", each));
  const kinds = await import(join(directory, name));
  const mesh = await testMesh({ kinds: { ...kinds }, log: "silent", realWaitMs: 5 });
  const ended = async (chat) => {
    while (!/ready|error/.test((await chat.view()).status))
      await Promise.all([mesh.advance(20), delay(1)]);
    return chat.view();
  };
  const ask = async (chat, request) => {
    await chat.send(request);
    return ended(chat);
  };
  return { mesh, ask, ended, asked: models.asked, chat: mesh.get("thread", "a") };
}

const textsOf = ({ body }) =>
  JSON.parse(body).messages.flatMap(({ content }) => content.map(({ text }) => text));

test("a long thread is summarized, until an edit deletes what follows the summary", async () => {
  const script = ({ text }) => ({ words: [text.startsWith("Summarize") ? "They counted." : "ok"] });
  const { chat, ask, asked } = await start("summarizing.js", script);
  for (let i = 1; i <= 22; i++) await ask(chat, { text: `Number ${i}`, id: `m${i}` });
  expect(asked.filter(({ text }) => text.startsWith("Summarize"))).toMatchObject([
    { text: expect.stringMatching(/Number 1".*Number 11"/) },
  ]);
  expect([textsOf(asked.at(-1))[0], asked.at(-1)?.body.includes("They counted.")]).toEqual([
    "Number 12",
    true,
  ]);
  await ask(chat, { text: "Other", messageId: "m2" });
  expect(textsOf(asked.at(-1))).toEqual(["Number 1", "ok", "Other"]);
  expect(asked.at(-1)?.body).not.toContain("They counted.");
}, 60_000);

test("a user's threads share a quota", async () => {
  const { mesh, ask, asked } = await start("quota.js");
  const threadOf = (id, number) => mesh.get("thread", `${id}.${number}`, { user: { id } });
  await mesh.get("account", "ada").spend(99_900);
  expect((await ask(threadOf("ada", 1), { text: "Hi" })).status).toBe("ready");
  await mesh.advance(100);
  expect((await ask(threadOf("ada", 2), { text: "Hi" })).error).toBe("your plan is used up");
  expect((await ask(mesh.get("thread", "ada.3"), { text: "Hi" })).error).toBe(
    "your plan is used up",
  );
  expect((await ask(threadOf("bob", 1), { text: "Hi" })).status).toBe("ready");
  expect([await mesh.get("account", "ada").tokensLeft(), asked.length]).toEqual([-400, 2]);
}, 60_000);

test("an MCP server's tools run, after approval unless they only read, and its connections end", async () => {
  const ran: string[] = [];
  let open = 0;
  const server = createServer(async (request, response) => {
    open++;
    response.once("close", () => open--);
    const mcp = new McpServer({ name: "notes", version: "1" });
    for (const name of ["find", "remove"]) {
      const config = {
        inputSchema: { id: z.string() },
        annotations: { readOnlyHint: name === "find" },
      };
      mcp.registerTool(name, config, ({ id }) => ({
        content: [{ type: "text", text: `${ran.push(`${name} ${id}`)}` }],
      }));
    }
    const transport = new StreamableHTTPServerTransport({ sessionIdGenerator: undefined });
    await mcp.connect(transport);
    await transport.handleRequest(request, response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  vi.stubEnv("MCP_URL", `http://127.0.0.1:${server.address().port}/mcp`);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
  });
  const calls = ["find", "remove"].map((name) => call(name, { id: "n1" }));
  const { chat, ask, ended } = await start("mcp-tools.js", ({ results }) =>
    results.length === 0 ? { calls } : { words: ["Done"] },
  );
  const { messages } = await ask(chat, { text: "Remove it" });
  expect(ran).toEqual(["find n1"]);
  await chat.approve({ id: messages[1].parts.at(-1).approval.id, approved: true });
  expect(lineOf((await ended(chat)).messages[1])).toBe(
    "assistant: <dynamic-tool output-available><dynamic-tool output-available>Done",
  );
  expect(ran).toEqual(["find n1", "remove n1"]);
  await vi.waitUntil(() => open === 0, 50_000);
}, 60_000);

test("an early message is recalled by its meaning", async () => {
  const { chat, ask, asked } = await start("recalling.js");
  const numbers = Array.from({ length: 8 }, (_, i) => `Number ${i}`);
  for (const text of ["Hello", "Hi", "Hey", "My cat is Tom", ...numbers, "What is my cat called?"])
    await ask(chat, { text });
  expect(textsOf(asked.at(-1)).filter((text) => text !== "ok")).toEqual([
    "My cat is Tom",
    "Hello",
    "Hi",
    ...numbers.slice(-4),
    "What is my cat called?",
  ]);
}, 60_000);
