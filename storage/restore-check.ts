import type { ThreadContext } from "../actors/thread/context.ts";
import { MeshError } from "../base/api/actor/errors.ts";
import type { MeshStatus } from "../base/api/mesh/status-api.ts";
import type { Incident } from "../base/api/services/incident-api.ts";
import { isUnrestored, STOPPED } from "../base/coordination/registry/agent-state.ts";
import { addressOf } from "../base/coordination/topology/address.ts";
import { roleAt } from "../base/coordination/topology/tree.ts";
import { type Pause, realPause } from "../base/platform/scheduler.ts";

/** Timeout and polling interval for a worker's error report, ms. */
const REPORT_MS = 2000;
const POLL_MS = 10;
/** Maximum number of unrestored agents listed in the status. */
const NAMED = 3;

/** The `unrestored` part of the status, read from shared memory; empty when every snapshot was restored. */
export function unrestoredStatus({ view }: ThreadContext): Pick<MeshStatus, "unrestored"> {
  const { registry, topology } = view;
  const states = registry.state.subarray(0, topology.agents);
  const addresses: string[] = [];
  let count = 0;
  for (let agent = states.indexOf(STOPPED); agent >= 0; agent = states.indexOf(STOPPED, agent + 1))
    if (isUnrestored(registry, agent) && ++count <= NAMED)
      addresses.push(addressOf(topology, agent));
  return count === 0 ? {} : { unrestored: { count, addresses } };
}

/**
 * Rejects with MESH_RESTORE_FAILED when a module, or a role of a tree, had stored states at this start and restored none of them. That is
 * almost always a mistake in a new release, which should not go into service.
 */
export async function checkRestored(
  { plan, view }: ThreadContext,
  snapshotAgents: readonly number[],
  incidentsOf: (agent: number) => readonly Incident[],
  pause: Pause = realPause,
): Promise<void> {
  const failed = new Map<string, number[]>();
  const restored = new Set<string>();
  for (const agent of snapshotAgents) {
    // Skip children and agents on other nodes.
    if (agent >= view.topology.agents || view.placement[agent] === 0) continue;
    const place = plan.moduleOf?.[agent] ?? 0;
    const role = roleAt(view.topology.tree, agent);
    const module = role === undefined ? `${place}` : role.name;
    if (!isUnrestored(view.registry, agent)) restored.add(module);
    else if (failed.get(module)?.push(agent) === undefined) failed.set(module, [agent]);
  }
  for (const [module, agents] of failed) {
    if (restored.has(module)) continue;
    const example = await firstReport(() => incidentsOf(agents[agents.length - 1]), pause);
    const code = view.topology.tree ? `the role ${module}` : plan.modules[Number(module)];
    throw new MeshError(
      "MESH_RESTORE_FAILED",
      `agent: ${code} restored none of its stored states (${agents.length})` +
        (example === undefined ? "" : `; ${example.subject}: ${example.error}`) +
        ". The states are kept: fix `restore`, or start the previous release",
    );
  }
}

async function firstReport(
  incidents: () => readonly Incident[],
  pause: Pause,
): Promise<Incident | undefined> {
  for (let waitedMs = 0; waitedMs < REPORT_MS; waitedMs += POLL_MS) {
    const found = incidents().find(({ decision }) => decision === "keep-state");
    if (found !== undefined) return found;
    await pause(POLL_MS);
  }
  return undefined;
}
