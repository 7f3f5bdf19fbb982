// `ctx.llm` with a scripted model, in virtual time.
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { actionTool, defineKind, type KindContext } from "../../index.ts";
import { type ScriptedLlm, type ScriptedRequest, testMesh } from "../../testing/index.ts";

const MINUTE_MS = 60_000;
const call = (name: string, input?: unknown) => ({ toolCalls: [{ name, input }] });
const toolTexts = ({ messages }: Pick<ScriptedRequest, "messages">) =>
  messages.filter(({ role }) => role === "tool").map(({ content }) => content);

/** A mesh whose `agent` runs `run` as an action, and `stream` as a generator action. */
async function meshOf<Result>(
  llm: ScriptedLlm | undefined,
  run: (ctx: KindContext<{ notes: string[] }>) => Result,
  more: object = {},
) {
  const agent = defineKind({
    state: () => ({ notes: [] as string[] }),
    actions: {
      run: (ctx) => run(ctx),
      async *stream(ctx) {
        yield* run(ctx) as AsyncIterable<{ type: string; text?: string }>;
      },
      notes: (ctx) => ctx.state.notes,
    },
  });
  const mesh = await testMesh({ kinds: { ...more, agent }, llm, log: "silent" });
  return { mesh, agent: mesh.get("agent", "a") };
}

describe("the tool loop", () => {
  test("gives results, bad arguments and errors back to the model", async () => {
    const requests: ScriptedRequest[] = [];
    const toolCalls = [
      { name: "add", input: { a: 1, b: "2" } },
      { name: "add", input: { a: "one" } },
      { name: "add", input: '{"a": ' },
      { name: "__proto__" },
      { name: "fail" },
      { name: "long", input: "" },
    ];
    const script = (request: ScriptedRequest) =>
      requests.push(request) === 1 ? { toolCalls } : "It is 3.";
    const { agent } = await meshOf({ script, system: "Be exact." }, async (ctx) => {
      const { text, steps, messages } = await ctx.llm.complete({
        prompt: "1 + 2?",
        tool_choice: "required",
        top_p: 0.5,
        tools: {
          add: {
            description: "Adds",
            input: z.object({ a: z.number(), b: z.coerce.number() }),
            run: ({ a, b }) => new Map([["sum", BigInt(a + b)]]),
          },
          fail: { run: () => Promise.reject(new Error("out of order")) },
          long: { run: () => "x".repeat(50_010) },
        },
      });
      return { text, steps, roles: messages.map(({ role }) => role[0]).join("") };
    });
    expect(await agent.run()).toEqual({ text: "It is 3.", steps: 2, roles: "uatttttta" });
    expect(requests.map(({ tool_choice }) => tool_choice)).toEqual(["required", "auto"]);
    expect(requests[1]).toMatchObject({ top_p: 0.5 });
    expect(requests[1].messages[0]).toEqual({ role: "system", content: "Be exact." });
    expect(requests[0].tools[0].function).toMatchObject({
      name: "add",
      description: "Adds",
      parameters: { type: "object", properties: { a: { type: "number" } } },
    });
    expect(toolTexts(requests[1])).toEqual([
      '{"sum":"3"}',
      expect.stringMatching(/^Error: arguments\.a: /),
      expect.stringMatching(/^Error: arguments: not valid JSON/),
      'Error: there is no tool "__proto__"; the tools are: add, fail, long',
      "Error: out of order",
      expect.stringMatching(/^x{50000}\n\[10 more characters were cut]$/),
    ]);
    // The file's first test also compiles the runtime's source, which a test mesh loads on demand.
  }, 240_000);

  test("ends at maxSteps, and the action is rolled back", async () => {
    let runs = 0;
    const { agent } = await meshOf({ script: call("note") }, (ctx) => {
      const note = { run: () => ctx.state.notes.push(`run ${++runs}`) };
      return ctx.llm.complete({ prompt: "go", tools: { note }, maxSteps: 3 });
    });
    await expect(agent.run()).rejects.toMatchObject({ code: "MESH_LLM_STEP_LIMIT" });
    expect([runs, await agent.notes()]).toEqual([2, []]);
  });

  test("calls actions of other agents, with their schemas applied once", async () => {
    const clerk = defineKind({
      state: () => null,
      actions: {
        count: {
          input: z.string().transform((text) => text.length),
          run: (ctx, letters) => `${ctx.key}: ${letters}`,
        },
        double: (_ctx, { n }: { n: number }) => 2 * n,
      },
    });
    const tools = {
      count: actionTool(clerk, "count", { key: (letters) => `of-${letters}` }),
      double: actionTool(clerk, "double", { key: "d", input: z.object({ n: z.coerce.number() }) }),
    };
    const toolCalls = [
      { name: "count", input: { value: "tea" } },
      { name: "count", input: { value: 7 } },
      { name: "double", input: { n: "21" } },
    ];
    const run = (ctx: KindContext) => ctx.llm.complete({ prompt: "go", tools });
    const { agent } = await meshOf({ script: [{ toolCalls }, "ok"] }, run, { clerk });
    expect(toolTexts(await agent.run())).toEqual([
      "of-3: 3",
      expect.stringMatching(/^Error: arguments\.value: /),
      "42",
    ]);
    expect(() => actionTool(clerk, "cuont" as never, { key: "a" })).toThrow(/count, double/);
  });
});

