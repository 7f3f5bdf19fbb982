import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import { type AddressView, nameMember } from "../../actors/thread/addresses.ts";
import { optionsOf } from "../../actors/thread/call-options.ts";
import type { Compensation, MeshMessage } from "../../base/api/actor/message.ts";
import type {
  AgentOutcome,
  AgentPlan,
  GatherResult,
  OperationProgress,
  RefusalReport,
  ResumeOptions,
  SkipCounts,
} from "../../base/api/mesh/operation-api.ts";
import { totalSkips } from "../../base/api/mesh/skip-counts.ts";
import { decideQuorum, type QuorumThresholds } from "../../base/coordination/planning/quorum.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import {
  OperationFlag,
  ROW_ACT_ERROR,
  ROW_CONFIDENCE,
  ROW_FLOATS,
  ROW_LEAD,
  ROW_PROCESSING,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
  rowFloats,
} from "../../mailbox/operation-frame.ts";
import { meshMessageOf } from "../sector/operation-envelope.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import { quantiles, summarizeErrors } from "./error-summary.ts";
import type { Gather, GatherCounts, SectorShare } from "./gather.ts";
import { type Skip, skipPlan } from "./skips.ts";

/** What a result needs in addition to the sectors' reports. */
export interface OutcomeFacts extends AddressView, Pick<GatherResult, "elapsedMs" | "quorumMs"> {
  /** The class of each row, in which a device has that of its kind. Default: that of the topology. */
  readonly classOf?: ArrayLike<number>;
  /** The address of a row's agent when the operation began. Default: that of its present agent. */
  readonly addressOf?: (row: number) => string;
  /** Whether an agent is a person. Default: none is. */
  readonly isPerson?: (agent: number) => boolean;
  readonly windowMs: number;
  readonly thresholds: QuorumThresholds;
  /** Selected, and in no share of the operation. */
  readonly leftOut: readonly Skip[];
  /** In a share, and skipped by their sector. */
  readonly skips: readonly Skip[];
  /** Both, counted by reason. If another process began the operation, `leftOut` is known only by these counts. */
  readonly skippedBy: SkipCounts;
  /** The wall clock minus the mesh clock, ms. */
  readonly wallOffsetMs: number;
  readonly resume: (options: ResumeOptions | undefined) => Promise<GatherResult>;
}

/**
 * Builds an operation's result from one gather, or from those of its phases. Counts are computed now; members that need
 * a scan of all agents are computed on access.
 */
export function gatherOutcome(gathers: readonly Gather[], facts: OutcomeFacts): GatherResult {
  const [{ plan }] = gathers;
  const counts = sumOf(gathers);
  const sentTo = gathers.reduce((sum, gather) => sum + gather.selected, 0);
  const addressed = sentTo - counts.skipped;
  const { ready, conflict } = counts;
  const refusals = refusalsOf(gathers, facts);
  const { skippedBy, windowMs } = facts;
  const { skipped, unavailable } = totalSkips(skippedBy);
  const skippedPeople = facts.skips.filter(
    ({ agent, reason }) => reason === "insufficient_lead_time" && facts.isPerson?.(agent),
  ).length;
  // With no agent addressed the quorum must fail; the plan has the skip reasons.
  const quorum = decideQuorum(
    {
      addressed: Math.max(1, addressed),
      ready,
      conflict,
      failed: counts.failed,
      skipped,
      unavailable,
      skippedPeople,
    },
    facts.thresholds,
  );
  const timed = plan.arrivalMs > 0;
  const errors = (column: number): Float64Array => errorsOf(gathers, column);
  return {
    status: quorum.achieved ? "SUCCESS" : "PARTIAL",
    operationId: operationIdOf(plan.facts),
    arrivalMs: timed ? plan.arrivalMs + facts.wallOffsetMs : undefined,
    selected: addressed + skipped,
    addressed,
    ready,
    conflict,
    transit: addressed - ready - conflict,
    // A sector reports both failures and refusals as turns without a result.
    failed: counts.failed - refusals.length,
    refused: refusals.length,
    refusals,
    skipped,
    skippedBy,
    coverage: counts.acted / Math.max(1, addressed + skipped),
    responseRate: addressed === 0 ? 0 : ready / addressed,
    quorum,
    elapsedMs: facts.elapsedMs,
    quorumMs: facts.quorumMs,
    get message(): MeshMessage {
      return makeMessage(gathers, facts);
    },
    get arrival() {
      return summarizeErrors(errors(ROW_READY_ERROR), windowMs);
    },
    get acting() {
      return { ...summarizeErrors(errors(ROW_ACT_ERROR), windowMs), addressed };
    },
    get release() {
      return summarizeErrors(errors(ROW_RELEASE_ERROR), windowMs);
    },
    get idleMs() {
      const all = errors(ROW_READY_ERROR);
      return all.reduce((sum, error) => sum + Math.max(0, -error), 0) / Math.max(1, all.length);
    },
    get latency() {
      return quantiles(latenciesOf(gathers));
    },
    get conflicts() {
      return gathers.flatMap(({ conflicts }) =>
        conflicts.map(({ agent, detail }) => ({
          address: addressAt(facts, agent),
          ...nameMember(facts, agent, plan.createdMs),
          detail,
        })),
      );
    },
    plan: () => plansOf(gathers, facts),
    outcomes: () => outcomesOf(gathers, facts),
    resume: async (options) => facts.resume(optionsOf("result.resume", options)),
  };
}

