import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import type { OperationalState } from "../../base/coordination/registry/agent-state.ts";
import type { OperatingMode } from "../../base/coordination/safeguards/operating-mode.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { selectRange } from "../../operations/orchestrator/selection.ts";

/** Maximum agents in a mesh that {@link takePicture} accepts. */
export const MAX_PICTURED_AGENTS = 100_000;
/** Maximum distinct capability sets. Agents with further sets get the first one. */
const MAX_SKILLS = 1000;
/** States in which an agent takes part. */
const THERE: ReadonlySet<OperationalState> = new Set(["active", "degraded"]);

/** A description of a running mesh at one moment, as plain data, from which a simulated mesh starts. */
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
    for (const { from, to } of selectRange(topology, scope)) isThere.fill(0, from, to);
  }
  for (const address of mesh.route.revoked()) isThere[indexOfAddress(topology, address)] = 0;
  const { mode, forced } = mesh.mode.status();
  const away: string[] = [];
  for (let agent = 0; agent < agents; agent++)
    if (isThere[agent] === 0) away.push(addressOf(topology, agent));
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
    avoided: mesh.route.list(),
    open: mesh.circuits.list().map(({ target }) => target),
    ...((forced || mode !== "FULL") && { mode }),
  };
}
