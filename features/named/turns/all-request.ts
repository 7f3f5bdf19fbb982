/**
 * `ctx.all` on named agents. If the history is kept, the call takes effect once at each agent, and a cancelled run waits for all
 * those calls to end before it continues.
 */
import { MeshStoppedError } from "../../../base/api/actor/errors.ts";
import type {
  AllForecastOptions,
  AllOptions,
  AllOutcome,
  AllResult,
} from "../../../base/api/named/all.ts";
import { readArrivalTime } from "../../../base/coordination/planning/arrival-time.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import type { GroupCall } from "../groups/group-calls.ts";
import { callMain } from "../groups/group-rpc.ts";
import { linked } from "../linked-signal.ts";
import { requesting } from "../runs/calls/calls.ts";
import type { Operation, Wait } from "../runs/operation.ts";
import type { Run, RunParts } from "../runs/run.ts";
import type { Entry } from "../runs/stored/records.ts";
import { isChildTrouble } from "../runs/trouble.ts";
import { thawed } from "../thread.ts";

/** How often a run on several nodes repeats an `all` that some agents have not answered. */
const NODE_REPEATS = 2;
/**
 * Maximum size of the agent keys that a run stores for one `all`, bytes. A larger selection is not stored, so a replay
 * selects again.
 */
const MAX_SELECTION_BYTES = 8 * 1024 * 1024;

type Parts = RunParts & { readonly newId: () => string };

/** What differs between the requests that one `all` sends to main. */
type Changes = Pick<GroupCall, "key" | "keys" | "onlySelects">;