/** The refusals of agents that their sectors have reported too, so that the counts add up. */
export function refusalsOf(
  gathers: readonly Gather[],
  view: AddressView & Pick<OutcomeFacts, "addressOf">,
): RefusalReport[] {
  const { agentsPerSector } = view.topology;
  const reports: RefusalReport[] = [];
  for (const { refusals, shares } of gathers) {
    for (const [agent, { code, message }] of refusals) {
      const share = shares.get(Math.floor(agent / agentsPerSector));
      if (share?.has(ProgressMap.FAILED, agent % agentsPerSector) === true)
        reports.push({
          address: view.names?.nameOf(agent) ?? addressAt(view, agent),
          code,
          message,
        });
    }
  }
  return reports;
}

function addressAt(facts: Pick<OutcomeFacts, "topology" | "addressOf">, row: number): string {
  return facts.addressOf?.(row) ?? addressOf(facts.topology, row);
}

function sumOf(gathers: readonly Gather[]): GatherCounts {
  const sum: GatherCounts = { ready: 0, conflict: 0, failed: 0, skipped: 0, acted: 0 };
  for (const { plan, counts } of gathers) {
    for (const key of ["ready", "conflict", "failed", "skipped"] as const) sum[key] += counts[key];
    // An agent that does not hold for T acts in the turn that makes it READY.
    sum.acted += (plan.flags & OperationFlag.HOLD) === 0 ? counts.ready : counts.acted;
  }
  return sum;
}

/** A column of the timing rows, ms from T; empty without a T. That of READY − T has only the agents that were READY. */
export function errorsOf(gathers: readonly Gather[], column: number): Float64Array {
  if (gathers[0].plan.arrivalMs === 0) return new Float64Array(0);
  return columnOf(gathers, column, column === ROW_READY_ERROR);
}

/** Time from sending to READY, for each agent. */
function latenciesOf(gathers: readonly Gather[]): Float64Array {
  // Without a T, a row holds only that latency.
  if (gathers[0].plan.arrivalMs === 0) return columnOf(gathers, 0, true);
  const leads = columnOf(gathers, ROW_LEAD, true);
  const releases = columnOf(gathers, ROW_RELEASE_ERROR, true);
  return errorsOf(gathers, ROW_READY_ERROR).map((error, i) => error + leads[i] - releases[i]);
}

/** A column of the timing rows: for the agents that were READY, or else for those that have a value in it. */
function columnOf(gathers: readonly Gather[], column: number, isOfReady: boolean): Float64Array {
  const timed = gathers[0].plan.arrivalMs > 0;
  const present = isOfReady && timed ? ROW_READY_ERROR : column;
  const values = new Float64Array(gathers.reduce((sum, { selected }) => sum + selected, 0));
  let count = 0;
  for (const { shares, counts } of gathers) {
    // Agents in CONFLICT have a time too; only the bitmaps distinguish them from READY ones.
    const isMixed = isOfReady && counts.conflict + counts.failed > 0;
    for (const share of shares.values()) {
      const { rows } = share;
      if (rows === undefined) continue;
      const bits = isMixed ? [...share.bits()] : [];
      for (let at = 0, place = 0; at < rows.length; at += rowFloats(timed), place++) {
        if (Number.isNaN(rows[at + present])) continue;
        if (!isMixed || share.stateOf(bits[place]) === 1) values[count++] = rows[at + column];
      }
    }
  }
  return values.subarray(0, count);
}

