/** `ctx.all` and `ctx.delegate`, which main carries out. In a run they take effect once at each agent. */
import { MeshStoppedError } from "../../api/actor/errors.ts";
import type { AllOptions, AllOutcome, AllResult } from "../../api/named/all.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import type { GroupCall, TaskCall } from "../groups/group-calls.ts";
import { callMain } from "../groups/group-rpc.ts";
import { requesting, setTimeoutIn } from "../runs/calls.ts";
import { ChildCall, type ChildOptions } from "../runs/child-call.ts";
import type { Operation, Wait } from "../runs/history.ts";
import type { Entry } from "../runs/records.ts";
import type { Run, RunParts } from "../runs/run.ts";
import { isChildTrouble } from "../runs/trouble.ts";

/** How often a run on several nodes repeats an `all` that some agents have not answered. */
const NODE_REPEATS = 2;
/** Maximum size of the keys that a run stores for one `all`, bytes. A larger selection is made again by a replay. */
const MAX_SELECTION_BYTES = 8 * 1024 * 1024;

type Parts = RunParts & { readonly newId: () => string };

/** The options of `delegate`. */
type DelegateOptions = Pick<ChildOptions, "priority" | "signal"> & {
  readonly timeoutMs?: number;
  readonly idempotent?: boolean;
};

/** The operation for a call. Nothing else may refer to its arguments. */
export function groupRequest(
  parts: Parts,
  run: Run,
  call: GroupCall | TaskCall,
  name: string,
): Operation {
  const plain = mainRequest(parts, run, call, name);
  if (call.verb !== "delegate" || parts.catalog.find(call.kind)?.remote) return plain;
  // The program has said that several agents may get the call.
  if ((call.options as DelegateOptions).idempotent) return plain;
  return delegation(parts, run, call, plain);
}

function mainRequest(parts: Parts, run: Run, call: GroupCall | TaskCall, name: string): Operation {
  const { signal: given, ...options } = call.options as AllOptions;
  const kind = call.verb === "task" ? undefined : parts.catalog.find(call.kind);
  const isKeyed = call.verb === "all" && !kind?.remote;
  const isRepeatable = isKeyed || (call.verb === "delegate" && call.onlyChooses === true);
  // A repeat would be too late for T.
  let repeats = isKeyed && run.hasNodes && (options.at ?? "now") === "now" ? NODE_REPEATS : 0;
  const ownTimeoutMs =
    options.timeoutMs === kind?.outline.timeoutMs ? undefined : options.timeoutMs;
  const storesSelection = isKeyed && !("forecast" in options && options.forecast);

  /** Stores the selection before any agent is called: by a replay, agents may have unloaded, appeared or stopped matching. */
  async function select(entry: Entry, signal: AbortSignal | undefined): Promise<string[]> {
    const selecting = {
      ...call,
      onlySelects: true,
      options: { ...options, ...defined({ signal }) },
    };
    const keys = (await callMain(parts.callMain, parts.newId(), selecting)) as string[];
    if (keys.reduce((sum, key) => sum + Buffer.byteLength(key), 0) > MAX_SELECTION_BYTES)
      return keys;
    entry.selection = keys;
    run.touch(entry);
    await run.flushSoon();
    return keys;
  }

  async function request(
    signal: AbortSignal | undefined,
    key: string | undefined,
    { entry }: Wait,
  ): Promise<unknown> {
    if (!storesSelection || key === undefined || entry === undefined)
      return callAgents(signal, key);
    let keys = entry.selection;
    if (keys === undefined) {
      const selected = await select(entry, signal);
      // Without keys, the first attempt reaches the active agents in one operation, which is faster.
      if (options.where !== undefined) keys = selected;
    }
    const result = await callAgents(signal, key, keys);
    entry.selection = undefined;
    return result;
  }

  async function callAgents(
    signal: AbortSignal | undefined,
    key?: string,
    selected?: readonly string[],
  ): Promise<unknown> {
    const { clock } = parts.thread.ports;
    let keys = selected;
    const untilMs = clock.nowMs() + (ownTimeoutMs ?? Number.POSITIVE_INFINITY);
    for (let { timeoutMs } = options; ; ) {
      const result = (await callMain(parts.callMain, parts.newId(), {
        ...call,
        ...(isKeyed && key !== undefined && { key }),
        ...(keys !== undefined && { keys }),
        options: { ...options, ...defined({ signal, timeoutMs }) },
      })) as AllResult<unknown>;
      if (!isKeyed || key === undefined) return result;
      // A stop, or the loss of another node, may be why an agent has no result.
      if (run.isMeshStopping && result.ready < result.selected) throw new MeshStoppedError();
      const leftMs = Math.floor(untilMs - clock.nowMs());
      if (leftMs < 1 || !hasUnanswered(run, result) || repeats-- <= 0) return result;
      // Not a new selection: the agents of a lost node are not active, and those that have acted may no longer match.
      keys = [...result.outcomes.keys()];
      if (ownTimeoutMs !== undefined) timeoutMs = leftMs;
    }
  }

  return requesting(run, name, given, request, isRepeatable);
}

/** Whether any agent has neither a result nor an error of its own. */
function hasUnanswered(run: Run, result: AllResult<unknown>): boolean {
  const { ready, failed, selected } = result;
  if (ready + failed < selected) return true;
  const isLost = (outcome: AllOutcome<unknown>): boolean =>
    outcome.status === "failed" && isChildTrouble(run, outcome.error);
  return failed > 0 && [...result.outcomes.values()].some(isLost);
}

/** A run stores the agent that main has chosen, and calls it as a child, so that no other agent gets the call after a crash. */
function delegation(parts: Parts, run: Run, call: GroupCall, plain: Operation): Operation {
  const { action, args, caller } = call;
  const given = call.options as DelegateOptions;
  const choice = mainRequest(parts, run, { ...call, onlyChooses: true }, plain.name);
  const defaultMs = parts.catalog.find(call.kind)?.outline.timeoutMs;
  const timeoutMs = given.timeoutMs === defaultMs ? undefined : given.timeoutMs;
  const options: ChildOptions = {
    ...{ ...given, header: { address: caller }, args, timeoutMs },
    beginMs: defaultMs ?? CALL_TIMEOUT_MS,
  };

  async function start(wait: Wait): Promise<unknown> {
    if (!run.isRun) return plain.start(wait);
    const entry = wait.entry as Entry;
    if (entry.child !== undefined) return new ChildCall(run, wait, options).reply();
    const agent = (await choice.start(wait)) as string;
    if (wait.deliver !== undefined) return undefined;
    entry.child = { agent, action };
    run.children.add(wait);
    run.touch(entry);
    await run.flushSoon();
    if (wait.deliver !== undefined || run.children.isStopping(entry)) return new Promise(() => {});
    return new ChildCall(run, wait, options, false).reply();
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
