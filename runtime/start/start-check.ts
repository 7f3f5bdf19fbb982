import { reviveError } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import {
  ACTIVE,
  DEGRADED,
  isOver,
  VACANT_SLOT,
} from "../../base/coordination/registry/agent-state.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import { type Pause, realPause } from "../../base/platform/scheduler.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";

/** How long restarts may continue without any agent starting, ms. The default policy gives up after about 2 s. */
const RESTARTS_MS = 10_000;
/** How long to wait for a worker's error report once no restart is left, ms. */
const REPORT_MS = 2_000;
const LOOK_MS = 10;

/**
 * Resolves as soon as one agent of this node runs. Rejects with MESH_START_FAILED, whose `cause` is what `init` threw,
 * when restarts bring none up. Agents that are down for any other reason do not fail the start.
 */
export async function checkStarted(
  dispatcher: Dispatcher,
  incidents: () => readonly Incident[],
  signal: AbortSignal | undefined,
  pause: Pause = realPause,
): Promise<void> {
  for (let waitedMs = 0; ; waitedMs += LOOK_MS) {
    signal?.throwIfAborted();
    const down = downAgents(dispatcher);
    if (down === undefined) return;
    const failure = incidents().find(({ isStartFailure }) => isStartFailure === true);
    const { state } = dispatcher.view.registry;
    const isFinal = waitedMs >= RESTARTS_MS || down.every((agent) => isOver(state[agent]));
    if (failure === undefined && waitedMs >= REPORT_MS) return;
    if (failure !== undefined && isFinal) {
      const { subject, error, exception } = failure;
      const text = `agent: no agent could start (${down.length} tried); ${subject}: ${error}`;
      throw new MeshError(
        "MESH_START_FAILED",
        text,
        exception && { cause: reviveError(exception) },
      );
    }
    await pause(LOOK_MS);
  }
}

/** This node's agents, if none of them is running, has stopped itself or is a member; otherwise undefined. */
function downAgents({ view }: Dispatcher): number[] | undefined {
  const { registry, topology, placement } = view;
  const down: number[] = [];
  for (let agent = 0; agent < topology.agents; agent++) {
    const state = registry.state[agent];
    if (placement[agent] === 0 || state === VACANT_SLOT) continue;
    if (state === ACTIVE || state === DEGRADED || registry.stoppedItself[agent] === 1)
      return undefined;
    // Only a running mesh can remove a member that does not start.
    if (isLiveRow(topology.tree, agent)) return undefined;
    down.push(agent);
  }
  return down.length === 0 ? undefined : down;
}
