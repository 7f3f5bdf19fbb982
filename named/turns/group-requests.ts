/** `ctx.all` and `ctx.delegate`, which main carries out. In a run they take effect once at each agent. */
import type { TaskTime } from "../../actors/operations/tasks/task-times.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import type { GroupCall, TaskCall } from "../groups/group-calls.ts";
import { callMain } from "../groups/group-rpc.ts";
import { requesting, setTimeoutIn } from "../runs/calls.ts";
import { ChildCall, type ChildOptions } from "../runs/child-call.ts";
import type { Operation, Wait } from "../runs/history.ts";
import type { ChildRef, Entry } from "../runs/records.ts";
import type { Run, RunParts } from "../runs/run.ts";
import { allRequest } from "./all-request.ts";

type Parts = RunParts & { readonly newId: () => string };

/** The options of `delegate`. */
type DelegateOptions = Pick<ChildOptions, "priority" | "signal"> & {
  readonly timeoutMs?: number;
  readonly idempotent?: boolean;
};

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
  if (call.verb !== "delegate" || isRemote) return plain;
  // With `idempotent`, it is harmless if several agents get the call, so the chosen agent need not be stored.
  if ((call.options as DelegateOptions).idempotent) return plain;
  return delegation(parts, run, call, plain);
}

function mainRequest(parts: Parts, run: Run, call: GroupCall | TaskCall, name: string): Operation {
  const { signal: given, ...options } = call.options;
  const send = (signal: AbortSignal | undefined): Promise<unknown> =>
    callMain(parts.callMain, parts.newId(), {
      ...call,
      options: { ...options, ...defined({ signal }) },
    });
  return requesting(run, name, given, send, call.verb === "delegate" && call.onlyChooses === true);
}

/** A run stores the agent that main has chosen, and calls it as a child, so that no other agent gets the call after a crash. */
function delegation(parts: Parts, run: Run, call: GroupCall, plain: Operation): Operation {
  const { action, args, caller } = call;
  const given = call.options as DelegateOptions;
  const choice = mainRequest(parts, run, { ...call, onlyChooses: true }, plain.name);
  const defaultMs = parts.catalog.find(call.kind)?.outline.timeoutMs;
  const timeoutMs = given.timeoutMs === defaultMs ? undefined : given.timeoutMs;
  const options: ChildOptions = {
    ...given,
    header: { address: caller },
    args,
    timeoutMs,
    beginMs: defaultMs ?? CALL_TIMEOUT_MS,
  };

  async function start(wait: Wait): Promise<unknown> {
    if (!run.isRun) return plain.start(wait);
    const entry = wait.entry as Entry;
    if (entry.child !== undefined) return callChild(wait, true);
    const agent = (await choice.start(wait)) as string;
    if (wait.deliver !== undefined) return undefined;
    entry.child = { agent, action };
    run.children.add(wait);
    run.touch(entry);
    await run.flushSoon();
    if (wait.deliver !== undefined || run.children.isStopping(entry)) return new Promise(() => {});
    return callChild(wait, false);
  }

  async function callChild(wait: Wait, mayBeSent: boolean): Promise<unknown> {
    const entry = wait.entry as Entry;
    try {
      const reply = await new ChildCall(run, wait, options, mayBeSent).reply();
      reportTime(entry, "finished");
      return reply;
    } catch (error) {
      const isAbandoned = entry.isStopping || Object(error).code === "MESH_TIMEOUT";
      reportTime(entry, isAbandoned ? "abandoned" : "failed");
      throw error;
    }
  }

  /** Main does not see the child's call, and needs its time for later choices. */
  function reportTime({ child, startedMs }: Entry, outcome: TaskTime["outcome"]): void {
    const tookMs = Math.max(0, run.wallMs() - startedMs);
    const onlyReports = { agent: (child as ChildRef).agent, tookMs, outcome };
    const report = { ...call, args: [], options: {}, onlyReports };
    // A report that is lost costs only accuracy.
    callMain(parts.callMain, parts.newId(), report).catch(() => {});
  }

  return {
    ...plain,
    prepare: (entry) => setTimeoutIn(run, entry, timeoutMs),
    adopt: (wait) => run.children.add(wait),
    fromReply: (reply) =>
      typeof reply === "object" && reply !== null ? Object(reply).result : reply,
    start,
  };
}
