/**
 * Builds the result of `all`, which lists agents by key, from its operation's result, which lists them by registry row.
 */

import { inspect } from "node:util";
import { describeError } from "../../../base/api/actor/error-details.ts";
import { dataOf, isRefusal } from "../../../base/api/actor/refusal.ts";
import type { ConflictDetail } from "../../../base/api/actor/result.ts";
import type { GatherResult, SkipReason } from "../../../base/api/mesh/operation-api.ts";
import { totalSkips } from "../../../base/api/mesh/skip-counts.ts";
import type { AllOutcome, AllResult, AllSkipReason } from "../../../base/api/named/all.ts";
import { type ErrorReply, errorIn, type LargeReply } from "../../../base/api/named/call.ts";
import { CONFLICT_CODE, ConflictError } from "../../../base/api/named/conflict-error.ts";
import {
  decideQuorum,
  type QuorumDecision,
  type QuorumThresholds,
} from "../../../base/coordination/planning/quorum.ts";
import { ROW_ACT_ERROR, ROW_FLOATS } from "../../../mailbox/operation-frame.ts";
import type { AgentValues } from "../../../operations/orchestrator/agent-values.ts";
import { summarizeErrors } from "../../../operations/orchestrator/error-summary.ts";
import type { Gather, SectorShare } from "../../../operations/orchestrator/gather.ts";
import type { Skip } from "../../../operations/orchestrator/skips.ts";
import { ProgressMap } from "../../../operations/sector/sector-progress.ts";
import { largeOutcomeOf } from "../calls/large-results.ts";
import { DESTROYED, UNLOADED } from "../calls/protocol.ts";
import type { Roster } from "./roster.ts";

/** The outcome of each agent, by the agent's key. */
export type Outcomes = Map<string, AllOutcome<unknown>>;

const NO_AGENTS: QuorumDecision = Object.freeze({
  achieved: true,
  decision: "PROCEED",
  confidence: 1,
  readyCount: 0,
  conflictCount: 0,
  transitCount: 0,
} as const);

/** The outcome of an agent that did not answer in time. Its action may or may not have begun. */
export const TRANSIT: AllOutcome<never> = Object.freeze({ status: "transit" });

/**
 * The outcome of an agent whose call failed. The original error is kept in the non-enumerable `error.cause`, which a
 * server uses to decide how much of the error a client may see.
 */
export function failedOutcome(cause: unknown): AllOutcome<never> {
  const { code, name, message, properties } = describeError(cause);
  const data = isRefusal(cause) ? cause.data : undefined;
  const status = String(code).startsWith("MESH_SERVICE_") ? properties?.status : undefined;
  const error = {
    code: String(code || name),
    message,
    ...(data !== undefined && { data }),
    ...(typeof status === "number" && { status }),
  };
  return { status: "failed", error: Object.defineProperty(error, "cause", { value: cause }) };
}

/** The outcome of an agent in CONFLICT. `detail` is undefined beyond the number of details that an operation keeps. */
function conflictOutcome(detail: ConflictDetail | undefined): AllOutcome<never> {
  if (detail !== undefined) return failedOutcome(new ConflictError(detail));
  return {
    status: "failed",
    error: { code: CONFLICT_CODE, message: "the agent answered CONFLICT" },
  };
}

/**
 * The outcomes of the agents that an operation was sent to. The outcome of a ready agent is built only when it is read.
 */
export class RowOutcomes {
  readonly #roster: Roster;
  readonly #gather: Gather;
  readonly #values: AgentValues;
  /** The outcomes of the agents that are not ready, by row. The value is undefined for an agent that was destroyed. */
  readonly #others = new Map<number, AllOutcome<unknown> | undefined>();

  /** `gather` must be a finished operation that collected the agents' answers (`gather.values` is set). */
  constructor(roster: Roster, gather: Gather, skips: readonly Skip[]) {
    this.#roster = roster;
    this.#gather = gather;
    this.#values = gather.values as AgentValues;
    const isAllReady =
      this.#values.size === roster.size && gather.counts.failed + gather.counts.conflict === 0;
    if (isAllReady && skips.length === 0) return;
    const reasons = new Map(skips.map(({ agent, reason }) => [agent, reason]));
    const conflicts = new Map(gather.conflicts.map(({ agent, detail }) => [agent, detail]));
    for (const [sector, { rows }] of roster.sectors.entries()) {
      const share = gather.shares.get(sector);
      for (const row of rows) {
        if (share?.has(ProgressMap.CONFLICT, row % share.agents) === true)
          this.#others.set(row, conflictOutcome(conflicts.get(row)));
        else this.#classify(row, share, reasons.get(row));
      }
    }
  }

  /** Number of agents that are ready. */
  get ready(): number {
    return this.#roster.size - this.#others.size;
  }

  /** The outcomes of the agents that are not ready; undefined for an agent that was destroyed. */
  get others(): Iterable<AllOutcome<unknown> | undefined> {
    return this.#others.values();
  }

