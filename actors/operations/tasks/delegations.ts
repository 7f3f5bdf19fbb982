import type { AskOptions } from "../../../api/actor/context.ts";
import { InvalidOptionError } from "../../../api/actor/errors.ts";
import { isRefusal } from "../../../api/actor/refusal.ts";
import type { Answer } from "../../../api/actor/result.ts";
import type {
  DelegateOptions,
  DelegationResult,
  PipelineOptions,
  PipelineResult,
} from "../../../api/mesh/operation-api.ts";
import { defined } from "../../../coordination/primitives/values.ts";
import {
  countCapable,
  earliestToFinish,
  NoCapableAgentError,
} from "../../../coordination/routing/routing.ts";
import { addressOf } from "../../../coordination/topology/address.ts";
import { isNamedRow } from "../../../coordination/topology/topology.ts";
import type { AskSender } from "../../messaging/ask-sender.ts";
import type { PendingAsks } from "../../messaging/pending-asks.ts";
import { checkSendOptions } from "../../sending/send-options.ts";
import { nowOf, type OperationPorts } from "../orchestrator/operation-ports.ts";
import type { Selection } from "../orchestrator/selection.ts";
import { Retrials } from "./retrials.ts";
import { firstOf, heard, Inconclusive, type Won } from "./task-race.ts";
import { type Attempt, type Entry, TaskTable } from "./task-table.ts";
import { type TaskTime, TaskTimes } from "./task-times.ts";

/** Agents tried one after the other before a delegation gives up. */
const MAX_TRIED = 3;
/** An idempotent task is hedged when the first attempt exceeds this quantile of its predicted time. */
const HEDGE_AT = 0.95;
/** If the best agent may miss the timeout at this quantile of its predicted time, agents are ranked by that quantile. */
const IN_TIME_AT = 0.95;
/** A chosen agent counts as having its task for this long, by when its registry row shows it, ms. */
const CHOSEN_MS = 100;
/** Default timeout of a delegation, ms. */
export const DELEGATE_MS = 300_000;

/** The options of a delegation, also of one that the runtime starts itself. */
export interface TaskOptions extends Omit<DelegateOptions, "to"> {
  readonly to?: Selection;
}

/** Dependencies of {@link Delegations}. */
export interface DelegationPorts extends OperationPorts {
  readonly asks: PendingAsks;
  readonly askSender: AskSender;
}

/** Agents that may get a task, earliest predicted finish first. Each is taken once. */
interface Candidates {
  /** Required capabilities, by bit. */
  readonly needs: readonly number[];
  /** The selected agents that have those capabilities. */
  readonly able: ArrayLike<number>;
  /** Like {@link take}, but by `predictMs` and the costs of earlier tasks, and without taking the agent. */
  best(predictMs: (agent: number) => number, suits?: (agent: number) => boolean): number;
  /** Takes the best remaining agent that `suits` accepts; −1 if there is none. */
  take(suits?: (agent: number) => boolean): number;
  /** The error that explains why no agent is left. */
  error(): NoCapableAgentError;
}

/** What the attempts of one try share: the first, and its hedge. */
interface Try {
  readonly task: unknown;
  readonly options: TaskOptions;
  readonly timeoutMs: number;
  /** Aborted when the try is decided. */
  readonly race: AbortSignal;
}

/** Delegates tasks to the agent that is predicted to finish first, and runs pipelines. */
export class Delegations {
  readonly #ports: DelegationPorts;
  /** Open tasks per agent: its registry row does not include those still in transit. */
  readonly #openTaskCounts: Int32Array;
  readonly #retrials: Retrials;
  readonly #taskTimes: TaskTimes;
  /** Open tasks, and statistics of finished ones. */
  readonly taskTable: TaskTable = new TaskTable();

  constructor(ports: DelegationPorts) {
    const { registry, topology } = ports.thread.view;
    this.#ports = ports;
    this.#openTaskCounts = new Int32Array(topology.rows);
    this.#taskTimes = new TaskTimes(registry, topology.rows, (row) => this.openTasksOf(row));
    this.#retrials = new Retrials(ports.thread, ports.forecasts);
  }

