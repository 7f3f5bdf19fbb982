// A local server that speaks OpenAI's Responses and Chat Completions protocols and Anthropic's Messages protocol. The events
// follow the schemas in the source of @ai-sdk/openai and @ai-sdk/anthropic.
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI } from "@ai-sdk/openai";

/** What a model answers. A promise or an async function among its words holds the rest back until it resolves. */
export interface Reply {
  readonly words?: readonly (string | Promise<unknown> | (() => Promise<unknown>))[];
  readonly calls?: readonly { name: string; input: object }[];
  /** Refuses the request with this status. */
  readonly status?: number;
  /** The message of that refusal. */
  readonly says?: string;
  /** Breaks the connection after the words. */
  readonly breaks?: boolean;
  /** Ends the response after the words with this error event, as an overloaded llama.cpp does. Not for "OpenAI Responses". */
  readonly error?: { code?: number; message: string; type: string };
  /** Ends the response after the words, without its last events. */
  readonly endsEarly?: boolean;
}

/** A request, in the same terms for all protocols. */
export interface Asked {
  /** The last text of the user. */
  readonly text: string;
  /** The results of tools since then, as JSON. */
  readonly results: string[];
  readonly body: string;
  /** Resolves when its response has ended or been aborted. */
  readonly closed: Promise<unknown>;
}

type Send = (event: object) => void;

interface Protocol {
  /** The conversation as a flat list. */
  items(body): { text?: string; call?: string; resultOf?: string; result?: unknown }[];
  begin(send: Send, id: string): void;
  text(send: Send, id: string): { add(delta: string): void; end(): void };
  call(send: Send, index: number, id: string, name: string, input: string): void;
  end(send: Send, hasCalls: boolean): void;
  /** The response to a request without streaming. */
  whole(id: string, text: string, calls: { id: string; name: string; input: object }[]): object;
}

const partsOf = (content) => (typeof content === "string" ? [{ text: content }] : (content ?? []));
const textsOf = ({ role, content }) =>
  role === "user" ? partsOf(content).flatMap(({ text }) => (text ? [{ text }] : [])) : [];
const usage = { input_tokens: 10, output_tokens: 10 };

const responses: Protocol = {
  items: ({ input }) =>
    input.flatMap((item) => {
      if (item.type === "function_call") return [{ call: item.call_id }];
      if (item.type !== "function_call_output") return textsOf(item);
      return [{ resultOf: item.call_id, result: item.output }];
    }),
  begin: (send, id) =>
    send({ type: "response.created", response: { id, created_at: 1, model: "m" } }),
  text(send, id) {
    const item = { type: "message", id };
    send({ type: "response.output_item.added", output_index: 0, item });
    return {
      add: (delta) => send({ type: "response.output_text.delta", item_id: id, delta }),
      end: () => send({ type: "response.output_item.done", output_index: 0, item }),
    };
  },
  call(send, output_index, id, name, input) {
    const item = { type: "function_call", id: `fc_${id}`, call_id: id, name, arguments: "" };
    const done = { ...item, arguments: input, status: "completed" };
    const delta = { item_id: item.id, output_index, delta: input };
    send({ type: "response.output_item.added", output_index, item });
    send({ type: "response.function_call_arguments.delta", ...delta });
    send({ type: "response.output_item.done", output_index, item: done });
  },
  end: (send) => send({ type: "response.completed", response: { usage } }),
  whole: (id, text, calls) => ({
    id,
    usage,
    output: [
      {
        type: "message",
        role: "assistant",
        id: `msg_${id}`,
        content: [{ type: "output_text", text, annotations: [] }],
      },
      ...calls.map(({ id, name, input }) => ({
        type: "function_call",
        id: `fc_${id}`,
        call_id: id,
        name,
        arguments: JSON.stringify(input),
      })),
    ].slice(text === "" ? 1 : 0),
  }),
};

const choice = (delta, finish_reason?) => ({ choices: [{ index: 0, delta, finish_reason }] });

const completions: Protocol = {
  items: ({ messages }) =>
    messages.flatMap((message) =>
      message.role === "tool"
        ? [{ resultOf: message.tool_call_id, result: message.content }]
        : [...textsOf(message), ...(message.tool_calls ?? []).map(({ id }) => ({ call: id }))],
    ),
  begin: (send, id) => send({ id, ...choice({ role: "assistant" }) }),
  text: (send) => ({ add: (content) => send(choice({ content })), end() {} }),
  call(send, index, id, name, input) {
    const call = { index: index - 1, id, type: "function", function: { name, arguments: input } };
    send(choice({ tool_calls: [call] }));
  },
  end: (send, hasCalls) => send(choice({}, hasCalls ? "tool_calls" : "stop")),
  whole(id, content, calls) {
    const tool_calls = calls.map(({ id, name, input }) => ({
      id,
      type: "function",
      function: { name, arguments: JSON.stringify(input) },
    }));
    const finish_reason = calls.length > 0 ? "tool_calls" : "stop";
    return {
      id,
      choices: [{ index: 0, message: { role: "assistant", content, tool_calls }, finish_reason }],
    };
  },
};

