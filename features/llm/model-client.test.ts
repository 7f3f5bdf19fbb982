// The model client against a local endpoint that imitates what real services send.
import { setMaxListeners } from "node:events";
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http";
import { createServer as createTcpServer } from "node:net";
import { afterEach, assert, describe, expect, onTestFinished, test, vi } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { BudgetTree } from "./llm-budget.ts";
import { attendModel, modelBytes, openModel } from "./mesh-model.ts";

const USED = { prompt_tokens: 9, completion_tokens: 1, total_tokens: 10 };
const TOOLS = [{ type: "function", function: { name: "weather", parameters: { type: "object" } } }];
const BUDGET = { budget: { mesh: { tokens: 1_000_000 } } };
const NEVER = { signal: new AbortController().signal };
const topology = createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 });
const log = { debug() {}, info() {}, warn() {}, error() {} };

const delta = (fields, finish_reason = null) => ({ choices: [{ delta: fields, finish_reason }] });
const says = (content, usage = USED) => [delta({ content }), delta({}, "stop"), { usage }];
const events = (chunks) => chunks.map((chunk) => `data: ${JSON.stringify(chunk)}\n\n`).join("");
const stream = (chunks) => (response) =>
  response
    .writeHead(200, { "content-type": "text/event-stream" })
    .end(`${events(chunks)}data: [DONE]\n\n`);
const status =
  (code, body, headers = {}) =>
  (response) =>
    response.writeHead(code, headers).end(typeof body === "string" ? body : JSON.stringify(body));
const OK = stream(says("ok"));
const hangsAfter = (chunks) => (response) => response.writeHead(200).write(events(chunks));

async function listen(server) {
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => {
    server.closeAllConnections?.();
    server.close();
  });
  return `127.0.0.1:${server.address().port}`;
}

/** A client whose endpoint gives these replies in turn, and then repeats the last one. */
async function endpoint(replies, { path = "/v1", hasFreeSlots = false, ...more } = {}) {
  const requests: { url; headers: IncomingHttpHeaders; body; response: ServerResponse }[] = [];
  const host = await listen(
    createServer(async (request, response) => {
      let text = "";
      for await (const piece of request) text += piece;
      const body = JSON.parse(text);
      requests.push({ url: request.url, headers: request.headers, body, response });
      replies[Math.min(requests.length, replies.length) - 1](response, body);
    }),
  );
  const options = { url: `http://${host}${path}`, model: "m", backoffMs: 1, attempts: 3, ...more };
  const shared = new SharedArrayBuffer(modelBytes(topology, 2));
  const ports = { shared, clock: systemClock, log };
  const onPause = vi.fn();
  const service = attendModel("llm", { topology, nodes: undefined }, options, {
    ...ports,
    name: "llm",
  });
  onTestFinished(() => service.close());
  const call = async (request) => {
    if (request.outcome?.type === "quota") onPause();
    if (!hasFreeSlots || request.slot !== "take") return service.call(request);
    return onPause.mock.calls.length === 0 || new Promise(() => {});
  };
  const client = openModel("llm", options, { ...ports, thread: 1, topology, call });
  const ask = (message = "hello", call = {}) => client.complete(message, { ...NEVER, ...call });
  const spent = () => new BudgetTree(shared, 0, topology, {}, 0).spentFrom(1);
  return { client, ask, requests, onPause, spent };
}

afterEach(() => vi.unstubAllEnvs());

