import type { AskSender, TaskAskOptions } from "../../actors/messaging/ask-sender.ts";
import type { PendingAsks } from "../../actors/messaging/pending-asks.ts";
import { DEFAULT_PRIORITY } from "../../actors/sending/fast-sender.ts";
import { checkSendOptions } from "../../actors/sending/send-options.ts";
import type { TaskRefusal } from "../../base/api/actor/delegation.ts";
import { MeshError, MeshStoppedError, PayloadTooLargeError } from "../../base/api/actor/errors.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { DelegateOptions, DelegationResult } from "../../base/api/mesh/operation-api.ts";
import { agentOf, isCall } from "../../base/api/named/call.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { countCapable, NoCapableAgentError } from "../../base/coordination/routing/routing.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { Deferred } from "../../base/platform/promises.ts";
import { nowOf, type OperationPorts } from "../orchestrator/operation-ports.ts";
import { ANY_AGENT } from "../orchestrator/selection.ts";
import { FRESH_HEARTBEATS } from "../sector/lead-times.ts";
import { FinishedTotals } from "./finished-tasks.ts";
import type { Attempt, Ending, Outcome, Pool, Task, TaskRequest } from "./task.ts";
import { isUncertain, outcomeOfAnswer, outcomeOfError } from "./task-outcomes.ts";
import { agentFacts, poolOf, predictionsOf } from "./task-pools.ts";
import { TaskQueue } from "./task-queue.ts";

/** Default timeout of a delegation, ms. */
export const DELEGATE_MS = 300_000;

/** Refusals that an error names. */
const NAMED_REFUSALS = 3;

/** The options of a delegation, also of one that the runtime starts itself. */
export interface TaskOptions extends DelegateOptions {
  /** The row of an agent that must not get the task. */
  readonly except?: number;
  /** The task is part of an agent's work, which a mesh that stops still finishes. */
  readonly isOfAgent?: boolean;
  /** Queues the task even if no agent is up. Without it, only a task for services is queued then. */
  readonly waitsForAgent?: boolean;
  /** Awaited before each attempt is sent to `agent`. Never rejects. */
  readonly beforeSend?: (agent: string) => Promise<void>;
  /** The message that carries the task to the service `agent`. By default it is the task itself. */
  readonly messageForService?: (agent: string, task: unknown) => unknown;
}

/** An agent that is kept free for a task that the caller sends itself. */
export interface Reservation {
  readonly id: number;
  /** The agent's name or address. */
  readonly agent: string;
}

/** How the task of a {@link Reservation} has ended. */
export type ReservationEnd = Pick<Outcome, "kind">;

/** The message of an attempt. */
export interface SentTask {
  /** The name or address that its agent had when it was sent. */
  readonly address: string;
  /** The number by which the agent's worker knows the ask; 0 until it is sent, and for a reservation. */
  ask: number;
  /** Aborts the ask, also at its agent. */
  readonly abort: AbortController;
}

/** Dependencies of {@link Delegations}. */
export interface DelegationPorts extends OperationPorts {
  readonly asks: PendingAsks;
  readonly askSender: AskSender;
}

/** Sends tasks through the {@link TaskQueue}. */
export class Delegations {
  readonly #ports: DelegationPorts;
  readonly #sent = new WeakMap<Attempt, SentTask>();
  /** What ends each open reservation, by its task's sequence number. */
  readonly #reservations = new Map<number, (outcome: Outcome) => void>();
  readonly #open = new Set<Task>();
  readonly queue: TaskQueue;
  readonly finished: FinishedTotals = new FinishedTotals();

  constructor(ports: DelegationPorts) {
    const { thread, later, isRunning } = ports;
    this.#ports = ports;
    this.queue = new TaskQueue({
      facts: agentFacts(ports),
      nowMs: () => thread.refreshClock(),
      later,
      isRunning,
      freshMs: FRESH_HEARTBEATS * thread.plan.heartbeatMs,
      endReservation: ({ task }) => this.release(task.sequence, { kind: "abandoned" }),
    });
  }

