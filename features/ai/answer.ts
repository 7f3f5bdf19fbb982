/** An answer from its scheduling to its commit. */
import { isRefusal } from "../../base/api/actor/refusal.ts";
import { type AiPort, BUILT_IN, type FailedRun } from "../../base/api/named/ai-port.ts";
import type { CallOrigin } from "../../base/api/named/kind-context.ts";
import { logFailure, publicTextOf } from "./failures.ts";
import { completed, storable } from "./final-message.ts";
import { Generation, type RespondOptions } from "./generation.ts";
import { historyUpTo } from "./history.ts";
import { checkLoopOptions } from "./loop-options.ts";
import { awaitsOutput, awaitsUser, closed } from "./open-parts.ts";
import type { UIMessage } from "./sdk.ts";
import { newId, putMessage, type ThreadContext } from "./thread.ts";
import { type AnswerUsage, Transcript } from "./transcript.ts";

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

/** What `onAnswer` gets besides its `ctx`. */
export interface AnswerEnd {
  /** The answer, with its `metadata.finishReason`. It is not stored if it has no parts. */
  readonly message: UIMessage;
  /**
   * The tokens of the answer's own finished requests, since it began or last continued. A request that is stopped or
   * fails reports none. Count a sub-agent's usage in its tool.
   */
  readonly usage: AnswerUsage;
  /** Why the answer has failed, with the provider's own message. Undefined if it has finished, waits or was stopped. */
  readonly error: unknown;
}

/**
 * A chat's `onAnswer`. It is also called before each retry of a response that has failed midway, but not for an answer
 * that is dropped before `respond` was called.
 */
export type OnAnswer<Context> = (ctx: Context, end: AnswerEnd) => unknown;

/** The members of a chat's definition that its answers use. */
export interface Answering {
  readonly respond: Respond<ThreadContext>;
  readonly onAnswer: OnAnswer<ThreadContext> | undefined;
  readonly clientTools: ReadonlySet<string>;
}

/** Retries after an error in a response, without `maxRetries`. The model's limit halves this often from 32 to 1. */
const DEFAULT_RETRIES = 5;
const NOT_FINISHED = "The answer could not be finished. The server's log has the reason.";
const ABANDONED =
  "a chat has ended the answer of its failed run, and kept its tools; regenerate() continues it, and a replay of the dead letter only removes that and the run";
const RESPOND_RESULT = "the options of streamText, such as { model, tools }";

/** Schedules a new answer, or with `continued` the rest of one. It begins when the calling action has committed. */
export function scheduleAnswer(
  ctx: ThreadContext,
  body: unknown,
  continued?: { readonly id: string; readonly position: number; readonly retries?: number },
): void {
  const { chat } = ctx.state;
  // Its row is reserved now, so that a message that is added meanwhile comes after it.
  const due = continued ?? { id: newId(ctx), position: ++chat.lastPosition };
  if (continued === undefined || body !== undefined) chat.lastBody = body;
  chat.answer = { ...due, user: ctx.caller.user, body: chat.lastBody };
  chat.approvalPosition = undefined;
  chat.error = undefined;
  ctx.schedule.after(0, ANSWER, due.id);
  // It gets a turn only if the run fails in a way that it cannot catch, such as code that departs from its history.
  ctx.schedule.after(1, ABANDON);
}

/** The message of the answer that is due, if that continues one. */
export async function dueMessage({ state, tables }: ThreadContext): Promise<UIMessage | undefined> {
  return state.chat.answer && tables.messages.get(state.chat.answer.position);
}

/** Gives up the answer that is due, or waits for the user. `finishReason` replaces that of its message. */
export async function dropAnswer(ctx: ThreadContext, finishReason?: string): Promise<void> {
  const { chat } = ctx.state;
  const position = chat.answer?.position ?? chat.approvalPosition;
  if (position === undefined) return;
  const message = await ctx.tables.messages.get(position);
  const ending = finishReason !== undefined && { metadata: { finishReason } };
  if (message !== undefined)
    putMessage(ctx, position, { ...closed(message, awaitsOutput), ...ending });
  chat.approvalPosition = undefined;
  chat.nextAnswer = undefined;
  endAnswer(ctx);
}

/** The action {@link ABANDON}. */
export async function abandonAnswer(ctx: ThreadContext, answering: Answering): Promise<void> {
  await abandon(ctx, answering, await failedRunOf(ctx));
}

/** Call it first in a user's action that drops the due answer, because that may get its turn before {@link ABANDON}. */
export async function abandonIfFailed(ctx: ThreadContext, answering: Answering): Promise<void> {
  const run = await failedRunOf(ctx);
  if (run !== undefined) await abandon(ctx, answering, run);
}

/** The run of the due answer, if that has failed. */
async function failedRunOf(ctx: ThreadContext): Promise<FailedRun | undefined> {
  const { answer: due, abandonedRun } = ctx.state.chat;
  if (due === undefined) return undefined;
  const run = await portOf(ctx).lastFailedRun(ANSWER);
  // An answer that continues keeps its id, so an earlier run may have the same argument.
  return run?.args[0] === due.id && run.id !== abandonedRun ? run : undefined;
}

/**
 * Ends the due answer with what its failed run has done, so that no retry does that again. After a deploy, the failed
 * run and its dead letter stay. Replaying that letter removes both and repeats nothing.
 */
