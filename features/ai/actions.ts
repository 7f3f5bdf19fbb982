/** The actions by which users change a chat. */
import { isDeepStrictEqual } from "node:util";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { refuse } from "../../base/api/actor/refusal.ts";
import { dropAnswer, dueMessage, scheduleAnswer } from "./answer.ts";
import { errorTextOf } from "./error-text.ts";
import { approvedCalls, awaitsOutput, awaitsUser, resumable, withError } from "./open-parts.ts";
import { checkApproval, checkRegenerate, checkSend, checkToolOutput } from "./requests.ts";
import { getToolName, isToolUIPart, type UIMessage } from "./sdk.ts";
import {
  deleteFrom,
  newestFirst,
  newId,
  positionOf,
  putMessage,
  type ThreadContext,
  type ThreadWriter,
} from "./thread.ts";

type Part = UIMessage["parts"][number];
type ToolPart = Extract<Part, { toolCallId: string }>;

const TITLE_LENGTH = 60;

/** The action `send`. Returns the id of the message. */
export async function send(ctx: ThreadContext, request: unknown): Promise<string> {
  const { id = newId(ctx), parts, metadata, messageId, body } = checkSend(request);
  const message: UIMessage = {
    id,
    role: "user",
    parts,
    ...(metadata !== undefined && { metadata }),
  };
  if (await isRepeat(ctx, message)) return id;
  const due = messageId === undefined ? await dueMessage(ctx) : undefined;
  // An approval holds even if a message follows it before its tool has begun.
  const waits = due !== undefined && approvedCalls(due).size > 0;
  if (!waits) await dropAnswer(ctx);
  if (messageId !== undefined) {
    const position = await positionOf(ctx, messageId);
    if ((await ctx.tables.messages.get(position))?.role !== "user")
      throw refuse("MESH_INVALID_INPUT", "messageId: expected the id of a user's message");
    await deleteFrom(ctx, position);
  }
  const { chat } = ctx.state;
  chat.title ||= titleOf(message);
  putMessage(ctx, ++chat.lastPosition, message);
  if (waits) chat.nextAnswer = { user: ctx.caller.user, body };
  else scheduleAnswer(ctx, body);
  return id;
}

/** The action `regenerate`. As a retry it continues after the tools that have run, because they would run again with new ids. */
export async function regenerate(ctx: ThreadContext, request?: unknown): Promise<void> {
  const { messageId, body } = checkRegenerate(request);
  const to = messageId === undefined ? undefined : (await positionOf(ctx, messageId)) + 1;
  for await (const [position, message] of newestFirst(ctx, to)) {
    const begun = messageId === undefined ? resumable(message) : undefined;
    if (begun !== undefined) {
      putMessage(ctx, position, begun);
      return scheduleAnswer(ctx, body, { id: begun.id, position });
    }
    // A second click on retry finds the answer that the first has continued.
    if (messageId === undefined && position === ctx.state.chat.answer?.position) return;
    if (message.role !== "user") continue;
    await dropAnswer(ctx);
    await deleteFrom(ctx, position + 1);
    return scheduleAnswer(ctx, body);
  }
  throw refuse("MESH_CHAT_NOT_FOUND", "the chat has no message of a user to answer");
}

/** The action `approve`. The answer continues when none of its tool calls waits any more. */
export async function approve(
  ctx: ThreadContext,
  request: unknown,
  clientTools: ReadonlySet<string>,
): Promise<void> {
  const { id, approved, reason, body } = checkApproval(request);
  const position = ctx.state.chat.approvalPosition;
  const message = position === undefined ? undefined : await ctx.tables.messages.get(position);
  const part = message?.parts.filter(isToolUIPart).find(({ approval }) => approval?.id === id);
  if (position === undefined || message === undefined || part?.state !== "approval-requested") {
    const decided = await recentCall(ctx, ({ approval }) => approval?.id === id);
    if (decided?.approval?.approved === approved) return;
    throw refuse("MESH_CHAT_NOT_FOUND", "this approval is not open; it may have been decided");
  }
  const approval = { ...part.approval, approved, ...(reason !== undefined && { reason }) };
  const isForPage = approved && clientTools.has(getToolName(part));
  Object.assign(part, { state: isForPage ? "input-available" : "approval-responded", approval });
  continueAnswer(ctx, position, message, body);
}

