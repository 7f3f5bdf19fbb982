import type { MeshServices } from "../../../../base/api/mesh/mesh-services.ts";
import type { HealFinding, HealResult } from "../../../../base/api/services/heal-api.ts";
import { isTreeName, isTreeSelection } from "../../../../base/coordination/topology/address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import { WHOLE_MESH } from "../../../../supervisors/healing/diagnostics.ts";
import { healedTogether } from "../../../../supervisors/healing/heal-results.ts";
import type { NodeClient } from "./node-client.ts";

/** Timeouts for a node to diagnose, and to repair (which may wait for its workers), ms. */
const PLAN_MS = 3_000;
const HEAL_MS = 300_000;

/** The name of a worker or a child as seen from another node. */
const ON_NODE = /^([^/:]+)\/(worker-\d+|spawned-\d+(?:\/[^/:]+)?)$/;

/** Heals the whole mesh. Each node repairs its own sectors and workers, and the calling node merges the results. */
export function distributedHealer(
  local: MeshServices["healer"],
  nodes: NodeClient,
  topology: Topology,
): MeshServices["healer"] {
  nodes.handle({ heal: (target, dryRun) => local.heal(target, { dryRun }) });

  async function healAt(node: string, target: string, dryRun: boolean): Promise<HealResult> {
    if (node === nodes.name) return local.heal(target, { dryRun });
    try {
      const timeoutMs = dryRun ? PLAN_MS : HEAL_MS;
      return withNodeName(node, await nodes.ask(node, "heal", [target, dryRun], timeoutMs));
    } catch (error) {
      const { code, message } = error as { readonly code?: string; readonly message: string };
      if (code !== "MESH_NODE_SILENT") throw error;
      return unreachable(
        WHOLE_MESH.has(target) ? "mesh" : target,
        `node ${node}`,
        `is not healed: ${message}`,
      );
    }
  }

  function unhostedSectors(): HealResult[] {
    const { unhosted } = nodes.joined.status();
    const subject = unhosted === 1 ? "1 sector" : `each of ${unhosted} sectors`;
    return unhosted === 0 ? [] : [unreachable("mesh", subject, "has no node yet")];
  }

  return {
    async heal(given = "auto", { dryRun, onPlan } = {}) {
      const { name, others } = nodes;
      // A role may be called `worker` or `spawned`.
      const isOfTree = isTreeName(topology, given.split("/", 2).join("/"));
      const [, named, own] = (isOfTree ? null : ON_NODE.exec(given)) ?? [];
      const keepsCase =
        given.includes(":") ||
        isTreeName(topology, given.split("/")[0]) ||
        /^spawned-|\/agent-\d+\//.test(given);
      const target = own ?? (keepsCase ? given : given.toLowerCase());
      const isMeshWide =
        WHOLE_MESH.has(target) || target.endsWith(":*") || isTreeSelection(topology, target);
      const targets = isMeshWide
        ? [name, ...others]
        : [named ?? nodes.remoteHostOf(target) ?? name];
      const plans = await Promise.all(targets.map((node) => healAt(node, target, true)));
      const unhosted = isMeshWide ? unhostedSectors() : [];
      const planned = healedTogether(plans[0].target, [...plans, ...unhosted], true);
      onPlan?.(planned.plan);
      if (dryRun === true) return planned;
      // Skip the repair on a node that failed to return a plan.
      const healed = targets.map((node, i) =>
        plans[i].failed.length > 0 ? plans[i] : healAt(node, target, false),
      );
      return healedTogether(planned.target, [...(await Promise.all(healed)), ...unhosted], false);
    },
  };
}

/** The result for a part that is unreachable until its node returns or another takes it over. */
function unreachable(target: string, subject: string, why: string): HealResult {
  const plan: HealFinding[] = [{ subject, problem: "offline", remedy: "wait" }];
  const done = {
    restarted: 0,
    replaced: 0,
    workers: [],
    contexts: [],
    broughtHome: [],
    circuits: [],
  };
  const found = { plan, found: 1, failed: [{ subject, why }], healthy: false };
  return { target, dryRun: false, ...found, ...done, elapsedMs: 0 };
}

/** Prefixes the names of workers and children with the node's name. */
function withNodeName(node: string, result: HealResult): HealResult {
  const named = (subject: string): string =>
    /^(?:worker|spawned)-\d/.test(subject) ? `${node}/${subject}` : subject;
  return {
    ...result,
    target: named(result.target),
    plan: result.plan.map((finding) => ({ ...finding, subject: named(finding.subject) })),
    workers: result.workers.map(named),
    failed: result.failed.map(({ subject, why }) => ({ subject: named(subject), why })),
  };
}
