import type { Clock } from "../api/actor/ports.ts";
import type { ConflictFacade } from "../conflicts/conflict-facade.ts";
import { MessageTraces } from "../inspection/message-traces.ts";
import { LiveMesh } from "../operations/history/live.ts";
import { OperationHistory } from "../operations/history/operation-history.ts";
import { OperationSpans } from "../operations/history/operation-spans.ts";
import { PastOperations } from "../operations/history/past-operations.ts";
import { KpiRecorder } from "../operations/orchestrator/kpi-recorder.ts";
import type { ScatterGather } from "../operations/orchestrator/scatter-gather.ts";
import type { Dispatcher } from "./dispatch/dispatcher.ts";

/** The dependencies of {@link OperationMonitor}. */
export interface OperationMonitorPorts {
  readonly dispatcher: Pick<Dispatcher, "view" | "spans">;
  readonly gathers: ScatterGather;
  readonly clock: Clock;
  readonly conflicts: () => ConflictFacade;
  readonly hasSharedStore: boolean;
}

/** Records operations for KPIs, the live view, the history and traces. */
export class OperationMonitor {
  readonly scores: KpiRecorder;
  readonly live: LiveMesh;
  readonly past: PastOperations;
  readonly #history: OperationHistory;
  readonly #view: Dispatcher["view"];

  constructor({ dispatcher, gathers, clock, conflicts, hasSharedStore }: OperationMonitorPorts) {
    const { view, spans } = dispatcher;
    this.#view = view;
    this.scores = new KpiRecorder(clock.nowMs());
    this.live = new LiveMesh(view, gathers, this.scores, clock);
    this.#history = new OperationHistory(view, gathers, clock);
    // Watches after `live`, because it reads each operation's result from there.
    this.past = new PastOperations(this.live, conflicts, hasSharedStore);
    gathers.watch(this.past);
    gathers.watch(new OperationSpans(spans, view.topology));
  }

  traces(): MessageTraces {
    return new MessageTraces(this.#view, {
      operation: async (id, options) => this.#history.trace(id, options),
      history: (limit) => this.past.list(limit),
    });
  }
}
