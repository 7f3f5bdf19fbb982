import type { ThreadContext } from "../../actors/thread/context.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { aheadMsOf, OperationFlag } from "../../mailbox/operation-frame.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import type { Gather, GatherEnd } from "./gather.ts";
import type { GatherWatcher } from "./gather-ports.ts";
import type { ScatterGather } from "./scatter-gather.ts";

/**
 * For each agent, the latest operation that has reached it and may have changed it. A retry or a missed operation must not follow
 * that one, which it would undo. Of another node's operations, it knows only the parts that ran here.
 */
export class ReachedAgents implements GatherWatcher {
  readonly #view: ThreadView;
  readonly #gathers: ScatterGather;
  /** By row: when that operation was due, ms since the epoch. */
  readonly #dueMs: Float64Array;
  /** By row: the hash of the named agent that was in it. */
  readonly #hashes: Int32Array;

  constructor({ view, departures }: ThreadContext, gathers: ScatterGather) {
    this.#view = view;
    this.#gathers = gathers;
    this.#dueMs = new Float64Array(view.topology.agents);
    this.#hashes = new Int32Array(view.topology.agents);
    gathers.watch(this);
    departures.onAgent((row) => {
      this.#dueMs[row] = 0;
    });
  }

  ended(gather: Gather, end: GatherEnd): void {
    if (end === "gate-failed" || !mayChange(gather)) return;
    // After a cancellation, the agents that were only READY have not acted.
    const isWhole = end !== "aborted";
    const needed =
      (gather.plan.flags & OperationFlag.HOLD) === 0 ? ProgressMap.DONE : ProgressMap.ACTED;
    for (const share of gather.shares.values()) {
      for (let bit = 0; bit < share.agents; bit++) {
        if (!share.addresses(bit) || share.has(ProgressMap.SKIPPED, bit)) continue;
        if (isWhole || share.has(needed, bit))
          this.note(share.sector * share.agents + bit, gather.dueMs);
      }
    }
  }

  /** Notes that an operation that was due at `dueMs`, ms since the epoch, has reached an agent. */
  note(row: number, dueMs: number): void {
    if (this.isAfter(row, dueMs) || isVacantPlace(this.#view, row)) return;
    this.#dueMs[row] = dueMs;
    this.#hashes[row] = this.#hashAt(row);
  }

  #hashAt(row: number): number {
    const { names, topology } = this.#view;
    return isNamedRow(topology, row) ? (names?.hashAt(row) ?? 0) : 0;
  }

  /** Whether an ended operation that was due after `dateMs`, ms since the epoch, has reached the agent. */
  isAfter(row: number, dateMs: number): boolean {
    return this.#dueMs[row] > dateMs && this.#hashes[row] === this.#hashAt(row);
  }

  /**
   * By row: when the first open operation that is due after `dateMs` acts there, ms of the mesh clock. Infinity if none does. It
   * may be in the past.
   */
  nextActsAfter(dateMs: number): (row: number) => number {
    const later = this.#gathers.all.filter((gather) => gather.dueMs > dateMs && mayChange(gather));
    const { agentsPerSector } = this.#view.topology;
    return (row) => {
      let firstMs = Number.POSITIVE_INFINITY;
      for (const { shares, plan } of later) {
        const share = shares.get(Math.floor(row / agentsPerSector));
        const bit = row % agentsPerSector;
        if (share?.addresses(bit) && !share.has(ProgressMap.SKIPPED, bit))
          firstMs = Math.min(firstMs, plan.arrivalMs - aheadMsOf(plan.flags));
      }
      return firstMs;
    };
  }
}

function mayChange({ plan }: Gather): boolean {
  return (plan.flags & OperationFlag.LOOKS) === 0;
}
