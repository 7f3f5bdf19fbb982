/**
 * Finds agents and clusters that are slow for their class. An agent is compared with its class's median, and a cluster
 * with the mean expected from its agents' classes, so a human is not flagged for being slower than a cache. Brief
 * spikes are ignored by using each agent's minimum score over the last minutes.
 */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentImpedance } from "../../base/coordination/registry/agent-impedance.ts";

/** A cluster whose mean is far above the mean expected from its agents' classes. */
export interface HighCluster {
  readonly cluster: string;
  readonly mean: number;
  readonly expected: number;
}

/** What was found, the worst first. */
export interface ImpedanceSurvey {
  /** Number of agents surveyed: all, or those of evenly spaced sectors in a very large mesh. */
  readonly looked: number;
  readonly clusters: readonly HighCluster[];
  /** Agents that have been far above their class's median for minutes. */
  readonly slow: readonly { agent: string; score: number; usual: number }[];
}

/** Approximate maximum of agents per survey. */
const MAX_AGENTS = 200_000;
/** Maximum agents and clusters reported. */
const MAX_NAMED = 100;
/** Multiples of the class median above which an agent is slow and a cluster is high. */
const SLOW = 3;
const HIGH = 1.5;
/** Minimum absolute excess on the 0–1000 scale, since a multiple of a tiny score is still tiny. */
const MARGIN = 50;
/** Allowed distance above the upper quartile, in interquartile ratios. Classes such as humans vary widely. */
const WIDTHS = 3;

/**
 * Runs the survey. Reads shared memory only.
 *
 * An agent's lowest score of the last five to ten minutes counts (`lastingScore`), so no agent is reported as slow in a
 * mesh's first five minutes.
 */
export function surveyImpedance(mesh: Mesh): ImpedanceSurvey {
  const { agents, sectors } = mesh.topology;
  const stride = Math.ceil(agents / MAX_AGENTS);
  const rows: AgentImpedance[] = [];
  for (let sector = 1; sector <= sectors; sector += stride)
    // An agent that has not reported yet has no score.
    for (const row of mesh.agents({ within: `sector-${sector}`, limit: agents }))
      if (row.lastHeartbeat !== null) rows.push(row);
  const classes = new Map<string, ClassScores>();
  for (const [name, own] of Map.groupBy(rows, (row) => row.agentClass))
    classes.set(name, usualOf(own.map((row) => row.impedanceScore)));
  const ofClass = (row: AgentImpedance): ClassScores => classes.get(row.agentClass) as ClassScores;
  const slow = rows
    .filter((row) => row.lastingScore > ofClass(row).slowAbove)
    .map((row) => ({ agent: row.agentId, score: row.lastingScore, usual: ofClass(row).middle }))
    .sort((a, b) => b.score / (b.usual || 1) - a.score / (a.usual || 1));
  return {
    looked: rows.length,
    clusters: highClusters(rows, ofClass).slice(0, MAX_NAMED),
    slow: slow.slice(0, MAX_NAMED),
  };
}

/** Judges a cluster by its median agent, so that one slow agent does not flag it. */
function highClusters(
  rows: readonly AgentImpedance[],
  ofClass: (row: AgentImpedance) => ClassScores,
): HighCluster[] {
  return [...Map.groupBy(rows, (row) => row.clusterId)]
    .filter(([, own]) => medianOf(own.map((row) => row.lastingScore - ofClass(row).highAbove)) > 0)
    .map(([cluster, own]) => ({
      cluster,
      mean: meanOf(own.map(({ lastingScore }) => lastingScore)),
      expected: meanOf(own.map((row) => ofClass(row).middle)),
    }))
    .filter(({ mean, expected }) => mean > expected + MARGIN)
    .sort((a, b) => b.mean - b.expected - (a.mean - a.expected));
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function medianOf(values: number[]): number {
  values.sort((a, b) => a - b);
  return values[Math.floor(values.length / 2)];
}

/** The median and thresholds of a class. */
interface ClassScores {
  readonly middle: number;
  /** A cluster is high when its median agent is above this. */
  readonly highAbove: number;
  readonly slowAbove: number;
}

function usualOf(scores: number[]): ClassScores {
  const middle = medianOf(scores);
  const upper = scores[Math.floor(scores.length * 0.75)];
  const lower = Math.max(1, scores[Math.floor(scores.length * 0.25)]);
  const wide = upper * Math.max(1, upper / lower) ** WIDTHS;
  return {
    middle,
    highAbove: Math.max(middle * HIGH, upper),
    slowAbove: Math.max(middle * SLOW, middle + MARGIN, wide),
  };
}