/** The action `addToolOutput`. Every open tab may send a result, and the first counts. */
export async function addToolOutput(ctx: ThreadContext, request: unknown): Promise<void> {
  const { toolCallId, output, errorText, body } = checkToolOutput(request);
  const position = ctx.state.chat.approvalPosition;
  const message = position === undefined ? undefined : await ctx.tables.messages.get(position);
  const isCall = (part: Part): boolean => isToolUIPart(part) && part.toolCallId === toolCallId;
  const index = message?.parts.findIndex((part) => isCall(part) && awaitsOutput(part)) ?? -1;
  if (position === undefined || message === undefined || index < 0) {
    if (/^output-(available|error)$/.test(`${(await recentCall(ctx, isCall))?.state}`)) return;
    throw refuse("MESH_CHAT_NOT_FOUND", "toolCallId: no tool call with this id waits for a result");
  }
  const part = message.parts[index];
  message.parts[index] =
    errorText === undefined
      ? ({ ...part, state: "output-available", output } as Part)
      : withError(part, errorTextOf(errorText));
  continueAnswer(ctx, position, message, body);
}

function continueAnswer(
  ctx: ThreadContext,
  position: number,
  message: UIMessage,
  body: unknown,
): void {
  putMessage(ctx, position, message);
  if (!message.parts.some(awaitsUser)) scheduleAnswer(ctx, body, { id: message.id, position });
}

/** The action `stop`. A running answer has ended before its turn, so only one that has not begun is left. */
export async function stop(ctx: ThreadContext): Promise<void> {
  if (ctx.state.chat.answer !== undefined) await dropAnswer(ctx, "stopped");
}

/**
 * Adds a message of the assistant to a chat, such as a reminder or a greeting, from one of the chat's further actions. It
 * starts no answer. Returns its id. Throws InvalidOptionError if it is empty.
 */
export function addMessage(ctx: ThreadWriter, content: string | UIMessage["parts"]): string {
  const isValid = typeof content === "string" ? content.trim() !== "" : content?.length > 0;
  if (!isValid) throw new InvalidOptionError("addMessage: content", content, "text, or parts");
  const parts: UIMessage["parts"] =
    typeof content === "string" ? [{ type: "text", text: content }] : content;
  const id = newId(ctx);
  putMessage(ctx, ++ctx.state.chat.lastPosition, { id, role: "assistant", parts });
  return id;
}

/** Whether the chat has this message already. Refuses another one with its id. */
async function isRepeat({ tables }: ThreadContext, message: UIMessage): Promise<boolean> {
  const position = await tables.messageIds.get(message.id);
  if (position === undefined) return false;
  const withoutUrls = ({ parts }: UIMessage): unknown => parts.map((it) => ({ ...it, url: "" }));
  const stored = (await tables.messages.get(position)) as UIMessage;
  if (isDeepStrictEqual(withoutUrls(stored), withoutUrls(message))) return true;
  throw refuse("MESH_INVALID_INPUT", "id: another message has it; to edit that, pass messageId");
}

/** A tool call since the user's last message. A second click or tab may repeat its decision or its result. */
async function recentCall(
  ctx: ThreadContext,
  isWanted: (part: ToolPart) => boolean,
): Promise<ToolPart | undefined> {
  for await (const [, { role, parts }] of newestFirst(ctx)) {
    const part = parts.filter(isToolUIPart).findLast(isWanted);
    if (part !== undefined || role === "user") return part;
  }
  return undefined;
}

function titleOf({ parts }: UIMessage): string {
  const text = parts.find((part) => part.type === "text")?.text;
  const name = text ?? parts.find((part) => part.type === "file")?.filename ?? "";
  const characters = [
    ...name
      .trim()
      .slice(0, 4 * TITLE_LENGTH)
      .replaceAll(/\s+/g, " "),
  ];
  return characters.slice(0, TITLE_LENGTH).join("").toWellFormed();
}
