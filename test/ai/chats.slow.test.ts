// defineChat in a test mesh, with the AI SDK's real providers against a local server.
import { readFileSync } from "node:fs";
import { tool } from "ai";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { defineChat } from "../../dist/features/ai/index.js";
import { refuse } from "../../dist/index.js";
import { gate, MODELS } from "../support/chat-providers.ts";
import { call, NEVER, start } from "../support/test-chat.ts";

const IMAGE = { type: "file", mediaType: "image/png", url: "data:image/png;base64,aW1hZ2U=" };

describe.each(Object.keys(MODELS))("with %s", (provider) => {
  test("the message commits first, the answer grows, and its commit replaces the draft", async () => {
    const rest = gate();
    const it = await start([{ words: ["Once ", rest.opened, "more"] }], { provider });
    const answers = new Set();
    await it.chat.send({ text: "Hi", parts: [IMAGE], id: "m1" });
    await it.drafted("Once ");
    it.watch.subscribe(({ messages, draft }) => answers.add(messages.length - 1 + (draft ? 1 : 0)));
    expect([it.lines(), it.watch.value.status]).toEqual([
      ["user: <file mesh-file:m1/0>Hi"],
      "streaming",
    ]);
    rest.open();
    await it.ended();
    expect([it.lines()[1], [...answers]]).toEqual(["assistant: Once more", [1]]);
    expect(it.watch.value.messages[1].metadata).toEqual({ finishReason: "stop" });
    expect(await it.chat.file("mesh-file:m1/0")).toBe(IMAGE.url);
    expect(it.asked[0].body).toContain("aW1hZ2U=");
  });

  test("a crash repeats only the request that it has cut off, also after a retry", async () => {
    const first = [{ status: 429 }, { words: ["Looking. "], calls: [call("look")] }];
    const it = await start([...first, { words: ["Sun", NEVER] }, { words: ["Rain"] }], {
      provider,
    });
    await it.chat.send({ text: "Weather?" });
    await it.drafted("Sun");
    await it.mesh.crash();
    await it.until(() => it.lines().length === 2);
    expect(it.lines()[1]).toBe("assistant: Looking. <tool-look output-available>Rain");
    expect([it.ran, it.asked.length]).toEqual([["look"], 4]);
    expect(it.asked[3].body).toBe(it.asked[2].body);
    expect(await it.mesh.named.runs.list()).toEqual([]);
  });

  test("an approval ends the run, and starts the next after a deploy, once", async () => {
    const it = await start([{ calls: [call("look"), call("pay")] }, { words: ["Paid"] }], {
      provider,
    });
    await it.chat.send({ text: "Pay" });
    await it.ended();
    await it.mesh.get("thread", "ada").note("Reminder");
    expect([it.ran, await it.mesh.named.runs.list()]).toEqual([["look"], []]);
    await it.mesh.redeploy();
    const [{ id }] = it.approvals();
    await Promise.all([1, 2].map(() => it.chat.approve({ id, approved: true })));
    await it.ended();
    await it.chat.approve({ id, approved: true });
    await expect(it.chat.approve({ id, approved: false })).rejects.toMatchObject({
      code: "MESH_CHAT_NOT_FOUND",
    });
    expect(it.ran).toEqual(["look", "pay"]);
    expect(it.lines().slice(1)).toEqual([
      "assistant: <tool-look output-available><tool-pay output-available>Paid",
      "assistant: Reminder",
    ]);
  });

  test("stop keeps the text so far, ends the request, and the chat continues", async () => {
    const it = await start([{ words: ["Once upon", NEVER] }], { provider });
    await it.chat.send({ text: "Story" });
    await it.drafted("upon");
    await it.chat.stop();
    await it.asked[0].closed;
    expect(it.watch.value).toMatchObject({ status: "ready", draft: undefined });
    expect(it.watch.value.messages[1].metadata).toEqual({ finishReason: "stopped" });
    await it.chat.send({ text: "Go on" });
    await it.ended();
    expect(it.lines()).toEqual([
      "user: Story",
      "assistant: Once upon",
      "user: Go on",
      "assistant: ok",
    ]);
    expect(it.asked[1].body).toContain("Once upon");
  });

  test("a refusal and a broken stream are errors without the provider's words, and regenerate recovers", async () => {
    const seen = gate();
    const it = await start([{ status: 401 }, { words: ["Half", seen.opened], breaks: true }], {
      provider,
    });
    await it.chat.send({ text: "Hi" });
    await it.ended();
    expect(it.watch.value.error).toBe(
      "The answer failed (HTTP 401). The server's log has the reason.",
    );
    await it.chat.regenerate();
    await it.drafted("Half");
    seen.open();
    await it.ended();
    expect([it.watch.value.status, it.lines()]).toEqual(["error", ["user: Hi", "assistant: Half"]]);
    await it.chat.regenerate();
    await it.ended();
    expect([it.watch.value.error, it.lines()]).toEqual([undefined, ["user: Hi", "assistant: ok"]]);
  });
});

