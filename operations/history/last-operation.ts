import { addSkipCounts, describeSkips } from "../../base/api/mesh/skip-counts.ts";
import type { EndedOperation, LastOperation } from "../../base/api/services/live-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { combinedOutcome } from "../orchestrator/cascade-outcome.ts";
import { type Ended, missedQuorumOf } from "../orchestrator/ended.ts";
import type { Gather } from "../orchestrator/gather.ts";
import type { LiveEventHistory } from "./live-event-history.ts";
import { momentsOf } from "./operation-timings.ts";

/** Keeps the operation that has ended last: first as its last attempt, and then with the figures that its caller gets. */
export class LastOperationKeeper {
  last: LastOperation | undefined;
  readonly #events: LiveEventHistory;
  readonly #attempts = new WeakMap<Gather, EndedOperation>();

  constructor(events: LiveEventHistory) {
    this.#events = events;
  }

  /** Call when an attempt has ended. `gather` is absent for an operation that was never sent. */
  ended(operation: EndedOperation, gather?: Gather): void {
    if (gather !== undefined) this.#attempts.set(gather, operation);
    const isWaiting = gather === undefined || operation.isWaiting === true;
    if (operation.end !== "aborted" || !isWaiting) this.last = operation;
  }

  /** Call when an operation has its result. `people` are selected agents that were in no attempt. */
  concluded(attempts: readonly Ended[], people: number): void {
    const gathers = attempts.map(({ gather }) => gather);
    const [first, final] = [gathers[0], gathers[gathers.length - 1]].map((gather) =>
      this.#attempts.get(gather),
    );
    if (first === undefined || final === undefined) return;
    const result = combinedOutcome(attempts);
    const { ready, conflict, transit, refused, sectors, clusters } = result;
    const failed = result.failed + refused;
    const selected = result.selected + people;
    const { isCatchUp } = attempts[0];
    if (isCatchUp) this.#events.add("caughtUp", { id: first.id, ready, selected });
    const skippedBy = addSkipCounts([result.skippedBy, people > 0 ? { person: people } : {}]);
    this.last = {
      ...first,
      end: final.end,
      createdMs: final.endedMs - result.elapsedMs,
      endedMs: final.endedMs,
      sectors: { expected: sectors.expected, confirmed: sectors.reached },
      clusters: { expected: clusters.expected, reached: clusters.reached },
      agents: {
        selected,
        planned: 0,
        sent: transit - failed,
        ready,
        conflict,
        failed,
        acted: first.hold ? Math.round(result.coverage * result.selected) : 0,
        skipped: result.skipped + people,
      },
      moments: first === final ? first.moments : momentsOf(gathers),
      result: {
        refused,
        ...defined({ strategy: gathers[0].plan.facts.request?.strategy }),
        skips: describeSkips(skippedBy),
        ...defined({ missedQuorum: missedQuorumOf("cascade", attempts)?.reason, isCatchUp }),
      },
    };
  }
}
