/** `ctx.all` and `ctx.delegate`, which main carries out. If the history is kept, they take effect once at each agent. */
import { MeshStoppedError } from "../../../base/api/actor/errors.ts";
import type { AllOptions, AllResult, KindDelegateOptions } from "../../../base/api/named/all.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import type { GroupCall, TaskCall } from "../groups/group-calls.ts";
import { callMain } from "../groups/group-rpc.ts";
import { requesting } from "../runs/calls/calls.ts";
import { isServiceKind, RequestKeys } from "../runs/calls/service-requests.ts";
import type { Operation, Wait } from "../runs/operation.ts";
import type { Run, RunParts } from "../runs/run.ts";
import { digestOf, type Entry } from "../runs/stored/records.ts";
import { allRequest, optionsOfRepeat } from "./all-request.ts";
import { childTask, plainTask } from "./task-requests.ts";

type Parts = RunParts & { readonly newId: () => string };

/**
 * The history operation for a call of `ctx.all` or `ctx.delegate`. The call's arguments must be a copy that nothing
 * else changes.
 */
export function groupRequest(
  parts: Parts,
  run: Run,
  call: GroupCall | TaskCall,
  name: string,
): Operation {
  const kind = call.verb === "task" ? undefined : parts.catalog.find(call.kind);
  const { forecast, idempotent } = Object(call.options);
  const isRead = call.verb !== "task" && kind?.reads?.has(call.action);
  const changesAgents = !(isRead || kind?.remote || forecast || idempotent);
  const asked = call.verb === "task" ? call.task : call.args;
  let digest: string | undefined;
  const request = (): string =>
    (digest ??= digestOf(parts.codec.copyOf([name, asked], "arguments")));
  // A run of format 2 or less has begun without comparing these arguments.
  const compared = run.format >= 3 && { request };
  return { ...requestFor(parts, run, call, name), changesAgents, ...compared };
}

function requestFor(parts: Parts, run: Run, call: GroupCall | TaskCall, name: string): Operation {
  const isRemote = call.verb !== "task" && parts.catalog.find(call.kind)?.remote;
  if (call.verb === "all" && !isRemote) return allRequest(parts, run, call, name);
  const plain = mainRequest(parts, run, call, name);
  if (call.verb === "all") {
    const isForecast = Object(call.options).forecast === true;
    if (isForecast || !isServiceKind(parts.catalog.find(call.kind))) return plain;
    return allServices(parts, run, call, plain);
  }
  // With `idempotent`, it is harmless if several agents get the call, so the chosen agent need not be stored.
  if ((call.options as KindDelegateOptions).idempotent) return plain;
  return call.verb === "task"
    ? plainTask(parts, run, call, plain)
    : childTask(parts, run, call, plain);
}

/** `ctx.all` on services. A run repeats it after a restart, and only the services that were not sent it then get it. */
function allServices(parts: Parts, run: Run, call: GroupCall, plain: Operation): Operation {
  const { signal: given, ...first } = call.options as AllOptions;
  const requestKeys = new RequestKeys(run);

  async function send(
    signal: AbortSignal | undefined,
    _key: unknown,
    wait: Wait,
  ): Promise<unknown> {
    const requestKey = requestKeys.next(wait.entry as Entry, `${call.kind}:*`, call.action);
    const own = requestKey.isRepeat ? optionsOfRepeat(run, first) : first;
    const options = { ...own, ...defined({ signal }) };
    const request = { ...call, isOfRun: true, requestKey, options };
    const result = (await callMain(parts.callMain, parts.newId(), request)) as AllResult<unknown>;
    // A repeat would lose the answers, so it is made only if the stop has left the call without any.
    const isUnanswered = result.selected > 0 && result.ready + result.failed === 0;
    if (run.isMeshStopping && isUnanswered) throw new MeshStoppedError();
    return result;
  }

  const keyed = requesting(run, plain.name, given, send);
  const start = (wait: Wait): unknown => (run.isKept ? keyed : plain).start(wait);
  return { ...plain, prepare: (entry) => requestKeys.prepare(entry), start };
}

function mainRequest(parts: Parts, run: Run, call: GroupCall | TaskCall, name: string): Operation {
  const { signal: given, ...options } = call.options;
  const send = (signal: AbortSignal | undefined): Promise<unknown> =>
    callMain(parts.callMain, parts.newId(), {
      ...call,
      isOfRun: !run.isImpatient,
      options: { ...options, ...defined({ signal }) },
    });
  return requesting(run, name, given, send);
}
