// What a chat keeps however its answer ends, and its hooks for that: onAnswer and client tools.
import { readFileSync } from "node:fs";
import { tool } from "ai";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { defineChat } from "../../dist/features/ai/index.js";
import { ChatOutbox } from "../../dist/features/ai/outbox.js";
import { gate, MODELS } from "../support/chat-providers.ts";
import { call, NEVER, start } from "../support/test-chat.ts";

const inputSchema = z.object({});
const conversationOf = ({ body }) => JSON.parse(body).messages ?? JSON.parse(body).input;

test.each(Object.keys(MODELS))(
  "errors and denials stay as %s has first got them",
  async (provider) => {
    const fail = tool({
      inputSchema,
      execute: () => Promise.reject(new TypeError("no such city")),
    });
    const pay = tool({ inputSchema, needsApproval: true, execute: () => "paid" });
    const replies = [
      { calls: [call("fail"), call("unknown"), call("fail", "text")] },
      { calls: [call("pay")] },
    ];
    const it = await start(replies, { provider, respond: () => ({ tools: { fail, pay } }) });
    await it.chat.send({ text: "Go" });
    await it.ended();
    await it.chat.approve({ id: it.approvals()[0].id, approved: false });
    await it.ended();
    await it.chat.send({ text: "Why?" });
    await it.ended();
    const last = conversationOf(it.asked[3]);
    for (const earlier of it.asked.slice(1, 3).map(conversationOf))
      expect(last.slice(0, earlier.length)).toEqual(earlier);
    expect(it.watch.value.messages[1].parts.find(({ errorText }) => errorText).errorText).toBe(
      "no such city",
    );
  },
);

test("a provider's search in a stopped request stays in the message, and is not sent back", async () => {
  const prompts = [];
  const search = { toolCallId: "ws_1", toolName: "search", providerExecuted: true, dynamic: true };
  const doStream = async ({ prompt }) => ({
    stream: new ReadableStream({
      start(controller) {
        prompts.push(JSON.stringify(prompt));
        controller.enqueue({ type: "tool-call", ...search, input: "{}" });
        controller.enqueue({ type: "tool-result", ...search, result: "news" });
      },
    }),
  });
  const model = {
    specificationVersion: "v4",
    provider: "p",
    modelId: "m",
    supportedUrls: {},
    doStream,
  };
  const it = await start([], { respond: () => ({ model }) });
  await it.chat.send({ text: "News?" });
  await it.drafted("<dynamic-tool output-available>");
  await it.chat.stop();
  await it.chat.send({ text: "Sports?" });
  await it.until(() => prompts.length === 2);
  expect(it.lines()[1]).toBe("assistant: <dynamic-tool output-available>");
  expect(prompts[1]).not.toMatch(/ws_1|assistant/);
});

test("a tool that has run is kept although the shown text lags behind it", async () => {
  const slowly = () => new TransformStream({ transform: () => NEVER }, { highWaterMark: 100 });
  const replies = [{ words: ["One two three "], calls: [call("look"), call("slow")] }];
  const work = (name) => (name === "slow" ? NEVER : "found");
  const it = await start(replies, { work, respond: () => ({ experimental_transform: slowly }) });
  await it.chat.send({ text: "Go" });
  await it.until(() => it.ran.length === 2);
  await it.chat.stop();
  expect(it.lines()[1]).toBe(
    "assistant: One two three <tool-look output-available><tool-slow output-error>",
  );
});

test("a message that waits behind a failing replay does not erase its tools, and lost changes are named", async () => {
  let isRemoved = false;
  const ends = [];
  const respond = (ctx) => {
    const look = tool({ inputSchema, execute: () => "found" });
    const remind = tool({ inputSchema, execute: () => ctx.schedule.after(60_000, "note", "Hi") });
    return { tools: isRemoved ? {} : { look, remind } };
  };
  const onAnswer = (_, { message, usage }) =>
    ends.push([message.metadata.finishReason, usage.totalTokens]);
  const replies = [
    { calls: [call("look")] },
    { calls: [call("remind")] },
    { words: ["So", NEVER] },
  ];
  const it = await start(replies, { respond, onAnswer });
  await it.chat.send({ text: "Go" });
  await it.drafted("So");
  isRemoved = true;
  await it.mesh.crash();
  await it.chat.send({ text: "Well?" });
  await it.until(() => it.lines().length === 4);
  expect(it.lines()[1]).toBe("assistant: <tool-look output-available><tool-remind output-error>");
  expect(it.asked.at(-1)?.body).toMatch(/found.*was not saved/);
  expect(ends).toEqual([
    ["error", 40],
    ["stop", 20],
  ]);
});