describe("an error in the middle of a response", () => {
  const provider = "OpenAI Chat";
  /** As llama.cpp b9222 sends it. */
  const error = { code: 500, message: "Context size has been exceeded.", type: "server_error" };
  const half = { words: ["Half"], error };

  test("is retried without its text or the earlier tools, and the page sees no failure", async () => {
    const ends: unknown[] = [];
    const onAnswer = (ctx, { message, error }) =>
      ends.push([ctx.caller.user.id, message.metadata.finishReason, error?.statusCode]);
    const replies = [half, { calls: [call("look")] }, half, { words: ["Whole"] }];
    const it = await start(replies, { provider, onAnswer });
    const shown: unknown[] = [];
    it.watch.subscribe(({ error, draft }) => shown.push(error, draft?.metadata));
    await it.chat.send({ text: "Hi" });
    await it.ended();
    expect([it.ran, it.lines()]).toEqual([
      ["look"],
      ["user: Hi", "assistant: <tool-look output-available>Whole"],
    ]);
    expect([it.asked[1].body, it.asked[3].body]).toEqual([it.asked[0].body, it.asked[2].body]);
    expect(shown.filter(Boolean)).toEqual([]);
    expect(ends).toEqual([
      ["ada", "error", 500],
      ["ada", "error", 500],
      ["ada", "stop", undefined],
    ]);
  });

  test.each([
    ["after five retries", half, undefined, 6],
    ["with maxRetries: 0", half, 0, 1],
    ["if it is the request's fault", { ...half, error: { ...error, code: 400 } }, undefined, 1],
  ])("fails the answer with its text so far %s", async (_, reply, maxRetries, requests) => {
    const it = await start(Array(7).fill(reply), { provider, respond: () => ({ maxRetries }) });
    await it.chat.send({ text: "Hi" });
    await it.ended();
    expect([it.watch.value.status, it.lines(), it.asked.length]).toEqual([
      "error",
      ["user: Hi", "assistant: Half"],
      requests,
    ]);
  });
});

describe.each(Object.keys(MODELS))("a retry with %s", (provider) => {
  test("continues after a payment instead of repeating it, unless it names the message", async () => {
    const calls = [call("look"), call("pay"), call("pay")];
    // `fetch` drops what is unread when a connection breaks, so the break waits until the word is shown.
    const seen = gate();
    const replies = [
      { calls },
      { words: ["Pa", seen.opened], breaks: true },
      { status: 401 },
      { words: ["Paid"] },
    ];
    const it = await start(replies, { provider });
    await it.chat.send({ text: "Pay", id: "m" });
    await it.ended();
    for (const [index, { id }] of it.approvals().entries())
      await it.chat.approve({ id, approved: index === 0 });
    await it.drafted("Pa");
    seen.open();
    await it.ended();
    await it.chat.regenerate();
    await it.ended();
    expect(it.watch.value.status).toBe("error");
    await Promise.all([it.chat.regenerate(), it.chat.regenerate()]);
    await it.ended();
    expect([it.ran, it.lines().slice(1), it.asked[3].body]).toEqual([
      ["look", "pay"],
      [
        "assistant: <tool-look output-available><tool-pay output-available><tool-pay output-denied>Paid",
      ],
      it.asked[2].body,
    ]);
    replies.push({ calls: [call("look")] }, { status: 401 });
    for (const _ of ["fails", "starts over"]) {
      await it.chat.regenerate({ messageId: "m" });
      await it.ended();
    }
    expect(it.lines()).toEqual(["user: Pay", "assistant: ok"]);
  });
});

