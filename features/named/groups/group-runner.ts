import { MeshError } from "../../../base/api/actor/errors.ts";
import { ready } from "../../../base/api/actor/result.ts";
import type {
  Forecast,
  GatherOptions,
  GatherResult,
  Operation,
} from "../../../base/api/mesh/operation-api.ts";
import type { AllForecastOptions, AllOptions, AllOutcome } from "../../../base/api/named/all.ts";
import type { Call } from "../../../base/api/named/call.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { NoCapableAgentError } from "../../../base/coordination/routing/routing.ts";
import { indexOfAddress } from "../../../base/coordination/topology/address.ts";
import {
  planGather,
  planOperation,
  type ScatterOptions,
} from "../../../operations/orchestrator/operation-plan.ts";
import { RowSelection } from "../../../operations/orchestrator/selection.ts";
import { neverAssigned, type TaskOptions } from "../../../operations/tasks/delegations.ts";
import { callOf } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { agentLoader } from "./agent-loader.ts";
import { countGathered, countOutcomes, runWithProgress } from "./all-progress.ts";
import { allResult, type Outcomes, RowOutcomes } from "./all-result.ts";
import { assignedTasks } from "./assigned-tasks.ts";
import { type GroupCall, groupHeader, type TaskCall, type TickCall } from "./group-calls.ts";
import { keySelector, selectsStored } from "./key-selector.ts";
import type { KindSelections } from "./kind-selections.ts";
import { fetchValue, wholeResultOf } from "./large-group-values.ts";
import { callMatches } from "./matched-calls.ts";
import type { Roster } from "./roster.ts";

const QUORUM = 0.95;
/**
 * The default `windowMs` of `all`, ms. It is longer than that of other operations, because an agent that has not begun
 * the action when the window ends never runs it.
 */
export const WINDOW_MS = 5000;
/**
 * A tick with less time than this until its T runs at once, ms, because T could pass while the operation is planned.
 */
const MIN_LEAD_MS = 1;
/** How many stored agents a run's `delegate` loads as candidates if the kind has no active agent. */
const CANDIDATES = 32;

const OFFLINE = Object.freeze({ status: "skipped", reason: "offline" } as const);
const OVERRUN = Object.freeze({ status: "skipped", reason: "overrun" } as const);

/** What the operation of an `all` has gathered. Empty if it reached no agent. */
interface Scattered {
  readonly rows?: RowOutcomes | undefined;
  readonly result?: GatherResult | undefined;
}

/** Resolves with the result of `all` or `delegate`. */
export type RunGroupCall = (call: GroupCall | TaskCall) => Promise<unknown>;