  /** The message of an attempt of {@link queue}. */
  sentOf(attempt: Attempt): SentTask {
    return this.#sent.get(attempt) as SentTask;
  }

  /** Queues a task, and resolves with its answer. Rejects with NoCapableAgentError or MESH_TASKS_FULL. */
  async delegate<V>(task: unknown, options: TaskOptions = {}): Promise<DelegationResult<V>> {
    const { thread, spans, selector, scoreAnswers } = this.#ports;
    const isDraining = options.isOfAgent === true && !this.#ports.isRunning();
    const startedMs = isDraining ? thread.refreshClock() : nowOf(this.#ports);
    const tried = new Set<string>();
    let message = task;
    let next: Attempt;
    // An attempt that starts later still belongs to the caller's span.
    const sendNext = spans.bound(() => this.#ask(next, message, options));
    const queued = this.#add(task, options, {
      isReservation: false,
      retain: () => {
        // The caller may change the task once this method has returned.
        const bytes = thread.codec.encode(task, "message");
        const { maxPayloadBytes } = thread.plan;
        if (bytes > maxPayloadBytes) throw new PayloadTooLargeError(bytes, maxPayloadBytes);
        message = thread.codec.decodeOwn(bytes);
        return bytes;
      },
      send: (attempt) => {
        tried.add(this.#noteSent(attempt).address);
        next = attempt;
        return sendNext();
      },
    });
    const ending = await this.#endOf(queued, options.signal);
    const elapsedMs = thread.ports.clock.nowMs() - startedMs;
    const answer: Answer | undefined = ending
      ? ending.outcome.answer
      : { state: 0, waitedMs: elapsedMs };
    const isConflict = answer?.state === -1 && answer.conflict.type !== "TASK_FAILED";
    const counts = {
      addressed: 1,
      ready: Number(answer?.state === 1),
      conflict: Number(isConflict),
    };
    scoreAnswers("delegate", counts, elapsedMs);
    if (answer === undefined) throw ending?.outcome.error;
    const attempt = ending?.attempt;
    const { registry } = thread.view;
    if (attempt !== undefined && answer.state === 1 && !registry.isUnclassified[attempt.agent]) {
      const agentClass = registry.class[attempt.agent];
      this.finished.add(
        queued.request.pool.needs,
        agentClass,
        startedMs + elapsedMs - attempt.startedMs,
      );
    }
    const agent = attempt === undefined ? queued.request.pool.name : this.sentOf(attempt).address;
    const hedged = queued.hedges > 0;
    const isOfDevice = attempt !== undefined && isNamedRow(thread.view.topology, attempt.agent);
    const refusals = ending === undefined ? this.refusals(queued.request.pool) : [];
    return {
      agent,
      answer: answer as Answer<V>,
      elapsedMs,
      tried: [...tried],
      hedged,
      ...(isOfDevice ? {} : selector.leftOut(options.to, options.requiresCapabilities ?? [])),
      ...(refusals.length > 0 && { refusals }),
      ...(ending === undefined && isAllDown(queued.request.pool) && { allDown: true }),
    };
  }

  /** The agents that have lately handed tasks back: all of them, or those in one pool. */
  refusals(pool?: Pool): TaskRefusal[] {
    return this.queue.refusals
      .list(this.#ports.thread.ports.clock.nowMs(), pool)
      .map((refusal) => ({ ...refusal, agent: this.#addressAt(refusal.agent) }));
  }

  /**
   * Queues a task that the caller sends itself, and resolves when an agent is free for it. The caller must then call
   * {@link release}. It works while the mesh stops. Rejects like {@link delegate}, and with MESH_TIMEOUT.
   */
  async reserve(task: unknown, options: TaskOptions): Promise<Reservation> {
    const reserved = new Deferred<Reservation>();
    let isReserved = false;
    const queued = this.#add(task, options, {
      isReservation: true,
      retain: () => 0,
      send: (attempt) =>
        new Promise((end) => {
          const id = attempt.task.sequence;
          this.#reservations.set(id, end);
          isReserved = true;
          reserved.resolve({ id, agent: this.#noteSent(attempt).address });
        }),
    });
    const failed = this.#endOf(queued, options.signal).then((ending) => {
      // The error would list the whole pool, which costs more than the task.
      if (isReserved) return reserved.promise;
      const { pool } = queued.request;
      throw (
        ending?.outcome.error ??
        neverAssigned({
          agent: pool.name,
          tried: [],
          refusals: this.refusals(pool),
          ...(isAllDown(pool) && { allDown: true }),
        })
      );
    });
    return Promise.race([reserved.promise, failed]);
  }

  /** Frees the agent of a reservation, and learns from its task. Does nothing if the reservation has already ended. */
  release(id: number, end: ReservationEnd): void {
    this.#reservations.get(id)?.(end);
    this.#reservations.delete(id);
  }

  /** Rejects the waiting tasks for which no agent is up, so that they do not hold up the stop. A run delegates its task again. */
  beginStop(): void {
    const isPoolUp = new Map<string, boolean>();
    for (const task of this.#open) {
      if (task.state !== "waiting" || task.attempts.size > 0) continue;
      const { pool } = task.request;
      if (!getOrCreate(isPoolUp, pool.key, () => isAnyUp(pool)))
        this.queue.cancel(task, new MeshStoppedError());
    }
  }

  /** Rejects the waiting tasks, because the mesh has stopped. */
  abandon(): void {
    this.queue.close(new MeshStoppedError());
  }

  #add(
    task: unknown,
    options: TaskOptions,
    own: Pick<TaskRequest, "isReservation" | "retain" | "send">,
  ): Task {
    checkSendOptions(options);
    options.signal?.throwIfAborted();
    const {
      to = ANY_AGENT,
      requiresCapabilities = [],
      priority = DEFAULT_PRIORITY,
      except,
    } = options;
    const { timeoutMs = DELEGATE_MS, ttlMs = timeoutMs } = options;
    const { thread, selector } = this.#ports;
    const nowMs = thread.refreshClock();
    const pool = poolOf(this.#ports, task, to, requiresCapabilities);
    if (options.waitsForAgent && !this.#ports.isRunning() && !isAnyUp(pool))
      throw new MeshStoppedError();
    const queued = this.queue.add({
      pool,
      priority,
      except,
      isIdempotent: options.idempotent === true,
      deadlineMs: nowMs + timeoutMs,
      startByMs: nowMs + Math.min(timeoutMs, ttlMs),
      waitsForAgent: (members) =>
        options.waitsForAgent === true ||
        Array.from(members).some((row) => selector.isService(row)),
      ...predictionsOf(this.#ports, task),
      ...own,
    });
    if (queued !== undefined) return queued;
    const isRoutable = (agent: number): boolean => selector.isRoutable(agent, pool.needs);
    const counts = countCapable(thread.view.registry, pool.members(), isRoutable);
    const capability = requiresCapabilities.join(", ") || to;
    const selection = to === ANY_AGENT ? "the mesh" : to;
    const { topology, remoteSigns } = thread.view;
    const isDevice = (row: number): boolean =>
      isNamedRow(topology, row) && remoteSigns.hasRemote[row] === 1 && !selector.isService(row);
    const isNarrowed = requiresCapabilities.length > 0;
    const hasDevices = isNarrowed && selector.withCapabilities(to, []).some(isDevice);
    throw new NoCapableAgentError(
      capability,
      isNarrowed ? selection : "the mesh",
      { ...counts, hasDevices },
      pool.needs.length === 0 ? selection : undefined,
    );
  }

  /** Waits for a task's end. An abort of `given` ends it, and reaches the agents that have it. */
  async #endOf(task: Task, given: AbortSignal | undefined): Promise<Ending | undefined> {
    this.#open.add(task);
    void task.ended.promise.then(() => this.#open.delete(task));
    if (given === undefined) return task.ended.promise;
    // A derived signal, so that many tasks can share one without a max-listeners warning.
    const signal = AbortSignal.any([given]);
    const abort = (): void => {
      for (const attempt of task.attempts) this.sentOf(attempt).abort.abort(given.reason);
      this.queue.cancel(task, given.reason);
    };
    signal.addEventListener("abort", abort, { once: true });
    const ending = await task.ended.promise;
    signal.removeEventListener("abort", abort);
    return ending;
  }

  #addressAt(agent: number): string {
    const { selector, thread } = this.#ports;
    return selector.nameAt(agent) ?? addressOf(thread.view.topology, agent);
  }

  #noteSent(attempt: Attempt): SentTask {
    const address = this.#addressAt(attempt.agent);
    const sent = { address, ask: 0, abort: new AbortController() };
    this.#sent.set(attempt, sent);
    return sent;
  }

  async #ask(attempt: Attempt, task: unknown, options: TaskOptions): Promise<Outcome> {
    const { thread, askSender } = this.#ports;
    const { topology } = thread.view;
    const { agent } = attempt;
    const { deadlineMs, startByMs } = attempt.task.request;
    const { priority, requiresCapabilities } = options;
    const sent = this.sentOf(attempt);
    if (options.beforeSend !== undefined) await options.beforeSend(sent.address);
    if (attempt.task.state === "over" || sent.abort.signal.aborted) return { kind: "abandoned" };
    const startedMs = thread.refreshClock();
    const asked: TaskAskOptions = {
      isTask: true,
      timeoutMs: Math.max(0, deadlineMs - startedMs),
      signal: sent.abort.signal,
      ...defined({ priority }),
      ...(startByMs < deadlineMs && { ttlMs: Math.max(0, startByMs - startedMs) }),
      // The receiver checks them again: its capabilities may change while the message is in transit.
      ...(requiresCapabilities?.length && { requiresCapabilities }),
    };
    const onOpen = (ask: number): void => {
      sent.ask = ask;
    };
    const isNamed = isNamedRow(topology, agent);
    const callsAction =
      isNamed && isCall(task) && [sent.address, kindOfName(sent.address)].includes(agentOf(task));
    const { messageForService } = options;
    const isService = this.#ports.selector.isService(agent);
    const isWrapped = messageForService !== undefined && isService;
    try {
      const { orchestrator } = topology;
      const answer = await askSender.open(
        orchestrator,
        agent,
        isWrapped ? messageForService(sent.address, task) : task,
        asked,
        undefined,
        undefined,
        onOpen,
      );
      const mayBeError = callsAction || (isService && isUncertain(answer));
      return outcomeOfAnswer(answer, mayBeError, thread.ports.clock.nowMs() - startedMs);
    } catch (error) {
      return asked.signal?.aborted ? { kind: "abandoned", error } : outcomeOfError(error, isNamed);
    }
  }
}

function isAnyUp(pool: Pool): boolean {
  return Array.from(pool.members()).some((agent) => pool.statusOf(agent) !== "down");
}

function isAllDown(pool: Pool): boolean {
  return pool.members().length > 0 && !isAnyUp(pool);
}

/** The error of a task that has waited in the queue until its timeout. */
export function neverAssigned(
  result: Pick<DelegationResult, "agent" | "tried" | "refusals" | "allDown">,
): MeshError {
  const { agent: selection, tried, refusals = [], allDown } = result;
  const named = refusals.slice(0, NAMED_REFUSALS).map(({ agent, count, reason, pausedMs }) => {
    const tasks = count === 1 ? "a task" : `${count} tasks in a row`;
    const pause = pausedMs > 0 ? `, and gets none for ${Math.ceil(pausedMs / 1000)} s more` : "";
    return `${agent} has refused ${tasks} (${reason})${pause}`;
  });
  if (refusals.length > named.length)
    named.push(`${refusals.length - named.length} more have refused tasks`);
  if (allDown) named.unshift("all that can do it are down or routed around");
  const fate = tried.length === 0 ? "was never sent and did not run" : "did not run";
  const cause = named.join("; ") || "add agents, or raise timeoutMs";
  const text = `no agent of ${selection} took the task within timeoutMs, so it ${fate}; ${cause}`;
  return new MeshError("MESH_TIMEOUT", text);
}
