import type { ThreadContext } from "../../actors/thread/context.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { CustodyReader } from "../sector/custody-reader.ts";
import type { PendingActs } from "../sector/pending-acts.ts";
import type { SectorOperation } from "../sector/sector-operation.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import { type Gather, type GatherCounts, SectorShare } from "./gather.ts";
import type { GatherRelay } from "./gather-ports.ts";

/** The collaborators of {@link UnreportedProgress}. */
export interface UnreportedProgressParts {
  readonly thread: ThreadContext;
  readonly relay: () => GatherRelay | undefined;
  readonly pendingActs: PendingActs;
}

/** Reads what this node's sectors have done since their last reports, from their threads' custody. */
export class UnreportedProgress {
  readonly #thread: ThreadContext;
  readonly #relay: () => GatherRelay | undefined;
  readonly #pendingActs: PendingActs;

  constructor(parts: UnreportedProgressParts) {
    this.#thread = parts.thread;
    this.#relay = parts.relay;
    this.#pendingActs = parts.pendingActs;
  }

  /** Reads progress from custody for sectors that have not reported because their threads hang or are down. */
  complete(gather: Gather): void {
    if (gather.cancelled !== undefined || this.#relay()?.isCommitted(gather) !== false)
      for (const part of this.#unreportedParts(gather, "committed")) gather.hedge(part);
    gather.giveUpHeld((agent) => this.#pendingActs.has(agent));
  }

  /** An operation's counts for display, with what this node's sectors have done since their last reports. */
  countsSoFar(gather: Gather): Pick<GatherCounts, "ready" | "conflict"> {
    let { ready, conflict } = gather.counts;
    for (const part of this.#unreportedParts(gather, "latest")) {
      const reported = gather.shares.get(part.sector);
      if (reported === undefined || reported.final) continue;
      // A copy, because the sector's thread is still writing.
      const current = new SectorShare(reported.sector, reported.agents);
      current.hedge(part);
      const added = (map: number): number => current.count(map) - reported.count(map);
      conflict += added(ProgressMap.CONFLICT);
      ready += added(ProgressMap.DONE) - added(ProgressMap.CONFLICT) - added(ProgressMap.FAILED);
    }
    return { ready, conflict };
  }

  /** The agents that the sectors have skipped so far. A sector that waits for one agent has not reported the others yet. */
  skippedSoFar(gather: Gather): number[] {
    const shares = new Map(gather.shares);
    for (const part of this.#unreportedParts(gather, "committed")) {
      const reported = shares.get(part.sector);
      if (reported === undefined || reported.final) continue;
      const current = new SectorShare(reported.sector, reported.agents);
      current.hedge(part);
      shares.set(part.sector, current);
    }
    return [...shares.values()].flatMap((share) => share.skippedRows());
  }

  /** The operation's parts in the custody of the threads that still owe a final report. */
  *#unreportedParts(gather: Gather, progress: "committed" | "latest"): Iterable<SectorOperation> {
    const { view, plan } = this.#thread;
    const silent = new Set<number>();
    for (const share of gather.shares.values())
      if (!share.final) silent.add(view.placement[coordinatorOf(view.topology, share.sector)]);
    for (const thread of silent) {
      for (const part of new CustodyReader(plan, view.topology, thread).parts(progress))
        if (part.operation === gather.operation) yield part;
    }
  }
}