async function abandon(
  ctx: ThreadContext,
  answering: Answering,
  run: FailedRun | undefined,
): Promise<void> {
  const { chat } = ctx.state;
  if (chat.answer === undefined) return;
  const { id, position, user } = chat.answer;
  const begun = (await dueMessage(ctx)) ?? { id, role: "assistant", parts: [] };
  const transcript = Transcript.of(run?.steps ?? []);
  // Without the run's history, an approved tool may have run.
  const message = storable(
    closed(await completed(begun, begun, transcript), () => run === undefined),
  );
  if (run !== undefined) {
    chat.abandonedRun = run.id;
    ctx.log.warn({ run: run.id }, ABANDONED);
  }
  chat.error = NOT_FINISHED;
  chat.nextAnswer = undefined;
  await storeAnswer(withCaller(ctx, { user }), answering, position, {
    message: { ...message, metadata: { finishReason: "error" } },
    usage: transcript.usage,
    error: errorOf(run),
  });
}

function errorOf(run: FailedRun | undefined): Error {
  const code = run?.errorCode;
  return Object.assign(new Error(run?.error ?? NOT_FINISHED), code !== undefined && { code });
}

/** The action {@link ANSWER}. A failure or a stop ends it normally, so that the text so far is stored. */
export async function answer(ctx: ThreadContext, answering: Answering, id: string): Promise<void> {
  // An operator may replay one that has been abandoned. Its message has its steps already.
  if (ctx.state.chat.answer?.id !== id || id === undefined) return portOf(ctx).skipHistory();
  const { position, user, body, retries = 0 } = ctx.state.chat.answer;
  const asUser = withCaller(ctx, { user });
  const begun = await ctx.tables.messages.get(position);
  const generation = new Generation(ctx, begun ?? { id, role: "assistant", parts: [] });
  let finishReason: string | undefined;
  let error: unknown;
  let maxRetries = 0;
  let isRetried = false;
  try {
    const messages = await historyUpTo(ctx, position);
    const options = await answering.respond(asUser, { messages, body });
    checkLoopOptions("respond()", options, RESPOND_RESULT);
    maxRetries = options.maxRetries ?? DEFAULT_RETRIES;
    await generation.run(options, messages);
    finishReason = generation.finishReason;
    warnOfUnlistedTools(ctx, generation.unansweredTools, options, answering);
  } catch (thrown) {
    const isStopped = ctx.signal.reason?.code === "MESH_CANCELLED";
    finishReason = isStopped ? "stopped" : "error";
    if (!isStopped) {
      error = thrown;
      ctx.state.chat.error = reportFailure(ctx, thrown);
      isRetried = retries < maxRetries && generation.rewindForRetry(thrown);
    }
  }
  const message = await generation.message(answering.clientTools);
  if (message.parts.length === 0 && finishReason !== "stopped") {
    ctx.state.chat.error ??= `The model gave no answer (${finishReason}).`;
    error ??= new Error(ctx.state.chat.error);
  }
  if (error !== undefined) portOf(ctx).countFailure(error);
  await storeAnswer(asUser, answering, position, {
    message: { ...message, metadata: { finishReason } },
    usage: generation.transcript.usage,
    error,
  });
  if (!isRetried) return scheduleNextAnswer(ctx);
  // Without its metadata, the message no longer counts as failed.
  if (message.parts.length > 0) putMessage(ctx, position, { ...message, metadata: undefined });
  scheduleAnswer(asUser, body, { id, position, retries: retries + 1 });
}

/** Stores an answer that has ended, and awaits `onAnswer`. */
async function storeAnswer(
  ctx: ThreadContext,
  { onAnswer }: Answering,
  position: number,
  end: AnswerEnd,
): Promise<void> {
  if (end.message.parts.length > 0) putMessage(ctx, position, end.message);
  if (end.message.parts.some(awaitsUser)) ctx.state.chat.approvalPosition = position;
  endAnswer(ctx);
  if (onAnswer === undefined) return;
  const tell = async (): Promise<void> => {
    try {
      await onAnswer(ctx, end);
    } catch (error) {
      logFailure(ctx, error, "a chat's onAnswer failed");
    }
  };
  // The step stores the changes of `onAnswer`, and keeps a stop from interrupting it.
  const options = { cancellable: false, [BUILT_IN]: true };
  await ctx.step("onAnswer", tell, options);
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

function warnOfUnlistedTools(
  { log }: ThreadContext,
  names: readonly string[],
  { tools }: RespondOptions,
  { clientTools }: Answering,
): void {
  for (const tool of new Set(names)) {
    if (clientTools.has(tool) || tools?.[tool]?.execute !== undefined) continue;
    const text =
      "a chat's tool was not run; give it execute, or name it in clientTools if the page runs it";
    log.warn({ tool }, text);
  }
}

/** Logs an error, and returns what users may see of it. */
function reportFailure(ctx: ThreadContext, error: unknown): string {
  if (isRefusal(error)) return error.message;
  logFailure(ctx, error, "a chat's answer failed");
  return publicTextOf("The answer", error);
}

function portOf(ctx: ThreadContext): AiPort {
  return Object(ctx).aiPort;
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
