/** The supervision policies of the parts of the tree. */

import type { MeshPlan } from "../actors/thread/memory.ts";
import { knownOptions, type TableOf } from "../base/api/actor/known-options.ts";
import type {
  RegionSupervisionOptions,
  SupervisionOptions,
  SupervisionPolicy,
} from "../base/api/mesh/supervision.ts";
import type { Tree } from "../base/api/mesh/tree.ts";
import { ArgumentError } from "../base/coordination/primitives/check.ts";
import {
  addressOf,
  indexOfAddress,
  numericAddressOf,
  sectorAddress,
  withoutTreeName,
} from "../base/coordination/topology/address.ts";
import {
  clusterOf,
  kindOf,
  leadOf,
  type NodeKind,
  sectorOf,
  type Topology,
} from "../base/coordination/topology/topology.ts";
import { isLiveCluster } from "../base/coordination/topology/tree.ts";
import { completeSupervision, RESTART_TYPES } from "./restart.ts";

/** The options of supervision that the mesh and its regions share. */
export const POLICY_OPTIONS = {
  strategy: true,
  intensity: { maxRestarts: true, withinMs: true },
  backoff: { firstMs: true, factor: true, maxMs: true, jitter: true },
  whenExceeded: true,
} as const;

const REGION_OPTIONS = {
  ...POLICY_OPTIONS,
  restart: true,
} satisfies TableOf<RegionSupervisionOptions>;

type Policies = Pick<MeshPlan, "supervision" | "restart" | "regions">;

/** The policy of a supervisor, or of a topology agent's lead. `index` is its row. */
export function policyOf(plan: Policies, topology: Topology, index: number): SupervisionPolicy {
  const { regions } = plan;
  const [cluster, sector] = [clusterOf(topology, index), sectorOf(topology, index)];
  return (
    (cluster < 0 ? undefined : regions?.get(regionOf(topology, leadOf(topology, cluster)))) ??
    (sector < 0 ? undefined : regions?.get(sectorAddress(sector))) ?? {
      ...plan.supervision,
      restart: plan.restart,
    }
  );
}

/** The address under which a region's policy is kept. The name of a member's cluster changes. */
function regionOf(topology: Topology, index: number): string {
  const isLive = isLiveCluster(topology.tree, clusterOf(topology, index));
  return isLive ? numericAddressOf(topology, index) : addressOf(topology, index);
}

/** What each group of a tree says of its policy. Throws as {@link completeRegions} does. */
export function groupPolicies(
  tree: Tree | undefined,
  ofMesh: SupervisionPolicy,
): readonly RegionSupervisionOptions[] {
  const known = ["agents", "clusters", "max", ...Object.keys(ofMesh)];
  return Object.entries(tree ?? {}).map(([name, group]) => {
    const { agents, clusters, max, ...options } = knownOptions(`tree.${name}`, group, known);
    narrow(ofMesh, options, `tree.${name}`);
    return options;
  });
}

/**
 * The complete policy of each region, by address; undefined if there are none. That of a cluster narrows its group's,
 * which narrows its sector's. Throws an ArgumentError that names the field, the value and what was expected.
 */
export function completeRegions(
  regions: SupervisionOptions["regions"],
  ofMesh: SupervisionPolicy,
  topology: Topology,
  groups: readonly RegionSupervisionOptions[] = [],
): MeshPlan["regions"] {
  if (regions === undefined && groups.length === 0) return undefined;
  const given = regions === undefined ? {} : regions;
  checkObject("regions", given, 'policies by address, such as { "sector-2": { … } }');
  const policies = new Map<string, SupervisionPolicy>();
  const plan = { supervision: ofMesh, restart: ofMesh.restart, regions: policies };
  const apply = (index: number, options: RegionSupervisionOptions, path: string): void => {
    policies.set(regionOf(topology, index), narrow(policyOf(plan, topology, index), options, path));
  };
  const applyRegions = (kind: NodeKind): void => {
    for (const [address, options] of Object.entries(given)) {
      const index = indexOfRegion(address, topology);
      if (kindOf(topology, index) === kind) apply(index, options, `supervision.regions.${address}`);
    }
  };
  applyRegions("coordinator");
  for (const [group, options] of groups.entries()) {
    if (Object.keys(options).length === 0) continue;
    for (const cluster of topology.tree?.clustersOf[group] ?? [])
      apply(leadOf(topology, cluster), options, "tree");
  }
  applyRegions("lead");
  return policies;
}

function indexOfRegion(address: string, topology: Topology): number {
  const index = indexOfAddress(topology, address);
  const kind = index < 0 ? undefined : kindOf(topology, index);
  const isRegion = kind === "lead" || kind === "coordinator";
  if (isRegion && numericAddressOf(topology, index) === withoutTreeName(topology, address))
    return index;
  const last = numericAddressOf(topology, leadOf(topology, topology.clusters - 1));
  const expected = `addresses of sectors and clusters, from sector-1 to ${last}`;
  throw new ArgumentError("regions", expected, address, JSON.stringify(address));
}

function narrow(
  wider: SupervisionPolicy,
  given: RegionSupervisionOptions,
  path: string,
): SupervisionPolicy {
  const options = knownOptions(path, given, REGION_OPTIONS);
  const { restart = wider.restart, strategy = wider.strategy } = options;
  if (!RESTART_TYPES.includes(restart))
    throw new ArgumentError(`${path}.restart`, `one of ${RESTART_TYPES.join(", ")}`, restart);
  const supervision = {
    strategy,
    intensity: { ...wider.intensity, ...options.intensity },
    backoff: { ...wider.backoff, ...options.backoff },
    whenExceeded: options.whenExceeded ?? wider.whenExceeded,
  };
  return { ...completeSupervision(supervision, path), restart };
}

function checkObject(path: string, value: unknown, expected: string): void {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new ArgumentError(path, expected, value);
}