test("an answer that is too large to store keeps its tools without the largest result", async () => {
  const work = (name) => name.padEnd((name === "look" ? 9 : 8) * 2 ** 20);
  const it = await start([{ calls: [call("look"), call("slow")] }], {
    work,
    respond: () => ({ stopWhen: () => true }),
  });
  await it.watch.close();
  await it.chat.send({ text: "Go" });
  while ((await it.chat.view({ limit: 1 })).status !== "error") await it.mesh.advance(20);
  const [{ parts }] = (await it.chat.view({ limit: 1 })).messages;
  expect(parts.flatMap(({ state }) => state ?? [])).toEqual(["output-error", "output-available"]);
  expect(it.ran).toEqual(["look", "slow"]);
});

describe("callbacks", () => {
  test("a stop during the step of one ends the answer", async () => {
    let isBilling = false;
    const bill = () => {
      isBilling = true;
      return NEVER;
    };
    const respond = (ctx) => ({ onStepFinish: () => ctx.step("bill", bill) });
    const it = await start([{ calls: [call("look")] }, { calls: [call("look")] }], { respond });
    await it.chat.send({ text: "Go" });
    await it.until(() => isBilling);
    await it.chat.stop();
    expect([it.ran, it.asked.length, it.watch.value.messages[1].metadata]).toEqual([
      ["look"],
      1,
      { finishReason: "stopped" },
    ]);
  });

  test("the step of onError runs before the answer ends", async () => {
    let refunds = 0;
    const respond = (ctx) => ({ onError: () => ctx.step("refund", () => void refunds++) });
    const it = await start([{ status: 400 }], { respond });
    await it.chat.send({ text: "Go" });
    await it.ended();
    expect([it.watch.value.status, refunds]).toEqual(["error", 1]);
  });

  test("one that changes the state for each chunk repeats no request after a crash", async () => {
    const respond = ({ state }) => ({
      onChunk: () => Object.assign(state, { chunks: (state.chunks ?? 0) + 1 }),
    });
    const it = await start(
      [{ words: ["Looking"], calls: [call("look")] }, { words: ["So", NEVER] }],
      { respond },
    );
    await it.chat.send({ text: "Go" });
    await it.drafted("So");
    await it.mesh.crash();
    await it.until(() => it.lines().length === 2);
    expect([it.watch.value.status, it.ran, it.asked.length]).toEqual(["ready", ["look"], 3]);
  });
});

test("a token does not copy an earlier tool's result", async () => {
  const outputs = new Set();
  const respond = (ctx) => ({
    onChunk({ chunk }) {
      const output = ctx.progress?.parts.find((part) => part.output)?.output;
      if (chunk.type === "text-delta" && output) outputs.add(output);
    },
  });
  const words = Array(300).fill("word ");
  const it = await start([{ calls: [call("look")] }, { words }], {
    respond,
    work: () => ({ rows: [1, 2] }),
  });
  await it.chat.send({ text: "Go" });
  await it.ended();
  expect([...outputs]).toEqual([{ rows: [1, 2] }]);
});

describe("onAnswer", () => {
  const actions = { ends: { read: ({ state }) => state.ends } };
  const note = (ctx, { message, usage, error }) => {
    ctx.state.ends ??= [];
    ctx.state.ends.push([
      ctx.caller.user.id,
      message.metadata.finishReason,
      usage.totalTokens,
      error?.statusCode,
    ]);
  };

  test("is awaited at every ending, and what it throws does not lose the answer", async () => {
    const onAnswer = async (ctx, end) => {
      await ctx.sleep(10);
      note(ctx, end);
      throw new Error("no bill");
    };
    const replies = [
      { calls: [call("pay")] },
      { calls: [call("look")] },
      { words: ["So", NEVER] },
      { status: 401 },
    ];
    const it = await start(replies, { onAnswer, actions });
    await it.chat.send({ text: "Pay" });
    await it.ended();
    await it.chat.approve({ id: it.approvals()[0].id, approved: true });
    await it.drafted("So");
    await it.chat.stop();
    for (const text of ["Fails", "Finishes"]) {
      await it.chat.send({ text });
      await it.ended();
    }
    expect(await it.chat.ends()).toEqual([
      ["ada", "tool-calls", 20, undefined],
      ["ada", "stopped", 20, undefined],
      ["ada", "error", 0, 401],
      ["ada", "stop", 20, undefined],
    ]);
  });

  test("commits once through a crash and a stop, and its finished step is not repeated", async () => {
    const [steps, sent] = [[], gate()];
    const onAnswer = async (ctx, end) => {
      await ctx.step("bill", () => steps.push("bill"));
      await ctx.step("mail", () => steps.push("mail") && sent.opened);
      note(ctx, end);
    };
    const it = await start([], { onAnswer, actions });
    await it.chat.send({ text: "Go" });
    await it.until(() => steps.length === 2);
    await it.mesh.crash();
    await it.until(() => steps.length === 3);
    const stopped = it.chat.stop();
    await it.mesh.advance(1000);
    sent.open();
    await stopped;
    expect([steps, it.lines()[1], it.asked.length]).toEqual([
      ["bill", "mail", "mail"],
      "assistant: ok",
      1,
    ]);
    expect(await it.chat.ends()).toEqual([["ada", "stop", 20, undefined]]);
  });
});

