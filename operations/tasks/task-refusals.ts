/** Remembers which agents have handed tasks back, so that reports and errors can say why tasks wait. */
import type { TaskRefusal } from "../../base/api/actor/delegation.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import type { AgentFacts, Attempt, Outcome, Pool } from "./task.ts";
import type { AgentRecord } from "./task-history.ts";

/** The most refusals that are kept. The oldest is forgotten first. */
const MAX_REFUSALS = 100;
/** For how long after its pause a refusal still explains a task's timeout, ms. */
const KEPT_MS = 5000;

interface Entry {
  readonly agent: number;
  readonly type: string;
  readonly reason: string;
  readonly record: AgentRecord;
}

/** A {@link TaskRefusal} with its agent's row. */
export type RowRefusal = Omit<TaskRefusal, "agent"> & { readonly agent: number };

/** The latest refusal of each agent, for each type of task. */
export class TaskRefusals {
  readonly #facts: AgentFacts;
  readonly #entries = new Map<AgentRecord, Entry>();

  constructor(facts: AgentFacts) {
    this.#facts = facts;
  }

  /** Notes the end of an attempt, from which `record` learns. */
  note({ agent, task }: Attempt, outcome: Outcome, record: AgentRecord): void {
    if (outcome.kind !== "notBegun") return;
    const { reason = "it was busy or unreachable" } = outcome;
    const entry = { agent, type: task.request.pool.type, reason, record };
    setNewest(this.#entries, record, entry, MAX_REFUSALS);
  }

  /** The refusals of the agents that have begun no such task since: all of them, or those in one pool. */
  list(nowMs: number, pool?: Pool): RowRefusal[] {
    const refusals: RowRefusal[] = [];
    for (const { agent, type, reason, record } of this.#entries.values()) {
      const { refusals: count, pausedUntilMs, generation } = record;
      const isOver = count === 0 || nowMs > pausedUntilMs + KEPT_MS;
      if (isOver || generation !== this.#facts.generationOf(agent)) this.#entries.delete(record);
      else if (pool === undefined || pool.type === type) {
        const pausedMs = Math.max(0, pausedUntilMs - nowMs);
        refusals.push({ agent, ...(type !== "" && { action: type }), reason, count, pausedMs });
      }
    }
    if (pool === undefined || refusals.length === 0) return refusals;
    const members = new Set(Array.from(pool.members()));
    return refusals.filter(({ agent }) => members.has(agent));
  }
}
