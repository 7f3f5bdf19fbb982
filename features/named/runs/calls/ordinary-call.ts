/** A call of a named agent's action that is no child: its caller was an ordinary action, or has not awaited it. */
import type { KeptAskOptions } from "../../../../actors/messaging/ask-sender.ts";
import { DEFAULT_PRIORITY } from "../../../../actors/sending/fast-sender.ts";
import { MeshError, UndeliverableError } from "../../../../base/api/actor/errors.ts";
import type { Answer } from "../../../../base/api/actor/result.ts";
import {
  actionOf,
  agentOf,
  argumentsOf,
  type Call,
  type ErrorReply,
  errorIn,
  resultOf,
} from "../../../../base/api/named/call.ts";
import {
  callOf,
  fieldsOf,
  type HeaderFields,
  headerOf,
  withoutHeader,
} from "../../calls/call-header.ts";
import { fetchedAnswer, largeReplyOf } from "../../calls/large-results.ts";
import { errorOfRepeat } from "../../calls/uncertain-call.ts";
import { isUndecided, undecided } from "../../calls/undecided-errors.ts";
import { REQUEST_PRIORITY, requestMessage, statusOf } from "../child-protocol.ts";
import type { Wait } from "../operation.ts";
import { OpenCall } from "../ordinary/open-call.ts";
import type { Run, RunParts } from "../run.ts";
import type { Entry } from "../stored/records.ts";
import { answerTimeoutMs, giveUp, watchLimits } from "./call-limits.ts";
import type { ChildOptions } from "./child-call.ts";
import { outlastTrouble } from "./trouble-retries.ts";

/**
 * Sends the call so that it takes effect once, also if its action runs again. Resolves with the agent's reply, also if
 * the call has finished before it could be stopped. Rejects with the agent's error, as `ctx.ask` does, or with
 * MESH_CALL_UNCERTAIN. As for a child, the default timeout covers only the wait for the call to begin.
 */
export async function ordinaryCall(
  parts: RunParts,
  run: Run,
  wait: Wait,
  target: number,
  given: Call,
  options: Pick<ChildOptions, "signal" | "priority" | "beginMs" | "timeoutMs">,
): Promise<unknown> {
  const { signal, beginMs, timeoutMs = beginMs, priority = DEFAULT_PRIORITY } = options;
  const call = withFields(given, { timeoutMs });
  const { transaction, ordinaryCalls } = run;
  const { custodyLog } = run.storage;
  const { cell } = transaction;
  const entry = wait.entry as Entry;
  const wasSent = custodyLog?.hasSent(entry) === true;
  const isRepeat = run.starter.mayHaveSent(entry);
  if (!isRepeat) signal?.throwIfAborted();
  const open = new OpenCall(Number(isRepeat), parts.thread.later);
  const called = { agent: agentOf(call), action: actionOf(withoutHeader(call)) as string };
  const unwatch = watchLimits(run, wait, open, called, options);
  if (run.history.isInterrupting && run.starter.resumesCall(wait)) open.interrupt();
  const answerMs = answerTimeoutMs(wait, options);
  const isKeyed = !wasSent && run.storage.writesRows;
  const kept: KeptAskOptions = {
    onOpen: isKeyed ? undefined : (id) => custodyLog?.noteAsk(entry, id),
    onSent(recall, sequence, createdMs) {
      if (!isKeyed) custodyLog?.noteSent(entry, sequence, createdMs);
      open.onSent(recall);
    },
    timeoutMs: answerMs,
    priority,
  };
  transaction.waits.open++;
  ordinaryCalls.add(open);
  wait.needsOutcome = true;
  try {
    let reply: unknown;
    if (isKeyed) reply = keyedCall(parts, run, wait, open, target, call, kept);
    else {
      const answer = await (wasSent
        ? custodyLog.answerTo(entry, cell, target, answerMs, (recall) => open.onResumed(recall))
        : parts.largeArguments.ask(cell, target, call, kept));
      reply = replyIn(parts, wait, target, call, answer);
      if (reply instanceof Promise) reply = reply.catch((error) => failIfLost(run, entry, error));
    }
    if (reply instanceof Promise) reply = await reply;
    if (!open.isStopped || Object(reply).wasCancelled !== true) return reply;
    // As for a child: an action that has caught the cancellation has undone its work, whatever it returns.
    entry.isUnchanged = true;
    throw open.reason;
  } catch (thrown) {
    // During a stop, the handle reports a refusal as MESH_STOPPED.
    const error = open.isRepeated && !run.isMeshStopping ? errorOfRepeat(thrown) : thrown;
    const isUnanswered = open.wasSent && isTimeout(error) && entry.isUnchanged === undefined;
    if ((isUnanswered || isUndecided(error)) && wait.history.isRecording(wait))
      throw giveUp(parts, run, entry);
    const hasNotBegun = error instanceof UndeliverableError && entry.isUnchanged === undefined;
    if (!open.isStopped && !(open.isWithdrawn && hasNotBegun)) throw error;
    entry.isUnchanged ||= hasNotBegun;
    if (!entry.isUnchanged) throw error;
    // Its agent remembers the cancellation under the call's key, so a replay needs another.
    entry.stops = (entry.stops ?? 0) + 1;
    if (!open.isInterrupted) throw open.reason;
    wait.needsOutcome = false;
    return new Promise(() => {});
  } finally {
    unwatch();
    ordinaryCalls.delete(open);
    open.close();
    transaction.endWait();
    if (open.isInterrupted) run.continueSoon();
  }
}

