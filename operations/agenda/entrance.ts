import { checkSendOptions } from "../../actors/sending/send-options.ts";
import type { Spans } from "../../actors/sending/spans.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { GatherResult } from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { Span } from "../../base/platform/logging/telemetry.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { CallOptions, OpenOperations } from "../orchestrator/open-operations.ts";
import type { OperationRequest } from "../orchestrator/operation-attempt.ts";
import type { OperationEntry, OperationResult } from "../orchestrator/operation-entry.ts";
import { checkStrategy, planOperation } from "../orchestrator/operation-plan.ts";
import { requestFactsOf } from "../orchestrator/operation-request.ts";
import type { Orchestrator } from "../orchestrator/orchestrator.ts";
import type { Selection, Selector } from "../orchestrator/selection.ts";
import type { Agenda } from "./agenda.ts";
import { type AgendaRecord, askedOf } from "./agenda-record.ts";
import type { TimedCall } from "./timed-call.ts";

/** The interval at which a call looks whether a backup's pause is over, ms. */
const POLL_MS = 5;

/** A request for admission, with the selection that it is for; null if it has none of its own. */
export interface Admission extends OperationRequest {
  readonly select: Selection | null;
}

/** Work that the operating mode has admitted. `leftMs` is what a wait for the mode has left of the caller's timeout. */
export type Admitted<T> = (leftMs: number | undefined) => Promise<T>;

/** Dependencies of {@link Entrance}. */
export interface EntrancePorts {
  readonly later: Scheduler;
  readonly spans: Spans;
  readonly selector: Selector;
  readonly orchestrator: Orchestrator;
  readonly open: OpenOperations;
  readonly agenda: Agenda;
  /** Starts `work` when the operating mode allows it. */
  admit<T>(request: OperationRequest, work: Admitted<T>): Promise<T>;
  /** The default timeout of an operation without a T in the present mode, ms. */
  usualMs(): number;
  /** False once the mesh stops. Throws while it is frozen or paused for a backup. */
  isRunning(): boolean;
  /** Whether the mesh is paused for a backup, and not by a freeze. */
  isBackingUp(): boolean;
}

/** The way in for every cascade and scatter-gather. It joins the operation with its id, or is admitted, and then waits as a record or begins. */
export class Entrance {
  readonly #ports: EntrancePorts;

  constructor(ports: EntrancePorts) {
    this.#ports = ports;
  }

  /** Resolves with the operation's result. Rejects as `mesh.cascade` does. */
  async call(call: TimedCall): Promise<OperationResult> {
    const { spans, agenda } = this.#ports;
    const { options, strategy } = call;
    checkSendOptions(options);
    if (strategy !== undefined) checkStrategy(strategy);
    const record = agenda.recordOf(call);
    return spans.run(
      { name: strategy === undefined ? "mesh scatter-gather" : "mesh cascade" },
      () => (record === undefined ? this.#begin(call) : this.submit(record, options)),
      (span, result) => this.#annotate(span, result),
    );
  }

  /** Has the node that leads run a record's call. */
  async submit(
    record: AgendaRecord,
    { signal, timeoutMs, onProgress }: CallOptions,
  ): Promise<OperationResult> {
    const { agenda, isRunning, isBackingUp } = this.#ports;
    const options = defined({ signal, timeoutMs, onProgress });
    signal?.throwIfAborted();
    if (!isBackingUp() && !isRunning()) throw new MeshStoppedError();
    return agenda.nodes?.submit(record, options) ?? this.callHere(record, options);
  }

  /** Runs a record's call on the node that leads. */
  callHere(record: AgendaRecord, options: CallOptions): Promise<OperationResult> {
    const { open, agenda } = this.#ports;
    const asked = askedOf(record);
    const { dateMs: _, ...undated } = record.request;
    const request = record.isDelay ? undated : record.request;
    const checkNew = (): void => agenda.checkNew(record);
    return open.call({ ...asked, request }, { ...options, checkNew }, (entry) => {
      entry.asked = asked;
      const admission = {
        ...this.#admissionOf({ ...record, strategy: record.request.strategy }, entry),
        ...(record.all && { select: null, agents: () => 0 }),
      };
      const accept = (): Promise<OperationResult> => agenda.accept(entry, record, options);
      return this.admit(admission, accept, agenda.isNear(record));
    });
  }

  /** Begins an operation that needs no record. */
  #begin(call: TimedCall): Promise<OperationResult> {
    const { open, selector, orchestrator, usualMs, isBackingUp } = this.#ports;
    const { operation, options, strategy } = call;
    const { payload, verb, aheadMs } = planOperation(operation, 0);
    const request = requestFactsOf(operation, options, strategy, selector);
    const kind = strategy === undefined ? "scatter-gather" : "cascade";
    const select = options.select ?? "all";
    const asked = { kind, payload, verb, request, select, ...defined({ aheadMs }) } as const;
    return open.call(asked, options, (entry) =>
      this.admit(this.#admissionOf(call, entry), async (leftMs) => {
        const { signal } = entry.controller;
        if (isBackingUp()) await this.#backupEnded(signal);
        const own = { ...options, ...defined({ timeoutMs: leftMs }), entry, signal };
        return strategy === undefined
          ? orchestrator.scatterGather(operation, own, usualMs())
          : orchestrator.cascade(operation, { ...own, strategy }, usualMs());
      }),
    );
  }

  async #backupEnded(signal: AbortSignal): Promise<void> {
    const { isBackingUp, later } = this.#ports;
    while (isBackingUp() && !signal.aborted) await pauseOn(later, POLL_MS);
  }

  #admissionOf(
    { operation, options: { select, timeoutMs }, strategy }: Omit<TimedCall, "all">,
    entry: OperationEntry,
  ): Admission {
    const { priority = 1, requiresCapabilities = [] } = operation;
    return {
      operation: strategy === undefined ? "scatter" : "cascade",
      agents: () => this.#ports.selector.withCapabilities(select, requiresCapabilities).length,
      priority,
      // A parallel cascade reaches all agents at once with no gate, so the mode treats it as a scatter-gather.
      scatters: strategy === undefined || strategy === "parallel",
      signal: entry.controller.signal,
      timeoutMs,
      select,
    };
  }

  /** Runs `work` when its agents are listed and the mode allows it. Without `isNear`, the mode at its T decides instead. */
  admit<T>(request: Admission, work: Admitted<T>, isNear = true): Promise<T> {
    const { spans, selector, agenda, admit } = this.#ports;
    let leftMs: number | undefined;
    const bound = spans.bound(() => work(leftMs));
    const admitted: Admitted<T> = (ms) => {
      leftMs = ms;
      agenda.sendMissed();
      return bound();
    };
    const run = (): Promise<T> => (isNear ? admit(request, admitted) : bound());
    return selector.refresh(request.select)?.then(run) ?? run();
  }

  #annotate(span: Span, result: Omit<GatherResult, "status">): void {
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
}
