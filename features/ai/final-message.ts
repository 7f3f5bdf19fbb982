/** Completes the message of an answer that has ended early, from its transcript. */
import { errorTextOf, TOO_LARGE } from "./error-text.ts";
import { asCutOff, CUT_OFF, isOpen, NOT_RUN, withError } from "./open-parts.ts";
import type { StreamPart } from "./responses.ts";
import {
  getToolName,
  isToolUIPart,
  readUIMessageStream,
  type UIMessage,
  type UIMessageChunk,
} from "./sdk.ts";
import { jsonBytes } from "./thread.ts";
import { type Round, type Transcript, toolStepName } from "./transcript.ts";

type Part = UIMessage["parts"][number];

/** What fits into one row, with room for the rest of its commit. */
const MAX_MESSAGE_BYTES = 15 * 1024 * 1024;

/**
 * The message with every tool call that has begun. `begun` is the message before the run, and `draft` is as far as the
 * AI SDK's stream has come.
 */
export async function completed(
  begun: UIMessage,
  draft: UIMessage,
  { rounds }: Transcript,
): Promise<UIMessage> {
  const earlier = draft.parts.slice(0, begun.parts.length);
  const shown = byRequest(draft.parts.slice(begun.parts.length));
  const parts = earlier.map((part) => withOutcome(part, rounds[0]));
  for (const [index, round] of rounds.slice(1).entries()) {
    const own = shown[index] ?? [];
    const isShown = hasAllCalls(own, round) && own.length > 0;
    const known = isShown ? own : await partsOf(round.parts);
    const ended = known.map((part) => withOutcome(part, round));
    parts.push(...(isWhole(round) && !ended.some(isStreaming) ? ended : asCutOff(ended)));
  }
  return { ...draft, parts: [...parts, ...shown.slice(rounds.length - 1).flatMap(asCutOff)] };
}

/**
 * The draft before its unfinished request. Undefined if that has no output yet, or has a tool that the provider runs,
 * because such a tool must stay in the message.
 */
export function beforeUnfinishedRequest(
  begun: UIMessage,
  draft: UIMessage,
  { rounds }: Transcript,
): UIMessage | undefined {
  const requests = byRequest(draft.parts.slice(begun.parts.length));
  const unfinished = requests.slice(rounds.length - 1).flat();
  if (unfinished.every(({ type }) => type === "step-start")) return undefined;
  if (unfinished.some((part) => isToolUIPart(part) && part.providerExecuted)) return undefined;
  return { ...draft, parts: draft.parts.slice(0, -unfinished.length) };
}

/** The message without as many of its largest results as it takes to store it. */
export function storable(message: UIMessage): UIMessage {
  const parts = [...message.parts];
  let bytes = jsonBytes(message);
  const results = parts
    .map((part, index) => ({ index, size: isToolUIPart(part) ? jsonBytes(part.output) : 0 }))
    .sort((a, b) => b.size - a.size);
  for (const { index, size } of results) {
    if (bytes <= MAX_MESSAGE_BYTES || size === 0) break;
    parts[index] = withError(parts[index], TOO_LARGE);
    bytes -= size;
  }
  return { ...message, parts };
}

function byRequest(parts: readonly Part[]): Part[][] {
  const groups: Part[][] = [];
  for (const part of parts) {
    if (part.type === "step-start" || groups.length === 0) groups.push([]);
    groups[groups.length - 1].push(part);
  }
  return groups;
}

function isWhole({ parts }: Round): boolean {
  return parts.some((part) => part.type === "finish");
}

function isStreaming(part: Part): boolean {
  return "state" in part && /streaming$/.test(`${part.state}`);
}

/** The AI SDK's stream may lag behind the tools, for example with `smoothStream`. */
function hasAllCalls(shown: readonly Part[], { parts }: Round): boolean {
  const calls = shown.filter((part) => isToolUIPart(part) && !isStreaming(part));
  return calls.length >= parts.filter(({ type }) => type === "tool-call").length;
}

function withOutcome(part: Part, { calls }: Round): Part {
  if (!isToolUIPart(part)) return part;
  const call = calls.get(toolStepName(getToolName(part), part.toolCallId));
  if (call === undefined) return part;
  // The stream has the interruption as the call's error.
  if (call.outcome === undefined) return withError(part, call.hasBegun() ? CUT_OFF : NOT_RUN);
  if (!isOpen(part)) return part;
  if ("error" in call.outcome) return withError(part, errorTextOf(call.outcome.error));
  const result = { state: "output-available", output: call.outcome.value, preliminary: undefined };
  return { ...part, ...result } as unknown as Part;
}

/** The parts of a stored response, without its files and sources. */
async function partsOf(response: readonly StreamPart[]): Promise<Part[]> {
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      controller.enqueue({ type: "start-step" });
      for (const chunk of response.flatMap(chunksOf)) controller.enqueue(chunk);
      controller.close();
    },
  });
  let parts: Part[] = [];
  for await (const message of readUIMessageStream({ stream })) parts = message.parts;
  return parts;
}

function chunksOf(part: StreamPart, _: number, response: readonly StreamPart[]): UIMessageChunk[] {
  if (part.type === "tool-call")
    return [
      { ...part, type: "tool-input-available", input: inputOf(part.input) } as UIMessageChunk,
    ];
  if (part.type !== "tool-result")
    return /^(text|reasoning)-(start|delta|end)$|^custom$/.test(part.type)
      ? [part as UIMessageChunk]
      : [];
  const { toolCallId, result, isError } = part;
  if (!response.some((each) => each.type === "tool-call" && each.toolCallId === toolCallId))
    return [];
  const outcome = isError
    ? { type: "tool-output-error", errorText: errorTextOf(result) }
    : { type: "tool-output-available", output: result };
  return [{ ...part, ...outcome, providerExecuted: true } as UIMessageChunk];
}

/** Providers accept only an object, also for a call whose input the model has garbled. */
function inputOf(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return {};
  }
}
