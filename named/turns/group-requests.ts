/** `ctx.all` and `ctx.delegate`, which main carries out. In a run they take effect once at each agent. */
import type { KindDelegateOptions } from "../../api/named/all.ts";
import { defined } from "../../coordination/primitives/values.ts";
import type { GroupCall, TaskCall } from "../groups/group-calls.ts";
import { callMain } from "../groups/group-rpc.ts";
import { isSentOnce, requesting, uncertainRequest, wasCutOff } from "../runs/calls.ts";
import type { Operation, Wait } from "../runs/history.ts";
import type { Run, RunParts } from "../runs/run.ts";
import { allRequest } from "./all-request.ts";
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
  const isRemote = call.verb !== "task" && parts.catalog.find(call.kind)?.remote;
  if (call.verb === "all" && !isRemote) return allRequest(parts, run, call, name);
  const plain = mainRequest(parts, run, call, name);
  if (call.verb === "all") {
    if (!isSentOnce(parts.catalog.find(call.kind)) || Object(call.options).forecast === true)
      return plain;
    const start = (wait: Wait): unknown => {
      if (wasCutOff(wait.entry)) throw uncertainRequest(`${call.kind}:*`, call.action);
      return plain.start(wait);
    };
    return { ...plain, start };
  }
  // With `idempotent`, it is harmless if several agents get the call, so the chosen agent need not be stored.
  if ((call.options as KindDelegateOptions).idempotent) return plain;
  return call.verb === "task"
    ? plainTask(parts, run, call, plain)
    : childTask(parts, run, call, plain);
}

function mainRequest(parts: Parts, run: Run, call: GroupCall | TaskCall, name: string): Operation {
  const { signal: given, ...options } = call.options;
  const send = (signal: AbortSignal | undefined): Promise<unknown> =>
    callMain(parts.callMain, parts.newId(), {
      ...call,
      isOfRun: run.isRun,
      options: { ...options, ...defined({ signal }) },
    });
  return requesting(run, name, given, send);
}
