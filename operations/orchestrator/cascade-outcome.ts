import { optionsOf } from "../../actors/thread/call-options.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type {
  CascadePhase,
  CascadeResult,
  CascadeStrategy,
  GatherResult,
  ResumeOptions,
  TierReceipt,
} from "../../base/api/mesh/operation-api.ts";
import { addSkipCounts } from "../../base/api/mesh/skip-counts.ts";
import type { QuorumDecision } from "../../base/coordination/planning/quorum.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { conclude, type Ended, hasOnlyRemoved } from "./ended.ts";
import type { Gather, SectorShare } from "./gather.ts";
import { gatherOutcome, type OutcomeFacts } from "./gather-outcome.ts";
import { countSkips, isRoutedAround, type Skip } from "./skips.ts";

type Tiers = Pick<CascadeResult, "sectors" | "clusters">;

/**
 * The result of a cascade: its phases combined, and its progress on each tier. `unphased` are selected agents that are
 * in no phase.
 */
export function cascadeOutcome(
  strategy: CascadeStrategy,
  ended: readonly Ended[],
  phases: readonly CascadePhase[],
  people?: Promise<GatherResult>,
  unphased: readonly Skip[] = [],
): CascadeResult {
  const whole = phases.length === 0 ? ended[0].outcome : wholeOf(ended, unphased);
  const { addressed, ready, conflict, elapsedMs } = whole;
  return withOwn(whole, {
    status: ended.some(({ end }) => end === "gate-failed") ? "FAILED_AT_SECTOR" : whole.status,
    strategy,
    phases,
    people,
    ...furthestTiers(ended),
    agents: { expected: addressed, reached: ready + conflict, elapsedMs },
  });
}

/** The figures of an operation's attempts together, as {@link cascadeOutcome} has them. */
export function combinedOutcome(ended: readonly Ended[]): GatherResult & Tiers {
  return withOwn(ended.length === 1 ? ended[0].outcome : wholeOf(ended, []), furthestTiers(ended));
}

function furthestTiers(ended: readonly Ended[]): Tiers {
  const tiers = ended.map(tiersOf);
  return {
    sectors: furthest(tiers.map(({ sectors }) => sectors)),
    clusters: furthest(tiers.map(({ clusters }) => clusters)),
  };
}

/**
 * Combines the phases of one operation; their times add up. Resuming the result retries all unfinished agents.
 * `blocked` are phases that a resume could not retry, because none of their unfinished agents is routable.
 */
function wholeOf(
  ended: readonly Ended[],
  unphased: readonly Skip[],
  blocked: readonly Ended[] = [],
): GatherResult {
  const others = [...blocked.flatMap((one) => one.unreachable()), ...unphased];
  const outcomes = ended.map(({ outcome }) => outcome);
  const isAchieved = outcomes.every(({ quorumMs }) => quorumMs !== undefined);
  const whole = gatherOutcome(
    ended.map(({ gather }) => gather),
    {
      ...ended[0].facts,
      leftOut: [...ended.flatMap(({ facts }) => facts.leftOut), ...others],
      skips: ended.flatMap(({ facts }) => facts.skips),
      skippedBy: addSkipCounts([...outcomes.map(({ skippedBy }) => skippedBy), countSkips(others)]),
      elapsedMs: outcomes.reduce((sum, { elapsedMs }) => sum + elapsedMs, 0),
      quorumMs: isAchieved
        ? outcomes.reduce((sum, { quorumMs = 0 }) => sum + quorumMs, 0)
        : undefined,
      resume: async (options) =>
        resumeOpen([...ended, ...blocked], unphased, optionsOf("result.resume", options)),
    },
  );
  const quorum = quorumOf(ended, whole.quorum);
  return withOwn(whole, { quorum, status: quorum.achieved ? "SUCCESS" : "PARTIAL" });
}

/** Each phase must meet its own threshold; other phases cannot make up for it. The counts cover all phases. */
function quorumOf(ended: readonly Ended[], counts: QuorumDecision): QuorumDecision {
  const { readyCount, conflictCount, transitCount, confidence } = counts;
  const counted = { readyCount, conflictCount, transitCount, confidence };
  for (const { gather, outcome, facts, nobody } of ended) {
    const { quorum } = outcome;
    if (quorum.achieved || hasOnlyRemoved(outcome)) continue;
    const reason = `${classNameOf(gather, facts) ?? "before the restart"}: ${nobody?.message ?? quorum.reason}`;
    return { ...quorum, ...counted, reason };
  }
  return { ...counted, achieved: true, decision: "PROCEED" };
}