function isTimeout(error: unknown): boolean {
  return Object(error).code === "MESH_TIMEOUT";
}

/** A `catch` would take a call whose large result is lost for one that has failed, and undo what came before it. */
function failIfLost(run: Run, { name, isUnchanged }: Entry, error: unknown): never {
  if (isUnchanged !== undefined || Object(error).code !== "MESH_CALL_UNCERTAIN") throw error;
  const problem = `cannot continue: its call ${JSON.stringify(name)} has run, but a worker was replaced before its large result arrived. Pass an idempotencyKey to make such a call continue`;
  throw undecided(run.refuse("MESH_CALL_UNCERTAIN", problem));
}

/** Sends copies of the call until one has an outcome. Once the call is stopped, it asks the agent for that instead. */
function keyedCall(
  parts: RunParts,
  run: Run,
  wait: Wait,
  open: OpenCall,
  target: number,
  call: Call,
  options: KeptAskOptions,
): Promise<unknown> {
  const keyed = withKey(run, wait.entry as Entry, call);
  const send = async (message: Call, settings: KeptAskOptions): Promise<unknown> => {
    const answer = await parts.largeArguments.ask(run.transaction.cell, target, message, settings);
    return replyIn(parts, wait, target, call, answer);
  };
  // The request of an earlier attempt may still wait at the agent, and withdraws the copies that it finds.
  const sendCopy = async (copy: Call, settings: KeptAskOptions): Promise<unknown> => {
    const reply = await send(copy, settings);
    return statusOf(reply) === undefined ? reply : ask();
  };
  const cancel = async (): Promise<unknown> => {
    const action = actionOf(withoutHeader(call)) as string;
    const key = fieldsOf(headerOf(keyed)).idempotencyKey as string;
    const request = requestMessage(agentOf(call), run.id, { cancels: true, action, key });
    const unrecalled = { ...options, onSent: () => open.onSent(undefined) };
    const reply = await send(request, { ...unrecalled, priority: REQUEST_PRIORITY });
    const status = statusOf(reply);
    if (status === undefined) return reply;
    if ("hasEffects" in status) return sendCopy(withFields(keyed, { isAborted: true }), unrecalled);
    return { wasCancelled: true };
  };
  const ask = async (): Promise<unknown> => {
    if (open.isStopped) return cancel();
    try {
      return await sendCopy(keyed, options);
    } catch (error) {
      const isRecalled =
        (open.isStopped || open.isWithdrawn) && error instanceof UndeliverableError;
      // An agent that moves takes its run along, and the call follows separately.
      const mayHaveBegun = open.isRepeated || run.hasNodes;
      if (!isRecalled || !mayHaveBegun) throw error;
      open.stop(open.reason);
      return cancel();
    }
  };
  return outlastTrouble(run, wait, ask, true);
}

function withFields(call: Call, fields: HeaderFields): Call {
  const plain = withoutHeader(call);
  const header = { ...fieldsOf(headerOf(call)), ...fields };
  return callOf(agentOf(plain), header, actionOf(plain) as string, argumentsOf(plain));
}

/** The call with the key that each attempt gives it. Throws MESH_CALL_UNCERTAIN if an earlier copy had none. */
function withKey(run: Run, entry: Entry, call: Call): Call {
  const header = fieldsOf(headerOf(call));
  const plain = withoutHeader(call);
  const [agent, action] = [agentOf(plain), actionOf(plain) as string];
  if (header.idempotencyKey !== undefined) return withFields(call, { isWithdrawable: true });
  if (entry.id === undefined) {
    const text = `${agent} may have run ${action} for an earlier attempt of this run, but has no record of that call; check the state of ${agent} before you repeat the call`;
    throw new MeshError("MESH_CALL_UNCERTAIN", text);
  }
  const idempotencyKey = run.children.keyOf(entry);
  return withFields(call, {
    idempotencyKey,
    isRunCall: true,
    isOrdinaryCall: run.storage.hasSecretArguments,
    isWithdrawable: true,
  });
}

/** The reply in the answer to `call`, of which the wait's entry notes whether it has changed nothing. Throws its error. */
export function replyIn(
  parts: RunParts,
  wait: Wait,
  target: number,
  call: Call,
  answer: Answer,
): unknown {
  const large = largeReplyOf(answer);
  if (large !== undefined) {
    wait.isFetched = true;
    return fetchedAnswer(parts, target, large).then((it) => replyIn(parts, wait, target, call, it));
  }
  const reply = answer.state === 1 ? answer.value : null;
  if (typeof reply !== "object") return reply;
  const { error, isUnchanged } = Object(reply);
  if (Object(reply).isUndecided) throw undecided(errorIn(reply as ErrorReply));
  if (wait.entry !== undefined) wait.entry.isUnchanged = error !== undefined || isUnchanged;
  resultOf(answer, withoutHeader(call));
  return reply;
}
