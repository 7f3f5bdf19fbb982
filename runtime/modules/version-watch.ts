import { fileURLToPath } from "node:url";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { formatError } from "../../api/actor/error-details.ts";
import type { Incident } from "../../api/services/incident-api.ts";
import { indexOfAddress } from "../../coordination/topology/address.ts";
import { sectorsOfShard } from "../../coordination/topology/placement.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { Deferred, withinMs } from "../../platform/promises.ts";

/** Subscriptions to a mesh's failures; each returns an unsubscribe function. */
export interface Failures {
  readonly onIncident: (listener: (incident: Incident) => void) => () => void;
  /** Reports workers that were lost other than by a deliberate kill. */
  readonly onLost: (listener: (thread: number, reason: string) => void) => () => void;
}

/** Watches a new module version for its first failure, in one of its agents or in a worker that runs it. */
export class VersionWatch {
  readonly #place: number;
  readonly #plan: MeshPlan;
  readonly #topology: Topology;
  /** Threads that run the new version. */
  readonly #changed = new Set<number>();
  readonly #failed = new Deferred<string>();
  readonly #ends: readonly (() => void)[];

  /** `onFailure` is called synchronously, before a lost worker has a successor. */
  constructor(
    place: number,
    url: string,
    plan: MeshPlan,
    topology: Topology,
    { onIncident, onLost }: Failures,
    onFailure: () => void,
  ) {
    this.#place = place;
    this.#plan = plan;
    this.#topology = topology;
    const fail = (why: string): void => {
      onFailure();
      this.#failed.resolve(why);
    };
    this.#ends = [
      onIncident((incident) => {
        if (this.#isCausedByVersion(incident) || isStrayIn(url, incident))
          fail(`${incident.subject}: ${incident.error}`);
      }),
      onLost((thread, reason) => {
        if (!this.#runsAt(thread)) return;
        // A worker that had not switched died with the old version, and its successor starts with the new one.
        if (this.#changed.has(thread)) fail(`worker-${thread} was lost: ${reason}`);
        this.#changed.add(thread);
      }),
    ];
  }

  /** Records that a thread has switched versions. */
  changed(thread: number): void {
    this.#changed.add(thread);
  }

  /** The first failure within `windowMs` from now; undefined when there is none. */
  first(windowMs: number): Promise<string | undefined> {
    return withinMs(this.#failed.promise, windowMs);
  }

  close(): void {
    for (const end of this.#ends) end();
  }

  #isCausedByVersion({ subject, class: failure, decision }: Incident): boolean {
    const hasFailed =
      failure === "AGENT_CRASH" || decision === "replace-worker" || decision === "rollback";
    if (!hasFailed) return false;
    const agent = indexOfAddress(this.#topology, subject);
    if (agent < 0 || agent >= this.#topology.agents) return false;
    return (this.#plan.moduleOf?.[agent] ?? 0) === this.#place;
  }

  /** Whether the thread has agents of the module. */
  #runsAt(thread: number): boolean {
    const { moduleOf, threads } = this.#plan;
    if (moduleOf === undefined) return true;
    const { sectors, agentsPerSector } = this.#topology;
    const { from, to } = sectorsOfShard(sectors, threads - 1, thread);
    return moduleOf.subarray(from * agentsPerSector, to * agentsPerSector).includes(this.#place);
  }
}

/** Whether the incident is an unhandled error whose stack names this version's file. */
function isStrayIn(url: string, { decision, exception }: Incident): boolean {
  if (decision !== "continue" || exception === undefined) return false;
  const trace = formatError(exception);
  return trace.includes(url) || trace.includes(fileURLToPath(url));
}