test("tools and onAnswer may change the state without a warning", async () => {
  let state = {};
  const it = await start([{ calls: [call("look")] }], {
    log: "warn",
    respond(ctx) {
      state = ctx.state;
    },
    work: () => void Object.assign(state, { hasLooked: true }),
    onAnswer: (ctx) => Object.assign(ctx.state, { hasAnswered: true }),
  });
  await it.chat.send({ text: "Go" });
  await it.ended();
  expect([state.hasLooked, state.hasAnswered, it.mesh.logs()]).toEqual([true, true, []]);
});

describe("what a model has written", () => {
  test("blank text before a tool's call is not sent back, because Anthropic refuses it", async () => {
    const it = await start([{ words: ["\n\n"], calls: [call("look")] }]);
    for (const text of ["Go", "Next"]) {
      await it.chat.send({ text });
      await it.ended();
    }
    const answers = it.asked.slice(1).map(({ body }) => JSON.parse(body).messages[1].content);
    expect(answers).toMatchObject([[{ type: "tool_use" }], [{ type: "tool_use" }]]);
  });

  test("reasoning that led to nothing is not sent back, because OpenAI refuses it", async () => {
    const it = await start([], { provider: "OpenAI Responses" });
    const reasoning = (itemId) => ({
      type: "reasoning",
      text: "",
      providerMetadata: { openai: { itemId } },
    });
    await it.mesh.get("thread", "ada").note([reasoning("rs_used"), { type: "text", text: "Hi" }]);
    await it.mesh.get("thread", "ada").note([reasoning("rs_alone")]);
    await it.chat.send({ text: "Next" });
    await it.ended();
    expect(it.asked[0].body.match(/rs_\w+/g)).toEqual(["rs_used"]);
  });

  test("an empty response and one that ends early are errors", async () => {
    const it = await start([{}, { words: ["Half"], endsEarly: true }]);
    await it.chat.send({ text: "Hi" });
    await it.ended();
    expect(it.watch.value.error).toBe("The model gave no answer (stop).");
    await it.chat.regenerate();
    await it.ended();
    expect([it.watch.value.status, it.lines()]).toEqual(["error", ["user: Hi", "assistant: Half"]]);
  });

  test("onStepFinish counts each finished request once, through a crash and a stop", async () => {
    const respond = ({ state }) => ({
      onStepFinish({ usage }) {
        state.tokens = (state.tokens ?? 0) + (usage.totalTokens ?? 0);
      },
    });
    const replies = [
      { calls: [call("look")] },
      { words: ["Sun", NEVER] },
      { words: ["Rain", NEVER] },
    ];
    const it = await start(replies, { respond, actions: { tokens: ({ state }) => state.tokens } });
    await it.chat.send({ text: "Go" });
    await it.drafted("Sun");
    await it.mesh.crash();
    await it.drafted("Rain");
    await it.chat.stop();
    expect(await it.chat.tokens()).toBe(20);
  });
});

