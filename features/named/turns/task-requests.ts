/**
 * `ctx.delegate` in an action whose history is kept. Main's queue assigns an agent, and the history has that assignment
 * before the task is sent. So no other agent gets the task after a crash.
 */

import { coordinatorOfName, isName } from "../../../actors/thread/addresses.ts";
import type { DelegateOptions, DelegationResult } from "../../../base/api/actor/delegation.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { type Answer, ready } from "../../../base/api/actor/result.ts";
import type { KindDelegateOptions } from "../../../base/api/named/all.ts";
import { agentOf, type Call, isCall, resultOf, withTransit } from "../../../base/api/named/call.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import {
  DELEGATE_MS,
  type Reservation,
  type ReservationEnd,
} from "../../../operations/tasks/delegations.ts";
import { outcomeOfAnswer, outcomeOfError } from "../../../operations/tasks/task-outcomes.ts";
import { callOf } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import { askService, errorOfAnswer, isNodeLoss } from "../calls/request-keys.ts";
import type { TaskStep } from "../groups/assigned-tasks.ts";
import type { GroupCall, TaskCall } from "../groups/group-calls.ts";
import { callMain } from "../groups/group-rpc.ts";
import { requesting, setTimeoutIn } from "../runs/calls/calls.ts";
import { ChildCall, type ChildOptions } from "../runs/calls/child-call.ts";
import { ordinaryCall } from "../runs/calls/ordinary-call.ts";
import { isServiceKind, RequestKeys } from "../runs/calls/service-requests.ts";
import type { Operation, Wait } from "../runs/operation.ts";
import type { Run, RunParts } from "../runs/run.ts";
import type { Entry } from "../runs/stored/records.ts";
import { isChildTrouble } from "../runs/trouble.ts";

type Parts = RunParts & { readonly newId: () => string };

const ABANDONED: ReservationEnd = { kind: "abandoned" };

function reserve(
  parts: Parts,
  run: Run,
  call: GroupCall,
  options: KindDelegateOptions,
): Promise<Reservation> {
  const request = { ...call, args: [], options, isOfRun: !run.isImpatient, onlyReserves: true };
  return callMain(parts.callMain, parts.newId(), request) as Promise<Reservation>;
}

function release(parts: Parts, call: GroupCall, id: number, end: ReservationEnd): void {
  const onlyReleases = { id, kind: end.kind };
  const request = { ...call, args: [], options: {}, onlyReleases };
  // If this is lost, main ends the reservation once its agent is idle.
  callMain(parts.callMain, parts.newId(), request).catch(() => {});
}

