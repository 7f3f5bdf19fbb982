import type { ScatterOptions } from "../actors/operations/orchestrator/operation-plan.ts";
import type { Orchestrator } from "../actors/operations/orchestrator/orchestrator.ts";
import type { Selection, Selector } from "../actors/operations/orchestrator/selection.ts";
import {
  DELEGATE_MS,
  type Delegations,
  SAMPLE,
  type TaskOptions,
} from "../actors/operations/tasks/delegations.ts";
import type { Spans } from "../actors/sending/spans.ts";
import type { AskOptions } from "../api/actor/context.ts";
import type { Target } from "../api/actor/ref.ts";
import type { Answer } from "../api/actor/result.ts";
import type { BroadcastOptions, BroadcastResult } from "../api/mesh/mesh-api.ts";
import type {
  AskGroups,
  AskSelection,
  CascadeOptions,
  CascadeResult,
  DelegationResult,
  GatherResult,
  Operation,
  PipelineOptions,
  PipelineResult,
} from "../api/mesh/operation-api.ts";
import type { Span } from "../platform/logging/telemetry.ts";
import type { MeshModes, OperationRequest } from "../supervisors/safeguards/modes.ts";

/** Default timeout, ms. The operating mode may extend it. */
const USUAL_MS = 5_000;

/** The services that the entrance forwards work to. */
export interface IngressPorts {
  readonly modes: MeshModes;
  readonly selector: Selector;
  readonly orchestrator: Orchestrator;
  readonly delegations: Delegations;
  readonly spans: Spans;
}

/** A request for admission, with the selection that it is for. */
interface Request extends OperationRequest {
  readonly select: Selection;
}

/** Entry point for work from outside the mesh. The operating mode decides whether, when and how the work starts. */
export class Ingress {
  readonly #ports: IngressPorts;

  constructor(ports: IngressPorts) {
    this.#ports = ports;
  }

  ask(
    target: Target | AskSelection,
    message: unknown,
    options?: AskOptions,
  ): Promise<Answer | AskGroups> {
    const { modes, delegations } = this.#ports;
    if (typeof target !== "object") {
      const refusal = modes.refusalOf(options?.priority ?? 1);
      if (refusal !== undefined) return Promise.reject(refusal);
      return delegations.ask(target, message, modes.withScaledTimeout(options, USUAL_MS));
    }
    const { sample = SAMPLE, select, capability } = target;
    const needs = capability === undefined ? [] : [capability];
    const request = {
      ...this.#request("ask", options, select, needs),
      agents: () => Math.min(sample, this.#count(select, needs)),
    };
    return this.#run("mesh ask sample", request, () =>
      delegations.askMany(target, message, modes.withScaledTimeout(options, USUAL_MS)),
    );
  }

  scatterGather(operation: Operation, options?: ScatterOptions): Promise<GatherResult> {
    const { modes, orchestrator } = this.#ports;
    const request = this.#operation("scatter", operation, options);
    return this.#run(
      "mesh scatter-gather",
      request,
      () => orchestrator.scatterGather(operation, options, USUAL_MS * modes.limits.patience),
      (span, result) => this.#tell(span, result),
    );
  }

  cascade(operation: Operation, options?: CascadeOptions): Promise<CascadeResult> {
    const { modes, orchestrator } = this.#ports;
    // A parallel cascade reaches all agents at once with no gate, so the mode treats it as a scatter-gather.
    const scatters = options?.strategy === "parallel";
    const request = { ...this.#operation("cascade", operation, options), scatters };
    return this.#run(
      "mesh cascade",
      request,
      () => orchestrator.cascade(operation, options, USUAL_MS * modes.limits.patience),
      (span, result) => this.#tell(span, result),
    );
  }

  broadcast(message: unknown, options?: BroadcastOptions): Promise<BroadcastResult> {
    const { modes, orchestrator } = this.#ports;
    const needs = options?.requiresCapabilities ?? [];
    const request = this.#request("broadcast", options, options?.select, needs);
    return this.#run("mesh broadcast", request, () =>
      orchestrator.broadcast(message, modes.withScaledTimeout(options, USUAL_MS)),
    );
  }

  delegate<V>(task: unknown, options?: TaskOptions): Promise<DelegationResult<V>> {
    const { modes, delegations } = this.#ports;
    const request = { ...this.#request("delegate", options, options?.to, []), agents: () => 1 };
    return this.#run("mesh delegate", request, () =>
      delegations.delegate<V>(task, modes.withScaledTimeout(options, DELEGATE_MS)),
    );
  }

  pipeline<V>(
    message: unknown,
    stages: readonly string[],
    options?: PipelineOptions,
  ): Promise<PipelineResult<V>> {
    const { modes, delegations } = this.#ports;
    const request = {
      ...this.#request("pipeline", options, undefined, []),
      agents: () => stages.length,
    };
    return this.#run("mesh pipeline", request, () =>
      delegations.pipeline<V>(message, stages, modes.withScaledTimeout(options, USUAL_MS)),
    );
  }

  /** Runs the task when the mode allows it, in a span that includes the wait. */
  #run<T>(
    name: string,
    request: Request,
    task: () => Promise<T>,
    annotate?: (span: Span, result: T) => void,
  ): Promise<T> {
    const { modes, spans, selector } = this.#ports;
    const admit = (): Promise<T> => {
      const bound = spans.bound(task);
      const run = (): Promise<T> => modes.run(request, bound);
      return selector.refresh(request.select)?.then(run) ?? run();
    };
    return spans.run({ name }, admit, annotate);
  }

  #tell(span: Span, result: Omit<GatherResult, "status">): void {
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
    if (!quorum.achieved) this.#ports.spans.telemetry?.failed(span, quorum.reason);
  }

  #operation(name: string, operation: Operation, options: ScatterOptions | undefined): Request {
    // The orchestrator reports an invalid operation.
    const { priority, requiresCapabilities = [] } = operation ?? {};
    const { select, signal } = options ?? {};
    const known = { ...(priority !== undefined && { priority }), ...(signal && { signal }) };
    return this.#request(name, known, select, requiresCapabilities);
  }

  #request(
    operation: string,
    options: { readonly priority?: number; readonly signal?: AbortSignal } | undefined,
    select: Selection,
    needs: readonly string[],
  ): Request {
    const { priority = 1, signal } = options ?? {};
    const agents = (): number => this.#count(select, needs);
    return { operation, priority, signal, agents, scatters: true, select };
  }

  #count(select: Selection, needs: readonly string[]): number {
    return this.#ports.selector.withCapabilities(select, needs).length;
  }
}