/** The class of a phase: that of any of its agents, even if it was sent to none. Undefined if a restart has left it no agent. */
function classNameOf(
  { shares }: Gather,
  { topology, leftOut, classOf = topology.classOf }: OutcomeFacts,
): string | undefined {
  const { agentsPerSector } = topology;
  for (const share of shares.values())
    for (const bit of share.bits())
      return IMPEDANCE_CLASSES[classOf[share.sector * agentsPerSector + bit]].name;
  return leftOut[0] && IMPEDANCE_CLASSES[classOf[leftOut[0].agent]].name;
}

/** A copy of a result with some members overridden. */
function withOwn<Own extends object>(
  whole: GatherResult,
  own: Own,
): Omit<GatherResult, keyof Own> & Own {
  // Copy descriptors, so that getters stay lazy.
  return Object.defineProperties(
    {},
    { ...Object.getOwnPropertyDescriptors(whole), ...Object.getOwnPropertyDescriptors(own) },
  ) as Omit<GatherResult, keyof Own> & Own;
}

/** Resumes the unfinished phases in order, and combines their results. */
async function resumeOpen(
  ended: readonly Ended[],
  unphased: readonly Skip[],
  options: ResumeOptions | undefined,
): Promise<GatherResult> {
  const again: Ended[] = [];
  const blocked: Ended[] = [];
  for (const one of ended) {
    const { ready, conflict, selected } = one.outcome;
    if (ready + conflict === selected) continue;
    try {
      const isLater = again.some(({ nobody }) => nobody === undefined);
      again.push(await one.resume(options, isLater));
    } catch (error) {
      // A phase's remaining agents may all be behind open breakers; the next phase is still tried.
      if (!(error instanceof MeshError) || error.code !== "MESH_NOTHING_LEFT") throw error;
      blocked.push(one);
    }
  }
  if (again.length === 0) return (blocked[0] ?? ended[0]).outcome.resume(options);
  return wholeOf(conclude(again), unphased, blocked);
}

function tiersOf(ended: Ended): Tiers {
  const { gather, end, sectors, endedMs, facts } = ended;
  const elapsedMs = (atMs: number): number => (atMs > 0 ? atMs : endedMs) - gather.plan.createdMs;
  const shares = [...gather.shares.values()];
  const shut = new Set(facts.skips.filter(isRoutedAround).map(({ agent }) => agent));
  const expected = shares.reduce((sum, share) => sum + clustersOf(share, facts.topology, shut), 0);
  const reached = shares.reduce((sum, { clusters }) => sum + clusters, 0);
  const reporting = shares.filter(({ plannedMs }) => plannedMs !== 0).length;
  const plannedMs = shares.reduce((latest, share) => Math.max(latest, share.plannedMs), 0);
  // Without a gate, a sector's report counts as its confirmation.
  const confirmed =
    end === "gate-failed" ? sectors.confirmed : Math.max(sectors.confirmed, reporting);
  const confirmedMs = end === "gate-failed" ? sectors.openedMs : sectors.openedMs || plannedMs;
  return {
    sectors: { expected: shares.length, reached: confirmed, elapsedMs: elapsedMs(confirmedMs) },
    clusters: { expected, reached, elapsedMs: elapsedMs(plannedMs) },
  };
}

/** Clusters of which at least one agent is addressed, and is not `shut` by the routes at its send. */
function clustersOf(share: SectorShare, topology: Topology, shut: ReadonlySet<number>): number {
  const { agentsPerSector, agentsPerCluster, clustersPerSector } = topology;
  if (shut.size === 0 && share.selected === agentsPerSector) return clustersPerSector;
  const clusters = new Set<number>();
  for (const bit of share.bits())
    if (!shut.has(share.sector * agentsPerSector + bit))
      clusters.add(Math.floor(bit / agentsPerCluster));
  return clusters.size;
}

/** Combines phases: the highest counts of any phase, and the total time. */
function furthest(receipts: readonly TierReceipt[]): TierReceipt {
  return {
    expected: Math.max(0, ...receipts.map(({ expected }) => expected)),
    reached: Math.max(0, ...receipts.map(({ reached }) => reached)),
    elapsedMs: receipts.reduce((sum, { elapsedMs }) => sum + elapsedMs, 0),
  };
}
