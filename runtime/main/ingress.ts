import { checkSendOptions } from "../../actors/sending/send-options.ts";
import type { Spans } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { ActorAccess } from "../../api/mesh/mesh-services.ts";
import type {
  CascadeStrategy,
  DelegationResult,
  GatherResult,
  Operation,
} from "../../api/mesh/operation-api.ts";
import { defined } from "../../coordination/primitives/values.ts";
import type { RunAll } from "../../operations/agenda/record-sender.ts";
import type { TimedCall } from "../../operations/agenda/timed-call.ts";
import type { OperationRequest } from "../../operations/orchestrator/operation-attempt.ts";
import type { OperationResult } from "../../operations/orchestrator/operation-entry.ts";
import {
  checkStrategy,
  planOperation,
  type ScatterOptions,
} from "../../operations/orchestrator/operation-plan.ts";
import { requestFactsOf } from "../../operations/orchestrator/operation-request.ts";
import type { Selection } from "../../operations/orchestrator/selection.ts";
import {
  DELEGATE_MS,
  type Reservation,
  type ReservationEnd,
  type TaskOptions,
} from "../../operations/tasks/delegations.ts";
import { SAMPLE } from "../../operations/tasks/outside-asks.ts";
import { runPipeline } from "../../operations/tasks/pipeline.ts";
import type { Span } from "../../platform/logging/telemetry.ts";
import { USUAL_TIMEOUT_MS as USUAL_MS } from "../../supervisors/safeguards/modes.ts";
import type { Safeguards } from "../../supervisors/safeguards/safeguards.ts";
import type { MainOperations } from "./main-operations.ts";

/** A request for admission, with the selection that it is for; null if it has none of its own. */
interface Request extends OperationRequest {
  readonly select: Selection | null;
}

/** Entry point for work from outside the mesh. */
export interface Ingress
  extends Pick<Mesh, "cascade" | "broadcast" | "pipeline">,
    Pick<ActorAccess, "ask"> {
  scatterGather(operation: Operation, options?: ScatterOptions): Promise<GatherResult>;
  /** Keeps a call of `mesh.all` as a record until shortly before its T; undefined if that is too near. */
  scheduleAll(call: TimedCall): Promise<unknown> | undefined;
  /** Sets what carries out those calls. */
  serveAll(run: RunAll): void;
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
    open,
    asks,
    delegations,
    agenda,
  }: Pick<MainOperations, "selector" | "orchestrator" | "open" | "asks" | "delegations" | "agenda">,
  modes: Safeguards["modes"],
  spans: Spans,
  thread: ThreadContext,
): Ingress {
  /** Runs the task when the mode allows it, in a span that includes the wait. */
  function runAdmitted<T>(
    name: string,
    request: Request,
    task: (leftMs: number | undefined) => Promise<T>,
    annotate?: (span: Span, result: T) => void,
  ): Promise<T> {
    const admit = (): Promise<T> => {
      let leftMs: number | undefined;
      const bound = spans.bound(() => task(leftMs));
      const run = (): Promise<T> =>
        modes.run(request, (ms) => {
          leftMs = ms;
          agenda.sendMissed();
          return bound();
        });
      return selector.refresh(request.select)?.then(run) ?? run();
    };
    return spans.run({ name }, admit, annotate);
  }

  /** A call that joins an operation needs no admission. `work` gets the options with the entry and its signal. */
  async function runOrJoin<Options extends ScatterOptions, Result extends OperationResult>(
    operation: Operation,
    options: Options | undefined,
    strategy: CascadeStrategy | undefined,
    work: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    checkSendOptions(options);
    if (strategy !== undefined) checkStrategy(strategy);
    const record = agenda.recordOf({ operation, options: options ?? {}, strategy });
    if (record !== undefined) {
      const name = strategy === undefined ? "mesh scatter-gather" : "mesh cascade";
      return spans.run(
        { name },
        () => agenda.call(record, options ?? {}),
        annotateGather,
      ) as Promise<Result>;
    }
    const { payload, verb, aheadMs } = planOperation(operation, 0);
    const request = requestFactsOf(operation, options ?? {}, strategy, selector);
    const kind = strategy === undefined ? "scatter-gather" : "cascade";
    return open.call(
      { kind, payload, verb, request, ...defined({ aheadMs }) },
      options ?? {},
      (entry) => work({ ...(options as Options), entry, signal: entry.controller.signal }),
    );
  }

  function annotateGather(span: Span, result: Omit<GatherResult, "status">): void {
    const { operationId, quorum, addressed, ready, conflict, transit, failed, skipped } = result;
    span.setAttributes({
      "mesh.operation": operationId,
      "mesh.addressed": addressed,
      "mesh.ready": ready,
      "mesh.conflict": conflict,
      "mesh.transit": transit,
      "mesh.failed": failed,
      "mesh.skipped": skipped,
      "mesh.quorum": quorum.decision,
    });
    if (!quorum.achieved) spans.telemetry?.failed(span, quorum.reason);
  }

  function operationRequest(
    name: string,
    operation: Operation,
    options: ScatterOptions | undefined,
  ): Request {
    const { priority, requiresCapabilities = [] } = operation;
    const { select, signal, timeoutMs } = options ?? {};
    return requestOf(name, defined({ priority, signal, timeoutMs }), select, requiresCapabilities);
  }

  function requestOf(
    operation: string,
    options: Partial<Pick<OperationRequest, "priority" | "signal" | "timeoutMs">> | undefined,
    select: Selection,
    needs: readonly string[],
  ): Request {
    const { priority = 1, signal, timeoutMs } = options ?? {};
    const agents = (): number => count(select, needs);
    return { operation, priority, signal, timeoutMs, agents, scatters: true, select };
  }

  function taskRequest(options: TaskOptions | undefined): Request {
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
        asks.askMany(target, message, modes.withScaledTimeout(within(options, leftMs), USUAL_MS)),
      );
    },

    scatterGather: (operation, options) =>
      runOrJoin(operation, options, undefined, (own) =>
        runAdmitted(
          "mesh scatter-gather",
          operationRequest("scatter", operation, own),
          (leftMs) =>
            orchestrator.scatterGather(
              operation,
              within(own, leftMs),
              USUAL_MS * modes.limits.patience,
            ),
          annotateGather,
        ),
      ),

    cascade(operation, options) {
      const strategy = options?.strategy ?? "wave";
      // A parallel cascade reaches all agents at once with no gate, so the mode treats it as a scatter-gather.
      const scatters = strategy === "parallel";
      return runOrJoin(operation, options, strategy, (own) =>
        runAdmitted(
          "mesh cascade",
          { ...operationRequest("cascade", operation, own), scatters },
          (leftMs) =>
            orchestrator.cascade(operation, within(own, leftMs), USUAL_MS * modes.limits.patience),
          annotateGather,
        ),
      );
    },

    scheduleAll(call) {
      const record = agenda.recordOf(call);
      return record && agenda.call(record, call.options);
    },

    serveAll(run) {
      agenda.sender.runAll = run;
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
