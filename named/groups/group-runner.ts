import {
  planGather,
  planOperation,
  type ScatterOptions,
} from "../../actors/operations/orchestrator/operation-plan.ts";
import { RowSelection } from "../../actors/operations/orchestrator/selection.ts";
import { neverAssigned, type TaskOptions } from "../../actors/operations/tasks/delegations.ts";
import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { sectorOfName } from "../../actors/thread/names.ts";
import { MeshError } from "../../api/actor/errors.ts";
import { type Answer, ready } from "../../api/actor/result.ts";
import type {
  Forecast,
  GatherOptions,
  GatherResult,
  Operation,
} from "../../api/mesh/operation-api.ts";
import type { AllForecastOptions, AllOptions, AllOutcome } from "../../api/named/all.ts";
import { type Call, resultOf } from "../../api/named/call.ts";
import { keyOfName, kindOfName } from "../../api/named/name.ts";
import type { QuorumThresholds } from "../../coordination/planning/quorum.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { NoCapableAgentError } from "../../coordination/routing/routing.ts";
import { indexOfAddress } from "../../coordination/topology/address.ts";
import { allowedKeys, DEFERRED } from "../access/allowed-keys.ts";
import { callOf } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { findAgents } from "../queries/finder.ts";
import { hasUser } from "../users.ts";
import { countGathered, countOutcomes, runWithProgress } from "./all-progress.ts";
import { allResult, failedOutcome, type Outcomes, RowOutcomes } from "./all-result.ts";
import { assignedTasks } from "./assigned-tasks.ts";
import { type GroupCall, groupHeader, type TaskCall, type TickCall } from "./group-calls.ts";
import type { KindSelections } from "./kind-selections.ts";
import { fetchValue, wholeResultOf } from "./large-group-values.ts";
import { callMatches } from "./matched-calls.ts";
import { Roster } from "./roster.ts";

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
/** How many names are read from the store in one request, and how many agents are loaded concurrently. */
const PAGE = 1000;
/** How many stored agents a run's `delegate` loads as candidates if the kind has no active agent. */
const CANDIDATES = 32;
/**
 * Duration of the lease that keeps a kind's agents loaded during an `all`, ms. It expires only if the caller dies or
 * takes longer.
 */
const LEASE_MS = 120_000;

const OFFLINE = Object.freeze({ status: "skipped", reason: "offline" } as const);
const OVERRUN = Object.freeze({ status: "skipped", reason: "overrun" } as const);

/** What the operation of an `all` has gathered. `rows` and `result` are undefined if it reached no agent. */
interface Scattered {
  readonly rows: RowOutcomes | undefined;
  readonly result: GatherResult | undefined;
  readonly thresholds: QuorumThresholds;
}

/** Resolves with the result of `all` or `delegate`. */
export type RunGroupCall = (call: GroupCall | TaskCall) => Promise<unknown>;