test("structured output is validated, corrected, or an error", async () => {
  const script = [
    { json: { value: [1, "two"] } },
    ({ messages, response_format }: ScriptedRequest) => {
      expect(response_format.json_schema.schema.properties.value.type).toBe("array");
      expect(messages.at(-1)?.content).toMatch(/^output\.value\.1: /);
      return '```json\n{"value": [1, 2]}\n```';
    },
    ...["no", "still no", { refusal: "not that" }],
  ];
  const { agent } = await meshOf({ script }, (ctx) =>
    ctx.llm.complete({ prompt: "list", output: z.array(z.number()), maxSteps: 2 }),
  );
  expect((await agent.run()).output).toEqual([1, 2]);
  await expect(agent.run()).rejects.toMatchObject({ code: "MESH_LLM_INVALID_OUTPUT" });
  await expect(agent.run()).rejects.toMatchObject({ code: "MESH_LLM_REFUSAL" });
  await expect(agent.run()).rejects.toThrow("llm.script has no step for request 6");
});

test("a stream reports text and tools, and its tools may change the state", async () => {
  const { agent } = await meshOf({ script: [call("note"), "All noted."] }, async function* (ctx) {
    const note = { run: () => ctx.sleep(5).then(() => ctx.state.notes.push("tea")) };
    const stream = ctx.llm.stream({ prompt: "go", tools: { note } });
    expect(() => stream.result).toThrow(/read the stream/);
    for await (const event of stream) yield event;
    yield { type: "done", text: stream.result.text };
  });
  const events = [];
  for await (const event of agent.stream()) events.push(event);
  expect(events).toMatchObject([
    { type: "tool-call", name: "note", input: {} },
    { type: "tool-result", name: "note", content: "1", isError: false },
    { type: "text", text: "All" },
    { type: "text", text: " noted." },
    { type: "done", text: "All noted." },
  ]);
  expect(await agent.notes()).toEqual(["tea"]);
});

describe("cancellation", () => {
  test.each(["run", "stream"] as const)("an abort of %s stops both kinds of tool", async (how) => {
    const signals: AbortSignal[] = [];
    const hang = (signal: AbortSignal, sleep: Promise<void>) => signals.push(signal) && sleep;
    const slow = defineKind({
      state: () => null,
      actions: { work: (ctx) => hang(ctx.signal, ctx.sleep(5 * MINUTE_MS)) },
    });
    let requests = 0;
    const script = () => {
      requests++;
      return { toolCalls: [{ name: "own" }, { name: "other" }] };
    };
    const run = (ctx: KindContext) =>
      ctx.llm[how === "run" ? "complete" : "stream"]({
        prompt: "go",
        tools: {
          own: { run: (_, { signal }) => hang(signal, new Promise(() => {})) },
          other: actionTool(slow, "work", { key: "s" }),
        },
      });
    const { mesh, agent } = await meshOf({ script }, run, { slow });
    const controller = new AbortController();
    const handle = mesh.get("agent", "a", { signal: controller.signal });
    const read = async () => {
      for await (const _ of handle.stream());
    };
    const outcome = (how === "run" ? handle.run() : read()).catch((error) => error);
    while (signals.length < 2) await mesh.advance(1);
    controller.abort(new Error("enough"));
    expect((await outcome).message).toBe("enough");
    await mesh.advance(10);
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
    expect([await agent.notes(), requests]).toEqual([[], 1]);
  });

  test("a request that is not awaited ends with its action", async () => {
    let runs = 0;
    const { mesh, agent } = await meshOf({ script: { ...call("t"), delayMs: 1000 } }, (ctx) => {
      ctx.llm.complete({ prompt: "go", tools: { t: { run: () => runs++ } } });
    });
    await agent.run();
    await mesh.advance(MINUTE_MS);
    expect(runs).toBe(0);
  });
});

