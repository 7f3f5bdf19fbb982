// `ctx.llm` on real threads, against a chat endpoint on loopback.
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { readConfig } from "../../console/cli/start/config.ts";
import { meshOptions } from "../../console/cli/start/mesh-options.ts";
import { startChatServer } from "../support/chat-server.ts";
import { createMesh, until } from "../support/mesh.ts";

const KINDS = new URL("../agents/llm-kinds.mjs", import.meta.url);
const SMALL = { kinds: KINDS, maxActive: 16, workers: 1, log: "silent" } as const;

test("leaving the loop or aborting closes the request, and the key is in no file", async () => {
  await using chat = await startChatServer(100);
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-llm-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const llm = { url: chat.url, model: "m", apiKey: "key-of-the-test" };
  const logFile = join(dataDir, "mesh.log");
  await using mesh = await createMesh({ ...SMALL, llm, dataDir, log: "debug", logFile });
  expect(await mesh.get("writer", "a").say("say 2 words")).toBe("word word");
  expect(chat.calls[0].authorization).toBe("Bearer key-of-the-test");

  let open = 0;
  chat.intercept = (response) => {
    open++;
    response.on("close", () => open--).writeHead(200, { "content-type": "text/event-stream" });
    response.write('data: {"choices":[{"delta":{"content":"first"}}]}\n\n');
    return true;
  };
  for await (const text of mesh.get("writer", "a").talk("go on")) {
    expect([text, open]).toEqual(["first", 1]);
    break;
  }
  await until("the stream's request is closed", () => open === 0);
  const controller = new AbortController();
  const said = mesh.get("writer", "a", { signal: controller.signal }).say("go on");
  await until("the request", () => open === 1);
  controller.abort(new Error("enough"));
  await expect(said).rejects.toThrow("enough");
  await until("the call's request is closed", () => open === 0);
  expect(chat.calls).toHaveLength(3);

  expect(JSON.stringify([mesh.status(), mesh.named.kinds])).not.toContain(llm.apiKey);
  await mesh.stop();
  const entries = readdirSync(dataDir, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile());
  expect(files.length).toBeGreaterThan(2);
  for (const { parentPath, name } of files)
    expect(readFileSync(join(parentPath, name)).includes(llm.apiKey), name).toBe(false);
});

test("named agents use the model and the budget of the mesh's llm agents", async () => {
  await using chat = await startChatServer(100);
  const llm = { url: chat.url, model: "m", maxTokens: 8, budget: { mesh: { tokens: 100 } } };
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 };
  await using mesh = await createMesh({ ...SMALL, agent: { llm }, topology });
  const ask = () => mesh.ask("sector-1/cluster-1/agent-1", "say 3 words", { timeoutMs: 50_000 });
  expect((await ask()).state).toBe(1);
  const spend = async () => {
    for (let i = 0; i < 20; i++) await mesh.get("writer", "a").say("say 3 words");
  };
  await expect(spend()).rejects.toMatchObject({ code: "MESH_LLM_BUDGET" });
  expect((await ask()).state).toBe(-1);
  expect(chat.calls.length).toBeGreaterThan(2);
  expect(chat.billed()).toBeLessThanOrEqual(100);
});

test.each([
  [{ llm: { model: "m" } }, /^llm\.url: /],
  [{ llm: "hunter2" }, /^llm: (?!.*hunter2)/],
  [
    { llm: { url: "http://127.0.0.1:1", model: "m" }, kinds: undefined, maxActive: undefined },
    /^kinds: /,
  ],
])("a mistake in `llm` is refused at start (%#)", async (options, message) => {
  await expect(createMesh({ ...SMALL, ...options } as never)).rejects.toThrow(message);
});

test("start gives kinds the model of --llm-url, and its key only to that endpoint", () => {
  const kinds = fileURLToPath(KINDS);
  const llmOf = (flags: object) => {
    const env = { MESH_LLM_KEY: "sesame" };
    const { settings } = readConfig({ flags: { kinds, ...flags }, env, cwd: "." });
    return meshOptions(settings, {} as never).llm;
  };
  const url = "http://127.0.0.1:1/v1";
  const own = { url: "http://127.0.0.1:2/v1", model: "n" };
  expect(llmOf({})).toBeUndefined();
  expect(llmOf({ llmUrl: url, llmModel: "m", llm: '{"maxTokens":9}' })).toEqual({
    url,
    model: "m",
    apiKey: { env: "MESH_LLM_KEY" },
    maxTokens: 9,
  });
  expect(llmOf({ llmUrl: url, llm: own })).toEqual(own);
  expect(() => llmOf({ llm: '{"apiKey": "hunter2"' })).toThrow(/llm: expected (?!.*hunter2)/);
});