  /** Number of open tasks at an agent. */
  openTasksOf(agent: number): number {
    return this.#openTaskCounts[agent];
  }

  /**
   * Sends a task to the agent that is predicted to finish it first. If that agent cannot take it or answers
   * CAPABILITY_MISMATCH, the next best is tried. With `idempotent`, a slow attempt is hedged.
   */
  async delegate<V>(task: unknown, options: TaskOptions = {}): Promise<DelegationResult<V>> {
    checkSendOptions(options);
    const candidates = this.#candidates(task, options);
    return this.taskTable.track(candidates.needs, (entry) =>
      this.#delegate<V>(task, options, candidates, entry),
    );
  }

  /**
   * The agent that is predicted to finish a task first, for a caller that sends it and then calls {@link reportTime}.
   * It starts nothing, so it also works while the mesh stops. Throws NoCapableAgentError.
   */
  choose(task: unknown, options: TaskOptions): number {
    checkSendOptions(options);
    this.#ports.thread.refreshClock();
    const { able, best, error } = this.#candidates(task, options);
    const { ownMs } = this.#taskTimes.costsAmong(able);
    // The predictor never sees such a task end, so only the reported times tell a slow agent from a fast one.
    const agent = best((row) => Math.max(this.#finishMs(row, task), ownMs(row)));
    if (agent < 0) throw error();
    this.#taskTimes.chose(agent, able);
    this.#openTaskCounts[agent]++;
    this.#ports.later(CHOSEN_MS, () => void this.#openTaskCounts[agent]--);
    return agent;
  }

  /** Learns how long a task took that `agent` was chosen for with {@link choose}. */
  reportTime(agent: number, time: TaskTime): void {
    this.#taskTimes.ended(agent, time);
  }

  async #delegate<V>(
    task: unknown,
    options: TaskOptions,
    candidates: Candidates,
    entry: Entry,
  ): Promise<DelegationResult<V>> {
    const { thread, scoreAnswers } = this.#ports;
    const startedMs = nowOf(this.#ports);
    const { timeoutMs = DELEGATE_MS } = options;
    const tried: string[] = [];
    let hedged = false;
    let failure: unknown;
    let mismatched: Won<V> | undefined;
    let moved = -1;
    const resultOf = (won: Won<V> | undefined): DelegationResult<V> => {
      const elapsedMs = thread.ports.clock.nowMs() - startedMs;
      const state = won?.answer.state;
      const counts = { addressed: 1, ready: Number(state === 1), conflict: Number(state === -1) };
      scoreAnswers("delegate", counts, elapsedMs);
      if (won === undefined) throw failure;
      return { agent: this.#address(won.agent), answer: won.answer, elapsedMs, tried, hedged };
    };
    for (let attempt = 0; attempt < MAX_TRIED; attempt++) {
      const leftMs = Math.max(0, startedMs + timeoutMs - nowOf(this.#ports));
      const agent = moved >= 0 ? moved : candidates.take();
      moved = -1;
      if (agent < 0) {
        failure ??= candidates.error();
        break;
      }
      tried.push(this.#address(agent));
      const race = new AbortController();
      const move = (): number => {
        moved = candidates.take();
        if (moved >= 0) race.abort(new Error("given to another agent"));
        return moved;
      };
      const expectedMs = this.#finishMs(agent, task, HEDGE_AT);
      const at: Attempt = { agent, startedMs: thread.nowMs, expectedMs, ask: 0, move };
      entry.at = at;
      const terms: Try = { task, options, timeoutMs: leftMs, race: race.signal };
      const first = this.#attempt<V>(agent, terms, at);
      const onHedge = (rival: number): void => {
        hedged = true;
        attempt++;
        tried.push(this.#address(rival));
      };
      const mayHedge =
        options.idempotent === true && attempt + 1 < MAX_TRIED && expectedMs < leftMs;
      try {
        const won = await (mayHedge
          ? firstOf(first, this.#hedge(at, first, candidates, terms, onHedge))
          : first);
        race.abort(new Error("another agent answered first"));
        if (won.answer.state === 1) {
          const tookMs = thread.ports.clock.nowMs() - at.startedMs;
          this.taskTable.finished(entry.needs, thread.view.registry.class[won.agent], tookMs);
        }
        return resultOf(won);
      } catch (error) {
        race.abort(error);
        options.signal?.throwIfAborted();
        // A refusal is an answer, like CONFLICT: the task is not offered to other agents.
        if (isRefusal(error)) throw error;
        if (error instanceof Inconclusive) mismatched = error.won;
        // A reassignment is not the agent's failure, so it does not count as a try.
        else if (moved >= 0) attempt--;
        else failure = error;
      }
      entry.at = undefined;
    }
    // If every candidate lacks the capability, the mismatch is the answer.
    return resultOf(mismatched);
  }

  /** Passes a message through the stages; each stage gets the previous one's answer. */
  async pipeline<V>(
    message: unknown,
    stages: readonly string[],
    options: PipelineOptions = {},
  ): Promise<PipelineResult<V>> {
    if (!Array.isArray(stages) || stages.length === 0)
      throw new InvalidOptionError("stages", stages, "at least one address, class or capability");
    checkSendOptions(options as { readonly timeoutMs?: number });
    const startedMs = nowOf(this.#ports);
    const { timeoutMs = 5000, signal } = options;
    const passed: PipelineResult["stages"][number][] = [];
    let answer: Answer = { state: 1, value: message };
    for (const to of stages) {
      if (answer.state !== 1) break;
      const waitedMs = nowOf(this.#ports) - startedMs;
      if (waitedMs >= timeoutMs) {
        answer = { state: 0, waitedMs };
        break;
      }
      const stage = { to, timeoutMs: timeoutMs - waitedMs, ...defined({ signal }) };
      const done: DelegationResult = await this.delegate(answer.value, stage);
      answer = done.answer;
      passed.push({ agent: done.agent, state: answer.state, elapsedMs: done.elapsedMs });
    }
    const elapsedMs = this.#ports.thread.ports.clock.nowMs() - startedMs;
    return { answer: answer as Answer<V>, stages: passed, elapsedMs };
  }

  #candidates(
    task: unknown,
    { to = "best_available", requiresCapabilities = [], timeoutMs = DELEGATE_MS }: TaskOptions,
  ): Candidates {
    const { selector, thread } = this.#ports;
    const selection = to === "best_available" ? undefined : to;
    const able = selector.withCapabilities(selection, requiresCapabilities);
    const bits = selector.bitsFor(selection, requiresCapabilities);
    const tried = new Set<number>();
    const isFree = (agent: number): boolean =>
      !tried.has(agent) && selector.isRoutable(agent, bits);
    const { registry } = thread.view;
    const isIdle = (agent: number): boolean => this.openTasksOf(agent) === 0 && isFree(agent);
    const best: Candidates["best"] = (predictMs, suits = () => true) => {
      const { correctMs } = this.#taskTimes.costsAmong(able);
      return earliestToFinish(registry, able, {
        isRoutable: (row) => isFree(row) && suits(row),
        predictMs: (row) => correctMs(row, predictMs(row)),
      });
    };
    const quantile = (q: number) => (row: number) =>
      this.#finishMs(row, task, q) * this.#retrials.factor(row);
    return {
      needs: bits,
      able,
      best,
      take: (suits) => {
        let agent = best(quantile(0.5), suits);
        // Among many agents whose times vary widely, such as people, some median is always far too low.
        if (agent >= 0 && quantile(IN_TIME_AT)(agent) > timeoutMs)
          agent = best(quantile(IN_TIME_AT), suits);
        if (agent >= 0 && tried.size === 0) agent = this.#retrials.choose(agent, able, isIdle);
        if (agent < 0) return agent;
        tried.add(agent);
        this.#taskTimes.chose(agent, able);
        return agent;
      },
      error: () =>
        new NoCapableAgentError(
          requiresCapabilities.join(", ") || String(to),
          "the mesh",
          countCapable(registry, able, isFree),
        ),
    };
  }

  /** The `q` quantile of the time until the agent would finish the task, ms. */
  #finishMs(agent: number, task: unknown, q = 0.5): number {
    const { forecasts, thread } = this.#ports;
    const weight = forecasts.weightFor(agent, task);
    return forecasts.finishMs(agent, q, weight, thread.nowMs, this.openTasksOf(agent));
  }

  /** Asks one agent; rejects with Inconclusive when it answers that it cannot do it. */
  async #attempt<V>(agent: number, terms: Try, at?: Attempt): Promise<Won<V>> {
    const { task, options, timeoutMs, race } = terms;
    // A derived signal, so that many delegations can share one without a max-listeners warning.
    const signal = options.signal && AbortSignal.any([options.signal]);
    const { priority, ttlMs, requiresCapabilities } = options;
    const { thread, asks, askSender } = this.#ports;
    const { orchestrator } = thread.view.topology;
    const asked: AskOptions = {
      timeoutMs,
      ...defined({ signal, priority, ttlMs }),
      // The receiver checks them again: its capabilities may change while the message is in transit.
      ...(requiresCapabilities?.length && { requiresCapabilities }),
    };
    const onOpen = (ask: number): void => {
      if (at !== undefined) at.ask = ask;
      // Only the caller's abort reaches the agent: the loser of a race runs on, so that its time is learned.
      asks.abortWith(ask, race);
    };
    const predictedMs = this.#finishMs(agent, task);
    const startedMs = thread.nowMs;
    let outcome: TaskTime["outcome"] = "failed";
    const ahead = this.#openTaskCounts[agent]++;
    try {
      nowOf(this.#ports);
      const sent = askSender.open(orchestrator, agent, task, asked, undefined, undefined, onOpen);
      const answer = (await sent) as Answer<V>;
      if (answer.state === -1 && answer.conflict.type === "CAPABILITY_MISMATCH")
        throw new Inconclusive({ agent, answer });
      outcome = this.#outcomeOf(agent, answer);
      return { agent, answer };
    } catch (error) {
      if (race.aborted || signal?.aborted) outcome = "abandoned";
      throw error;
    } finally {
      const tookMs = thread.ports.clock.nowMs() - startedMs;
      this.#openTaskCounts[agent]--;
      this.#taskTimes.ended(agent, { tookMs: tookMs / (1 + ahead), outcome });
      this.#retrials.finished(agent, outcome === "finished" ? tookMs : Infinity, predictedMs);
    }
  }

  #outcomeOf(agent: number, answer: Answer<unknown>): TaskTime["outcome"] {
    if (answer.state !== 1) return answer.state === 0 ? "abandoned" : "failed";
    // A named agent sends its action's error as a value.
    const isNamed = isNamedRow(this.#ports.thread.view.topology, agent);
    return isNamed && Object(answer.value).error !== undefined ? "failed" : "finished";
  }

  /**
   * Starts a hedged attempt once the first is later than expected and another agent has fewer tasks, and tells
   * `onStart`. No hedge starts after the first has failed or expired, so that the next try is not delayed.
   */
  #hedge<V>(
    first: Attempt,
    answerOfFirst: Promise<Won<V>>,
    candidates: Candidates,
    terms: Try,
    onStart: (rival: number) => void,
  ): Promise<Won<V>> {
    const { later, isRunning } = this.#ports;
    return new Promise((settle, reject) => {
      let hasStarted = false;
      let cancel = (): void => {};
      const start = (rival: number): void => {
        hasStarted = true;
        onStart(rival);
        const timeoutMs = Math.max(0, first.startedMs + terms.timeoutMs - nowOf(this.#ports));
        this.#attempt<V>(rival, { ...terms, timeoutMs }).then(settle, reject);
      };
      const lookAfter = (waitMs: number): void => {
        cancel = later(waitMs, () => {
          // A stopping mesh lets the first attempt finish, and starts nothing new.
          if (!isRunning()) return;
          nowOf(this.#ports);
          const rival = candidates.take(
            (other) => this.openTasksOf(other) < this.openTasksOf(first.agent),
          );
          if (rival < 0) lookAfter(2 * waitMs + 1);
          else start(rival);
        });
      };
      lookAfter(first.expectedMs);
      terms.race.addEventListener("abort", () => cancel(), { once: true });
      heard(answerOfFirst).catch((error) => {
        if (hasStarted) return;
        cancel();
        reject(error);
      });
    });
  }

  #address(agent: number): string {
    return addressOf(this.#ports.thread.view.topology, agent);
  }
}
