/** An action's awaited calls of other agents. */

import type { AskOptions } from "../../../../base/api/actor/context.ts";
import type { Answer } from "../../../../base/api/actor/result.ts";
import { argumentsOf, type Call } from "../../../../base/api/named/call.ts";
import { kindOfName } from "../../../../base/api/named/name.ts";
import { fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../../calls/calls.ts";
import { askService } from "../../calls/request-keys.ts";
import { linked } from "../../linked-signal.ts";
import { downServiceTimeout } from "../../service-timeouts.ts";
import type { Operation, Wait } from "../operation.ts";
import type { Run, RunParts } from "../run.ts";
import { digestOf, type Entry } from "../stored/records.ts";
import { ChildCall, type ChildOptions } from "./child-call.ts";
import { ordinaryCall, replyIn } from "./ordinary-call.ts";
import { isServiceKind, RequestKeys } from "./service-requests.ts";
import { outlastTrouble } from "./trouble-retries.ts";

/** How often a read action is retried after MESH_CALL_UNCERTAIN, which means that the called agent's node was lost. */
const UNCERTAIN_RETRIES = 3;

/**
 * Sends a request. `key` is its idempotency key, which is the same in every attempt, and undefined unless the history
 * is kept.
 */
type Send<T> = (signal: AbortSignal | undefined, key: string | undefined, wait: Wait) => Promise<T>;

/** The options of a handle's call. `hasOwnTimeout` is false if `timeoutMs` is the default. */
export type CallSettings = AskOptions & { readonly hasOwnTimeout?: boolean };

/**
 * Sends a request that is not a child call (see `child-protocol.ts`). The action's default deadline is postponed while
 * the request is open. An interruption of the run aborts the request.
 */
async function send<T>(
  run: Run,
  wait: Wait,
  given: AbortSignal | undefined,
  how: Send<T>,
): Promise<T> {
  const { transaction } = run;
  const own = run.isKept ? linked([given]) : undefined;
  const key = run.isKept && wait.entry !== undefined ? run.children.keyOf(wait.entry) : undefined;
  // A step's timeout does not abort the request, because the step's next attempt waits for the same request.
  wait.onAbort((error) => Object(error).code !== "MESH_STEP_TIMEOUT" && own?.cancel(error));
  transaction.waits.open++;
  try {
    return await how(own?.signal ?? given, key, wait);
  } finally {
    transaction.endWait();
    if (given !== undefined) own?.cancel();
  }
}

/**
 * The operation for `ctx.ask`, `ctx.all` or a delegated task. If a crash comes before its outcome is stored, the
 * request is resent.
 */
export function requesting(
  run: Run,
  name: string,
  signal: AbortSignal | undefined,
  how: Send<unknown>,
  isRepeatable = false,
): Operation {
  const start = (wait: Wait): unknown =>
    outlastTrouble(run, wait, () => send(run, wait, signal, how), isRepeatable);
  return { type: "request", name, start, startLate: start };
}

/**
 * Stores in `entry.dueMs` when the `timeoutMs` that the program chose for a call ends. A time stored by an
 * earlier attempt is kept.
 */
export function setTimeoutIn(run: Run, entry: Entry, timeoutMs: number | undefined): void {
  if (Number.isFinite(timeoutMs)) entry.dueMs ??= run.wallMs() + (timeoutMs as number);
}

/**
 * The operation for a call through an agent's handle. It resolves with the called agent's reply. In a run the call is a
 * child: it has an idempotency key, so the called agent stores the result in the same commit as the effect. For an
 * ordinary action, see `ordinary-call.ts`. The caller must not change `call` afterwards.
 */
export function calling(
  parts: RunParts,
  run: Run,
  target: number,
  call: Call,
  options: CallSettings,
): Operation {
  const header = headerOf(call);
  const plain = withoutHeader(call);
  const [agent, action] = plain as [string, string];
  const kind = parts.catalog.find(kindOfName(agent));
  const type = kind?.remote ? "request" : kind?.reads?.has(action) ? "read" : "call";
  const { idempotencyKey: key } = fieldsOf(header);
  const timeoutMs = options.hasOwnTimeout ? options.timeoutMs : undefined;
  const beginMs = options.timeoutMs ?? CALL_TIMEOUT_MS;
  const { cell } = run.transaction;
  let digest: string | undefined;

  const requestKeys = isServiceKind(kind) ? new RequestKeys(run) : undefined;

  const sendCall = (wait: Wait, message: Call): Promise<Answer> =>
    send(run, wait, options.signal, (signal) => {
      const settings = signal === undefined ? options : { ...options, signal };
      const askAgent = (each: Call): Promise<Answer> =>
        parts.largeArguments.ask(cell, target, each, settings);
      return requestKeys === undefined ? askAgent(message) : askOnce(askAgent, wait, requestKeys);
    });

  const askOnce = async (
    askAgent: (message: Call) => Promise<Answer>,
    { entry }: Wait,
    keys: RequestKeys,
  ): Promise<Answer> => {
    // Only a kept history, or the loss of a node, repeats a request.
    const requestKey =
      run.isKept || run.hasNodes ? keys.next(entry as Entry, agent, action) : undefined;
    const answer = await (requestKey ? askService(askAgent, call, requestKey) : askAgent(call));
    if (answer.state !== 0) return answer;
    const timeout = downServiceTimeout(parts.thread, call, answer, requestKey?.isRepeat);
    if (timeout !== undefined) throw timeout;
    return answer;
  };

  const ask = async (wait: Wait, retries: number): Promise<unknown> => {
    try {
      return await replyIn(parts, wait, target, call, await sendCall(wait, call));
    } catch (error) {
      if (retries === 0 || Object(error).code !== "MESH_CALL_UNCERTAIN") throw error;
      return ask(wait, retries - 1);
    }
  };

  const prepare = (entry: Entry): void => {
    requestKeys?.prepare(entry);
    // Only a call with an idempotency key can be a child. A call that was kept in custody has no id to derive a key from.
    const isKeyed = key !== undefined || (header !== undefined && entry.id !== undefined);
    if (type !== "call") return;
    if (isKeyed && run.storage.mayBeChild(entry)) entry.child ??= { agent, action, key };
    setTimeoutIn(run, entry, timeoutMs);
  };

  const startPlain = (wait: Wait): unknown => {
    if (type === "call" && run.isKept)
      return ordinaryCall(parts, run, wait, target, call, { ...options, timeoutMs, beginMs });
    const retries = type === "read" ? UNCERTAIN_RETRIES : 0;
    return outlastTrouble(run, wait, () => ask(wait, retries), type === "read");
  };

  const childOptions = (): ChildOptions => ({
    ...options,
    header: fieldsOf(header),
    args: argumentsOf(plain),
    timeoutMs,
    beginMs,
  });

  return {
    type,
    name: `${agent}.${action}`,
    request: () => (digest ??= digestOf(parts.codec.viewOfTuple(plain, "arguments"))),
    prepare,
    adopt(wait) {
      prepare(wait.entry as Entry);
      run.children.add(wait);
    },
    start: (wait) =>
      wait.entry?.child ? new ChildCall(run, wait, childOptions()).reply() : startPlain(wait),
    startLate: startPlain,
  };
}