  /** Removes the agents that were unloaded before the operation reached them, and returns their keys. */
  takeUnloaded(): string[] {
    const keys: string[] = [];
    if (this.#others.size === 0) return keys;
    this.#roster.forEach((row, key) => {
      const outcome = this.#others.get(row);
      if (outcome?.status !== "skipped" || outcome.reason !== "unloaded") return;
      this.#others.set(row, undefined);
      keys.push(key);
    });
    return keys;
  }

  #classify(row: number, share: SectorShare | undefined, reason: SkipReason | undefined): void {
    const has = (map: number): boolean => share?.has(map, row % share.agents) === true;
    const refusal = has(ProgressMap.FAILED) ? this.#gather.refusals.get(row) : undefined;
    const others = this.#others;
    if (refusal?.code === DESTROYED) others.set(row, undefined);
    // The operation reports a row whose agent has been unloaded as a "stopped" agent.
    else if (refusal?.code === UNLOADED || reason === "stopped")
      // If the agent lost its row because its node was lost, report TRANSIT, so that it counts against the quorum.
      others.set(row, share?.carried ? TRANSIT : { status: "skipped", reason: "unloaded" });
    else if (reason !== undefined) others.set(row, { status: "skipped", reason });
    else if (refusal?.dataText !== undefined)
      others.set(row, failedOutcome(errorIn(dataOf(refusal) as ErrorReply)));
    else if (refusal !== undefined) others.set(row, { status: "failed", error: refusal });
    // The agent has no result: it failed, or it has not finished the action (it may be READY, but only prepared).
    else if (!this.#values.has(row)) {
      const message = "the agent crashed or could not be given the call";
      others.set(
        row,
        has(ProgressMap.FAILED)
          ? { status: "failed", error: { code: "MESH_AGENT_FAILED", message } }
          : TRANSIT,
      );
    }
  }

  /** Fetches the results that were too large for a message. If a fetch fails, that agent's outcome becomes "failed". */
  async fetchLarge(fetch: (name: string, reply: LargeReply) => Promise<unknown>): Promise<void> {
    const fetches: Promise<unknown>[] = [];
    this.#roster.forEach((row, key) => {
      const large = largeOutcomeOf(this.#values.get(row));
      if (large === undefined) return;
      fetches.push(
        fetch(`${this.#roster.kind}:${key}`, large).then(
          (value) => this.#values.set(row, value),
          (error) => this.#others.set(row, failedOutcome(error)),
        ),
      );
    });
    await Promise.all(fetches);
  }

  /** Adds the results of the agents that are ready, by key. */
  addValues(values: Map<string, unknown>): void {
    const others = this.#others;
    this.#roster.forEach((row, key) => {
      if (others.size === 0 || !others.has(row)) values.set(key, this.#values.get(row));
    });
  }

  /** Adds all outcomes, by key. */
  addOutcomes(outcomes: Outcomes): void {
    const { shares, plan } = this.#gather;
    for (const [sector, { rows, keys }] of this.#roster.sectors.entries()) {
      const share = shares.get(sector);
      const times = plan.arrivalMs > 0 ? share?.rows : undefined;
      // `times` has one entry for each addressed agent, in row order, so `place` counts only the addressed agents.
      let place = 0;
      for (const [i, row] of rows.entries()) {
        const isAddressed = share?.addresses(row % share.agents) === true;
        const lateMs = isAddressed ? times?.[place++ * ROW_FLOATS + ROW_ACT_ERROR] : undefined;
        const outcome = this.#others.has(row) ? this.#others.get(row) : this.#readyAt(row, lateMs);
        if (outcome !== undefined) outcomes.set(keys[i], outcome);
      }
    }
  }

  #readyAt(row: number, lateMs = Number.NaN): AllOutcome<unknown> {
    const value = this.#values.get(row);
    return Number.isNaN(lateMs) ? { status: "ready", value } : { status: "ready", value, lateMs };
  }
}

/**
 * Counts the outcomes and decides the quorum. `unsent` has the outcomes of the agents that the operation was not sent
 * to. `rows` and `operation` are undefined if there was no agent to send to.
 */
export function allResult(
  unsent: Outcomes,
  rows: RowOutcomes | undefined,
  operation: GatherResult | undefined,
  thresholds: QuorumThresholds,
  elapsedMs: number,
): AllResult<unknown> {
  const counts = { ready: rows?.ready ?? 0, failed: 0, transit: 0, skipped: 0 };
  const skippedBy: Partial<Record<AllSkipReason, number>> = {};
  let conflict = 0;
  for (const outcome of [...unsent.values(), ...(rows?.others ?? [])]) {
    if (outcome !== undefined) counts[outcome.status]++;
    if (outcome?.status === "failed" && outcome.error.code === CONFLICT_CODE) conflict++;
    if (outcome?.status === "skipped")
      skippedBy[outcome.reason] = (skippedBy[outcome.reason] ?? 0) + 1;
  }
  const { ready, failed, transit, skipped } = counts;
  const selected = ready + failed + transit + skipped;
  const addressed = Math.max(1, selected - skipped);
  const tally = { addressed, ready, conflict, failed: failed - conflict, ...totalSkips(skippedBy) };
  const quorum = selected === 0 ? NO_AGENTS : decideQuorum(tally, thresholds);
  let values: Map<string, unknown> | undefined;
  let outcomes: Outcomes | undefined;
  let acting: AllResult<unknown>["acting"] | undefined;
  const result: AllResult<unknown> = {
    status: quorum.achieved ? "SUCCESS" : "PARTIAL",
    coverage: selected === 0 ? 1 : ready / selected,
    quorum,
    decision: quorum.decision,
    get values() {
      if (values !== undefined) return values;
      values = new Map();
      for (const [key, outcome] of unsent)
        if (outcome.status === "ready") values.set(key, outcome.value);
      rows?.addValues(values);
      return values;
    },
    get outcomes() {
      if (outcomes !== undefined) return outcomes;
      outcomes = unsent;
      rows?.addOutcomes(outcomes);
      return outcomes;
    },
    selected,
    ...counts,
    conflict,
    skippedBy,
    elapsedMs,
    operationId: operation?.operationId,
    arrivalMs: operation?.arrivalMs,
    get acting() {
      acting ??= operation?.acting ?? summarizeErrors(new Float64Array(0), 0);
      return acting;
    },
  };
  // Otherwise `console.log` would print `[Getter]`.
  return Object.defineProperty(result, inspect.custom, { value: () => ({ ...result }) });
}