describe("the request", () => {
  test("has every field of the options and the message", async () => {
    const { ask, requests } = await endpoint([OK], { request: { seed: 1, top_k: 5 } });
    const messages = [
      { role: "user", content: [{ type: "image_url", image_url: { url: "data:," } }] },
      { role: "assistant", content: null, tool_calls: [{ id: "a" }] },
      { role: "tool", tool_call_id: "a", content: "rain" },
    ];
    const fields = { messages, tools: TOOLS, seed: 2, model: "other", max_completion_tokens: 7 };
    await ask({ ...fields, expectedTokens: 3, top_k: undefined });
    assert.deepEqual(requests[0].body, {
      ...fields,
      top_k: 5,
      stream: true,
      stream_options: { include_usage: true },
    });
  });

  test("has an object without a prompt as its prompt, not as its fields", async () => {
    const { ask, requests } = await endpoint([OK]);
    await ask({ model: "Ford T", n: 3 });
    assert.deepInclude(requests[0].body, {
      model: "m",
      messages: [{ role: "user", content: '{"model":"Ford T","n":3}' }],
    });
    assert.notProperty(requests[0].body, "n");
  });

  test("has nothing from the environment", async () => {
    for (const name of ["API_KEY", "ADMIN_KEY", "ORG_ID", "PROJECT_ID"])
      vi.stubEnv(`OPENAI_${name}`, "leaked");
    vi.stubEnv("OPENAI_CUSTOM_HEADERS", "x-team: leaked");
    const other = await endpoint([OK]);
    vi.stubEnv("OPENAI_BASE_URL", other.client.settings.endpoint.url);
    const { ask, requests } = await endpoint([OK]);
    await ask();
    assert.isEmpty(other.requests);
    assert.notMatch(JSON.stringify(requests[0].headers), /leaked|authorization|stainless/);
    assert.match(requests[0].headers["user-agent"], /^mesh-30k\//);
  });

  test.each(["/d?api-version=1", "/d/?api-version=1", "/d/chat/completions?api-version=1"])(
    "keeps the query of the Azure URL %s, and has Azure's header for the key",
    async (path) => {
      const { ask, requests } = await endpoint([OK], { path, apiKey: "k" });
      await ask();
      assert.equal(requests[0].url, "/d/chat/completions?api-version=1");
      assert.equal(requests[0].headers["api-key"], "k");
    },
  );

  test("adapts to the fields that a model refuses, also in concurrent first calls", async () => {
    const refusals = {
      max_tokens: "Unsupported parameter: 'max_tokens'. Use 'max_completion_tokens' instead.",
      stream_options: "Unrecognized request argument supplied: stream_options",
      stream: "Your organization must be verified to stream this model.",
    };
    const whole = { choices: [{ message: { content: "ok" }, finish_reason: "stop" }], usage: USED };
    const { ask, requests, spent } = await endpoint(
      [
        (response, body) => {
          const field = Object.keys(refusals).find((each) => each in body);
          (field ? status(400, { error: { message: refusals[field] } }) : status(200, whole))(
            response,
          );
        },
      ],
      { maxTokens: 100 },
    );
    for (const answer of await Promise.all([ask(), ask(), ask()])) assert.equal(answer.text, "ok");
    const before = requests.length;
    await ask();
    assert.lengthOf(requests, before + 1);
    assert.hasAllKeys(requests[before].body, ["model", "messages", "max_completion_tokens"]);
    assert.equal(spent(), 40);
  });

  test("keeps a field that an unrelated error merely quotes", async () => {
    const quoting = (response, body) => status(422, { detail: [{ input: body }] })(response);
    const { ask, requests } = await endpoint([quoting, quoting, OK]);
    await expect(ask()).rejects.toMatchObject({ code: "MESH_LLM_REJECTED" });
    await ask();
    assert.property(requests.at(-1).body, "stream_options");
  });

  test("keeps a field of the user's that the model refuses", async () => {
    const message = "Unsupported value: 'temperature' does not support 0 with this model.";
    const { ask, requests } = await endpoint([status(400, { error: { message } })]);
    await expect(ask({ prompt: "hi", temperature: 0 })).rejects.toThrow(message);
    assert.lengthOf(requests, 1);
  });
});

describe("the answer", () => {
  const call = (fields, name, written) =>
    delta({ tool_calls: [{ ...fields, function: { name, arguments: written } }] });

  test.each([
    [
      "interleaved, as from OpenAI",
      [
        call({ index: 0, id: "a" }, "weather", ""),
        call({ index: 1, id: "b" }, "time", ""),
        call({ index: 0 }, undefined, '{"city":'),
        call({ index: 0, id: "" }, null, '"Oslo"}'),
      ],
    ],
    [
      "without an index, as from Gemini",
      [call({ id: "a" }, "weather", '{"city":"Oslo"}'), call({ id: "b" }, "time", "{}")],
    ],
    [
      "all with index 0 and no id",
      [call({ index: 0 }, "weather", { city: "Oslo" }), call({ index: 0 }, "time", "{}")],
    ],
  ])("has tool calls that arrive %s", async (_, chunks) => {
    const { ask } = await endpoint([stream([...chunks, delta({}, "tool_calls")])]);
    const { toolCalls, message } = await ask({ prompt: "hi", tools: TOOLS });
    expect(toolCalls).toMatchObject([
      { name: "weather", arguments: '{"city":"Oslo"}', input: { city: "Oslo" } },
      { name: "time", input: {} },
    ]);
    assert.notEqual(toolCalls[0].id, toolCalls[1].id);
    assert.deepEqual(message, {
      role: "assistant",
      content: null,
      tool_calls: toolCalls.map(({ id, name, arguments: written }) => ({
        id,
        type: "function",
        function: { name, arguments: written },
      })),
    });
  });

  test("keeps the reasoning and signatures that must be sent back", async () => {
    const extra_content = { google: { thought_signature: "signed" } };
    const { ask } = await endpoint([
      stream([
        delta({ reasoning_content: "Look " }),
        delta({ reasoning_content: "it up." }),
        call({ id: "a" }, "weather", "{}"),
        delta({ tool_calls: [{ extra_content }] }, "stop"),
      ]),
    ]);
    expect(await ask()).toMatchObject({
      reasoning: "Look it up.",
      message: { reasoning_content: "Look it up.", tool_calls: [{ id: "a", extra_content }] },
    });
  });

  test("has a refusal, also that of a content filter", async () => {
    const { ask } = await endpoint([
      stream([delta({ content: null, refusal: "I can" }), delta({ refusal: "not." }, "stop")]),
      stream([delta({}, "content_filter")]),
    ]);
    assert.deepInclude(await ask(), { text: "", refusal: "I cannot." });
    assert.match((await ask()).refusal, /content_filter/);
  });

  test("has structured output, unless it was cut off", async () => {
    const { ask } = await endpoint([
      stream([delta({ content: '{"a":' }), delta({ content: "1}" }, "stop")]),
      stream([delta({ content: '{"a":' }, "length")]),
    ]);
    const message = { prompt: "hi", response_format: { type: "json_object" } };
    assert.deepEqual((await ask(message)).json, { a: 1 });
    assert.notProperty(await ask(message), "json");
  });

  test("has content that comes in parts, as from Mistral", async () => {
    const thought = (text) => ({ type: "thinking", thinking: [{ type: "text", text }] });
    const chunks = [[thought("A ")], [thought("greeting."), { type: "text", text: "Hi" }], "!"];
    const { ask } = await endpoint([stream(chunks.map((content) => delta({ content })))]);
    assert.deepInclude(await ask(), {
      text: "Hi!",
      reasoning: "A greeting.",
      parts: [thought("A greeting."), { type: "text", text: "Hi!" }],
    });
  });

  test("keeps several completions apart", async () => {
    const piece = (index, content) => ({ choices: [{ index, delta: { content } }] });
    const { ask } = await endpoint([stream([piece(0, "a"), piece(1, "b"), piece(0, "c")])]);
    expect(await ask({ prompt: "hi", n: 2 })).toMatchObject({
      text: "ac",
      alternatives: [{ text: "b" }],
    });
  });

  test("arrives although its stream has more than 4 MiB", async () => {
    const chunk = { ...delta({ content: "ab" }), padding: "x".repeat(1_500) };
    const { ask } = await endpoint([stream(Array(3_000).fill(chunk))], { maxTokens: 3_000 });
    assert.lengthOf((await ask()).text, 6_000);
  });

  test("is read when characters and the last line are split across packets", async () => {
    const { ask } = await endpoint([
      async (response) => {
        response.socket.setNoDelay();
        for (const byte of Buffer.from(`${events([delta({ content: "ü" })])}data: [DONE]`))
          await new Promise((resolve) =>
            response.write(Buffer.of(byte), () => setImmediate(resolve)),
          );
      },
    ]);
    assert.equal((await ask()).text, "ü");
  });
});

describe("a model that reasons for 600 tokens under a budget", () => {
  const reasons = (response, { max_tokens: limit }) =>
    stream(
      limit > 600
        ? says("ok", { prompt_tokens: 9, completion_tokens: 601 })
        : [delta({}, "length"), { usage: { prompt_tokens: 9, completion_tokens: limit } }],
    )(response);
  const limits = (requests) => requests.map(({ body }) => body.max_tokens);

  test.each([
    ["an empty answer", reasons],
    ["an error", status(400, "Could not finish the message because max_tokens was reached")],
  ])("gets a higher default limit after %s", async (_, first) => {
    const { ask, requests, spent } = await endpoint([first, reasons], BUDGET);
    assert.equal((await ask()).text, "ok");
    await ask();
    assert.deepEqual(limits(requests), [512, 16_384, 16_384]);
    assert.isAtLeast(spent(), 521 + 2 * 610);
  });

  test("gets no more than the budget has left", async () => {
    const { ask, requests } = await endpoint([reasons], { budget: { mesh: { tokens: 3_000 } } });
    assert.equal((await ask()).text, "ok");
    assert.isBelow(limits(requests)[1], 3_000 - 521);
  });

  test("keeps a limit that the user has set", async () => {
    const { ask, requests } = await endpoint([reasons], { maxTokens: 512 });
    assert.equal((await ask()).finish, "length");
    assert.lengthOf(requests, 1);
  });
});

describe("partial output", () => {
  const half = [delta({ content: "half" })];
  const breaks = stream([...half, { error: { message: "overloaded" } }]);

  test("arrives before the end, and leaving the loop stops the request", async () => {
    const { client, requests } = await endpoint([hangsAfter(half)]);
    for await (const piece of client.stream("hi", NEVER)) {
      assert.deepEqual(piece, { type: "text", text: "half" });
      break;
    }
    await vi.waitUntil(() => requests[0].response.closed, 20_000);
  });

  test("is withdrawn by a restart, if the caller can restart", async () => {
    const seen = [];
    const { ask } = await endpoint([breaks, OK]);
    await ask("hi", { canRestart: true, onDelta: ({ type, text }) => seen.push(text ?? type) });
    assert.deepEqual(seen, ["half", "restart", "ok"]);
  });

  test("is otherwise not repeated", async () => {
    const { ask } = await endpoint([breaks, OK]);
    await expect(ask("hi", { onDelta() {} })).rejects.toMatchObject({ code: "MESH_REMOTE_BROKEN" });
  });

  test("ends with what its listener throws", async () => {
    const { ask, requests } = await endpoint([OK]);
    const onDelta = () => assert.fail("the listener");
    await expect(ask("hi", { canRestart: true, onDelta })).rejects.toThrow(/^the listener$/);
    assert.lengthOf(requests, 1);
  });

  test.each([429, 500])("an abort ends the wait after a %i", async (code) => {
    const { ask } = await endpoint([status(code, "", { "retry-after": "3000" })]);
    const stop = new AbortController();
    const waitsFor = (what) =>
      what.includes(`${code}`) && setImmediate(() => stop.abort(new Error("enough")));
    await expect(ask("hi", { signal: stop.signal, waitsFor })).rejects.toThrow("enough");
  });
});

describe("an error", () => {
  const error = (code, fields, headers) => status(code, { error: fields }, headers);
  const inStream = (fields) => stream([delta({ role: "assistant" }), { error: fields }]);
  const QUOTA = "You exceeded your current quota, please check your plan and billing details.";

  test.each([
    ["OpenAI's lack of credit", "LLM_NO_CREDIT", error(429, { type: "insufficient_quota" })],
    ["Moonshot's", "LLM_NO_CREDIT", error(429, { type: "exceeded_current_quota_error" })],
    [
      "Anthropic's spending cap",
      "LLM_NO_CREDIT",
      error(429, { details: { error_code: "enforced_spend_limit_reached" } }),
    ],
    ["a 402", "LLM_NO_CREDIT", status(402, "")],
    ["a 402 in a stream", "LLM_NO_CREDIT", inStream({ code: 402 })],
    ["too large a request", "LLM_REJECTED", error(429, { message: "Request too large for m" })],
    ["too long a context", "LLM_REJECTED", error(500, { type: "exceed_context_size_error" })],
    [
      "llama.cpp's, for an image",
      "LLM_REJECTED",
      error(500, {
        code: 500,
        type: "server_error",
        message: "image input is not supported - hint",
      }),
    ],
    ["a 400 in a stream", "LLM_REJECTED", inStream({ code: "400" })],
    ["a named error in a stream", "LLM_REJECTED", inStream({ type: "invalid_request_error" })],
    ["TGI's", "LLM_REJECTED", status(200, events([{ error: "Input validation error: too long" }]))],
    ["old vLLM's", "LLM_REJECTED", stream([{ object: "error", code: 400 }])],
    ["old llama.cpp's", "LLM_REJECTED", status(200, 'error: {"code":400}\n\ndata: [DONE]\n\n')],
    ["one in a choice", "LLM_REJECTED", stream([{ choices: [{ error: { code: 400 } }] }])],
    ["one in a whole response", "LLM_REJECTED", error(200, { code: 400 })],
    ["a wrong key", "REMOTE_REFUSED", status(401, "")],
    ["a redirect", "REMOTE_REFUSED", status(307, "", { location: "/elsewhere" })],
    ["a web page", "REMOTE_REFUSED", status(200, "<!doctype html>")],
    ["x-should-retry: false", "REMOTE_REFUSED", status(500, "", { "x-should-retry": "false" })],
  ])("fails one call at once and costs nothing: %s", async (_, code, reply) => {
    const { ask, requests, onPause, spent } = await endpoint([reply]);
    await expect(ask()).rejects.toMatchObject({ code: `MESH_${code}` });
    assert.deepEqual([requests.length, onPause.mock.calls.length, spent()], [1, 0, 0]);
  });

  test.each([
    ["a 500", status(500, "")],
    ["a long 502 page", status(502, "x".repeat(5_000_000))],
    ["a 522", status(522, "")],
    ["a 529", error(529, { type: "overloaded_error" })],
    ["a 503 in a stream", inStream({ code: 503 })],
    ["llama.cpp's overload", inStream({ code: 500, message: "Context size has been exceeded." })],
    ["a 402 with a time to wait", status(402, "", { "retry-after": "0.1" })],
  ])("is retried and costs nothing: %s", async (_, reply) => {
    const { ask, onPause, spent } = await endpoint([reply, OK]);
    assert.equal((await ask()).text, "ok");
    assert.deepEqual([onPause.mock.calls.length, spent()], [0, 10]);
  });

  test.each([
    ["Azure's header", status(429, "exceeded call rate limit", { "retry-after-ms": "200" })],
    ["a header", status(429, "", { "retry-after": "0.2", "x-ratelimit-remaining-tokens": "0" })],
    ["Gemini's text", status(429, [{ error: { message: `${QUOTA} Please retry in 0.2s.` } }])],
    [
      "a stream",
      inStream({ code: 429, message: "Limit on tokens per min (TPM). Try again in 200ms." }),
    ],
  ])("pauses all calls for the time given in %s", async (_, reply) => {
    const { ask, onPause } = await endpoint([reply, OK], { attempts: 1 });
    const beganMs = systemClock.nowMs();
    await ask();
    assert.isAtLeast(systemClock.nowMs() - beganMs, 199);
    assert.lengthOf(onPause.mock.calls, 1);
  });

  test("pauses only the model whose quota is used up", async () => {
    const usedUp = status(429, "Limit on tokens per day (TPD)", { "retry-after": "1728" });
    const { ask, onPause } = await endpoint([usedUp, OK]);
    const stop = new AbortController();
    const refused = ask({ prompt: "hi", model: "large" }, { signal: stop.signal });
    await vi.waitUntil(() => onPause.mock.calls.length > 0, 20_000);
    assert.equal((await ask()).text, "ok");
    stop.abort(new Error("enough"));
    await expect(refused).rejects.toThrow("enough");
  });

  test("keeps back the requests that already have a slot when a quota is used up", async () => {
    const usedUp = status(429, "Limit on requests per min (RPM)", { "retry-after": "50" });
    const { ask, requests } = await endpoint([usedUp], { hasFreeSlots: true });
    const stop = new AbortController();
    setMaxListeners(0, stop.signal);
    const paused = new Set();
    const calls = Array.from({ length: 500 }, (_, call) => {
      const waitsFor = (what) => /too many calls/.test(what) && paused.add(call);
      return ask("hi", { signal: stop.signal, waitsFor });
    });
    await vi.waitUntil(() => paused.size === calls.length, 20_000);
    stop.abort(new Error("enough"));
    await Promise.allSettled(calls);
    assert.isBelow(requests.length, 100);
  });

  test.each([
    ["a bare 429", status(429, "", { "retry-after": "3000" })],
    [
      "a limit on concurrency",
      status(429, "quota of concurrent requests", { "retry-after": "3000" }),
    ],
    ["a 503", status(503, "", { "retry-after": "3000" })],
  ])("delays only its own call: %s", async (_, reply) => {
    const { ask, onPause } = await endpoint([reply, OK], { attempts: 1 });
    const stop = new AbortController();
    const waitsFor = vi.fn();
    const refused = ask("hi", { signal: stop.signal, waitsFor });
    await vi.waitUntil(() => /too many calls/.test(waitsFor.mock.lastCall?.[0]), 20_000);
    assert.equal((await ask()).text, "ok");
    assert.isEmpty(onPause.mock.calls);
    stop.abort(new Error("enough"));
    await expect(refused).rejects.toThrow("enough");
  });
});

describe("the limit on tokens", () => {
  const limits = (requests) => requests.map(({ body }) => body.max_tokens);

  test("is not sent unless the endpoint demands one, and is lowered until it is accepted", async () => {
    const { ask, requests } = await endpoint([
      (response, { max_tokens: limit }) => {
        if (limit === undefined) return status(400, "max_tokens: Field required")(response);
        return (limit > 5_000 ? status(400, `max_tokens: ${limit} > 5000`) : OK)(response);
      },
    ]);
    assert.equal((await ask()).text, "ok");
    assert.deepEqual(limits(requests), [undefined, 16_384, 8_192, 4_096]);
  });

  const vllm =
    (window, words) =>
    (response, { messages, max_tokens: limit }) => {
      const read = Math.ceil(messages[0].content.length / 4);
      const text = `This model's maximum context length is ${window} tokens${words(read, limit)}`;
      if (read + limit > window) return status(400, { error: { message: text } })(response);
      const isCut = messages[0].content === "think" && limit < 900;
      return (isCut ? stream([delta({}, "length")]) : OK)(response);
    };

  test.each([
    ["newer", (read) => ` and your request has ${read} input tokens.`],
    [
      "older",
      (read, limit) =>
        `. However, you requested ${read + limit} tokens (${read} in the messages, ${limit} in the completion).`,
    ],
  ])("of a budget fits into the window of a %s vLLM", async (_, words) => {
    const { ask, requests } = await endpoint([vllm(8_192, words)], BUDGET);
    assert.equal((await ask("think")).text, "ok");
    assert.equal((await ask("think")).text, "ok");
    assert.lengthOf(requests, 4);
    assert.equal((await ask("word".repeat(8_000))).text, "ok");
    assert.deepEqual(limits(requests).slice(4), [16_384, 192]);
    await expect(ask("word".repeat(9_000))).rejects.toThrow(/maximum context length/);
    await expect(ask({ prompt: "hi", maxTokens: 9_000 })).rejects.toThrow(/maximum context/);
    assert.lengthOf(requests, 8);
  });
});

describe("Gemini", () => {
  test("blocks an answer, which is a refusal", async () => {
    const { ask } = await endpoint([stream([delta({}, "content_filter: PROHIBITED_CONTENT")])]);
    expect(await ask()).toMatchObject({
      finish: "content_filter",
      refusal: expect.stringContaining("PROHIBITED_CONTENT"),
    });
  });

  test("garbles a tool call, which is retried and then named", async () => {
    const garbled = stream([delta({}, "function_call_filter: MALFORMED_FUNCTION_CALL")]);
    const { ask } = await endpoint([garbled, OK, garbled]);
    assert.equal((await ask()).text, "ok");
    await expect(ask()).rejects.toThrow(/in 3 attempts: .*MALFORMED_FUNCTION_CALL/);
  });
});

test("an endpoint that ignores the format gets the schema in the prompt, also from calls that were waiting", async () => {
  const { ask, requests } = await endpoint(
    [(response, { messages }) => stream(says(messages.length > 1 ? "{}" : "Well…"))(response)],
    { connections: 1 },
  );
  const output = { schema: { type: "object" }, isEnforced: true, isDescribed: false };
  await Promise.all(Array.from({ length: 10 }, () => ask({ prompt: "hi" }, { output })));
  assert.isAtMost(requests.filter(({ body }) => body.messages.length === 1).length, 2);
});

describe("the budget", () => {
  const [prompt_tokens, completion_tokens_details] = [10, { reasoning_tokens: 400 }];

  test.each([
    ["OpenAI", { usage: { prompt_tokens, completion_tokens: 410, completion_tokens_details } }],
    ["xAI", { usage: { prompt_tokens, completion_tokens: 10, completion_tokens_details } }],
    ["Gemini", { usage: { prompt_tokens, completion_tokens: 10, total_tokens: 420 } }],
    ["Groq", { x_groq: { usage: { prompt_tokens, completion_tokens: 410 } } }],
    ["Moonshot", { choices: [{ delta: {}, usage: { prompt_tokens, completion_tokens: 410 } }] }],
  ])("counts the usage that %s reports", async (_, last) => {
    const price = { input: 1, output: 10 };
    const { ask, spent } = await endpoint([stream([delta({ content: "ok" }), last])], { price });
    assert.deepInclude(await ask(), { completionTokens: 410, usd: 4_110 / 1e6 });
    assert.equal(spent(), 420);
  });

  test("holds when reasoning is not covered by the limit", async () => {
    const usage = { prompt_tokens, completion_tokens: 10, total_tokens: 420 };
    const options = { maxTokens: 20, budget: { mesh: { tokens: 1_000 } } };
    const { ask, spent } = await endpoint([stream(says("ok", usage))], options);
    await ask();
    await ask();
    await expect(ask()).rejects.toMatchObject({ code: "MESH_LLM_BUDGET" });
    assert.equal(spent(), 840);
  });

  test.each([
    ["tools", { tools: [{ description: "x".repeat(1_000) }] }],
    ["several completions", { n: 10 }],
    ["an image", { messages: [{ role: "user", content: [{ type: "image_url" }] }] }],
    ["a limit under the API's name", { max_tokens: 2_000 }],
  ])("reserves for %s", async (_, fields) => {
    const { ask } = await endpoint([OK], { maxTokens: 100, budget: { mesh: { tokens: 1_000 } } });
    await expect(ask({ prompt: "hi", ...fields })).rejects.toThrow(/within the budget of mesh/);
  });

  test("in dollars refuses a model whose price is unknown", async () => {
    const { ask } = await endpoint([OK], {
      price: { input: 1, output: 1 },
      budget: { mesh: { usd: 1 } },
    });
    await expect(ask({ prompt: "hi", model: "dear" })).rejects.toThrow(/^model: expected m,/);
  });

  test.each([
    ["zeros as usage", stream(says("ok", { prompt_tokens: 0, completion_tokens: 0 }))],
    [
      "a running total and no end",
      status(200, events([{ ...delta({ content: "a" }), usage: USED }])),
    ],
    ["a 524", status(524, "")],
  ])("counts a call in full after %s", async (_, reply) => {
    const { ask, spent } = await endpoint([reply], { attempts: 1 });
    await ask().catch(() => {});
    assert.isAbove(spent(), 512);
  });

  test.each([
    ["fails", (socket) => socket.end("not TLS")],
    ["times out", (socket) => onTestFinished(() => void socket.destroy())],
  ])("counts nothing when the handshake %s", async (_, onSocket) => {
    const url = `https://${await listen(createTcpServer((socket) => onSocket(socket.resume())))}`;
    const { ask, spent } = await endpoint([], { url, attempts: 1, timeoutMs: 200 });
    await expect(ask()).rejects.toMatchObject({ code: "MESH_REMOTE_UNAVAILABLE" });
    assert.equal(spent(), 0);
  });
});

test("an answer that vLLM's engine has aborted is requested again", async () => {
  const { ask } = await endpoint([stream([delta({ content: "hal" }, "abort")]), OK]);
  assert.equal((await ask()).text, "ok");
});

test.each(["model_length", "MAX_TOKENS", "model_context_window_exceeded"])(
  "an answer that ends with %s is cut off",
  async (reason) => {
    const { ask } = await endpoint([stream([delta({ content: "hal" }, reason)])]);
    assert.equal((await ask()).finish, "length");
  },
);
