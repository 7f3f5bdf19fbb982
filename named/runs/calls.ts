/** An action's awaited calls of other agents. */
import type { AskOptions } from "../../api/actor/context.ts";
import { MeshError } from "../../api/actor/errors.ts";
import type { Answer } from "../../api/actor/result.ts";
import { argumentsOf, type Call, resultOf } from "../../api/named/call.ts";
import { kindOfName } from "../../api/named/name.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { callOf, fieldsOf, headerOf, withoutHeader } from "../calls/call-header.ts";
import { fetchedAnswer, largeReplyOf } from "../calls/large-results.ts";
import { linked } from "../linked-signal.ts";
import type { Operation, Wait } from "./history.ts";
import { digestOf, type Entry } from "./records.ts";
import type { Run, RunParts } from "./run.ts";

/** How long an agent is sure to remember a call that has changed it, ms. */
const REMEMBERED_MS = 86_400_000;
/** Losses of a node that one call outlasts. */
const UNCERTAIN_RETRIES = 3;

type Send<T> = (signal: AbortSignal | undefined) => Promise<T>;

/**
 * Sends a request, and keeps the action's default deadline away meanwhile. A cancellation of its run aborts it. A
 * timeout does not, because the next attempt joins it.
 */
async function send<T>(
  run: Run,
  wait: Wait,
  given: AbortSignal | undefined,
  how: Send<T>,
): Promise<T> {
  const { transaction } = run;
  const own = run.isRun ? linked([given]) : undefined;
  wait.onAbort((error) => Object(error).code === "MESH_CANCELLED" && own?.cancel(error));
  transaction.openWaits++;
  try {
    return await how(own?.signal ?? given);
  } finally {
    transaction.endWait();
    if (given !== undefined) own?.cancel();
  }
}

/** `ctx.ask`, `all` or `delegate`, or a call of a device. Like a step, it runs again if a crash comes before its outcome. */
export function requesting(
  run: Run,
  name: string,
  signal: AbortSignal | undefined,
  how: Send<unknown>,
): Operation {
  const start = (wait: Wait): unknown => send(run, wait, signal, how);
  return { type: "request", name, start, startLate: start };
}

/**
 * A call through a handle, which resolves with the reply in its answer. In a run it has an idempotency key, so the
 * called agent stores the result in the same commit as the effect. Nothing else may refer to `call`.
 */
export function calling(
  parts: RunParts,
  run: Run,
  target: number,
  call: Call,
  options: AskOptions,
): Operation {
  const header = headerOf(call);
  const plain = withoutHeader(call);
  const [agent, action] = plain as [string, string];
  const kind = parts.catalog.find(kindOfName(agent));
  const type = kind?.remote ? "request" : kind?.reads?.has(action) ? "read" : "call";
  const hasOwnKey = fieldsOf(header).idempotencyKey !== undefined;
  const { cell } = run.transaction;
  let digest: string | undefined;

  const ask = async (wait: Wait, message: Call, retries: number): Promise<unknown> => {
    let answer: Answer;
    try {
      answer = await send(run, wait, options.signal, (signal) =>
        cell.ask(target, message, signal === undefined ? options : { ...options, signal }),
      );
      const large = largeReplyOf(answer);
      if (large !== undefined) answer = await fetchedAnswer(parts, target, large);
    } catch (error) {
      // The agent's next node knows whether the call has run.
      if (retries === 0 || Object(error).code !== "MESH_CALL_UNCERTAIN") throw error;
      return ask(wait, message, retries - 1);
    }
    const reply = answer.state === 1 ? answer.value : null;
    if (typeof reply !== "object") return reply;
    const { error, isUnchanged } = Object(reply);
    if (wait.entry !== undefined) wait.entry.isUnchanged = error !== undefined || isUnchanged;
    resultOf(answer, plain);
    return reply;
  };

  const start = (wait: Wait): unknown => {
    const { entry } = wait;
    if (type !== "call" || !run.isRun)
      return ask(wait, call, type === "read" ? UNCERTAIN_RETRIES : 0);
    const { id, attempts, isUnchanged, startedMs } = entry as Entry;
    const isKeyed = hasOwnKey || (header !== undefined && id !== undefined);
    const nowMs = wallNowMs(cell.clock);
    if (attempts === 0 || isUnchanged) (entry as Entry).startedMs = Math.round(nowMs);
    else if (!isKeyed || nowMs - startedMs > REMEMBERED_MS) {
      const text = `${agent} may have run ${action} for an earlier attempt, and no longer knows; look at its state`;
      throw new MeshError("MESH_CALL_UNCERTAIN", text);
    }
    if (hasOwnKey || !isKeyed) return ask(wait, call, 0);
    const idempotencyKey = `${id} ${run.log?.record.keySuffix ?? 0}`;
    const keyed = { ...fieldsOf(header), idempotencyKey, isRunCall: true };
    return ask(wait, callOf(agent, keyed, action, argumentsOf(plain)), UNCERTAIN_RETRIES);
  };

  return {
    type,
    name: `${agent}.${action}`,
    request: () => (digest ??= digestOf(parts.codec.copyOf(plain, "arguments"))),
    start,
    startLate: start,
  };
}