describe("tools", () => {
  test("an approved one runs although messages follow at once, and each answer has its body and user", async () => {
    const asked = [];
    const respond = (ctx, { body }) => void asked.push(`${ctx.caller.user.id} ${body}`);
    const replies = [{ calls: [call("pay")] }, { words: ["Paid"], calls: [call("pay")] }];
    const it = await start(replies, { respond, allow: () => true });
    await it.chat.send({ text: "Pay", body: "first" });
    await it.ended();
    const as = (id) => it.mesh.get("thread", "ada", { user: { id } });
    await Promise.all([
      as("ada").approve({ id: it.approvals()[0].id, approved: true }),
      as("ada").send({ text: "Thanks" }),
      as("bob").send({ text: "Bye", body: "second" }),
    ]);
    await it.until(() => it.lines().length === 5);
    expect([it.ran, asked]).toEqual([["pay"], ["ada first", "ada first", "bob second"]]);
    expect(it.lines().slice(1)).toEqual([
      "assistant: <tool-pay output-available>Paid<tool-pay output-denied>",
      "user: Thanks",
      "user: Bye",
      "assistant: ok",
    ]);
  });

  test("the answer continues without an approved one that a deploy has removed", async () => {
    let isRemoved = false;
    const it = await start([{ calls: [call("pay")] }], {
      respond: () => isRemoved && { tools: {} },
    });
    await it.chat.send({ text: "Pay" });
    await it.ended();
    isRemoved = true;
    await it.chat.approve({ id: it.approvals()[0].id, approved: true });
    await it.ended();
    expect([it.lines()[1], it.asked[1].results.join()]).toEqual([
      "assistant: <tool-pay output-error>ok",
      expect.stringContaining("not run"),
    ]);
  });

  test("an approved one whose run is lost to a deploy keeps its result", async () => {
    let isRemoved = false;
    const respond = () => isRemoved && { tools: {} };
    const it = await start([{ calls: [call("pay")] }, { words: ["Pa", NEVER] }], { respond });
    await it.chat.send({ text: "Pay" });
    await it.ended();
    await it.chat.approve({ id: it.approvals()[0].id, approved: true });
    await it.drafted("Pa");
    isRemoved = true;
    await it.mesh.crash();
    await it.until(() => it.watch.value.status === "error");
    await it.chat.regenerate();
    await it.ended();
    expect(it.asked.at(-1)?.results.join()).toContain("pay done");
  });

  test("after a crash, only the unfinished one of two runs again, with the same id", async () => {
    const ids = [];
    const work = (name, { toolCallId }) =>
      name === "slow" && ids.push(toolCallId) === 1 ? NEVER : 1;
    const it = await start([{ calls: [call("slow"), call("look")] }], { work });
    await it.chat.send({ text: "Go" });
    await it.drafted("<tool-look output-available>");
    await it.mesh.crash();
    await it.until(() => it.lines().length === 2);
    expect([it.ran, ids[1], it.asked.length]).toEqual([["slow", "look", "slow"], ids[0], 2]);
  });

  test("stop aborts one and ends its part, so that the provider takes the next message", async () => {
    let signal: AbortSignal | undefined;
    const work = (_, { abortSignal }) => {
      signal = abortSignal;
      return NEVER;
    };
    const it = await start([{ calls: [call("slow"), call("pay")] }], { work });
    await it.chat.send({ text: "Go" });
    await it.until(() => signal);
    await it.chat.stop();
    expect(signal?.aborted).toBe(true);
    await it.chat.send({ text: "Next" });
    await it.ended();
    expect(it.lines().slice(1)).toEqual([
      "assistant: <tool-slow output-error><tool-pay output-denied>",
      "user: Next",
      "assistant: ok",
    ]);
  });

  test("stop waits for an approved one, and keeps its result", async () => {
    const paid = gate();
    const it = await start([{ calls: [call("pay")] }, { words: [NEVER] }], {
      work: () => paid.opened,
    });
    await it.chat.send({ text: "Pay" });
    await it.ended();
    await it.chat.approve({ id: it.approvals()[0].id, approved: true });
    await it.until(() => it.ran.length > 0);
    const stopped = it.chat.stop();
    await it.mesh.advance(100);
    paid.open();
    await stopped;
    expect([it.lines()[1], it.ran]).toEqual(["assistant: <tool-pay output-available>", ["pay"]]);
  });

  test("the answer waits for all approvals, and a denied or ignored one runs nothing", async () => {
    const it = await start([{ calls: [call("pay"), call("pay")] }, { calls: [call("pay")] }]);
    await it.chat.send({ text: "Pay" });
    await it.ended();
    const [one, two] = it.approvals();
    await it.chat.approve({ id: one.id, approved: false, reason: "too dear" });
    expect([it.watch.value.status, it.asked.length]).toEqual(["ready", 1]);
    await it.chat.approve({ id: two.id, approved: true });
    await it.ended();
    expect(it.asked[1].results.join()).toContain("too dear");
    await it.chat.send({ text: "Never mind" });
    await it.ended();
    await expect(it.chat.approve({ id: it.approvals()[2].id, approved: true })).rejects.toThrow(
      "not open",
    );
    expect([it.ran, it.lines()[1], it.lines()[3]]).toEqual([
      ["pay"],
      "assistant: <tool-pay output-denied><tool-pay output-available><tool-pay output-denied>",
      "assistant: ok",
    ]);
  });

  test("one that throws tells the model, one that yields shows that, and one may schedule", async () => {
    const rest = gate();
    const inputSchema = z.object({});
    const respond = (ctx) => ({
      tools: {
        fail: tool({ inputSchema, execute: () => Promise.reject(new Error("no such city")) }),
        later: tool({
          inputSchema,
          execute: () => ctx.schedule.after(60_000, "note", ctx.caller.user.id),
        }),
        count: tool({
          inputSchema,
          async *execute() {
            yield "half";
            await rest.opened;
            yield "all";
          },
        }),
      },
    });
    const calls = [call("fail"), call("later"), call("count"), call("unknown")];
    const it = await start([{ calls }, { words: ["So", NEVER] }], { respond });
    await it.chat.send({ text: "Go" });
    await it.until(() => it.watch.value.draft?.parts.some(({ output }) => output === "half"));
    rest.open();
    await it.drafted("So");
    await it.mesh.crash();
    await it.until(() => it.lines().length === 2);
    expect(it.asked[2].results.join()).toMatch(/no such city.*all.*unknown/);
    await it.mesh.advance(200_000);
    expect(it.lines().slice(2)).toEqual(["assistant: ada"]);
  });

  test("a deploy that removes one which a run has used ends the answer with an error", async () => {
    let isRemoved = false;
    const respond = () => isRemoved && { tools: {} };
    const it = await start([{ calls: [call("look")] }, { words: ["Sun", NEVER] }], { respond });
    await it.chat.send({ text: "Go" });
    await it.drafted("Sun");
    isRemoved = true;
    await it.mesh.crash();
    await it.until(() => it.watch.value.status === "error");
    await it.chat.regenerate();
    await it.ended();
    expect([it.lines()[1], it.ran]).toEqual([
      "assistant: <tool-look output-available>ok",
      ["look"],
    ]);
    expect(await it.mesh.named.runs.list()).toMatchObject([{ status: "failed" }]);
  });
});

