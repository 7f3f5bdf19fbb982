import type { JournalHooks } from "../../../../actors/hooks.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { HELD } from "../../../../mailbox/journal-entry.ts";
import { OperationFlag } from "../../../../mailbox/operation-frame.ts";
import type { Gather } from "../../../../operations/orchestrator/gather.ts";
import type { ScatterGather } from "../../../../operations/orchestrator/scatter-gather.ts";
import { outcomesOf } from "./operation-records.ts";

/** Outcomes are journaled this long after their report, because most operations have ended by then, ms. */
const DELAY_MS = 100;

/**
 * Journals the outcomes of other nodes' agents in the operations that this node coordinates. Once all nodes have stopped, nothing else
 * tells the resumed operation that those agents have acted.
 */
export class RemoteOutcomes {
  readonly #thread: ThreadContext;
  readonly #gathers: ScatterGather;
  readonly #journal: () => JournalHooks | undefined;
  /** The sectors with new outcomes, and the agents whose outcomes the journal has. */
  readonly #changed = new Map<Gather, Set<number>>();
  readonly #stored = new WeakMap<Gather, Set<number>>();

  constructor(
    thread: ThreadContext,
    gathers: ScatterGather,
    journal: () => JournalHooks | undefined,
  ) {
    this.#thread = thread;
    this.#gathers = gathers;
    this.#journal = journal;
  }

  /** Call it when a share has got progress from another node. */
  note(gather: Gather, sector: number): void {
    if ((gather.plan.flags & OperationFlag.JOURNALED) === 0 || gather.plan.isPart === true) return;
    const { wheel, nowMs } = this.#thread;
    if (this.#changed.size === 0)
      wheel.schedule(nowMs + DELAY_MS, { onTimer: () => this.store() }, 0);
    getOrCreate(this.#changed, gather, () => new Set()).add(sector);
  }

  /** Journals what was noted. Call it also when a sector moves, because the node of its reports may be stopping. */
  store(): void {
    for (const [gather, sectors] of this.#changed) {
      if (this.#gathers.gatherOf(gather.operation) !== gather) continue;
      const { root = gather.operation, flags } = gather.plan;
      const stored = this.#stored.get(gather) ?? new Set();
      this.#stored.set(gather, stored);
      for (const share of [...sectors].flatMap((sector) => gather.shares.get(sector) ?? [])) {
        for (const [agent, outcome] of outcomesOf(share, (flags & OperationFlag.HOLD) !== 0)) {
          if (outcome === HELD || stored.has(agent)) continue;
          stored.add(agent);
          this.#journal()?.outcome(root, agent, outcome);
        }
      }
    }
    this.#changed.clear();
    this.#thread.nudge();
  }
}