const messages: Protocol = {
  items: (body) =>
    body.messages.flatMap(({ role, content }) =>
      partsOf(content).flatMap((part) => {
        if (part.type === "tool_use") return [{ call: part.id }];
        if (part.type !== "tool_result") return textsOf({ role, content: [part] });
        return [{ resultOf: part.tool_use_id, result: part.content }];
      }),
    ),
  begin: (send, id) =>
    send({ type: "message_start", message: { id, model: "m", role: "assistant", usage } }),
  text(send) {
    send({ type: "content_block_start", index: 0, content_block: { type: "text", text: "" } });
    return {
      add: (text) =>
        send({ type: "content_block_delta", index: 0, delta: { type: "text_delta", text } }),
      end: () => send({ type: "content_block_stop", index: 0 }),
    };
  },
  call(send, index, id, name, partial_json) {
    const content_block = { type: "tool_use", id, name, input: {} };
    send({ type: "content_block_start", index, content_block });
    send({ type: "content_block_delta", index, delta: { type: "input_json_delta", partial_json } });
    send({ type: "content_block_stop", index });
  },
  end(send, hasCalls) {
    const stop_reason = hasCalls ? "tool_use" : "end_turn";
    send({ type: "message_delta", delta: { stop_reason }, usage });
    send({ type: "message_stop" });
  },
  whole: (id, text, calls) => ({
    type: "message",
    id,
    model: "m",
    usage,
    stop_reason: calls.length > 0 ? "tool_use" : "end_turn",
    content: [
      ...(text === "" ? [] : [{ type: "text", text }]),
      ...calls.map((call) => ({ type: "tool_use", ...call })),
    ],
  }),
};

const PROTOCOLS = {
  "/responses": responses,
  "/chat/completions": completions,
  "/messages": messages,
};

/** The AI SDK's models for the server at `baseURL`. */
export const MODELS = {
  "OpenAI Responses": (baseURL) => createOpenAI({ baseURL, apiKey: "k" })("gpt-4o"),
  "OpenAI Chat": (baseURL) => createOpenAI({ baseURL, apiKey: "k" }).chat("gpt-4o"),
  Anthropic: (baseURL) => createAnthropic({ baseURL, apiKey: "k" })("claude-sonnet-4-5"),
};

/**
 * Serves on loopback. It refuses what the real endpoints are reported to refuse: a tool call without a result, a result
 * without its call, and an item of a response that did not finish.
 */
export async function serveProviders(script: (asked: Asked) => Reply) {
  const asked: Asked[] = [];
  const unfinished = new Set<string>();
  const server = createServer(async (request, response) => {
    const protocol: Protocol = PROTOCOLS[request.url as string];
    const body = await json(request);
    const items = protocol.items(body);
    const last = items.findLastIndex(({ text }) => text !== undefined);
    const open = items.find(({ call }) => call && !items.some((it) => it.resultOf === call));
    if (open !== undefined) return refuse(response, 400, `no result for ${open.call}`);
    const stray = items.find(
      ({ resultOf }) => resultOf && !items.some((it) => it.call === resultOf),
    );
    if (stray !== undefined) return refuse(response, 400, `no call for ${stray.resultOf}`);
    const lost = body.input?.find(({ id }) => unfinished.has(/_(r\d+)/.exec(id)?.[1]));
    if (lost !== undefined) return refuse(response, 404, `no item ${lost.id}`);
    const results = items.slice(last + 1).filter(({ resultOf }) => resultOf !== undefined);
    asked.push({
      text: items[last]?.text ?? "",
      results: results.map(({ result }) => JSON.stringify(result)),
      body: JSON.stringify(body),
      closed: once(response, "close"),
    });
    const [id, reply] = [`r${asked.length}`, script(asked[asked.length - 1])];
    if (reply.status !== undefined)
      return refuse(response, reply.status, reply.says ?? "the key sk-secret is refused");
    unfinished.add(id);
    response.once("finish", () => reply.endsEarly || unfinished.delete(id));
    await (body.stream ? stream : whole)(response, protocol, reply, id);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    asked,
    close(): void {
      server.close().closeAllConnections();
    },
  };
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, { "content-type": "application/json", "retry-after-ms": "10" });
  response.end(JSON.stringify({ type: "error", error: { type: "api_error", message } }));
}

async function stream(response: ServerResponse, protocol: Protocol, reply: Reply, id: string) {
  const { words = [], calls = [], breaks } = reply;
  const send: Send = (event) => void response.write(`data: ${JSON.stringify(event)}\n\n`);
  response.writeHead(200, { "content-type": "text/event-stream" });
  protocol.begin(send, id);
  const text = words.length > 0 ? protocol.text(send, `msg_${id}`) : undefined;
  for (const word of words) {
    if (typeof word === "string") text?.add(word);
    else await (typeof word === "function" ? word() : word);
  }
  if (breaks) return void response.socket?.end();
  if (reply.error) send({ type: "error", error: reply.error });
  if (reply.endsEarly || reply.error) return void response.end();
  text?.end();
  for (const [i, { name, input }] of calls.entries())
    protocol.call(send, i + 1, `call_${id}_${i}`, name, JSON.stringify(input));
  protocol.end(send, calls.length > 0);
  response.end();
}

async function whole(response: ServerResponse, protocol: Protocol, reply: Reply, id: string) {
  const { words = [], calls = [] } = reply;
  for (const word of words) await (typeof word === "function" ? word() : word);
  const text = words.filter((word) => typeof word === "string").join("");
  const withIds = calls.map((call, i) => ({ ...call, id: `call_${id}_${i}` }));
  response.writeHead(200, { "content-type": "application/json" });
  response.end(JSON.stringify(protocol.whole(id, text, withIds)));
}

/** A promise for a reply's words, and the function that resolves it. */
export function gate(): { opened: Promise<void>; open(): void } {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
}