describe("messages", () => {
  test("a stop before the first word stores no empty answer", async () => {
    const it = await start([{ words: [NEVER] }]);
    await it.chat.send({ text: "Hi" });
    await it.until(() => it.watch.value.draft);
    await it.chat.stop();
    expect([it.lines(), it.watch.value.status]).toEqual([["user: Hi"], "ready"]);
  });

  test("a burst is stored in order and once, behind the running answer", async () => {
    const rest = gate();
    const it = await start([{ words: ["First", rest.opened] }]);
    await it.chat.send({ text: "0" });
    await it.drafted("First");
    const texts = Array.from({ length: 20 }, (_, i) => `${i + 1}`);
    const sent = [...texts, ...texts].map((text) => it.chat.send({ text, id: text }));
    rest.open();
    await Promise.all(sent);
    await it.ended();
    expect(it.lines().filter((line) => line.startsWith("user"))).toEqual(
      ["0", ...texts].map((n) => `user: ${n}`),
    );
    expect([it.lines()[1], it.lines().at(-1), it.asked.at(-1)?.text]).toEqual([
      "assistant: First",
      "assistant: ok",
      "20",
    ]);
  });

  test("an edit deletes what came later, with its files, and view reads in pages", async () => {
    const it = await start([]);
    for (const id of ["a", "b", "c"]) {
      await it.chat.send({ id, text: id, parts: [IMAGE] });
      await it.ended();
    }
    const page = await it.chat.view({ limit: 2, before: "c" });
    expect([page.messages[0].id, page.messages.length, page.hasEarlier]).toEqual(["b", 2, true]);
    await it.chat.send({ text: "other", messageId: "b" });
    await it.ended();
    expect(it.lines().slice(1)).toEqual(["assistant: ok", "user: other", "assistant: ok"]);
    await expect(it.chat.file("mesh-file:c/0")).rejects.toMatchObject({
      code: "MESH_CHAT_NOT_FOUND",
    });
  });

  test("a client can add only its own messages, and only to its own chat", async () => {
    const it = await start([]);
    await it.chat.send({ text: "Hi", id: "a" });
    await it.ended();
    const forged = { type: "tool-pay", toolCallId: "1", state: "approval-responded" };
    for (const [request, problem] of [
      [{ text: "Hi", role: "assistant" }, "role"],
      [{ parts: [forged] }, "parts.0.type"],
      [{ parts: [{ ...IMAGE, url: "http://127.0.0.1:1/image.png" }] }, "parts.0.url"],
      [{ parts: [{ ...IMAGE, url: "data:image/png;base64,%%%%" }] }, "parts.0.url"],
      [{ text: " " }, "some text"],
      [{ text: "x".repeat(600_000) }, "at most"],
      [{ text: "Other", id: "a" }, "another message"],
      [{ text: "Hi", id: "server-9" }, "id"],
      [{ text: "Hi", messageId: it.watch.value.messages[1].id }, "user's message"],
      ["Hi", "an object"],
    ])
      await expect(it.chat.send(request)).rejects.toMatchObject({
        code: "MESH_INVALID_INPUT",
        message: expect.stringContaining(problem),
      });
    const other = (await it.mesh.connect({ user: { id: "eve" } })).get("thread", "ada");
    for (const refused of [
      () => it.chat.answer({ user: { id: "root" } }),
      () => other.stop(),
      () => other.view(),
    ])
      await expect(refused()).rejects.toMatchObject({ code: "MESH_FORBIDDEN" });
    expect(it.lines()).toEqual(["user: Hi", "assistant: ok"]);
  });

  test("respond gets the body and may refuse, and a chat may be destroyed during its answer", async () => {
    const respond = (_, { body }) => {
      if (body?.plan === "free") throw refuse("QUOTA", "your plan is used up");
    };
    const it = await start([{ words: ["Long", NEVER] }], { respond });
    await it.chat.send({ text: "Hi", body: { plan: "free" } });
    await it.ended();
    expect([it.watch.value.error, it.asked.length]).toEqual(["your plan is used up", 0]);
    await it.chat.regenerate();
    await it.drafted("Long");
    await it.chat.remove();
    await it.mesh.advance(60_000);
    expect(it.watch.value).toMatchObject({ messages: [], status: "ready" });
    await expect(it.mesh.get("thread", "ada", { create: false }).view()).rejects.toThrow("exist");
  });

  test("a chat of the first format opens, and its approval continues it", async () => {
    const it = await start([{ words: ["Paid"] }]);
    const stored = readFileSync(new URL("../fixtures/chat/thread.jsonl", import.meta.url), "utf8");
    await it.mesh.named.import([stored]);
    await it.until(() => it.lines().length === 2);
    await it.chat.approve({ id: it.approvals()[0].id, approved: true });
    await it.ended();
    expect([it.ran, it.lines()]).toEqual([
      ["pay"],
      [
        "user: <file mesh-file:m1/0>Pay",
        "assistant: <tool-look output-available><tool-pay output-available>Paid",
      ],
    ]);
    expect(it.asked[0].body).toContain("aW1hZ2U=");
  });

  test("an action of any form that assigns the state keeps the chat", async () => {
    const it = await start([]);
    await it.chat.send({ text: "Hi" });
    await it.ended();
    const assign = (ctx, owner) => void Object.assign(ctx, { state: { owner } });
    const thread = defineChat({
      respond: () => ({}),
      actions: {
        plain: assign,
        checked: { input: z.string(), run: assign },
        async *streamed(ctx, owner) {
          yield assign(ctx, owner);
        },
        facts: { read: ({ state }) => [state.owner, state.chat.title] },
      },
    });
    await it.mesh.redeploy({ kinds: { thread } });
    const chat = it.mesh.get("thread", "ada");
    await chat.plain("a");
    await chat.checked("b");
    for await (const _ of chat.streamed("c"));
    expect(await chat.facts()).toEqual(["c", "Hi"]);
  });

  test("a migration keeps the chat, and a wrong definition names its field", async () => {
    const it = await start([]);
    await it.chat.send({ text: "Hi  there" });
    await it.ended();
    const thread = defineChat({
      version: 2,
      migrate: ({ owner }) => ({ owners: [owner] }),
      respond: () => ({}),
      actions: { facts: ({ state }) => [state.owners, state.chat.title] },
    });
    await it.mesh.redeploy({ kinds: { thread } });
    expect(await it.chat.facts()).toEqual([["ada"], "Hi there"]);
    expect(() => defineChat({})).toThrow("respond");
    expect(() => defineChat({ respond() {}, actions: { send() {} } })).toThrow("a name other than");
  });
});
