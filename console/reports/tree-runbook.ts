/**
 * The runbook for a name of the tree: a group, a cluster, a role or one agent. It only reads and proposes commands. Other
 * groups may share its sectors, so it repairs no sector.
 *
 *   1 can work reach it?   2 are its agents up, and do they finish their work?   3 follow-up
 */

import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { formatNumber } from "../terminal/format.ts";
import { checkReachable, checkWork, proposal, REACHED, WORKS } from "./agent-runbook.ts";
import { avoidedRegions, freezeFinder, frozenLine } from "./barriers.ts";
import { type Concern, concernsOf } from "./concerns.ts";
import { type Finding, thawOf } from "./incident-runbook.ts";
import { describeSilence } from "./silent-nodes.ts";

/** Maximum agents that one run reports singly. */
const MAX_AGENTS = 10;
const STATES: readonly Finding["state"][] = ["critical", "attention", "ok"];

/**
 * Runs the runbook for `target`, which the tree must have. With `--yes`, a blocked worker is replaced, and each agent is treated
 * as `walkAgentRunbook` treats a named one.
 */
export async function* walkTreeRunbook(mesh: Mesh, target: string): AsyncGenerator<Finding> {
  const read = () => mesh.listAgents({ within: target, limit: mesh.topology.agents });
  const rows = await read();
  const reach = await checkReach(mesh, target, rows);
  yield reach;
  const freezes = freezeFinder(mesh);
  if (rows.every((row) => freezes(row).length > 0)) return;
  yield await checkAgents(mesh, target, await read());

  const now = await read();
  const { state } = merged("", [
    await checkReach(mesh, target, now),
    await checkAgents(mesh, target, now),
  ]);
  const verdict =
    state === "ok" ? "it is healthy" : "not resolved: run the runbook again in a minute";
  const found = [`${activeIn(now)} now`, verdict];
  yield { step: "3 Afterwards", state: state === "ok" ? "ok" : "attention", found };
}

/** Looks for freezes and routes, and asks about one agent of each sector, and of each cluster whose breaker is not closed. */
async function checkReach(
  mesh: Mesh,
  target: string,
  rows: readonly ListedAgent[],
): Promise<Finding> {
  const freezes = freezeFinder(mesh);
  const frozen = [...new Set(rows.flatMap(freezes))].map(
    (part): Finding => ({
      step: REACHED,
      state: "attention",
      found: [frozenLine(part)],
      proposals: [thawOf(part)],
    }),
  );
  const avoided = avoidedRegions(mesh, target).map(
    ({ what, command }): Finding => ({
      step: REACHED,
      state: "attention",
      found: [what],
      decide: [`whether its cause is gone: ${command}`],
    }),
  );
  const tripped = new Set(mesh.circuits.list().map(({ target }) => target));
  const samples = new Map(
    rows
      .filter((row) => freezes(row).length === 0)
      .map(({ agentId, clusterId, sectorId }) => [
        tripped.has(clusterId) ? clusterId : sectorId,
        agentId,
      ]),
  );
  const answers = await Promise.all(Array.from(samples.values(), (agent) => mesh.why(agent)));
  return merged(REACHED, [
    ...frozen,
    ...avoided,
    ...answers.map((why) => checkReachable(mesh, why)),
  ]);
}

async function checkAgents(
  mesh: Mesh,
  target: string,
  rows: readonly ListedAgent[],
): Promise<Finding> {
  const concerns = await concernsOf(mesh, target);
  const check = async (concern: Concern): Promise<Finding> =>
    checkWork(mesh, await mesh.why(concern.address), concern);
  const findings = await Promise.all(concerns.slice(0, MAX_AGENTS).map(check));
  const { silent } = concerns;
  const isWhole = silent === undefined && rows.every(({ downReason }) => downReason === undefined);
  const count: Finding = {
    step: WORKS,
    state: isWhole ? "ok" : "attention",
    found: [activeIn(rows), ...(silent === undefined ? [] : [describeSilence(silent)])],
  };
  if (concerns.length <= MAX_AGENTS) return merged(WORKS, [count, ...findings]);
  const others = concerns.slice(MAX_AGENTS).filter(({ problem }) => problem === "failed");
  const more: Finding = {
    ...count,
    found: [`and more: agents --worst --within ${target}`],
    proposals: others.map(({ address }) =>
      proposal("heal", { target: address }, "it is restarted with its state"),
    ),
  };
  return merged(WORKS, [count, ...findings, more]);
}

function activeIn(rows: readonly ListedAgent[]): string {
  const active = rows.filter(({ downReason }) => downReason === undefined);
  return `${formatNumber(active.length)} of ${formatNumber(rows.length)} agents active`;
}

/** One step with the worst state of these findings, and each of their lines and commands once. */
function merged(step: string, findings: readonly Finding[]): Finding {
  const distinct = <Item>(of: (finding: Finding) => readonly Item[]): Item[] => [
    ...new Map(findings.flatMap(of).map((item) => [JSON.stringify(item), item])).values(),
  ];
  return {
    step,
    state: STATES.find((state) => findings.some((each) => each.state === state)) ?? "ok",
    found: distinct(({ found }) => found),
    proposals: distinct(({ proposals = [] }) => proposals),
    decide: distinct(({ decide = [] }) => decide),
  };
}
