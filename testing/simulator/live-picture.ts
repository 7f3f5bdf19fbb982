import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentSelection, AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import type { OperationalState } from "../../base/coordination/registry/agent-state.ts";
import type { OperatingMode } from "../../base/coordination/safeguards/operating-mode.ts";
import {
  indexOfAddress,
  isTreeSelection,
  numericAddressOf,
} from "../../base/coordination/topology/address.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";
import type { Topology, TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { selectRange } from "../../operations/orchestrator/selection.ts";

/** Maximum agents in a mesh that {@link takePicture} accepts. */
export const MAX_PICTURED_AGENTS = 100_000;
/** Maximum distinct capability sets. Agents with further sets get the first one. */
const MAX_SKILLS = 1000;
/** States in which an agent takes part. */
const THERE: ReadonlySet<OperationalState> = new Set(["active", "degraded"]);

/** A description of a running mesh at one moment, as plain data, from which a simulated mesh starts. It has no tree, so its addresses are numeric. */
export interface LivePicture {
  readonly topology: TopologyOptions;
  /** Class index by agent. */
  readonly classOf: readonly number[];
  /** Agents that are labelled CLASS_F_HUMAN and are not people. */
  readonly programs?: readonly number[];
  readonly workers: number;
  /** By agent, ms, from its registry row. */
  readonly rttMs: readonly number[];
  readonly processingMs: readonly number[];
  /** Sets of capabilities, and which of them each agent has. */
  readonly skills: readonly (readonly string[])[];
  readonly skillsOf: readonly number[];
  /** Addresses of agents that do not take part at this moment. */
  readonly away: readonly string[];
  readonly avoided: readonly Pick<AvoidedRoute, "target" | "capability" | "reason">[];
  /** Addresses of open circuit breakers. */
  readonly open: readonly string[];
  /** The operating mode, if an operator set it or it restricts anything. */
  readonly mode?: OperatingMode;
}

/**
 * Describes a running mesh. It reads shared memory only, and yields after each sector. Rejects with RangeError when the
 * mesh has more than {@link MAX_PICTURED_AGENTS} agents, and with MESH_FROZEN when the whole mesh is frozen.
 */
export async function takePicture(mesh: Mesh, turn: () => Promise<unknown>): Promise<LivePicture> {
  const { topology } = mesh;
  const { state, frozen = [], workers } = mesh.status();
  if (state === "frozen")
    throw new MeshError("MESH_FROZEN", "the mesh is frozen and does nothing until it is thawed");
  const { agents, sectors, clustersPerSector, agentsPerCluster, classOf } = topology;
  if (agents > MAX_PICTURED_AGENTS)
    throw new RangeError(`agents: expected at most ${MAX_PICTURED_AGENTS}, got ${agents}`);
  const rttMs = new Array<number>(agents).fill(0);
  const processingMs = new Array<number>(agents).fill(0);
  const skillsOf = new Array<number>(agents).fill(0);
  const programs: number[] = [];
  const skills = new Map<string, number>();
  // A vacant slot has no row.
  const isThere = new Uint8Array(agents);
  for (let sector = 1; sector <= sectors; sector++) {
    for (const row of mesh.agents({ within: `sector-${sector}`, limit: agents })) {
      const agent = indexOfAddress(topology, row.agentId);
      if (row.agentClass === "CLASS_F_HUMAN" && !row.isPerson) programs.push(agent);
      rttMs[agent] = 2 * row.currentLatencyMs;
      processingMs[agent] = row.currentProcessingMs;
      const key = JSON.stringify(row.capabilities);
      if (!skills.has(key) && skills.size < MAX_SKILLS) skills.set(key, skills.size);
      skillsOf[agent] = skills.get(key) ?? 0;
      if (THERE.has(row.operationalState)) isThere[agent] = 1;
    }
    await turn();
  }
  for (const { scope } of frozen) {
    // Here `all` can only be the brief pause for a live cut.
    if (scope === "all") continue;
    for (const place of placesOf(topology, scope))
      for (const { from, to } of selectRange(topology, place)) isThere.fill(0, from, to);
  }
  for (const address of mesh.route.revoked()) isThere[indexOfAddress(topology, address)] = 0;
  const { mode, forced } = mesh.mode.status();
  const away: string[] = [];
  for (let agent = 0; agent < agents; agent++)
    if (isThere[agent] === 0) away.push(numericAddressOf(topology, agent));
  return {
    // No reserve: its slots are either listed in `away` or occupied by admitted agents.
    topology: { sectors, clustersPerSector, agentsPerCluster, spawnCapacity: 0 },
    classOf: Array.from(classOf),
    programs,
    workers: workers.length,
    rttMs,
    processingMs,
    skills: [...skills.keys()].map((key) => JSON.parse(key) as string[]),
    skillsOf,
    away,
    avoided: mesh.route.list().flatMap((route) => {
      const isClass = IMPEDANCE_CLASSES.some(({ name }) => name === route.target);
      return isClass
        ? [route]
        : placesOf(topology, route.target).map((target) => ({ ...route, target }));
    }),
    open: mesh.circuits.list().flatMap(({ target }) => placesOf(topology, target)),
    ...((forced || mode !== "FULL") && { mode }),
  };
}

/**
 * The picture and selection with which an operation reaches the same agents as with `selection` in the running mesh. Throws as
 * `mesh.select` does, and MESH_NOBODY if the picture has none of them.
 */
export function withSelection(
  mesh: Mesh,
  picture: LivePicture,
  selection: AgentSelection,
): { readonly picture: LivePicture; readonly select: AgentSelection } {
  const { topology } = mesh;
  if (topology.tree === undefined) return { picture, select: selection };
  const select = mesh.select(selection).flatMap((ref) => placesOf(topology, mesh.address(ref)));
  if (select.length === 0) {
    const text = `select: expected at least one agent, ${selection} has none that can be simulated`;
    throw new MeshError("MESH_NOBODY", text);
  }
  // Addresses ask for no capability, so the routes for a selected capability must apply without it.
  const entries: readonly (string | undefined)[] = [selection].flat();
  const avoided = picture.avoided.map((route) => {
    const { capability, ...unconditional } = route;
    return entries.includes(capability) ? unconditional : route;
  });
  return { picture: { ...picture, avoided }, select };
}

/** The numeric addresses of an agent, a cluster, a sector or a role. None for children and named agents, which a picture lacks. */
function placesOf(topology: Topology, name: string): string[] {
  if (isTreeSelection(topology, name))
    return selectRange(topology, name).flatMap(({ from, to }) =>
      Array.from({ length: to - from }, (_, nth) => numericAddressOf(topology, from + nth)),
    );
  const row = indexOfAddress(topology, name);
  return row >= 0 && row < topology.spawnBase ? [numericAddressOf(topology, row)] : [];
}
