/** Translates between chat completions, which the rest of the client speaks, and OpenAI's Responses API. */
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { type Fields, fieldsOf, listOf, textOf } from "./json-fields.ts";

/** Nothing is stored at the endpoint, so the model's reasoning travels with the conversation. */
export const RESPONSES_DEFAULTS: Fields = {
  store: false,
  include: ["reasoning.encrypted_content"],
};

/** The body of a chat request as that of `/responses`. Unknown fields are kept. */
export function responsesBody(chat: Fields): Fields {
  const {
    messages,
    tools,
    tool_choice: choice,
    response_format: format,
    max_tokens: oldLimit,
    max_completion_tokens: newLimit,
    reasoning_effort: effort,
    verbosity,
    stream_options: _,
    ...body
  } = chat;
  body.input = listOf(messages).flatMap(itemsOf);
  body.max_output_tokens = newLimit ?? oldLimit;
  // Unlike in a chat request, a schema is strict unless it says otherwise.
  const lenient = (given: Fields): Fields =>
    given.function || given.json_schema ? { strict: false, ...flat(given) } : flat(given);
  if (tools) body.tools = listOf(tools).map(lenient);
  if (choice) body.tool_choice = isRecord(choice) ? flat(choice) : choice;
  if (effort) body.reasoning = { ...fieldsOf(body.reasoning), effort };
  if (verbosity) body.text = { ...fieldsOf(body.text), verbosity };
  if (isRecord(format)) body.text = { ...fieldsOf(body.text), format: lenient(format) };
  return body;
}

/** `{ type: "x", x: { … } }` as `{ type: "x", … }`. */
function flat(nested: Fields): Fields {
  const { [textOf(nested.type)]: inner, ...rest } = nested;
  return { ...rest, ...fieldsOf(inner) };
}

function itemsOf(message: Fields): Fields[] {
  const { role, content, refusal } = message;
  const parts = Array.isArray(content)
    ? listOf(content).map((part) => partOf(part, role))
    : content;
  if (role === "tool")
    return [{ type: "function_call_output", call_id: message.tool_call_id, output: parts }];
  const calls = listOf(message.tool_calls).map(({ id, function: tool }) => ({
    ...fieldsOf(tool),
    type: "function_call",
    call_id: id,
  }));
  // The caller may have corrected the arguments of a call.
  const withCall = (item: Fields): Fields => ({
    ...item,
    ...calls.find((call) => call.call_id === item.call_id),
  });
  if (message.response_items) return listOf(message.response_items).map(withCall);
  if (!parts && calls.length > 0) return calls;
  return [{ role, content: parts || textOf(refusal) }, ...calls];
}

function partOf(part: Fields, role: unknown): Fields {
  if (part.type === "text")
    return { ...part, type: role === "assistant" ? "output_text" : "input_text" };
  if (part.type === "file") return { ...flat(part), type: "input_file" };
  if (part.type !== "image_url") return part;
  const { url, detail = "auto" } = fieldsOf(part.image_url);
  return { type: "input_image", image_url: url, detail };
}

/** By event type, the field of a chat delta that its text belongs in. */
const TEXT_EVENTS = new Map<unknown, string>([
  ["response.output_text.delta", "content"],
  ["response.refusal.delta", "refusal"],
  ["response.reasoning_text.delta", "reasoning"],
  ["response.reasoning_summary_text.delta", "reasoning"],
]);

/** Turns the events of one response, or the whole response, into the chunks of a chat completion. */
export function responsesReader(onChunk: (chunk: Fields) => void): (data: unknown) => void {
  /** The text fields, and the ids of the calls, whose content has come as deltas. */
  const streamed = new Set<unknown>();
  /** By item id. */
  const callIds = new Map<unknown, unknown>();
  const doneItems: Fields[] = [];
  /** Whether the message that is being streamed is a remark on the way to the answer. */
  let isCommentary = false;

  function finish(response: Fields): void {
    const { status, output } = response;
    const error = response.error ?? (status === "failed" ? "the response has failed" : undefined);
    if (error || !Array.isArray(output)) {
      onChunk({ error });
      return;
    }
    const items = output.length > 0 ? listOf(output) : doneItems;
    for (const item of items) emitRest(item);
    const isCall = ({ type }: Fields): boolean => type === "function_call";
    const isPlain = (item: Fields): boolean =>
      isCall(item) || (item.type === "message" && !item.phase);
    // Reasoning that nothing follows is refused when it is sent back.
    const kept = items.slice(0, items.findLastIndex(({ type }) => type !== "reasoning") + 1);
    if (!kept.every(isPlain)) emitDelta({ response_items: kept });
    const { reason } = fieldsOf(response.incomplete_details);
    const cut = reason === "content_filter" ? reason : "length";
    const whole = items.some(isCall) ? "tool_calls" : "stop";
    const usage = fieldsOf(response.usage);
    onChunk({
      choices: [{ delta: {}, finish_reason: status === "incomplete" ? cut : whole }],
      usage: {
        prompt_tokens: usage.input_tokens,
        completion_tokens: usage.output_tokens,
        completion_tokens_details: usage.output_tokens_details,
      },
    });
  }

  /** Reports what has not come as deltas. */
  function emitRest(item: Fields): void {
    if (item.type === "function_call" && !streamed.has(item.call_id))
      emitToolCall(item.call_id, item.name, item.arguments);
    for (const { text, refusal, annotations } of [
      ...listOf(item.summary),
      ...listOf(item.content),
    ]) {
      const own = item.phase === "commentary" ? "commentary" : "content";
      const field = item.type === "reasoning" ? "reasoning" : refusal ? "refusal" : own;
      emitDelta({ annotations: annotations ?? null });
      if (!streamed.has(field)) emitText(field, textOf(text ?? refusal));
    }
  }

  /** Commentary counts as reasoning, so that the text is the final answer alone. */
  function emitText(part: string, text: unknown): void {
    emitDelta({ [part === "commentary" ? "reasoning" : part]: text });
  }

  function emitToolCall(id: unknown, name: unknown, text: unknown): void {
    emitDelta({
      tool_calls: [{ id, function: { name: textOf(name), arguments: textOf(text) } }],
    });
  }

  function emitDelta(delta: Fields): void {
    onChunk({ choices: [{ delta }] });
  }

  return function add(data: unknown): void {
    const event = fieldsOf(data);
    const { type, delta } = event;
    const item = fieldsOf(event.item);
    const field = TEXT_EVENTS.get(type);
    if (field !== undefined) {
      const part = field === "content" && isCommentary ? "commentary" : field;
      streamed.add(part);
      emitText(part, delta);
    } else if (type === "response.output_item.added" && item.type === "message")
      isCommentary = item.phase === "commentary";
    else if (type === "response.output_item.added" && item.type === "function_call") {
      callIds.set(item.id ?? item.call_id, item.call_id);
      emitToolCall(item.call_id, item.name, "");
    } else if (type === "response.function_call_arguments.delta" && callIds.has(event.item_id)) {
      const id = callIds.get(event.item_id);
      streamed.add(id);
      emitToolCall(id, undefined, delta);
    } else if (type === "response.output_item.done") doneItems.push(item);
    else if (type === "error") onChunk({ error: event });
    else if (type === undefined) finish(event);
    else if (/^response\.(completed|incomplete|failed)$/.test(textOf(type)))
      finish({ output: [], ...fieldsOf(event.response) });
  };
}
