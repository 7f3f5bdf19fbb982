// `ctx.llm` at local imitations of endpoints that differ in what they accept.
import { once } from "node:events";
import { cpSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { defineKind } from "../../index.ts";
import { testMesh } from "../../testing/index.ts";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";

const weather = { input: z.object({ city: z.string() }), run: () => "rain" };
const output = z.object({ sky: z.string() });
const BUDGET = { budget: { mesh: { tokens: 1_000_000 } } };
const OSLO = '{"city":"Oslo"}';

const says = (message, finish_reason = "stop", usage = undefined) => ({
  choices: [{ message, finish_reason }],
  usage,
});
const calls = (text) => ({
  tool_calls: [{ id: "c1", function: { name: "weather", arguments: text } }],
});
const hasResult = ({ messages }) => messages.some(({ role }) => role === "tool");

/** `answer` returns a response, a list of events, or the text of a refusal with status 400. */
async function endpoint(answer) {
  const requests = [];
  const server = createServer(async (request, response) => {
    const body = await json(request);
    requests.push({ ...body, url: request.url });
    const reply = answer(body);
    if (typeof reply === "string")
      response.writeHead(400).end(JSON.stringify({ error: { message: reply } }));
    else if (!Array.isArray(reply)) response.end(JSON.stringify(reply));
    else
      response.end(
        reply.map((it) => `event: ${it.type}\ndata: ${JSON.stringify(it)}\n\n`).join(""),
      );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { requests, llm: { url: `http://127.0.0.1:${server.address().port}/v1`, model: "m" } };
}

async function botAt(answer, request, options = {}) {
  const { requests, llm } = await endpoint(answer);
  const actions = {
    complete: (ctx) => ctx.llm.complete({ prompt: "Oslo?", ...request }),
    async events(ctx) {
      const events = [];
      for await (const event of ctx.llm.stream({ prompt: "Oslo?", ...request })) events.push(event);
      return events;
    },
    async stream(ctx) {
      const stream = ctx.llm.stream({ prompt: "Oslo?", ...request });
      for await (const _ of stream);
      return stream.result;
    },
  };
  const kinds = { bot: defineKind({ state: () => ({}), actions }) };
  const mesh = await testMesh({ kinds, llm: { ...llm, ...options } });
  return { requests, bot: mesh.get("bot", "a") };
}

describe("output", () => {
  test("leaves the model free to call tools, and is enforced if it then writes prose", async () => {
    const answer = (body) => {
      if (body.response_format)
        return says({ content: `{"sky":"${hasResult(body) ? "rain" : "invented"}"}` });
      return says(hasResult(body) ? { content: "It rains." } : calls(OSLO));
    };
    const { bot, requests } = await botAt(
      answer,
      { tools: { weather }, output },
      { system: "Be brief." },
    );
    expect(await bot.complete()).toMatchObject({ output: { sky: "rain" }, steps: 3 });
    expect(requests[0].messages[0].content).toMatch(/^Be brief\.\n.*"sky"/s);
  });

  test.each([
    [
      "requires strict",
      2,
      (it) => it.json_schema.strict && it.json_schema.schema.additionalProperties === false,
    ],
    ["has only json_object", 3, (it) => it.type === "json_object"],
    ["has no format", 4, (it) => it === undefined],
  ])("works where the endpoint %s, which is remembered", async (_, attempts, accepts) => {
    const answer = (body) =>
      accepts(body.response_format) && JSON.stringify(body).includes("sky")
        ? says({ content: '{"sky":"rain"}' })
        : "this response_format is unavailable";
    const { bot, requests } = await botAt(answer, { output });
    expect(await bot.complete()).toMatchObject({ output: { sky: "rain" }, steps: 1 });
    await bot.stream();
    expect(requests).toHaveLength(attempts + 1);
  });
});

describe.each(["length", "tool_calls"])("a tool call that is cut off with %s", (finish) => {
  const answer = (body) => {
    if (hasResult(body)) return says({ content: body.messages.at(-1).content });
    if (body.max_tokens > 600) return says(calls(OSLO));
    return says(calls('{"city":"Os'), finish, { completion_tokens: body.max_tokens });
  };

  test.each(["complete", "stream"])("gets more tokens under a budget in %s", async (method) => {
    const { bot } = await botAt(answer, { tools: { weather } }, BUDGET);
    expect((await bot[method]()).text).toBe("rain");
  });

  test("names the user's own limit", async () => {
    const { bot, requests } = await botAt(answer, { tools: { weather }, maxTokens: 50 });
    await expect(bot.complete()).rejects.toThrow(/weather.*cut off; raise maxTokens/);
    expect(requests).toHaveLength(1);
  });
});

test.each([
  ["no limit", {}, undefined],
  ["the user's limit", { maxTokens: 100 }, 100],
  ["a budget", BUDGET, 512],
])("a long answer under %s is whole, or its cut is an event", async (_, options, limit) => {
  const answer = ({ max_tokens: tokens }) =>
    says({ content: "long" }, tokens ? "length" : "stop", { completion_tokens: tokens ?? 900 });
  const { bot, requests } = await botAt(answer, {}, options);
  const cut = limit === undefined ? [] : [{ type: "cut-off", completionTokens: limit }];
  expect(await bot.events()).toEqual([{ type: "text", text: "long" }, ...cut]);
  expect(requests.map(({ max_tokens }) => max_tokens)).toEqual([limit]);
});

test("the history has empty reasoning, and no broken JSON or refused field", async () => {
  const answer = (body) => {
    if (!hasResult(body))
      return says({ ...calls("{oops"), reasoning_content: "", channel: "tools" });
    return "channel" in body.messages[1]
      ? "property 'channel' is unsupported"
      : says({ content: "ok" });
  };
  const { bot, requests } = await botAt(answer, { tools: { weather } });
  expect((await bot.complete()).text).toBe("ok");
  expect(requests[2].messages.slice(1)).toMatchObject([
    { reasoning_content: "", ...calls("{}") },
    { content: expect.stringContaining("not valid JSON") },
  ]);
});

describe("the Responses API", () => {
  const usage = { input_tokens: 10, output_tokens: 5 };
  const thought = { type: "reasoning", id: "rs_1", summary: [], encrypted_content: "sealed" };
  const call = (n) => ({
    type: "function_call",
    id: `fc_${n}`,
    call_id: `c${n}`,
    name: "weather",
    arguments: OSLO,
  });
  const message = (text) => ({ type: "message", content: [{ type: "output_text", text }] });
  const whole = (items) => ({ status: "completed", error: null, output: items, usage });
  const streamed = (items) => [
    ...items.flatMap((item) => [
      { type: "response.output_item.added", item },
      ...Array.from(item.arguments ?? item.content?.[0].text ?? "", (delta) => ({
        type: `response.${item.arguments ? "function_call_arguments" : "output_text"}.delta`,
        item_id: item.id,
        delta,
      })),
      { type: "response.output_item.done", item },
    ]),
    { type: "response.completed", response: whole(items) },
  ];

  test.each([whole, streamed])(
    "runs a tool loop, and sends the reasoning back: %o",
    async (form) => {
      const answer = ({ input }) =>
        form(input.length === 1 ? [thought, call(1), call(2)] : [message("It rains.")]);
      const { bot, requests } = await botAt(
        answer,
        { tools: { weather }, reasoning_effort: "low" },
        { api: "responses" },
      );
      expect(await bot.stream()).toMatchObject({
        text: "It rains.",
        promptTokens: 20,
        completionTokens: 10,
      });
      expect(requests[1]).toEqual({
        url: "/v1/responses",
        model: "m",
        stream: true,
        store: false,
        include: ["reasoning.encrypted_content"],
        reasoning: { effort: "low" },
        tools: [
          { type: "function", name: "weather", strict: false, parameters: expect.any(Object) },
        ],
        input: [
          ...[{ role: "user", content: "Oslo?" }, thought, call(1), call(2)],
          ...["c1", "c2"].map((call_id) => ({
            type: "function_call_output",
            call_id,
            output: "rain",
          })),
        ],
      });
    },
  );

  test.each([true, false])(
    "keeps commentary out of the answer (streamed: %s)",
    async (isStreamed) => {
      const items = [
        { ...message("Looking."), phase: "commentary" },
        { ...message("Rain."), phase: "final_answer" },
      ];
      const events = items.flatMap((item) => [
        { type: "response.output_item.added", item: { ...item, content: [] } },
        { type: "response.output_text.delta", delta: item.content[0].text },
      ]);
      const reply = isStreamed
        ? [...events, { type: "response.completed", response: whole(items) }]
        : whole(items);
      const { bot } = await botAt(() => reply, {}, { api: "responses" });
      expect((await bot.complete()).text).toBe("Rain.");
    },
  );

  test.each(["invalid_prompt", "invalid_image", "image_file_not_found"])(
    "sends a request with %s once",
    async (code) => {
      const reply = [
        { type: "response.failed", response: { error: { code, message: "refused" } } },
      ];
      const { bot, requests } = await botAt(() => reply, {}, { api: "responses" });
      await expect(bot.complete()).rejects.toMatchObject({ code: "MESH_LLM_REJECTED" });
      expect(requests).toHaveLength(1);
    },
  );

  test("has output, the limit and errors", async () => {
    const replies = [
      {
        ...whole([thought]),
        status: "incomplete",
        incomplete_details: { reason: "max_output_tokens" },
      },
      whole([message('{"sky":"rain"}')]),
      [
        {
          type: "response.failed",
          response: { error: { code: "context_length_exceeded", message: "too long" } },
        },
      ],
    ];
    const { bot, requests } = await botAt(
      () => replies.shift(),
      { output },
      { api: "responses", ...BUDGET },
    );
    expect((await bot.complete()).output).toEqual({ sky: "rain" });
    expect(requests[1]).toMatchObject({
      max_output_tokens: 16_384,
      text: { format: { type: "json_schema", name: "output" } },
    });
    await expect(bot.complete()).rejects.toMatchObject({ code: "MESH_LLM_REJECTED" });
  });
});

describe("a budget", () => {
  test("in dollars needs a price", async () => {
    await expect(botAt(() => "", {}, { budget: { sector: { usd: 1 } } })).rejects.toThrow(
      /llm\.price.*budget\.sector\.usd/,
    );
  });

  test("survives a stop and a crash, until its period changes", async () => {
    const dataDir = temporaryDirectory();
    const file = join(dataDir, "journal/llm-spending-0.json");
    const duringRequest = join(temporaryDirectory(), "copy");
    const { llm } = await endpoint(() => {
      cpSync(file, duringRequest);
      return says({ content: "ok" }, "stop", { prompt_tokens: 20, completion_tokens: 480 });
    });
    const kinds = kindsModule(`export const bot = defineKind({
      state: () => ({}), actions: { go: async (ctx) => (await ctx.llm.complete("Hi")).text } });`);
    const runOnce = async (period = undefined) => {
      await using mesh = await startNamed({
        kinds,
        dataDir,
        workers: 1,
        llm: { ...llm, budget: { mesh: { tokens: 1000 }, period } },
      });
      return await mesh
        .get("bot", "a")
        .go()
        .catch(({ message }) => message);
    };
    expect(await runOnce()).toBe("ok");
    expect(await runOnce()).toMatch(/ 500 tokens left/);
    cpSync(duringRequest, file);
    expect(await runOnce()).toMatch(/ 550 tokens.* 450 tokens left/);
    expect(await runOnce("next")).toBe("ok");
    cpSync(new URL("../fixtures/llm-spending-1.json", import.meta.url), file);
    expect(await runOnce()).toMatch(/ 500 tokens left/);
    writeFileSync(file, "{");
    await expect(runOnce()).rejects.toMatchObject({ code: "MESH_LLM_SPENDING" });
  });
});
