import {
  type BranchComparison,
  compareBranches,
} from "../../../base/coordination/conflicts/branch-comparison.ts";
import { addressOf } from "../../../base/coordination/topology/address.ts";
import { agentsOfCluster, clusterOf } from "../../../base/coordination/topology/topology.ts";
import { type Case, review, type Verdict } from "./conflict-resolver.ts";

/** Number of agents in which both branches are run, including the reporting one. */
const SAMPLE = 3;
/** Maximum contradictions named in the outcome. */
const NAMED = 5;

/** The comparison of both contexts in one agent. */
interface Run {
  readonly agent: string;
  readonly comparison: BranchComparison;
}

/**
 * BRANCH_AND_RECONCILE: runs both contexts on the conflicting message through the `branch` hook, in the reporting agent
 * and its neighbours. Equal outcomes mean that the branches converge. If one only lacks what the other has, they are
 * merged. Contradictions go to human review. Without the hook, the contexts themselves are compared.
 */
export async function strategyBranch(at: Case): Promise<Verdict> {
  const { record, step } = at;
  const { expected, received } = record;
  if (!("expected" in record) || !("received" in record))
    return review("a branch is missing: the conflict names only one context, or none");
  const runs = await runBranches(at);
  const names = runs.map(({ agent }) => agent).join(", ");
  step(0, runs.length === 0 ? "the two contexts themselves" : `two branches in each of ${names}`);
  const compared =
    runs.length === 0
      ? [{ agent: "the contexts", comparison: compareBranches(expected, received) }]
      : runs;
  step(1, compared.map(({ agent, comparison }) => `${agent}: ${format(comparison)}`).join("; "));
  const torn = compared.filter(({ comparison }) => comparison.contradictions.length > 0);
  const places = placesOf(torn);
  const met = compared.length - torn.length;
  if (places.length === 0) step(2, `the branches agree in all ${compared.length}`);
  else step(2, `they agree in ${met} of ${compared.length}; not at ${places.join(", ")}`);
  if (torn.length > 0) {
    const outcome = `irreconcilable at ${places.join(", ")}`;
    return { state: "review", outcome, value: torn[0].comparison.contradictions };
  }
  const value = compareBranches(expected, received);
  const whole = value.contradictions.length === 0;
  const outcome = whole
    ? "one context is behind the other: merged"
    : "the contexts differ but give the same results: either is valid";
  return { state: "resolved", outcome, value: whole ? value.merged : received };
}

async function runBranches(at: Case): Promise<readonly Run[]> {
  const { record, look } = at;
  const { topology } = at.ports.view;
  const message = (await at.held())?.value;
  const runs: Run[] = [];
  for (const agent of sample(at)) {
    const [one, other] = await Promise.all([
      look(agent, { hook: "branch", context: record.expected, message }),
      look(agent, { hook: "branch", context: record.received, message }),
    ]);
    if (one === undefined || other === undefined) continue;
    const comparison = compareBranches(one.found, other.found);
    runs.push({ agent: addressOf(topology, agent), comparison });
  }
  return runs;
}

/** The reporting agent and the first other agents of its cluster. */
function sample({ agent, ports }: Case): readonly number[] {
  const { topology } = ports.view;
  const cluster = agent < 0 ? -1 : clusterOf(topology, agent);
  if (cluster < 0) return agent < 0 ? [] : [agent];
  const others = agentsOfCluster(topology, cluster).filter((other) => other !== agent);
  return [agent, ...others].slice(0, SAMPLE);
}

function format({ same, contradictions, onlyExpected, onlyReceived }: BranchComparison): string {
  return (
    `${same} the same, ${contradictions.length} contradict, ` +
    `${onlyExpected.length} only expected, ${onlyReceived.length} only received`
  );
}

function placesOf(torn: readonly Run[]): readonly string[] {
  const paths = torn.flatMap(({ comparison }) => comparison.contradictions.map(({ path }) => path));
  const all = [...new Set(paths.map((path) => path || "the whole"))];
  return all.length <= NAMED ? all : [...all.slice(0, NAMED), `${all.length - NAMED} more`];
}