/** Carries out `all` as a scatter-gather and `delegate` as a delegation, on main. */
export function groupRunner(parts: MainParts, selections: KindSelections): RunGroupCall {
  const { main } = parts;
  const { topology } = main.thread.view;
  const { clock } = main.thread.ports;
  const runTask = assignedTasks(parts);
  const { keysOf, inactiveKeys, fitInRows } = keySelector(parts, selections);
  const { loadAll, whileLoaded } = agentLoader(parts, selections);

  async function all(call: GroupCall): Promise<unknown> {
    const { kind } = call;
    const options = call.options as AllOptions | AllForecastOptions;
    const startedMs = clock.nowMs();
    // Check the options first, so that a wrong option loads no agent, and is reported even if the kind has no agents.
    checkAllOptions(options, startedMs);
    options.signal?.throwIfAborted();
    const isRemote = selections.isRemote(kind);
    const isOneByOne = !isRemote && !hasArrivalTime(call) && options.forecast !== true;
    const action = outlineIn(parts.kinds(), kind).actions[call.action];
    const interrupts = (action?.interrupts ?? action?.signal) === true;
    const deferred = new Set<string>();
    const keys = await keysOf(call, isOneByOne && interrupts ? deferred : undefined);
    if (call.onlySelects) return [...(keys as Set<string>)];
    // Only a call by name can be answered during a run, as a signal must be.
    const isByName = (call.keys ?? options.where) !== undefined || action?.signal === true;
    if (isOneByOne && (isByName || deferred.size > 0)) {
      const selected = keys as Set<string>;
      const outcomes: Outcomes = new Map();
      call.onCounting?.(() => countOutcomes(selected.size, outcomes));
      await callMatches(parts, call, selected, outcomes, clock.nowMs());
      for (const key of deferred) if (!showsAdmission(outcomes.get(key))) outcomes.delete(key);
      return resultOfAll(call, outcomes, {}, startedMs);
    }
    const loads = !isRemote && (selectsStored(call) || call.keys !== undefined);
    return isOneByOne && loads
      ? callInAnyNumber(call, keys, startedMs)
      : callTogether(call, keys, loads, startedMs);
  }

  /**
   * Calls the active agents in one operation, and then the others by name. It takes no lease, so the actions can load
   * further agents of the kind.
   */
  async function callInAnyNumber(
    call: GroupCall,
    keys: ReadonlySet<string> | undefined,
    startedMs: number,
  ): Promise<unknown> {
    const { kind, options } = call;
    // List the active agents first: an agent that is not among them is in the store by then.
    let roster = await selections.roster(kind);
    const rest = await inactiveKeys(roster, keys);
    if (rest.size > 0 && fitInRows(roster, rest)) {
      // Slow actions then all run at the same time, and not in batches.
      await loadAll(kind, [...rest], new Map(), options);
      selectedOf(call, roster, keys).forEach((_, key) => void rest.add(key));
      roster = await selections.roster(kind);
      roster.forEach((_, key) => void rest.delete(key));
    }
    const scattered = await scatter(call, selectedOf(call, roster, keys), rest.size, true);
    for (const key of scattered.rows?.takeUnloaded() ?? []) rest.add(key);
    const outcomes: Outcomes = new Map();
    call.onCounting?.(() => countOutcomes(rest.size, outcomes, scattered.rows));
    await callMatches(parts, call, rest, outcomes, startedMs);
    return resultOfAll(call, outcomes, scattered, startedMs);
  }

  /** Calls the agents in one operation. With `loads`, the inactive ones are loaded first, and all must fit in rows. */
  async function callTogether(
    call: GroupCall,
    keys: ReadonlySet<string> | undefined,
    loads: boolean,
    startedMs: number,
  ): Promise<unknown> {
    const { kind, tick } = call;
    const options = call.options as AllOptions | AllForecastOptions;
    const callListed = async (listed: Roster, outcomes: Outcomes): Promise<unknown> => {
      const selected = selectedOf(call, listed, keys);
      const roster = tick === undefined ? selected : withoutBehind(selected, tick, outcomes);
      if (options.forecast === true) return forecastOf(call, roster);
      const unsent = countOutcomes(outcomes.size, outcomes);
      call.onCounting?.(() => unsent);
      return resultOfAll(call, outcomes, await scatter(call, roster), startedMs);
    };
    if (loads) return whileLoaded(kind, keys, options, callListed);
    if (!selections.isRemote(kind)) return callListed(await selections.roster(kind), new Map());
    const isMeant = (name: string): boolean => keys?.has(keyOfName(name)) !== false;
    const fleet = await selections.devices(kind, (name) => hasArrivalTime(call) && isMeant(name));
    const offline = fleet.offline
      .filter(isMeant)
      .map((name) => [keyOfName(name), OFFLINE] as const);
    return callListed(fleet.roster, new Map(offline));
  }

  function resultOfAll(
    { options }: GroupCall,
    outcomes: Outcomes,
    { rows, result }: Scattered,
    startedMs: number,
  ): unknown {
    const { thresholds } = planGather(settingsOf(options)[1], QUORUM);
    return allResult(outcomes, rows, result, thresholds, clock.nowMs() - startedMs);
  }

  /** With `callsRest`, the caller goes on to call the agents that were unloaded meanwhile, and `others` more. */
  async function scatter(
    call: GroupCall,
    roster: Roster,
    others = 0,
    callsRest = false,
  ): Promise<Scattered> {
    const { kind, action, args, options, tick } = call;
    const [operation, settings] = settingsOf(
      tick ? dueIn(tick.dueMs - clock.nowMs(), options) : options,
    );
    let rows: RowOutcomes | undefined;
    const gather: ScatterOptions = {
      ...settings,
      onScatter: (isPending, sent) => {
        tick?.onScatter(isPending);
        call.onCounting?.(() => countGathered(sent, others));
      },
      select: selectionOf(roster),
      call: { kind, action },
      onGathered: (ended, skips) => {
        rows = new RowOutcomes(roster, ended, skips);
      },
    };
    const { send = main.ingress.scatterGather } = call;
    const header = groupHeader(call);
    const listed = header === undefined ? roster.listedMs : [...roster.listedMs, header];
    const payload: Call = [kind, Verb.LISTED, listed, action, ...args];
    const result =
      roster.size === 0
        ? undefined
        : await send({ ...operation, payload }, gather).catch((error) => {
            // The operation rejects if it skips every agent. That is a normal result if the devices are only offline,
            // or agents are still to be called.
            const { skippedBy } = Object(error);
            const hasRest = callsRest && skippedBy && (others > 0 || skippedBy.stopped > 0);
            if (skippedBy?.offline !== roster.size && !hasRest) throw error;
            return undefined;
          });
    await rows?.fetchLarge((name, reply) => fetchValue(parts, name, reply));
    return { rows, result };
  }

  async function forecastOf(
    { kind, action, options }: GroupCall,
    roster: Roster,
  ): Promise<Forecast> {
    const [operation, gather] = settingsOf(options);
    if (roster.size === 0)
      throw new MeshError(
        "MESH_NOBODY",
        `forecast: ${kind} has no agent to select; call some first`,
      );
    const forecast = await main.orchestrator.forecast(
      { ...operation, payload: [kind, action] },
      { ...gather, select: selectionOf(roster) },
    );
    const names = roster.names();
    const skips = forecast.skips.map((skip) => ({
      ...skip,
      address: names.get(indexOfAddress(topology, skip.address)) as string,
    }));
    return { ...forecast, skips };
  }

  async function delegate(call: GroupCall): Promise<unknown> {
    const { kind, action, args, options, caller } = call;
    const isRemote = selections.isRemote(kind);
    const waitsForAgent = call.isOfRun === true;
    if (waitsForAgent) await loadCandidates(kind, caller, options);
    const task = callOf(kind, isRemote ? undefined : groupHeader(call), action, args);
    const to = `${kind}:*`;
    const isOfKind = caller !== undefined && kindOfName(caller) === kind;
    const except = isOfKind ? { except: parts.table.rowOf(caller) } : {};
    const settings = { timeoutMs: CALL_TIMEOUT_MS, ...options, ...except, to, waitsForAgent };
    const explain = async (error: unknown): Promise<never> => {
      if (!(error instanceof NoCapableAgentError) || isRemote || (await hasOthers(kind, caller)))
        throw error;
      const text = `delegate: ${kind} has no active agent${isOfKind ? " besides the caller" : ""}; call some first, and give the kind a long idleMs`;
      throw new MeshError("MESH_NO_CAPABLE_AGENT", text);
    };
    if (call.onlyReserves) return main.ingress.reserve(task, settings).catch(explain);
    const result = await main.ingress.delegate(task, settings).catch(explain);
    const { agent, answer } = result;
    if (agent === to) throw neverAssigned(result);
    const reply = "value" in answer ? ready(answer.value) : answer;
    return wholeResultOf(parts, reply, [agent, action]);
  }

  /** A run's task waits for an agent: after a restart none may be up yet, and the run would store that failure. */
  async function delegateTask(call: TaskCall): Promise<unknown> {
    const waitsForAgent = call.isOfRun === true;
    const options: TaskOptions = { ...call.options, waitsForAgent };
    const kind = parts.kinds().find(({ name }) => options.to === `${name}:*`);
    if (waitsForAgent && kind !== undefined && (call.run?.says ?? "begin") === "begin")
      await loadCandidates(kind.name, undefined, call.options);
    return call.run ? runTask({ ...call, options }) : main.ingress.delegate(call.task, options);
  }

  /** Loads some stored agents of a kind that has no active one, as after a restart. */
  async function loadCandidates(
    kind: string,
    caller: string | undefined,
    options: GroupCall["options"],
  ): Promise<void> {
    if (selections.isRemote(kind) || (await hasOthers(kind, caller))) return;
    const names = await parts.store.names(kind, undefined, CANDIDATES);
    await loadAll(kind, names.map(keyOfName), new Map(), options);
  }

  async function hasOthers(kind: string, caller: string | undefined): Promise<boolean> {
    return withoutCaller(await selections.roster(kind), caller).size > 0;
  }

  return function run(call: GroupCall | TaskCall): Promise<unknown> {
    if (call.verb === "task") return delegateTask(call);
    const end = call.onlyReleases;
    if (end !== undefined) return Promise.resolve(main.ingress.release(end.id, end));
    return call.verb === "all" ? runWithProgress(parts.later, call, all) : delegate(call);
  };
}

