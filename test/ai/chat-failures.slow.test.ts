// What users, programs and operators get of a chat's failures and stops.
import { setTimeout as delay } from "node:timers/promises";
import { generateText, stepCountIs, ToolLoopAgent, tool } from "ai";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { durable } from "../../dist/features/ai/index.js";
import { gate, MODELS } from "../support/chat-providers.ts";
import { call, NEVER, start } from "../support/test-chat.ts";

const inputSchema = z.object({});
const logOf = ({ mesh }) => JSON.stringify(mesh.logs());
const errorTextsOf = ({ watch }) =>
  watch.value.messages[1].parts.flatMap(({ errorText }) => errorText ?? []);

async function ask(it) {
  await it.chat.send({ text: "Go" });
  await it.ended();
}

/** The tool `ask`, which runs a sub-agent. */
function subAgent(ctx, url, tools = {}) {
  const options = { model: MODELS.Anthropic(url), tools, prompt: "Sub", stopWhen: stepCountIs(5) };
  const execute = async () => (await generateText(durable(ctx, options))).text;
  return { tools: { ask: tool({ inputSchema, execute }) } };
}

test("answers that keep failing make their action a failing one", async () => {
  const it = await start(Array(6).fill({ status: 401 }));
  for (let i = 0; i < 7; i++) await ask(it);
  const [{ actions }] = await it.mesh.named.activity();
  expect(actions.find(({ name }) => name === "answer")).toMatchObject({
    calls: 7,
    errors: 6,
    failing: { agent: "thread:ada" },
  });
});

test.each([
  [{ status: 401 }, "sk-secret"],
  [{ status: 429, says: "insufficient_quota" }, "insufficient_quota"],
])("a sub-agent's refusal %j is only in the log", async (refusal, words) => {
  const respond = (ctx) => subAgent(ctx, it.url);
  const it = await start([{ calls: [call("ask")] }, refusal], { respond, log: "warn" });
  await ask(it);
  expect(errorTextsOf(it)).toEqual([
    `The tool's request to a model failed (HTTP ${refusal.status}). The server's log has the reason.`,
  ]);
  expect(it.asked[2].body).not.toContain(words);
  expect(logOf(it)).toContain(words);
  expect(logOf(it)).not.toContain("export the class");
});

describe("a stop while no step is open", () => {
  /** Holds back the second word, as `smoothStream` does after the provider has finished. */
  const lagging = () =>
    new TransformStream(
      { transform: (part, out) => (part.text === "two" ? NEVER : out.enqueue(part)) },
      { highWaterMark: 100 },
    );
  const hasFinishedRequest = async ({ mesh }) => {
    const [run] = await mesh.named.runs.list();
    const { history } = await mesh.named.runs.show(run.agent, run.id);
    return history.some(({ result }) => result !== undefined);
  };
  const untilRequestEnded = async (it) => {
    while (!(await hasFinishedRequest(it))) await Promise.all([it.mesh.advance(20), delay(1)]);
  };

  test("ends the answer with the text that was shown, also through a crash", async () => {
    const [billed, ends] = [gate(), []];
    const it = await start([{ words: ["One ", "two"] }], {
      respond: () => ({ experimental_transform: lagging }),
      async onAnswer(ctx, { message }) {
        ends.push(message);
        await ctx.step("bill", () => billed.opened);
      },
    });
    await it.chat.send({ text: "Go" });
    await it.drafted("One ");
    await untilRequestEnded(it);
    void it.chat.stop().catch(() => {});
    await it.until(() => ends.length === 1);
    expect(ends[0].parts.at(-1).text).toBe("One ");
    await it.mesh.crash();
    billed.open();
    await it.until(() => it.lines().length === 2);
    expect([it.watch.value.messages[1].metadata, it.asked.length]).toEqual([
      { finishReason: "stopped" },
      1,
    ]);
  });

  test("does not wait for a callback, and says that a tool has not run", async () => {
    const respond = () => ({ onToolExecutionStart: () => NEVER });
    const it = await start([{ words: ["One"], calls: [call("look")] }], { respond });
    await it.chat.send({ text: "Go" });
    await it.drafted("<tool-look input-available>");
    await untilRequestEnded(it);
    await it.chat.stop();
    expect([it.ran, errorTextsOf(it)]).toEqual([[], ["The tool was not run."]]);
  });
});

test("regenerate after a stop continues after the tools, unless it names a message", async () => {
  const replies = [{ calls: [call("look")] }, { words: ["So", NEVER] }];
  const it = await start(replies);
  const messageId = await it.chat.send({ text: "Go" });
  await it.drafted("So");
  await it.chat.stop();
  await it.chat.regenerate();
  await it.ended();
  expect(it.lines()[1]).toBe("assistant: <tool-look output-available>ok");
  await it.chat.regenerate({ messageId });
  await it.ended();
  expect(it.lines()[1]).toBe("assistant: ok");
});