interface AgentShare {
  readonly gather: Gather;
  readonly share: SectorShare;
  readonly bit: number;
  readonly agent: number;
  readonly address: string;
  readonly row: Float32Array | undefined;
  readonly skip: Skip | undefined;
}

function* agentsOf(gathers: readonly Gather[], facts: OutcomeFacts): Iterable<AgentShare> {
  const { topology } = facts;
  const skips = new Map(facts.skips.map((skip) => [skip.agent, skip]));
  for (const gather of gathers) {
    const timed = gather.plan.arrivalMs > 0;
    for (const share of gather.shares.values()) {
      let place = 0;
      for (const bit of share.bits()) {
        const agent = share.sector * topology.agentsPerSector + bit;
        const from = place++ * ROW_FLOATS;
        const row = timed ? share.rows?.subarray(from, from + ROW_FLOATS) : undefined;
        const address = addressAt(facts, agent);
        yield { gather, share, bit, agent, address, row, skip: skips.get(agent) };
      }
    }
  }
}

function* plansOf(gathers: readonly Gather[], facts: OutcomeFacts): Iterable<AgentPlan> {
  for (const { gather, address, row, skip } of agentsOf(gathers, facts)) {
    if (skip !== undefined) yield skipPlan(skip, address);
    else if (row !== undefined && !Number.isNaN(row[ROW_LEAD])) {
      yield {
        status: "SCHEDULED",
        address,
        sendAtMs: gather.plan.arrivalMs + facts.wallOffsetMs - row[ROW_LEAD],
        leadTimeMs: row[ROW_LEAD],
        expectedProcessingMs: row[ROW_PROCESSING],
        confidence: row[ROW_CONFIDENCE],
      };
    }
  }
  for (const skip of facts.leftOut) yield skipPlan(skip, addressAt(facts, skip.agent));
}

function* outcomesOf(gathers: readonly Gather[], facts: OutcomeFacts): Iterable<AgentOutcome> {
  for (const { gather, share, bit, agent, address, row, skip } of agentsOf(gathers, facts)) {
    const { values } = gather;
    const hasNoResult = share.has(ProgressMap.FAILED, bit);
    const refusal = hasNoResult ? gather.refusals.get(agent) : undefined;
    const readyErrorMs = row?.[ROW_READY_ERROR] ?? Number.NaN;
    const actErrorMs = row?.[ROW_ACT_ERROR] ?? Number.NaN;
    yield {
      address,
      ...nameMember(facts, agent, gather.plan.createdMs),
      state: share.stateOf(bit),
      skipped: skip !== undefined,
      ...(skip !== undefined && { reason: skip.reason }),
      failed: hasNoResult && refusal === undefined,
      ...(refusal !== undefined && { refusal }),
      ...(!Number.isNaN(readyErrorMs) && { readyErrorMs }),
      ...(!Number.isNaN(actErrorMs) && { actErrorMs }),
      ...(values?.has(agent) === true && { value: values.get(agent) }),
    };
  }
  for (const { agent, reason } of facts.leftOut) {
    const address = addressAt(facts, agent);
    const name = nameMember(facts, agent, gathers[0].plan.createdMs);
    yield { address, ...name, state: 0, skipped: true, reason, failed: false };
  }
}

function makeMessage(gathers: readonly Gather[], facts: OutcomeFacts): MeshMessage {
  const [{ plan, digest }] = gathers;
  const compensations: Record<string, Compensation> = {};
  for (const entry of plansOf(gathers, facts)) {
    if (entry.status === "SKIP") continue;
    const { address, leadTimeMs, expectedProcessingMs, confidence } = entry;
    compensations[address] = { leadTimeMs, expectedProcessingMs, confidence };
  }
  const targets = Array.from(agentsOf(gathers, facts), ({ address }) => address);
  const content = { targets, compensations, payload: plan.payload, digest };
  return meshMessageOf(plan.facts, plan, { ...content, wallOffsetMs: facts.wallOffsetMs });
}

/** The progress of an operation, for `onProgress`. */
export function progressOf(gather: Gather): OperationProgress {
  const { counts, addressed } = gather;
  const tier = gather.finals > 0 || counts.ready > 0 ? "agents" : "sectors";
  const { ready, conflict, failed } = counts;
  const skipped = counts.skipped + gather.leftOut;
  return { tier, sectors: gather.finals, ready, conflict, failed, skipped, addressed };
}