describe("client tools", () => {
  const tools = {
    locate: tool({ inputSchema }),
    camera: tool({ inputSchema, needsApproval: true }),
  };
  const options = { clientTools: ["locate", "camera"], respond: () => ({ tools }) };
  const openIds = ({ watch }) =>
    watch.value.messages[1].parts
      .filter(({ state }) => state === "input-available")
      .map(({ toolCallId }) => toolCallId);

  test.each(Object.keys(MODELS))(
    "wait through a deploy for all results, of which the first counts (%s)",
    async (provider) => {
      const it = await start([{ calls: [call("locate"), call("camera")] }], {
        ...options,
        provider,
      });
      await it.chat.send({ text: "Where am I?" });
      await it.ended();
      await it.mesh.redeploy();
      const [toolCallId] = openIds(it);
      const page = new ChatOutbox(it.chat);
      for (const output of ["Paris", "Rome"])
        await page.addToolOutput({ tool: "locate", toolCallId, output });
      await it.chat.approve({ id: it.approvals()[0].id, approved: true });
      expect([it.watch.value.status, it.asked.length, page.state.error]).toEqual([
        "ready",
        1,
        undefined,
      ]);
      await it.chat.addToolOutput({ toolCallId: openIds(it)[0], errorText: "no camera" });
      await it.ended();
      expect(it.lines()[1]).toBe(
        "assistant: <tool-locate output-available><tool-camera output-error>ok",
      );
      expect(it.asked[1].results.join()).toMatch(/Paris.*no camera/);
    },
  );

  test("a client answers only those that wait, and a new message ends them", async () => {
    const pay = tool({ inputSchema, needsApproval: true, execute: () => "paid" });
    const respond = () => ({ tools: { ...tools, pay } });
    const it = await start([{ calls: [call("locate"), call("pay")] }], { ...options, respond });
    await it.chat.send({ text: "Go" });
    await it.ended();
    for (const [request, code] of [
      [{ toolCallId: "call_r1_1", output: "paid" }, "MESH_CHAT_NOT_FOUND"],
      [{ toolCallId: "call_r1_0", output: "x".repeat(600_000) }, "MESH_INVALID_INPUT"],
      [{ toolCallId: "call_r1_0", output: 1, errorText: "both" }, "MESH_INVALID_INPUT"],
    ])
      await expect(it.chat.addToolOutput(request)).rejects.toMatchObject({ code });
    await it.chat.send({ text: "Never mind" });
    await it.ended();
    expect(it.lines().slice(1)).toEqual([
      "assistant: <tool-locate output-error><tool-pay output-denied>",
      "user: Never mind",
      "assistant: ok",
    ]);
  });

  test("only a chat that has them has the action", () => {
    const respond = () => ({});
    expect(defineChat({ respond }).actions).not.toHaveProperty("addToolOutput");
    expect(() => defineChat({ respond, clientTools: "locate" })).toThrow("clientTools");
    expect(() => defineChat({ respond, onAnswer: true })).toThrow("onAnswer");
  });

  test("a stored chat that waits for one continues", async () => {
    const it = await start([], options);
    const file = new URL("../fixtures/chat/client-tool.jsonl", import.meta.url);
    await it.mesh.named.import([readFileSync(file, "utf8")]);
    await it.until(() => it.lines().length === 2);
    await it.chat.addToolOutput({ toolCallId: openIds(it)[0], output: "Paris" });
    await it.ended();
    expect(it.lines()[1]).toBe(
      "assistant: <tool-look output-available><tool-locate output-available>ok",
    );
  });
});