test.each([
  ["another schema", { inputSchema: z.object({ id: z.string() }) }],
  ["an approval", { needsApproval: true }],
])("a deploy that gives a sub-agent's finished tool %s fails the run", async (_, change) => {
  let [fields, orders] = [{}, 0];
  const codes = [];
  const respond = (ctx) =>
    subAgent(ctx, it.url, { order: tool({ inputSchema, execute: () => ++orders, ...fields }) });
  const onAnswer = (_, { error }) => codes.push(error?.code);
  const replies = [{ calls: [call("ask")] }, { calls: [call("order")] }, { words: [NEVER] }];
  const it = await start(replies, { respond, onAnswer });
  await it.chat.send({ text: "Go" });
  await it.until(() => it.asked.length === 3);
  fields = change;
  await it.mesh.crash();
  await it.until(() => it.lines().length === 2);
  expect([codes, orders, it.asked.length]).toEqual([["MESH_STEP_ORDER"], 1, 3]);
  expect(errorTextsOf(it)).toEqual([expect.stringContaining("may have had its effect")]);

  // The operator's replay removes the run, and repeats nothing.
  expect(await it.mesh.named.runs.list()).toMatchObject([{ status: "failed" }]);
  await it.mesh.deadLetters.replayAll();
  await it.mesh.advance(10_000);
  expect([await it.mesh.named.runs.list(), await it.mesh.deadLetters.list()]).toEqual([[], []]);
  expect([codes.length, orders, it.asked.length]).toEqual([1, 1, 3]);
});

describe("an error inside a response, before its output", () => {
  test("is retried like its status", async () => {
    const it = await start([{ error: { type: "overloaded_error", message: "Overloaded" } }]);
    await ask(it);
    expect([it.watch.value.status, it.lines()[1]]).toEqual(["ready", "assistant: ok"]);
  });

  test("waits without using up retries if it is a rate limit", async () => {
    const limited = { error: { type: "rate_limit_error", message: "Slow down" } };
    const it = await start([limited], { respond: () => ({ maxRetries: 0 }) });
    await ask(it);
    expect(it.lines()[1]).toBe("assistant: ok");
  });
});

test("streamRetries retries a broken connection, and keeps its text", async () => {
  const seen = gate();
  const replies = [{ words: ["Half", seen.opened], breaks: true }];
  const it = await start(replies, { respond: () => ({ streamRetries: 1 }) });
  await it.chat.send({ text: "Go" });
  await it.drafted("Half");
  seen.open();
  await it.ended();
  expect([it.lines()[1], it.asked.length]).toEqual(["assistant: Halfok", 2]);
});

test("the AI SDK does not warn of a tool's error before reasoning", async () => {
  const warnings = [];
  vi.stubGlobal("AI_SDK_LOG_WARNINGS", (logged) => warnings.push(...logged.warnings));
  onTestFinished(() => void vi.unstubAllGlobals());
  const responses = [
    [{ type: "tool-call", toolCallId: "1", toolName: "look", input: "{}" }],
    ["reasoning-start", "reasoning-end"].map((type) => ({ type, id: "r" })),
  ];
  const usage = { inputTokens: {}, outputTokens: {} };
  const doStream = async () => {
    const finishReason = { unified: responses.length > 1 ? "tool-calls" : "stop" };
    const parts = [...responses.shift(), { type: "finish", finishReason, usage }];
    return { stream: ReadableStream.from(parts) };
  };
  const model = { specificationVersion: "v4", provider: "p", modelId: "m", supportedUrls: {} };
  const it = await start([], {
    respond: () => ({ model: { ...model, doStream } }),
    work: () => Promise.reject(new TypeError("no such city")),
  });
  await ask(it);
  expect([responses, errorTextsOf(it), warnings]).toEqual([[], ["no such city"], []]);
});

test("the log names the mistakes of respond", async () => {
  const model = () => MODELS.Anthropic(it.url);
  const mistakes = [
    [() => ({}), "such as { model, tools }, got {}"],
    [() => new ToolLoopAgent({ model: model() }), "got an instance of ToolLoopAgent"],
    [(_, { messages }) => ({ model: model(), messages }), "convertToModelMessages"],
    [() => ({ model: model(), tools: { locate: tool({ inputSchema }) } }), "clientTools"],
  ];
  let [[respond]] = mistakes;
  const it = await start([{ calls: [call("locate")] }], {
    log: "warn",
    ownRespond: (ctx, request) => respond(ctx, request),
  });
  for (const [mistake, words] of mistakes) {
    respond = mistake;
    await ask(it);
    expect(logOf(it)).toContain(words);
  }
});
