// Spans of named agents and model calls, as recorded by the real OpenTelemetry SDK.
import { once } from "node:events";
import { createServer } from "node:http";
import { context, trace } from "@opentelemetry/api";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { connectMesh } from "../../dist/features/client/node.js";
import { attachMesh } from "../../dist/index.js";
import { takeSpans } from "../agents/traced-kinds.mjs";
import { startChatServer } from "../support/chat-server.ts";
import { createMesh } from "../support/mesh.ts";

const kinds = new URL("../agents/traced-kinds.mjs", import.meta.url);
let mesh: Awaited<ReturnType<typeof createMesh>>;
let chat: Awaited<ReturnType<typeof startChatServer>>;
const spans = [];

beforeAll(async () => {
  chat = await startChatServer(100);
  mesh = await createMesh({
    kinds,
    maxActive: 64,
    workers: 1,
    log: "silent",
    llm: { url: chat.url, model: "m" },
  });
});
afterAll(async () => {
  await mesh?.stop({ deadlineMs: 0 });
  await chat?.[Symbol.asyncDispose]();
  trace.disable();
  context.disable();
});

const traced = (task) => trace.getTracer("test").startActiveSpan("request", task);

/** Waits for a span with these fields. */
async function spanWith(fields) {
  const wanted = expect.objectContaining(fields);
  const collect = async () => {
    spans.push(...takeSpans(), ...(await mesh.get("probe", "p").takeSpans()));
    return spans;
  };
  await expect.poll(collect, { timeout: 10_000 }).toContainEqual(wanted);
  return spans.find((span) => wanted.asymmetricMatch(span));
}

test("both sides of a traced call name it and mark its error", async () => {
  await mesh.get("order", "untraced").pay();
  await expect(traced(() => mesh.get("order", "a:1").fail())).rejects.toThrow("declined");
  const fields = {
    "mesh.kind": "order",
    "mesh.key": "a:1",
    "mesh.action": "fail",
    "error.type": "RangeError",
    error: "declined",
  };
  const call = await spanWith({ name: "call order.fail", ...fields });
  const ask = await spanWith({ parent: call.id });
  await spanWith({ name: "order.fail", parent: ask.id, ...fields });
  expect(JSON.stringify(spans)).not.toContain("untraced");
});

test("each attempt of a step is a child of its action", async () => {
  await traced(() => mesh.get("order", "b").pay());
  const { id } = await spanWith({ name: "order.pay", error: null });
  const step = { name: "step charge", parent: id, "mesh.step": "charge", "mesh.key": "b" };
  await spanWith({ ...step, "mesh.attempt": 1, error: "busy" });
  await spanWith({ ...step, "mesh.attempt": 2, error: null });
});

test("calls between agents stay in the trace, and a scheduled call begins one", async () => {
  await traced(() => mesh.get("order", "c", { oneWay: true }).delegate());
  const { id } = await spanWith({ name: "order.delegate" });
  await spanWith({ name: "clerk.greet", "mesh.key": "asked", parent: id });
  await spanWith({ name: "clerk.greet", "mesh.key": "told", parent: id });
  await traced(() => mesh.get("order", "c").failLater());
  await spanWith({ name: "order.fail", "mesh.key": "c", parent: null, error: "declined" });
});

test("a client's call begins a trace, or continues that of its traceparent", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  await attachMesh(mesh, server, { allow: () => true });
  const address = `127.0.0.1:${server.address().port}/mesh`;
  const client = await connectMesh({ url: `ws://${address}` });
  onTestFinished(() => {
    client.close();
    server.close();
  });
  await client.get("clerk", "socket").greet();
  await spanWith({ name: "mesh client", "mesh.key": "socket", parent: null });
  await spanWith({ name: "clerk.greet", "mesh.key": "socket" });
  const headers = { traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01" };
  await (await fetch(`http://${address}/clerk/post/greet`, { method: "POST", headers })).text();
  await spanWith({ name: "mesh client", "mesh.key": "post", parent: "b7ad6b7169203331" });
  await spanWith({ name: "clerk.greet", "mesh.key": "post" });
});

test("the spans of all name its action and its agents", async () => {
  await mesh.get("clerk", "d").greet();
  await mesh.all("clerk").greet();
  await spanWith({ name: "mesh scatter-gather", "mesh.kind": "clerk", "mesh.action": "greet" });
  await spanWith({ name: "mesh agent", "mesh.key": "d", "mesh.action": "greet" });
});

test("a model call has its usage or its error, and none of its text", async () => {
  await traced(() => mesh.get("order", "e").describe());
  const { id } = await spanWith({ name: "order.describe" });
  const span = await spanWith({
    name: "chat m",
    parent: id,
    "gen_ai.request.model": "m",
    "gen_ai.usage.output_tokens": 2,
    "gen_ai.response.finish_reasons": ["stop"],
  });
  expect(JSON.stringify(span)).not.toContain("word");
  chat.intercept = (response) => Boolean(response.writeHead(400).end("{}"));
  await expect(mesh.get("order", "e").describe()).rejects.toThrow();
  await spanWith({ name: "chat m", parent: null, "error.type": "MESH_LLM_REJECTED" });
});

test("a tool call has a span with its error and its own calls, and without its arguments", async () => {
  const tool_calls = ["greet", "fail", "invented"].map((name, index) => ({
    index,
    id: `call-${index}`,
    function: { name, arguments: '{"text":"secret"}' },
  }));
  chat.intercept = (response) => {
    chat.intercept = undefined;
    const chunk = { choices: [{ delta: { tool_calls }, finish_reason: "tool_calls" }] };
    response.writeHead(200, { "content-type": "text/event-stream" });
    return Boolean(response.end(`data: ${JSON.stringify(chunk)}\n\ndata: [DONE]\n\n`));
  };
  await traced(() => mesh.get("assistant", "a").answer());
  const { id: parent } = await spanWith({ name: "assistant.answer" });
  const span = await spanWith({ name: "execute_tool greet", "gen_ai.tool.name": "greet", parent });
  expect(JSON.stringify(span)).not.toContain("secret");
  await spanWith({ name: "clerk.greet", parent: span.id });
  await spanWith({ name: "execute_tool fail", error: "broken" });
  await spanWith({
    name: "execute_tool",
    "gen_ai.tool.call.id": "call-2",
    error: expect.any(String),
  });
});