test("an action whose worker dies during a model call runs again, and commits once", async () => {
  const answers = [{ text: "lost", delayMs: MINUTE_MS }, { text: "done" }];
  // Like a real model, it asks for the tool only while the conversation lacks the tool's result.
  const script = (request: ScriptedRequest) =>
    toolTexts(request).length === 0 ? call("note") : answers.splice(0, 1)[0];
  const { mesh, agent } = await meshOf({ script }, async (ctx) => {
    const note = { run: () => ctx.state.notes.push("tea") };
    return (await ctx.llm.complete({ prompt: "go", tools: { note } })).text;
  });
  const text = agent.run();
  while (answers.length > 1) await mesh.advance(10);
  await mesh.crashWorker("agent:a");
  expect(await text).toBe("done");
  await mesh.advance(2 * MINUTE_MS);
  expect(await agent.notes()).toEqual(["tea"]);
});

test("a long answer fits into the action's result", async () => {
  const script = "x".repeat(100_000);
  const { agent } = await meshOf({ script }, async (ctx) => (await ctx.llm.complete("go")).text);
  expect(await agent.run()).toBe(script);
});

test("calls that wait minutes for the model work with default timeouts", async () => {
  const expert = defineKind({
    state: () => null,
    actions: { think: async (ctx) => (await ctx.llm.complete("think")).text },
  });
  const script = [call("think"), { text: "42" }, { text: "It is 42." }].map((reply) => ({
    ...reply,
    delayMs: 100_000,
  }));
  const tools = { think: actionTool(expert, "think", { key: "e" }) };
  const run = async (ctx: KindContext) => (await ctx.llm.complete({ prompt: "go", tools })).text;
  const long = { text: "slowly", delayMs: 100_000 };
  const { mesh, agent } = await meshOf({ script: [...script, long, long] }, run, { expert });
  const startMs = mesh.nowMs;
  expect(await agent.run()).toBe("It is 42.");
  expect(mesh.nowMs - startMs).toBeGreaterThanOrEqual(300_000);
  expect((await mesh.all("agent").run()).values.get("a")).toBe("slowly");
  expect(await mesh.ask("agent:a", "run")).toMatchObject({ state: 1, value: "slowly" });
  expect(mesh.status().restarts.agents).toBe(0);
});

test("agents share the budget, and a used-up quota pauses the others", async () => {
  const askedMs: number[] = [];
  const script = () =>
    askedMs.push(mesh.nowMs) === 1
      ? { status: 429, text: "3 per minute: try again in 20s" }
      : "word ".repeat(80);
  const llm = { script, maxTokens: 100, budget: { mesh: { tokens: 400 } } };
  const { mesh, agent } = await meshOf(llm, async (ctx) => (await ctx.llm.complete("hi")).steps);
  const first = agent.run();
  await mesh.advance(1000);
  expect(await Promise.all([first, mesh.get("agent", "b").run()])).toEqual([1, 1]);
  expect(Math.min(...askedMs.slice(1)) - askedMs[0]).toBeGreaterThanOrEqual(20_000);
  await mesh.get("agent", "c").run();
  await expect(mesh.get("agent", "d").run()).rejects.toMatchObject({ code: "MESH_LLM_BUDGET" });
  expect(askedMs).toHaveLength(4);
});

test.each([
  [undefined, "hi", /ctx.llm: the mesh has no model/],
  [{ script: "ok" }, {}, /^prompt: /],
  [{ script: "ok" }, { prompt: "hi", maxSteps: 0 }, /^maxSteps: /],
  [{ script: "ok" }, { prompt: "hi", tools: { "a b": { run() {} } } }, /^tools: /],
  [{ script: "ok" }, { prompt: "hi", tools: { t: { input: z.date(), run() {} } } }, /`parameters`/],
  [{ script: "ok" }, { prompt: "hi", output: { type: "object" } }, /^output: /],
])("a mistake is named (%#)", async (llm, request, message) => {
  const { agent } = await meshOf(llm, (ctx) => ctx.llm.complete(request as never));
  await expect(agent.run()).rejects.toThrow(message);
});
