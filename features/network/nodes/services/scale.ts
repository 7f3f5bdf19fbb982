import { MeshError } from "../../../../base/api/actor/errors.ts";
import type {
  GrowOptions,
  GrowResult,
  Scale,
  ShrinkOptions,
  ShrinkResult,
} from "../../../../base/api/services/scale-api.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { addressOf } from "../../../../base/coordination/topology/address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import type { Scaling } from "../../../../supervisors/scaling/scaling.ts";
import type { Args, Result } from "./calls.ts";
import type { NodeClient } from "./node-client.ts";

/** Time allowed for a node to reply, in addition to the timeout for starting or draining its agents, ms. */
const GRACE_MS = 120_000;

/** The results from the nodes that answered, and the errors of the others. */
interface Done<T> {
  readonly parts: readonly T[];
  readonly missing: readonly string[];
}

/**
 * Scales a multi-node mesh. The calling node knows every slot and plans for all. Each node then carries out the part of
 * the plan for its own sectors.
 */
export function distributedScale(
  local: Scaling,
  nodes: NodeClient,
  topology: Topology,
  publish: () => Promise<void>,
): Scale {
  // Publish before reporting success, so that successor nodes have the change if this node is lost.
  nodes.handle({
    "scale.add": (chosen, options) =>
      local.add(chosen.length, { ...options, chosen }).finally(publish),
    "scale.admit": (chosen, options) => local.admit({ ...options, chosen }),
    "scale.remove": (chosen, options) =>
      local.remove(chosen.length, { ...options, chosen }).finally(publish),
  });

  /** Has each node carry out its part. Rejects if all of them fail, instead of returning a partial result. */
  async function share<C extends "scale.add" | "scale.admit" | "scale.remove">(
    call: C,
    agents: readonly number[],
    { onProgress: _, within: __, ...options }: GrowOptions & ShrinkOptions,
  ): Promise<Done<Result<C>>> {
    const waitMs = (options.timeoutMs ?? options.drainMs ?? 600_000) + GRACE_MS;
    const results = await Promise.allSettled(
      [...groupByNode(agents)].map(([node, chosen]) =>
        nodes.askOwner(node, call, [chosen, options] as Args<C>, waitMs),
      ),
    );
    const failed = results.filter((one) => one.status === "rejected");
    if (failed.length > 0 && failed.length === results.length) throw failed[0].reason;
    return {
      parts: results.flatMap((one) => (one.status === "fulfilled" ? [one.value] : [])),
      missing: failed.map(({ reason }) => (reason as Error).message),
    };
  }

  function groupByNode(agents: readonly number[]): ReadonlyMap<string, readonly number[]> {
    const byNode = new Map<string, number[]>();
    for (const agent of agents) {
      const address = addressOf(topology, agent);
      const node = nodes.hostOf(address);
      if (node === undefined)
        throw new MeshError(
          "MESH_NODE_SILENT",
          `scale: no node runs the sector of ${address}; try again when a node has taken it over`,
        );
      getOrCreate(byNode, node, () => []).push(agent);
    }
    return byNode;
  }

  return {
    status: () => local.status(),

    async add(count, options = {}) {
      const planned = await local.add(count, { ...options, dryRun: true });
      if (options.dryRun === true) return planned;
      const agents = local.joiners(count, options.within).flatMap((cluster) => cluster.agents);
      const done = await share("scale.add", agents, options);
      local.remember(agents);
      return grown(planned, done);
    },

    async admit(options = {}) {
      const planned = await local.admit({ ...options, dryRun: true });
      if (options.dryRun === true) return planned;
      const agents = local.outsidePool(options.within);
      return grown(planned, await share("scale.admit", agents, options));
    },

    async remove(count, options = {}) {
      const planned = await local.remove(count, { ...options, dryRun: true });
      if (options.dryRun === true) return planned;
      const agents = local
        .selectForRemoval(count, options.within)
        .flatMap((cluster) => cluster.agents);
      const done = await share("scale.remove", agents, options);
      const removed = sum(done.parts, (part) => part.removed);
      return {
        ...planned,
        ...ended(done),
        removed,
        vacant: planned.vacant + removed,
        busy: done.parts.flatMap(({ busy }) => busy),
      };
    },
  };
}

function grown(planned: GrowResult, done: Done<GrowResult>): GrowResult {
  const { parts, missing } = done;
  const halted = [...parts.flatMap((part) => part.halted ?? []), ...missing];
  const started = sum(parts, (part) => part.started);
  return {
    ...planned,
    ...ended(done),
    started,
    admitted: sum(parts, ({ admitted }) => admitted),
    heldBack: parts.flatMap(({ heldBack }) => heldBack),
    conflicts: sum(parts, ({ conflicts }) => conflicts),
    ...(planned.action === "add" && { vacant: planned.vacant - started }),
    ...(halted.length > 0 && { halted: halted.join("; ") }),
  };
}

function ended({
  parts,
  missing,
}: Done<GrowResult | ShrinkResult>): Pick<GrowResult, "dryRun" | "elapsedMs" | "complete"> {
  return {
    dryRun: false,
    elapsedMs: Math.max(0, ...parts.map(({ elapsedMs }) => elapsedMs)),
    complete: missing.length === 0 && parts.every(({ complete }) => complete),
  };
}

function sum<T>(parts: readonly T[], of: (part: T) => number): number {
  return parts.reduce((all, part) => all + of(part), 0);
}
