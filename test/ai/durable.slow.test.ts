// `durable` in a test mesh, with the AI SDK's real providers against a local server.
import { setTimeout as delay } from "node:timers/promises";
import { generateText, stepCountIs, streamText, ToolLoopAgent, tool } from "ai";
import { describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { durable } from "../../dist/features/ai/index.js";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { gate, MODELS, serveProviders } from "../support/chat-providers.ts";
import { axiosResponse, LIBRARY_ERRORS } from "../support/http-client-shapes.ts";
import { call, NEVER } from "../support/test-chat.ts";

const LOOPS = {
  generateText: async (ctx, options) => (await generateText(durable(ctx, options))).text,
  streamText: (ctx, options) => streamText(durable(ctx, { ...options, onError() {} })).text,
  async ToolLoopAgent(ctx, { prompt, ...options }) {
    return (await new ToolLoopAgent(durable(ctx, options)).generate({ prompt })).text;
  },
  async "ToolLoopAgent with prepareCall"(ctx, { prompt, tools, ...options }) {
    const prepareCall = (given) => ({ ...given, tools });
    const agent = new ToolLoopAgent(durable(ctx, { ...options, prepareCall }));
    return (await agent.stream({ prompt })).text;
  },
};

/** `work` is the action, and gets the options of a loop with the tool `mail`. */
async function start(script, work, { provider = "Anthropic" } = {}) {
  const models = await serveProviders(Array.isArray(script) ? () => script.shift() : script);
  onTestFinished(models.close);
  const mails = [];
  const mail = tool({ inputSchema: z.object({}), execute: () => `mail ${mails.push(1)}` });
  const options = {
    model: MODELS[provider](models.url),
    tools: { mail },
    stopWhen: stepCountIs(5),
    prompt: "Go",
  };
  const agent = defineKind({
    state: () => ({}),
    actions: { run: (ctx) => work(ctx, options), cancel: { interrupts: true, run() {} } },
  });
  const mesh = await testMesh({ kinds: { agent }, log: "silent", realWaitMs: 5 });
  const client = await mesh.connect();
  /** The model works in real time, and the mesh in virtual time. */
  const until = async (isDone) => {
    while (!(await isDone())) await Promise.all([mesh.advance(20), delay(1)]);
  };
  const get = (key = "a") => client.get("agent", key, { timeoutMs: 600_000 });
  /** Returns a function that waits for the result, or for the code of the error. */
  const run = (key = "a") => {
    const outcomes = [];
    void get(key)
      .run()
      .catch(({ code }) => code)
      .then((outcome) => outcomes.push(outcome));
    return () => until(() => outcomes.length > 0).then(() => outcomes[0]);
  };
  return { mesh, mails, asked: models.asked, until, run, get };
}

describe.each(Object.keys(LOOPS))("%s", (loop) => {
  test.each(Object.keys(MODELS))(
    "repeats only the request that a crash has cut off (%s)",
    async (provider) => {
      const replies = [
        { status: 500 },
        { calls: [call("mail")] },
        { words: [NEVER] },
        { words: ["Sent"] },
      ];
      const it = await start(replies, LOOPS[loop], { provider });
      const result = it.run();
      await it.until(() => it.asked.length === 3);
      await it.mesh.crash();
      expect([await result(), it.mails.length, it.asked.length]).toEqual(["Sent", 1, 4]);
      expect(it.asked[3].body).toBe(it.asked[2].body);
    },
  );

  test("ends at a cancellation, and another loop may then compensate", async () => {
    const work = (ctx, options) =>
      LOOPS[loop](ctx, options).then(
        () => "not cancelled",
        async () => `${ctx.signal.reason.code} ${await LOOPS[loop](ctx, options)}`,
      );
    const it = await start([{ words: [NEVER] }, { words: ["Sorry"] }], work);
    const result = it.run();
    await it.until(() => it.asked.length === 1);
    void it.get().cancel();
    expect(await result()).toBe("MESH_CANCELLED Sorry");
    await it.asked[0].closed;
  });
});

test("a failure that the action has caught is replayed", async () => {
  let told = 0;
  const work = async (ctx, options) => {
    const status = await LOOPS.generateText(ctx, options).catch(({ statusCode }) => statusCode);
    await ctx.step("tell", () => void told++);
    await ctx.sleep(60_000);
    return status;
  };
  const it = await start([{ status: 400 }], work);
  const result = it.run();
  await it.until(() => told > 0);
  await it.mesh.crash();
  await it.mesh.advance(60_000);
  expect([await result(), it.asked.length]).toEqual([400, 1]);
});

test("concurrent loops get their own responses in a replay", async () => {
  const [first, rest] = [gate(), gate()];
  let isFirstAttempt = true;
  const script = ({ text, results }) =>
    results.length === 0 ? { calls: [call("mail")] } : { words: [`Done ${text}`] };
  // In the first attempt B overtakes A, outside of the run's history. In the replay it does not.
  const work = async (ctx, options) => {
    const prepareStep = ({ stepNumber }) =>
      stepNumber === 1 && isFirstAttempt ? first.opened : undefined;
    const texts = await Promise.all([
      LOOPS.generateText(ctx, { ...options, prompt: "A", prepareStep }),
      LOOPS.generateText(ctx, { ...options, prompt: "B" }).finally(first.open),
    ]);
    await ctx.step("wait", () => {
      isFirstAttempt = false;
      return rest.opened;
    });
    return texts;
  };
  const it = await start(script, work);
  const result = it.run();
  await it.until(() => !isFirstAttempt);
  await it.mesh.crash();
  rest.open();
  expect([await result(), it.mails.length, it.asked.length]).toEqual([["Done A", "Done B"], 2, 4]);
});

test("one sub-agent serves several tool calls, and a crash repeats none of its tools", async () => {
  let hangs = 1;
  const script = ({ text, results }) => {
    if (text === "Go")
      return results.length < 2
        ? { calls: [call("ask", { n: results.length })] }
        : { words: results };
    if (results.length === 0) return { calls: [call("mail")] };
    return { words: [text === "1" && hangs-- > 0 ? NEVER : results[0].replaceAll('"', "")] };
  };
  const work = (ctx, { prompt, ...options }) => {
    const helper = new ToolLoopAgent(durable(ctx, options));
    const execute = async ({ n }) => (await helper.generate({ prompt: `${n}` })).text;
    const ask = tool({ inputSchema: z.object({ n: z.number() }), execute });
    return LOOPS.streamText(ctx, { ...options, prompt, tools: { ask } });
  };
  const it = await start(script, work);
  const result = it.run();
  await it.until(() => hangs === 0);
  await it.mesh.crash();
  expect([await result(), it.mails.length, it.asked.length]).toEqual(['"mail 1""mail 2"', 2, 8]);
});

describe.each(["an agent", "a sub-agent"])("a deploy during a tool of %s", (level) => {
  const changes = {
    keeps: (pay) => ({ pay }),
    renames: (pay) => ({ transfer: pay }),
    "changes the input of": (pay) => ({
      pay: { ...pay, inputSchema: z.object({ iban: z.string() }) },
    }),
  };

  test.each([
    ["keeps", 5, "Done", 2],
    ["renames", 5, "MESH_STEP_ORDER", 1],
    ["renames", 1, "MESH_STEP_ORDER", 1],
    ["changes the input of", 5, "MESH_STEP_ORDER", 1],
  ])("that %s it, in a loop of %i requests, gives %s", async (change, requests, outcome, calls) => {
    let payments = 0;
    const pay = tool({
      inputSchema: z.object({}),
      execute: () => (++payments > 1 ? "paid" : NEVER),
    });
    let tools = { pay };
    const script = ({ text, results }) =>
      results.length > 0 ? { words: ["Done"] } : { calls: [call(text === "Go" ? "ask" : "pay")] };
    const it = await start(script, (ctx, options) => {
      const execute = () =>
        LOOPS.generateText(ctx, {
          ...options,
          tools,
          prompt: "Pay",
          stopWhen: stepCountIs(requests),
        });
      const ask = tool({ inputSchema: z.object({}), execute });
      return level === "an agent"
        ? execute()
        : LOOPS.generateText(ctx, { ...options, tools: { ask } });
    });
    const result = it.run();
    await it.until(() => payments === 1);
    tools = changes[change](pay);
    await it.mesh.crash();
    expect([await result(), payments]).toEqual([outcome, calls]);
  });
});

describe("the limit", () => {
  test("lets all agents wait for an endpoint that takes two requests at a time", async () => {
    let open = 0;
    const end = () => delay(20).then(() => open--);
    const script = () => (open < 2 ? { words: [`${++open}`, end] } : { status: 429 });
    const it = await start(script, (ctx, options) =>
      LOOPS.streamText(ctx, { ...options, maxRetries: 0 }),
    );
    const results = Array.from({ length: 12 }, (_, i) => it.run(`a${i}`));
    for (const result of results) expect(await result()).toMatch(/^[12]$/);
  });

  test("fails at once at a spending cap", async () => {
    const capped = { status: 429, says: "You have reached your specified API usage limits." };
    const work = (ctx, options) => LOOPS.generateText(ctx, options).catch(({ code }) => code);
    const it = await start([capped], work);
    expect([await it.run()(), it.asked.length]).toEqual(["MESH_LLM_NO_CREDIT", 1]);
  });
});

test("a wrong argument is named", async () => {
  expect(() => durable({ model: "m" })).toThrow(
    "durable: ctx: expected the action's ctx first, as in durable(ctx, options), got { model }",
  );
  const work = (ctx) =>
    Promise.resolve()
      .then(() => durable(ctx, {}))
      .catch(({ message }) => message);
  expect(await (await start([], work)).run()()).toContain("with a model");
});

test("a tool that returns a response has succeeded, and the model gets no secret", async () => {
  const inputSchema = z.object({});
  const tools = {
    post: tool({ inputSchema, execute: () => axiosResponse(202, { id: "m-1" }) }),
    fail: tool({ inputSchema, execute: () => Promise.reject(LIBRARY_ERRORS.ky()) }),
  };
  const work = (ctx, options) => LOOPS.generateText(ctx, { ...options, tools });
  const it = await start([{ calls: [call("post"), call("fail")] }, { words: ["Sent"] }], work);
  expect(await it.run()()).toBe("Sent");
  expect(it.asked[1].body).toMatch(/m-1.*send\?\[redacted\]/s);
  expect(it.asked[1].body).not.toContain("SECRET");
});