/** Throws InvalidOptionError if an option of `all` has a wrong value. */
export function checkAllOptions(options: Omit<AllOptions, "forecast">, nowMs: number): void {
  const [operation, gather] = settingsOf(options);
  planOperation(operation, nowMs);
  planGather(gather, QUORUM);
}

/**
 * Whether the outcome proves that the action ran, and so that `allow` admitted the user. Any other outcome must be
 * hidden, because it could reveal an agent to a user that `allow` refuses.
 */
function showsAdmission(outcome: AllOutcome<unknown> | undefined): boolean {
  if (outcome?.status === "failed") return !outcome.error.code.startsWith("MESH_");
  return outcome?.status === "ready";
}

/**
 * The options of a tick that is due in `leftMs`. T is given as a delay, so that a change of the wall clock does not
 * move it. A late tick runs at once.
 */
function dueIn(leftMs: number, options: AllOptions): AllOptions {
  if (leftMs >= MIN_LEAD_MS) return { ...options, at: `in ${leftMs.toFixed(3)}ms` };
  return { ...options, timeoutMs: options.windowMs ?? WINDOW_MS };
}

function selectionOf(roster: Roster): RowSelection {
  return new RowSelection(`${roster.kind}:*`, roster.rows());
}

function hasArrivalTime({ tick, options }: GroupCall): boolean {
  return tick !== undefined || ((options as AllOptions).at ?? "now") !== "now";
}