/** The task of `ctx.delegate(kind)`, which the action itself calls. `plain` is the operation without a kept history. */
export function childTask(parts: Parts, run: Run, call: GroupCall, plain: Operation): Operation {
  const { action, args, caller } = call;
  const { signal: given, ...settings } = call.options as KindDelegateOptions;
  const defaultMs = parts.catalog.find(call.kind)?.outline.timeoutMs;
  const timeoutMs = settings.timeoutMs === defaultMs ? undefined : settings.timeoutMs;
  const options: ChildOptions = {
    ...defined({ signal: given, priority: settings.priority }),
    header: { address: caller },
    args,
    timeoutMs,
    beginMs: defaultMs ?? CALL_TIMEOUT_MS,
  };
  const send = (signal: AbortSignal | undefined): Promise<Reservation> =>
    reserve(parts, run, call, { ...settings, ...defined({ signal }) });
  const reserving = requesting(run, plain.name, given, send, true);

  /** The call of an ordinary action, which has no children. */
  async function callAssigned(wait: Wait, agent: string): Promise<unknown> {
    const target = coordinatorOfName(parts.thread.view.topology, agent);
    const message = callOf(agent, caller, action, args);
    return wait.outcomeFor(await ordinaryCall(parts, run, wait, target, message, options));
  }

  async function start(wait: Wait): Promise<unknown> {
    if (!run.isKept) return plain.start(wait);
    const entry = wait.entry as Entry;
    if (entry.child !== undefined) return new ChildCall(run, wait, options).reply();
    if (entry.assignedTo !== undefined) return callAssigned(wait, entry.assignedTo);
    const { id, agent } = (await reserving.start(wait)) as Reservation;
    let end = ABANDONED;
    try {
      if (wait.deliver !== undefined) return undefined;
      if (run.storage.mayBeChild(entry)) entry.child = { agent, action };
      else entry.assignedTo = agent;
      run.children.add(wait);
      run.touch(entry);
      await run.storage.flushSoon();
      if (wait.deliver !== undefined || run.children.isStopping(entry))
        return new Promise(() => {});
      const reply = await (entry.child === undefined
        ? callAssigned(wait, agent)
        : new ChildCall(run, wait, options, false).reply());
      end = { kind: "finished" };
      return reply;
    } catch (error) {
      if (!entry.isStopping)
        end = isRefusal(error) ? { kind: "answered" } : outcomeOfError(error, true);
      throw error;
    } finally {
      release(parts, call, id, end);
    }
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

/** Any other task, which main sends. `plain` is the operation without a kept history. */
export function plainTask(parts: Parts, run: Run, call: TaskCall, plain: Operation): Operation {
  const { task } = call;
  const { signal: given, ...settings } = call.options as DelegateOptions;
  const { view, ports } = parts.thread;

  const requestKeys = new RequestKeys(run);
  const isService = (agent: string): boolean =>
    isName(view, agent) && isServiceKind(parts.catalog.find(kindOfName(agent)));

  async function send(
    signal: AbortSignal | undefined,
    _key: unknown,
    wait: Wait,
  ): Promise<unknown> {
    const entry = wait.entry as Entry;
    for (;;) {
      if (entry.assignedTo === undefined) {
        const result = await assign(entry, signal);
        // The service's next node knows whether the task was sent.
        const hasServiceFailed = isService(result.agent) && result.answer.state !== 1;
        if (!hasServiceFailed || !isNodeLoss(result.answer)) return result;
      }
      const agent = entry.assignedTo as string;
      const result = await resend(entry, agent, signal);
      if (!isService(agent) || result.answer.state === 1) return result;
      if (errorOfAnswer(result.answer)?.code !== "MESH_SERVICE_UNAVAILABLE") return result;
      // The service has not begun the task, which therefore returns to the queue.
      entry.assignedTo = undefined;
    }
  }

  /** Queues the task, and stores each assignment before main sends it. */
  async function assign(entry: Entry, signal: AbortSignal | undefined): Promise<DelegationResult> {
    requestKeys.renew(entry);
    const requestKey = requestKeys.next(entry, "an agent", "the task");
    const id = parts.newId();
    const request = (
      says: "begin" | "stored" | "not stored",
      own?: AbortSignal,
    ): Promise<TaskStep> => {
      const options = { ...settings, ...defined({ signal: own }) };
      const step = {
        ...call,
        task: says === "begin" ? task : undefined,
        options,
        isOfRun: !run.isImpatient,
        requestKey,
        run: { id, says },
      };
      return callMain(parts.callMain, parts.newId(), step) as Promise<TaskStep>;
    };
    const { transaction } = run;
    // A task that a finished action has not awaited is still sent, because no other attempt will send it.
    let hasFinished = false;
    run.onEnd(() => {
      hasFinished = transaction.cell.alive;
    });
    try {
      let step = await request("begin", signal);
      while ("assignedTo" in step) {
        entry.assignedTo = step.assignedTo;
        run.touch(entry);
        await run.storage.flushSoon();
        // The run has moved or restarted. Its next attempt may not know this assignment, and would delegate again.
        if (!transaction.cell.alive && !hasFinished) throw transaction.endedError();
        step = await request("stored", signal);
      }
      return step.result;
    } catch (error) {
      request("not stored").catch(() => {});
      // A run that is retried after an error delegates the task again, unless it may still be running.
      if (!isChildTrouble(run, error)) entry.assignedTo = undefined;
      throw error;
    }
  }

  /** Sends the task to its stored agent again, and waits for that agent if it is offline. */
  async function resend(
    entry: Entry,
    agent: string,
    signal: AbortSignal | undefined,
  ): Promise<DelegationResult> {
    const isNamed = isName(view, agent);
    const kind = kindOfName(agent);
    const callsAction = isNamed && isCall(task) && [agent, kind].includes(agentOf(task));
    const named: Call = callsAction
      ? [agent, ...((task as Call).slice(1) as [string])]
      : [agent, Verb.MESSAGE, task];
    const { timeoutMs = DELEGATE_MS, priority } = settings;
    const options = { timeoutMs, ...defined({ signal, priority }) };
    const startedMs = ports.clock.nowMs();
    const target = isNamed ? coordinatorOfName(view.topology, agent) : agent;
    const ask = (message: unknown): Promise<Answer> =>
      run.transaction.cell.ask(target, message, options);
    const reply = await (isService(agent)
      ? askService(ask, named, requestKeys.next(entry, agent, "the task"))
      : ask(isNamed ? named : task));
    const elapsedMs = ports.clock.nowMs() - startedMs;
    let answer = outcomeOfAnswer(isNamed ? withTransit(reply) : reply, isNamed, elapsedMs)
      .answer as Answer;
    if (isNamed && !callsAction && answer.state === 1) answer = ready(resultOf(answer, [agent]));
    return { agent, answer, elapsedMs, tried: [agent], hedged: false };
  }

  const assigned = requesting(run, plain.name, given, send);
  return { ...plain, start: (wait) => (run.isKept ? assigned : plain).start(wait) };
}
