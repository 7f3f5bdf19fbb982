import { operationIdOf } from "../../../../actors/sending/shared-payloads.ts";
import type { ThreadPorts } from "../../../../actors/thread/context.ts";
import type { MeshEvents } from "../../../../base/api/mesh/mesh-events.ts";
import { wallOffsetMs } from "../../../../base/platform/clock.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { OperationFlag } from "../../../../mailbox/operation-frame.ts";
import type { Gather, GatherEnd } from "../../../../operations/orchestrator/gather.ts";
import type { GatherWatcher } from "../../../../operations/orchestrator/gather-ports.ts";
import type { KindSelections } from "../../../named/groups/kind-selections.ts";

/** Time that devices get to confirm an abort, and the first delay between two checks, which doubles; ms. */
const CONFIRM_MS = 2000;
const FIRST_CHECK_MS = 20;
/** Names in the log's warning. */
const LOGGED_NAMES = 20;

/** The dependencies of {@link AbortReports}. */
export interface AbortReportsPorts extends Pick<ThreadPorts, "clock" | "log"> {
  readonly selections: Pick<KindSelections, "unreached">;
  readonly later: Scheduler;
  readonly emit: (report: MeshEvents["aborted"]) => void;
}

/** Finds the devices that the abort of an operation has not reached. They have the operation, and so still act at T. */
export class AbortReports implements GatherWatcher {
  readonly #ports: AbortReportsPorts;
  readonly #running = new Set<Promise<void>>();

  constructor(ports: AbortReportsPorts) {
    this.#ports = ports;
  }

  began(): void {}

  ended(gather: Gather, end: GatherEnd): void {
    const { isPart, flags, arrivalMs } = gather.plan;
    const holds = (flags & OperationFlag.HOLD) !== 0;
    if (end !== "aborted" || isPart || !holds || arrivalMs <= this.#ports.clock.nowMs()) return;
    const report = this.#report(gather).finally(() => this.#running.delete(report));
    this.#running.add(report);
  }

  /** Resolves when the aborts so far have been reported. */
  async settled(): Promise<void> {
    await Promise.all(this.#running);
  }

  async #report({ plan, shares, cancelled: reason }: Gather): Promise<void> {
    const { clock, log, later, selections, emit } = this.#ports;
    const operationId = operationIdOf(plan.facts);
    const endMs = clock.nowMs() + CONFIRM_MS;
    let sectors = [...shares.keys()];
    let unreached: string[] = [];
    let isComplete = true;
    const ask = (sector: number): Promise<string[]> =>
      selections.unreached(plan.facts.messageId, sector).catch(() => {
        isComplete = false;
        return [];
      });
    for (let waitMs = FIRST_CHECK_MS; sectors.length > 0 && clock.nowMs() < endMs; waitMs *= 2) {
      await pauseOn(later, Math.min(waitMs, endMs - clock.nowMs()));
      const names = await Promise.all(sectors.map(ask));
      sectors = sectors.filter((_, i) => names[i].length > 0);
      unreached = names.flat().sort();
    }
    if (unreached.length > 0 || !isComplete) {
      const devices = unreached.slice(0, LOGGED_NAMES);
      const fields = { operation: operationId, unreached: unreached.length, devices, isComplete };
      log.warn(fields, "an abort did not reach all devices, which may still act at T");
    }
    const arrivalMs = plan.arrivalMs + wallOffsetMs(clock);
    emit({ operationId, arrivalMs, reason, unreached, isComplete });
  }
}