/** The agents of a roster that the call is for. */
function selectedOf(
  { caller }: GroupCall,
  roster: Roster,
  keys: ReadonlySet<string> | undefined,
): Roster {
  const others = withoutCaller(roster, caller);
  return keys === undefined ? others : others.without((_, key) => !keys.has(key));
}

function withoutCaller(roster: Roster, caller: string | undefined): Roster {
  if (caller === undefined || kindOfName(caller) !== roster.kind) return roster;
  const own = keyOfName(caller);
  return roster.without((_, key) => key === own);
}

/** Moves the agents that have not finished an earlier tick from the roster to the outcomes. */
function withoutBehind(roster: Roster, tick: TickCall, outcomes: Outcomes): Roster {
  const keys: string[] = [];
  const rest = roster.without((row, key) => {
    if (!tick.isBehind(row)) return false;
    keys.push(key);
    outcomes.set(key, OVERRUN);
    return true;
  });
  if (keys.length > 0) tick.onBehind(keys);
  return rest;
}

/** Converts the options of `all` to those of a scatter-gather. The caller adds the payload and the selection. */
export function settingsOf(options: Omit<AllOptions, "forecast">): [Operation, GatherOptions] {
  const { at = "now", readyBy = 0.95, priority = 1, quorum = QUORUM, quorumOf, signal } = options;
  const { windowMs = WINDOW_MS, timeoutMs = at === "now" ? CALL_TIMEOUT_MS : undefined } = options;
  return [
    { payload: undefined, at, readyBy, priority },
    {
      quorum,
      windowMs,
      answers: true,
      ...defined({ quorumOf, timeoutMs, signal }),
    },
  ];
}
