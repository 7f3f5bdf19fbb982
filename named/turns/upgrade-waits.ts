import type { AgentCell } from "../../actors/cell.ts";
import { sectorOf } from "../../coordination/topology/topology.ts";
import type { FeatureRequest } from "../calls/code-features.ts";
import { pause } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** Interval between reports of a sector that is still waiting, ms. */
const REPORT_MS = 1000;

/** Holds calls that this node's code cannot run during a rolling upgrade. They move with their sector, unfinished. */
export class UpgradeWaits {
  readonly #parts: WorkerParts;
  /** The calls of one sector that need the same feature share a report. */
  readonly #reports = new Map<string, Promise<boolean>>();

  constructor(parts: WorkerParts) {
    this.#parts = parts;
  }

  /** Asks for the sector to move. With `mayWait`, resolves only when the agent has left, or no node has the feature. */
  async wait(cell: AgentCell, feature: string, mayWait: boolean): Promise<void> {
    const { plan, view } = this.#parts.thread;
    const sector = sectorOf(view.topology, cell.self);
    for (let isWanted = plan.hasNodes; isWanted && cell.alive; ) {
      const key = `${sector} ${feature}`;
      const report =
        this.#reports.get(key) ??
        this.#report({ type: "missing feature", sector, feature }).finally(() =>
          this.#reports.delete(key),
        );
      this.#reports.set(key, report);
      if (mayWait) cell.waitsFor(`a node whose kinds have ${feature}`);
      isWanted = mayWait && (await report);
    }
  }

  async #report(request: FeatureRequest): Promise<boolean> {
    if ((await this.#parts.callMain(request).catch(() => true)) !== true) return false;
    await pause(this.#parts.thread, REPORT_MS);
    return true;
  }
}