/** Carries out `all` as a scatter-gather and `delegate` as a delegation, on main. */
export function groupRunner(parts: MainParts, selections: KindSelections): RunGroupCall {
  const { main } = parts;
  const { topology } = main.thread.view;
  const { clock } = main.thread.ports;
  const runTask = assignedTasks(parts);

  async function all(call: GroupCall): Promise<unknown> {
    const { kind, caller, tick } = call;
    const options = call.options as AllOptions | AllForecastOptions;
    const startedMs = clock.nowMs();
    // Check the options first, so that a wrong option loads no agent, and is reported even if the kind has no agents.
    checkAllOptions(options, startedMs);
    const hasT = tick !== undefined || (options.at ?? "now") !== "now";
    options.signal?.throwIfAborted();
    const isRemote = selections.isRemote(kind);
    const isOneByOne = !isRemote && !hasT && options.forecast !== true;
    const action = outlineIn(parts.kinds(), kind).actions[call.action];
    const interrupts = (action?.interrupts ?? action?.signal) === true;
    const deferred = new Set<string>();
    const keys = await keysOf(call, isOneByOne && interrupts ? deferred : undefined);
    if (call.onlySelects) return [...(keys as Set<string>)];
    const loads =
      !isRemote && (options.stored === true || (call.keys ?? options.where) !== undefined);
    // Only a call by name can be answered during a run, as a signal must be.
    const isByName = (call.keys ?? options.where) !== undefined || action?.signal === true;
    if (isOneByOne && (isByName || deferred.size > 0)) {
      const { thresholds } = planGather(settingsOf(options)[1], QUORUM);
      const outcomes = await callMatches(parts, call, keys as Set<string>, interrupts);
      for (const key of deferred) if (!showsAdmission(outcomes.get(key))) outcomes.delete(key);
      return allResult(outcomes, undefined, undefined, thresholds, clock.nowMs() - startedMs);
    }
    const isMeant = (name: string): boolean => keys?.has(keyOfName(name)) !== false;
    // Load before taking the lease, which would keep other agents of the kind from being unloaded to make room.
    if (loads && (keys !== undefined || isOneByOne)) {
      const active = isOneByOne ? await selections.roster(kind) : new Roster(kind, [], []);
      await loadAll(await inactiveOf(kind, active, keys), new Map(), options);
    }
    /** The agents that did not stay in memory. They are called one by one after the others. */
    let surplus: readonly string[] = [];
    const lease = loads ? { id: parts.newId(), ms: LEASE_MS } : undefined;
    const outcomes: Outcomes = new Map();
    let scattered: Scattered;
    try {
      // Take the lease before reading the store. No agent is unloaded after that, so each is in this roster or in the
      // store.
      const fleet = isRemote
        ? await selections.devices(kind, (name) => hasT && isMeant(name))
        : undefined;
      let roster = fleet?.roster ?? (await selections.roster(kind, lease));
      for (const name of fleet?.offline.filter(isMeant) ?? [])
        outcomes.set(keyOfName(name), OFFLINE);
      if (lease !== undefined && isOneByOne) surplus = await inactiveOf(kind, roster, keys);
      else if (lease !== undefined) {
        await loadAll(await inactiveOf(kind, roster, keys), outcomes, options);
        roster = await selections.roster(kind, lease);
        roster.forEach((_, key) => void outcomes.delete(key));
      }
      roster = withoutCaller(roster, caller);
      if (keys !== undefined) roster = roster.without((_, key) => !keys.has(key));
      if (tick !== undefined) roster = withoutBehind(roster, tick, outcomes);
      if (options.forecast === true) return await forecastOf(call, roster);
      const unsent = countOutcomes(outcomes.size, outcomes);
      call.onCounting?.(() => unsent);
      scattered = await scatter(call, roster);
    } finally {
      if (lease !== undefined) selections.roster(kind, { ...lease, ms: 0 }).catch(() => {});
    }
    if (surplus.length > 0) {
      const rest = new Set(surplus.map(keyOfName));
      for (const [key, outcome] of await callMatches(parts, call, rest, interrupts, startedMs))
        outcomes.set(key, outcome);
    }
    const { rows, result, thresholds } = scattered;
    return allResult(outcomes, rows, result, thresholds, clock.nowMs() - startedMs);
  }

  /**
   * The keys of the agents that match `where` and that the calling user may call; undefined if the call is for all
   * agents.
   * For some agents, only their open run can decide whether the user may call them. If `deferred` is given, their keys
   * are included in the result and also added to `deferred`.
   */
  async function keysOf(call: GroupCall, deferred?: Set<string>): Promise<Set<string> | undefined> {
    const { kind, action, args, options, origin } = call;
    if (call.keys !== undefined) return new Set(call.keys);
    const { where, stored, signal } = options as AllOptions;
    const outline = outlineIn(parts.kinds(), kind);
    const isRestricted = hasUser(origin) && (outline.hasRule || origin.admits !== undefined);
    const needsKeys = isRestricted || call.onlySelects || outline.actions[action]?.signal;
    if (where === undefined && !needsKeys) return undefined;
    const keys = new Set<string>();
    if (where !== undefined) {
      // Search as the calling user. Otherwise the filter would reveal the values of fields that `find` hides from that
      // user.
      const matches = findAgents(parts, outline, where, signal ? { signal } : {}, origin);
      for await (const { key } of matches) keys.add(key);
    } else {
      const { roster, offline } = outline.remote
        ? await selections.devices(kind, () => false)
        : { roster: await selections.roster(kind), offline: [] };
      roster.forEach((_, key) => void keys.add(key));
      for (const name of offline) keys.add(keyOfName(name));
      if (stored === true && outline.remote !== true)
        for await (const name of storedNames(kind)) keys.add(keyOfName(name));
    }
    if (!isRestricted) return keys;
    const allowed = await allowedKeys(main, outline, origin, keys, { action, args }, !!deferred);
    for (const [key, verdict] of allowed) if (verdict === DEFERRED) deferred?.add(key);
    return new Set(allowed.keys());
  }

  async function* storedNames(kind: string): AsyncGenerator<string> {
    let page: readonly string[] = [];
    do {
      page = await parts.store.names(kind, page.at(-1), PAGE);
      yield* page;
    } while (page.length === PAGE);
  }

  /**
   * The names of the agents to load: those with `keys`, or else all stored agents of the kind, without the active ones.
   * Throws MESH_TOO_MANY_AGENTS if a sector has too few rows to keep all of them active.
   */
  async function inactiveOf(
    kind: string,
    roster: Roster,
    keys: ReadonlySet<string> | undefined,
  ): Promise<string[]> {
    const { sectors, named } = topology;
    const active = new Set(roster.names().values());
    const needed = new Int32Array(sectors);
    const count = (name: string): void => {
      if (++needed[sectorOfName(name, sectors)] <= named / sectors) return;
      const text = `all: the selected agents of ${kind} cannot all be active at once (at most ${named / sectors} in each of ${sectors} sectors); raise maxActive, or call them one by one`;
      throw new MeshError("MESH_TOO_MANY_AGENTS", text);
    };
    for (const name of active) count(name);
    const inactive: string[] = [];
    const names = keys ? Array.from(keys, (key) => `${kind}:${key}`) : storedNames(kind);
    for await (const name of names) {
      if (active.has(name)) continue;
      count(name);
      inactive.push(name);
    }
    return inactive;
  }

  /**
   * Loads the agents. Puts a provisional outcome for each into `outcomes` ("unloaded", or the error of its load), which
   * applies if the operation does not reach that agent.
   */
  async function loadAll(
    names: string[],
    outcomes: Outcomes,
    given: Pick<AllOptions, "signal" | "priority">,
  ): Promise<void> {
    const { signal, priority = 1 } = given;
    const load = async (name: string): Promise<void> => {
      const target = coordinatorOfName(topology, name);
      const options = { priority, timeoutMs: CALL_TIMEOUT_MS };
      try {
        const answer = await main.ingress.ask(target, [name, Verb.LOAD], options);
        const exists = resultOf(answer as Answer, [name, "a request to load it"]);
        if (exists === true)
          outcomes.set(keyOfName(name), { status: "skipped", reason: "unloaded" });
      } catch (thrown) {
        outcomes.set(keyOfName(name), failedOutcome(thrown));
      }
    };
    for (let from = 0; from < names.length; from += PAGE) {
      await Promise.all(names.slice(from, from + PAGE).map(load));
      signal?.throwIfAborted();
    }
  }

  async function scatter(call: GroupCall, roster: Roster): Promise<Scattered> {
    const { kind, action, args, options, tick } = call;
    const [operation, settings] = settingsOf(
      tick ? dueIn(tick.dueMs - clock.nowMs(), options) : options,
    );
    let rows: RowOutcomes | undefined;
    const gather: ScatterOptions = {
      ...settings,
      onScatter: (isPending, sent) => {
        tick?.onScatter(isPending);
        call.onCounting?.(() => countGathered(sent));
      },
      select: selectionOf(roster),
      call: { kind, action },
      onGathered: (ended, skips) => {
        rows = new RowOutcomes(roster, ended, skips);
      },
    };
    const header = groupHeader(call);
    const listed = header === undefined ? roster.listedMs : [...roster.listedMs, header];
    const payload: Call = [kind, Verb.LISTED, listed, action, ...args];
    const result =
      roster.size === 0
        ? undefined
        : await main.ingress.scatterGather({ ...operation, payload }, gather).catch((error) => {
            // If every device is offline, return a normal result instead of an error, as when only some are offline.
            if (error?.skippedBy?.offline !== roster.size) throw error;
            return undefined;
          });
    await rows?.fetchLarge((name, reply) => fetchValue(parts, name, reply));
    return { rows, result, thresholds: planGather(gather, QUORUM).thresholds };
  }

  async function forecastOf(
    { kind, action, options }: GroupCall,
    roster: Roster,
  ): Promise<Forecast> {
    const [operation, gather] = settingsOf(options);
    if (roster.size === 0)
      throw new MeshError("MESH_NOBODY", `forecast: ${kind} has no active agent; call some first`);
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
    const isPlain = isRemote || main.thread.view.names?.hasOldPeers;
    const task = callOf(kind, isPlain ? undefined : groupHeader(call), action, args);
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
    if (call.isOfRun !== true) return main.ingress.delegate(call.task, call.options);
    const options: TaskOptions = { ...call.options, waitsForAgent: true };
    const kind = parts.kinds().find(({ name }) => options.to === `${name}:*`);
    if (kind !== undefined && (call.run?.says ?? "begin") === "begin")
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
    await loadAll([...(await parts.store.names(kind, undefined, CANDIDATES))], new Map(), options);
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
function settingsOf(options: Omit<AllOptions, "forecast">): [Operation, GatherOptions] {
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
