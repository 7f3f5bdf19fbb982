/** An action's awaited calls of other agents. */
import type { AskOptions } from "../../api/actor/context.ts";
import { MeshError } from "../../api/actor/errors.ts";
import type { Answer } from "../../api/actor/result.ts";
import { argumentsOf, type Call, resultOf } from "../../api/named/call.ts";
import { kindOfName } from "../../api/named/name.ts";
import { callOf, fieldsOf, headerOf, withoutHeader } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { fetchedAnswer, largeReplyOf } from "../calls/large-results.ts";
import { linked } from "../linked-signal.ts";
import { ChildCall, type ChildOptions } from "./child-call.ts";
import type { Operation, Wait } from "./history.ts";
import { digestOf, type Entry } from "./records.ts";
import type { Run, RunParts } from "./run.ts";
import { outlastTrouble } from "./trouble.ts";

/** Losses of a node that one read outlasts. */
const UNCERTAIN_RETRIES = 3;

/** `key` is the same in every attempt, and undefined outside a run. */
type Send<T> = (signal: AbortSignal | undefined, key: string | undefined, wait: Wait) => Promise<T>;

/** The options of a handle's call. `hasOwnTimeout` is false if `timeoutMs` is the default. */
export type CallSettings = AskOptions & { readonly hasOwnTimeout?: boolean };

/** Sends a request that is no child, and keeps the action's default deadline away meanwhile. An interruption aborts it. */
async function send<T>(
  run: Run,
  wait: Wait,
  given: AbortSignal | undefined,
  how: Send<T>,
): Promise<T> {
  const { transaction } = run;
  const own = run.isRun ? linked([given]) : undefined;
  const key = run.isRun && wait.entry !== undefined ? run.children.keyOf(wait.entry) : undefined;
  // A step's timeout does not abort it, because the step's next attempt joins it.
  wait.onAbort((error) => Object(error).code !== "MESH_STEP_TIMEOUT" && own?.cancel(error));
  transaction.openWaits++;
  try {
    return await how(own?.signal ?? given, key, wait);
  } finally {
    transaction.endWait();
    if (given !== undefined) own?.cancel();
  }
}

/** `ctx.ask` or `all`, or a delegated task. It is sent again if a crash comes before its outcome. */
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

/** Stores when the program's own timeout of a child ends, unless an attempt that was cut off has. */
export function setTimeoutIn(run: Run, entry: Entry, timeoutMs: number | undefined): void {
  if (Number.isFinite(timeoutMs)) entry.dueMs ??= run.wallMs() + (timeoutMs as number);
}

/**
 * A call through a handle, which resolves with the reply in its answer. In a run it is a child: it has an idempotency
 * key, so the called agent stores the result in the same commit as the effect. Nothing else may refer to `call`.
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
  const { cell } = run.transaction;
  let digest: string | undefined;

  const ask = async (wait: Wait, message: Call, retries: number): Promise<unknown> => {
    let answer: Answer;
    try {
      answer = await send(run, wait, options.signal, (signal) =>
        parts.largeArguments.ask(
          cell,
          target,
          message,
          signal === undefined ? options : { ...options, signal },
        ),
      );
      const large = largeReplyOf(answer);
      if (large !== undefined) answer = await fetchedAnswer(parts, target, large);
    } catch (error) {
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

  const prepare = (entry: Entry): void => {
    // A call that left before its action was a run has no id, and one to a node of release 0.1.0 no header.
    const isKeyed = key !== undefined || (header !== undefined && entry.id !== undefined);
    if (type !== "call" || !isKeyed) return;
    entry.child ??= { agent, action, key };
    setTimeoutIn(run, entry, timeoutMs);
  };

  const startPlain = (wait: Wait): unknown => {
    const retries = type === "read" ? UNCERTAIN_RETRIES : 0;
    if (!run.isRun) return ask(wait, call, retries);
    if (type !== "call")
      return outlastTrouble(run, wait, () => ask(wait, call, retries), type === "read");
    const { attempts, isUnchanged } = wait.entry as Entry;
    if (attempts === 0 || isUnchanged) return ask(wait, call, retries);
    const text = `${agent} may have run ${action} for an earlier attempt, and no longer knows; look at its state`;
    throw new MeshError("MESH_CALL_UNCERTAIN", text);
  };

  const childOptions = (): ChildOptions => ({
    ...options,
    header: fieldsOf(header),
    args: argumentsOf(plain),
    timeoutMs,
    beginMs: options.timeoutMs ?? CALL_TIMEOUT_MS,
  });

  return {
    type,
    name: `${agent}.${action}`,
    request: () => (digest ??= digestOf(parts.codec.copyOf(plain, "arguments"))),
    prepare,
    adopt(wait) {
      prepare(wait.entry as Entry);
      run.children.add(wait);
    },
    start: (wait) =>
      wait.entry?.child ? new ChildCall(run, wait, childOptions()).reply() : startPlain(wait),
    startLate(wait) {
      if (!wait.entry?.child || key !== undefined) return startPlain(wait);
      const keyed = {
        ...fieldsOf(header),
        idempotencyKey: run.children.keyOf(wait.entry),
        isRunCall: true,
      };
      return ask(wait, callOf(agent, keyed, action, argumentsOf(plain)), 0);
    },
  };
}