/** The history operation for a call of `ctx.all`. The call's arguments must be a copy that nothing else changes. */
export function allRequest(parts: Parts, run: Run, call: GroupCall, name: string): Operation {
  const { kind, action } = call;
  const { signal: given, ...options } = call.options as AllOptions;
  const isForecast = (call.options as AllForecastOptions).forecast === true;
  const defaultTimeoutMs = parts.catalog.find(kind)?.outline.timeoutMs;
  const ownTimeoutMs = options.timeoutMs === defaultTimeoutMs ? undefined : options.timeoutMs;
  // Repeat only a call without a T. With a T, an agent that has not answered may only be slow, and a repeat would make
  // it act late.
  let nodeRepeats = run.hasNodes && (options.at ?? "now") === "now" ? NODE_REPEATS : 0;

  function send(changes: Changes, own: AllOptions): Promise<unknown> {
    const isOrdinaryCall = changes.key !== undefined && run.storage.hasSecretArguments;
    const request = { ...call, ...changes, isOrdinaryCall, options: own };
    return callMain(parts.callMain, parts.newId(), request);
  }

  async function request(
    outer: AbortSignal | undefined,
    key: string | undefined,
    wait: Wait,
  ): Promise<unknown> {
    const { entry } = wait;
    if (isForecast || key === undefined || entry === undefined)
      return send(defined({ key }), { ...options, ...defined({ signal: outer }) });
    const { signal, cancel } = linked([outer]);
    let selection = entry.selection;
    const work = (async (): Promise<unknown> => {
      if (selection !== undefined)
        return callAgents(entry, key, selection, optionsOfRepeat(run, options), signal);
      selection = await select(entry, signal);
      // Pass no keys unless `where` needs them: without keys, the active agents are reached in one operation, which is
      // faster.
      const keys = options.where === undefined ? undefined : selection;
      return callAgents(entry, key, keys, options, signal);
    })();
    const ended = Promise.allSettled([work]);
    async function close(): Promise<readonly string[]> {
      cancel();
      await ended;
      return selection ?? [];
    }
    run.children.addGroup(wait, { kind, action, close });
    const [{ status }] = await ended;
    cancel();
    // The run is being cancelled, so never settle here. The interruption rejects the wait once the agents have ended
    // their calls.
    if (run.children.isStopping(entry)) return new Promise(() => {});
    if (status === "rejected" && given?.aborted === true) await run.children.stop(entry);
    const result = await work;
    entry.selection = undefined;
    return result;
  }

  /**
   * Selects the agents, and stores their keys before any is called. By the time of a replay, agents may have been
   * unloaded or created, or may no longer match.
   */
  async function select(entry: Entry, signal: AbortSignal): Promise<string[]> {
    const keys = (await send({ onlySelects: true }, { ...options, signal })) as string[];
    if (keys.reduce((sum, key) => sum + Buffer.byteLength(key), 0) > MAX_SELECTION_BYTES)
      return keys;
    entry.selection = keys;
    run.touch(entry);
    await run.storage.flushSoon();
    return keys;
  }

  /**
   * Whether an agent reported as failed was only restarted, and its call has continued. That failure is then not the
   * call's outcome.
   */
  async function hasRestarted(entry: Entry, result: AllResult<unknown>): Promise<boolean> {
    if (result.failed === 0) return false;
    for (const [key, outcome] of result.outcomes) {
      if (outcome.status !== "failed" || outcome.error.code !== "MESH_AGENT_FAILED") continue;
      if (await run.children.hasSurvived(entry, { agent: `${kind}:${key}`, action })) return true;
    }
    return false;
  }

  async function callAgents(
    entry: Entry,
    key: string,
    selected: readonly string[] | undefined,
    first: AllOptions,
    signal: AbortSignal,
  ): Promise<AllResult<unknown>> {
    const { ports, freezeBarrier } = parts.thread;
    let [keys, own] = [selected, first];
    let sinceMs = ports.clock.nowMs();
    for (;;) {
      const { freezes } = freezeBarrier;
      const changes = defined({ key, keys });
      const result = (await send(changes, { ...own, signal })) as AllResult<unknown>;
      // A stop, a freeze or the loss of another node may be why an agent has no result.
      if (run.isMeshStopping && result.ready < result.selected) throw new MeshStoppedError();
      const isRestarted = await hasRestarted(entry, result);
      if (!isRestarted && !hasUnanswered(run, result)) return result;
      if (isRestarted || freezeBarrier.isFrozen || freezeBarrier.freezes !== freezes) {
        await thawed(parts.thread);
        sinceMs = ports.clock.nowMs();
        own = optionsOfRepeat(run, options);
      } else {
        const spentMs = ports.clock.nowMs() - sinceMs;
        const leftMs = Math.floor((ownTimeoutMs ?? Number.POSITIVE_INFINITY) - spentMs);
        if (leftMs < 1 || nodeRepeats-- <= 0) return result;
        if (ownTimeoutMs !== undefined) own = { ...own, timeoutMs: leftMs };
      }
      // Repeat with the same agents. A new selection would miss those of a lost node, which are not active, and those
      // that no longer match after acting.
      keys = [...result.outcomes.keys()];
    }
  }

  return {
    ...requesting(run, name, given, request, true),
    adopt(wait) {
      const close = async (): Promise<readonly string[]> => wait.entry?.selection ?? [];
      run.children.addGroup(wait, { kind, action, close });
    },
  };
}

/**
 * The options for a repeat of an `all`. If T has passed meanwhile, they have no T, so the agents that have not acted do so
 * at once.
 */
export function optionsOfRepeat(run: Run, options: AllOptions): AllOptions {
  const { at = "now", ...rest } = options;
  const nowMs = run.wallMs();
  const arrival = readArrivalTime(at, nowMs);
  return arrival.kind === "time" && arrival.atMs <= nowMs ? rest : options;
}

/** Whether any agent has neither a result nor an error of its own. */
function hasUnanswered(run: Run, result: AllResult<unknown>): boolean {
  const { ready, failed, selected } = result;
  if (ready + failed < selected) return true;
  const isLost = (outcome: AllOutcome<unknown>): boolean =>
    outcome.status === "failed" && isChildTrouble(run, outcome.error);
  return failed > 0 && [...result.outcomes.values()].some(isLost);
}
