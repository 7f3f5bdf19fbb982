import type { Spans } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { ActorAccess } from "../../base/api/mesh/mesh-services.ts";
import type {
  CascadeResult,
  DelegationResult,
  GatherResult,
  Operation,
} from "../../base/api/mesh/operation-api.ts";
import type { Admission, Admitted } from "../../operations/agenda/entrance.ts";
import type { NamedRecords } from "../../operations/agenda/record-sender.ts";
import type { TimedCall } from "../../operations/agenda/timed-call.ts";
import type { OperationRequest } from "../../operations/orchestrator/operation-attempt.ts";
import type { ScatterOptions } from "../../operations/orchestrator/operation-plan.ts";
import { SAMPLE } from "../../operations/orchestrator/sample-asks.ts";
import type { Selection } from "../../operations/orchestrator/selection.ts";
import {
  DELEGATE_MS,
  type Reservation,
  type ReservationEnd,
  type TaskOptions,
} from "../../operations/tasks/delegations.ts";
import { runPipeline } from "../../operations/tasks/pipeline.ts";
import { USUAL_TIMEOUT_MS as USUAL_MS } from "../../supervisors/safeguards/modes.ts";
import type { Safeguards } from "../../supervisors/safeguards/safeguards.ts";
import type { MainOperations } from "./main-operations.ts";

/** Entry point for work from outside the mesh. */
export interface Ingress
  extends Pick<Mesh, "cascade" | "broadcast" | "pipeline">,
    Pick<ActorAccess, "ask"> {
  scatterGather(operation: Operation, options?: ScatterOptions): Promise<GatherResult>;
  /** Keeps a call of `mesh.all` as a record until shortly before its T; undefined if that is too near. */
  scheduleAll(call: TimedCall): Promise<unknown> | undefined;
  /** Sets what carries out those calls, and loads the named agents of schedules. */
  serveRecords(named: NamedRecords): void;
  delegate<V>(task: unknown, options?: TaskOptions): Promise<DelegationResult<V>>;
  /** Queues a task like `delegate`, for a caller that sends it itself, and then calls `release`. */
  reserve(task: unknown, options: TaskOptions): Promise<Reservation>;
  release(id: number, end: ReservationEnd): void;
}

/** The operating mode decides whether, when and how the work starts. */
export function openIngress(
  {
    selector,
    orchestrator,
    entrance,
    asks,
    samples,
    delegations,
    agenda,
  }: Pick<
    MainOperations,
    "selector" | "orchestrator" | "entrance" | "asks" | "samples" | "delegations" | "agenda"
  >,
  modes: Safeguards["modes"],
  spans: Spans,
  thread: ThreadContext,
): Ingress {
  /** Runs the task when the mode allows it, in a span that includes the wait. */
  function runAdmitted<T>(name: string, request: Admission, task: Admitted<T>): Promise<T> {
    return spans.run({ name }, () => entrance.admit(request, task));
  }

  function requestOf(
    operation: string,
    options: Partial<Pick<OperationRequest, "priority" | "signal" | "timeoutMs">> | undefined,
    select: Selection,
    needs: readonly string[],
  ): Admission {
    const { priority = 1, signal, timeoutMs } = options ?? {};
    const agents = (): number => count(select, needs);
    return { operation, priority, signal, timeoutMs, agents, scatters: true, select };
  }

  function taskRequest(options: TaskOptions | undefined): Admission {
    const request = requestOf("delegate", options, options?.to, []);
    return { ...request, agents: () => 1, usualMs: DELEGATE_MS };
  }

  function count(select: Selection, needs: readonly string[]): number {
    return selector.withCapabilities(select, needs).length;
  }

  return {
    ask(target, message, options) {
      if (typeof target !== "object") {
        const refusal = modes.refusalOf(options?.priority ?? 1);
        if (refusal !== undefined) return Promise.reject(refusal);
        return asks.ask(target, message, modes.withScaledTimeout(options, USUAL_MS));
      }
      const { sample = SAMPLE, select, capability } = target;
      const needs = capability === undefined ? [] : [capability];
      const request = {
        ...requestOf("ask", options, select, needs),
        agents: () => Math.min(sample, count(select, needs)),
      };
      return runAdmitted("mesh ask sample", request, (leftMs) =>
        samples.ask(target, message, modes.withScaledTimeout(within(options, leftMs), USUAL_MS)),
      );
    },

    scatterGather: (operation, options = {}) =>
      entrance.call({ operation, options }) as Promise<GatherResult>,

    cascade: (operation, options = {}) =>
      entrance.call({
        operation,
        options,
        strategy: options.strategy ?? "wave",
      }) as Promise<CascadeResult>,

    scheduleAll(call) {
      const record = agenda.recordOf(call);
      return record && entrance.submit(record, call.options);
    },

    serveRecords(named) {
      agenda.sender.named = named;
    },

    broadcast(message, options) {
      const needs = options?.requiresCapabilities ?? [];
      const request = requestOf("broadcast", options, options?.select, needs);
      return runAdmitted("mesh broadcast", request, (leftMs) =>
        orchestrator.broadcaster.broadcast(
          message,
          modes.withScaledTimeout(within(options, leftMs), USUAL_MS),
        ),
      );
    },

    delegate(task, options) {
      return runAdmitted("mesh delegate", taskRequest(options), (leftMs) =>
        delegations.delegate(task, modes.withScaledTimeout(within(options, leftMs), DELEGATE_MS)),
      );
    },

    reserve(task, options) {
      return runAdmitted("mesh delegate", taskRequest(options), (leftMs) =>
        delegations.reserve(task, within(options, leftMs)),
      );
    },

    release: (id, end) => delegations.release(id, end),

    pipeline(message, stages, options) {
      const request = {
        ...requestOf("pipeline", options, undefined, []),
        agents: () => stages.length,
        select: null,
      };
      return runAdmitted("mesh pipeline", request, (leftMs) =>
        runPipeline(
          { thread, delegations, asks },
          message,
          stages,
          modes.withScaledTimeout(within(options, leftMs), USUAL_MS),
        ),
      );
    },
  };
}

/** The options with what a wait for the mode has left of their timeout. */
function within<Options>(options: Options, leftMs: number | undefined): Options {
  return leftMs === undefined ? options : { ...options, timeoutMs: leftMs };
}
