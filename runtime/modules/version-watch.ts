import { fileURLToPath } from "node:url";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { formatError } from "../../base/api/actor/error-details.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { sectorsOfWorker } from "../../base/coordination/topology/placement.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { Deferred } from "../../base/platform/promises.ts";

/** Subscriptions to a mesh's failures; each returns an unsubscribe function. */
export interface Failures {
  readonly onIncident: (listener: (incident: Incident) => void) => () => void;
  /** Reports workers that were lost other than by a deliberate kill. */
  readonly onLost: (listener: (thread: number, reason: string) => void) => () => void;
}

/** A new module version under observation. */
export interface VersionWatch {
  /** Threads that run it. Add each one that has switched. */
  readonly changed: Set<number>;
  /** Its first failure, in one of its agents or in a worker that runs it. */
  readonly failure: Promise<string>;
  close(): void;
}

/** Watches a version. `onFailure` is called synchronously, before a lost worker has a successor. */
export function watchVersion(
  place: number,
  url: string,
  plan: MeshPlan,
  topology: Topology,
  { onIncident, onLost }: Failures,
  onFailure: () => void,
): VersionWatch {
  const changed = new Set<number>();
  const failed = new Deferred<string>();

  function isCausedByVersion({ subject, class: failure, decision }: Incident): boolean {
    const hasFailed =
      failure === "AGENT_CRASH" || decision === "replace-worker" || decision === "rollback";
    if (!hasFailed) return false;
    const agent = indexOfAddress(topology, subject);
    if (agent < 0 || agent >= topology.agents) return false;
    return (plan.moduleOf?.[agent] ?? 0) === place;
  }

  /** Whether the thread has agents of the module. */
  function runsAt(thread: number): boolean {
    const { moduleOf, threads } = plan;
    if (moduleOf === undefined) return true;
    const { sectors, agentsPerSector } = topology;
    const { from, to } = sectorsOfWorker(sectors, threads - 1, thread);
    return moduleOf.subarray(from * agentsPerSector, to * agentsPerSector).includes(place);
  }

  const fail = (why: string): void => {
    onFailure();
    failed.resolve(why);
  };
  const ends = [
    onIncident((incident) => {
      if (isCausedByVersion(incident) || isStrayIn(url, incident))
        fail(`${incident.subject}: ${incident.error}`);
    }),
    onLost((thread, reason) => {
      if (!runsAt(thread)) return;
      // A worker that had not switched died with the old version, and its successor starts with the new one.
      if (changed.has(thread)) fail(`worker-${thread} was lost: ${reason}`);
      changed.add(thread);
    }),
  ];
  return {
    changed,
    failure: failed.promise,
    close() {
      for (const end of ends) end();
    },
  };
}

/** Whether the incident is an unhandled error whose stack names this version's file. */
function isStrayIn(url: string, { decision, exception }: Incident): boolean {
  if (decision !== "continue" || exception === undefined) return false;
  const trace = formatError(exception);
  return trace.includes(url) || trace.includes(fileURLToPath(url));
}
