/** An answer from its scheduling to its commit. */
import { describeError, summaryOf } from "../api/actor/error-details.ts";
import { InvalidOptionError } from "../api/actor/errors.ts";
import { isRefusal } from "../api/actor/refusal.ts";
import type { CallOrigin } from "../api/named/kind-context.ts";
import { Generation, type RespondOptions } from "./generation.ts";
import { historyUpTo } from "./history.ts";
import { approvedCalls, awaitsApproval, closed } from "./open-parts.ts";
import type { UIMessage } from "./sdk.ts";
import { newId, putMessage, type ThreadContext } from "./thread.ts";

/** The chat's scheduled actions, which no user may call. */
export const ANSWER = "answer";
export const ABANDON = "abandonAnswer";

/** What `respond` gets besides its `ctx`. */
export interface RespondRequest {
  /** The chat so far, with its files. */
  readonly messages: UIMessage[];
  /** What the client has sent with its message. An approval or a retry that continues the answer may replace it. */
  readonly body: unknown;
}

/** A chat's `respond`. */
export type Respond<Context> = (
  ctx: Context,
  request: RespondRequest,
) => RespondOptions | PromiseLike<RespondOptions>;

/** Schedules a new answer, or with `continued` the rest of one. It begins when the calling action has committed. */
export function scheduleAnswer(
  ctx: ThreadContext,
  body: unknown,
  continued?: { readonly id: string; readonly position: number },
): void {
  const { chat } = ctx.state;
  // Its row is reserved now, so that a message that is added meanwhile comes after it.
  const { id, position } = continued ?? { id: newId(ctx), position: ++chat.lastPosition };
  if (continued === undefined || body !== undefined) chat.lastBody = body;
  chat.answer = { id, position, user: ctx.caller.user, body: chat.lastBody };
  chat.approvalPosition = undefined;
  chat.error = undefined;
  ctx.schedule.after(0, ANSWER, id);
  // It gets a turn only if the run fails in a way that it cannot catch, such as code that departs from its history.
  ctx.schedule.after(1, ABANDON);
}

/** The message of the answer that is due, if that continues one. */
export async function dueMessage({ state, tables }: ThreadContext): Promise<UIMessage | undefined> {
  return state.chat.answer && tables.messages.get(state.chat.answer.position);
}

/** Gives up the answer that is due, or waits for approval. */
export async function dropAnswer(ctx: ThreadContext): Promise<void> {
  const { chat } = ctx.state;
  const position = chat.answer?.position ?? chat.approvalPosition;
  if (position === undefined) return;
  const message = await ctx.tables.messages.get(position);
  if (message !== undefined) putMessage(ctx, position, closed(message));
  chat.approvalPosition = undefined;
  chat.nextAnswer = undefined;
  endAnswer(ctx);
}

/** The action {@link ABANDON}. */
export async function abandonAnswer(ctx: ThreadContext): Promise<void> {
  if (ctx.state.chat.answer === undefined) return;
  const message = await dueMessage(ctx);
  if (message !== undefined) {
    // The failed run may have paid, and its results are lost with it.
    const ended = closed(message, approvedCalls(message));
    putMessage(ctx, ctx.state.chat.answer.position, {
      ...ended,
      metadata: { finishReason: "error" },
    });
  }
  await dropAnswer(ctx);
  ctx.state.chat.error = "The answer could not be finished. The server's log has the reason.";
}

/** The action {@link ANSWER}. A failure or a stop ends it normally, so that the text so far is stored. */
export async function answer(
  ctx: ThreadContext,
  respond: Respond<ThreadContext>,
  id: string,
): Promise<void> {
  // An operator may replay one that has been abandoned.
  if (ctx.state.chat.answer?.id !== id || id === undefined) return;
  const { position, user, body } = ctx.state.chat.answer;
  const begun = await ctx.tables.messages.get(position);
  const generation = new Generation(ctx, begun ?? { id, role: "assistant", parts: [] });
  let finishReason: string | undefined;
  try {
    const messages = await historyUpTo(ctx, position);
    const options = await respond(withCaller(ctx, { user }), { messages, body });
    if (options?.model === undefined)
      throw new InvalidOptionError("respond", options, "the options of streamText, with a model");
    await generation.run(options, messages);
    finishReason = generation.finishReason;
  } catch (error) {
    const isStopped = ctx.signal.reason?.code === "MESH_CANCELLED";
    finishReason = isStopped ? "stopped" : "error";
    if (!isStopped) ctx.state.chat.error = reportFailure(ctx, error);
  }
  const { message } = generation;
  if (message.parts.length > 0)
    putMessage(ctx, position, { ...message, metadata: { finishReason } });
  else if (finishReason !== "stopped")
    ctx.state.chat.error ??= `The model gave no answer (${finishReason}).`;
  if (message.parts.some(awaitsApproval)) ctx.state.chat.approvalPosition = position;
  endAnswer(ctx);
  await scheduleNextAnswer(ctx);
}

async function scheduleNextAnswer(ctx: ThreadContext): Promise<void> {
  const next = ctx.state.chat.nextAnswer;
  if (next === undefined) return;
  await dropAnswer(ctx);
  ctx.state.chat.nextAnswer = undefined;
  scheduleAnswer(withCaller(ctx, { user: next.user }), next.body);
}

function endAnswer({ state, schedule }: ThreadContext): void {
  state.chat.answer = undefined;
  schedule.cancel(ANSWER);
  schedule.cancel(ABANDON);
}

/** Logs an error, and returns what users may see of it. A provider's message can quote a key or the prompt. */
function reportFailure(ctx: ThreadContext, error: unknown): string {
  if (isRefusal(error)) return error.message;
  const details = describeError(error);
  ctx.log.warn({ error: summaryOf(details), stack: details.stack }, "a chat's answer failed");
  const { statusCode = Object(error).lastError?.statusCode } = Object(error);
  const status = statusCode >= 400 ? ` (HTTP ${statusCode})` : "";
  return `The answer failed${status}. The server's log has the reason.`;
}

/** A scheduled call has no caller, but `respond` and its tools act for the user who has asked. */
function withCaller(ctx: ThreadContext, caller: CallOrigin): ThreadContext {
  return new Proxy(ctx, {
    get(_, name) {
      const member = name === "caller" ? caller : Reflect.get(ctx, name);
      return typeof member === "function" ? member.bind(ctx) : member;
    },
    set: (_, name, value) => Reflect.set(ctx, name, value),
  });
}
