/** What a turn knows of the remote system that it waits for: a device, a service, or the system behind an adapter. */

import { actFetchesReport } from "../../base/coordination/registry/remote-signs.ts";
import type { ThreadContext } from "../thread/context.ts";
import { deadlineOf } from "./current-message.ts";

/** The least time for the request of a report on shared connections, however late its turn begins, ms. */
const MIN_REPORT_MS = 500;

/** The time that one turn has waited for the mesh's own connections. */
export class QueueTime {
  #endedMs = 0;
  /** When the open wait began, ms of the mesh clock. */
  #sinceMs: number | undefined;

  /** The time so far, ms. */
  totalMs(nowMs: number): number {
    return this.#endedMs + nowMs - (this.#sinceMs ?? nowMs);
  }

  setQueued(isQueued: boolean, nowMs: number): void {
    this.#endedMs = this.totalMs(nowMs);
    this.#sinceMs = isQueued ? nowMs : undefined;
  }
}

/** The remote side of one cell's open turn. `ctx.remote` and the turns of devices fill it in, and operations read it. */
export class RemoteTurn {
  /** What the turn gave to `ctx.remote.actedAt`; NaN for no report. */
  actedMs: number | undefined = undefined;
  /** What the turn gave to `ctx.remote.readyAt`. */
  readyMs: number | undefined = undefined;
  /** Set once the turn has called `ctx.remote.setQueued`. */
  queue: QueueTime | undefined = undefined;
  /** The time that a device has reported with READY, ms. */
  prepareMs: number | undefined = undefined;
  /** The turn's service has failed. That lowers the agent's reliability, but is no failure for its supervisor. */
  hasFailed = false;

  /** Whether the turn has given a time to `ctx.remote`. */
  get hasTimes(): boolean {
    return (this.actedMs ?? this.queue ?? this.readyMs) !== undefined;
  }

  /**
   * If the turn of `agent`, whose message is in `slot`, requests the report of an act: the time that the request itself
   * costs, ms. That is its wait for its worker and for one of the mesh's connections, and its round trip. None of those says
   * that the act was late.
   */
  reportExtraMs({ view, agentClock }: ThreadContext, agent: number, slot: number): number {
    if (!Number.isNaN(this.actedMs)) return 0;
    const { latencyMs, currentSinceMs } = view.registry;
    const leftMs = deadlineOf(view, slot) - currentSinceMs[agent];
    const onlyFetches = actFetchesReport(view.remoteSigns, agent);
    const missingMs = onlyFetches ? Math.max(0, MIN_REPORT_MS - leftMs) : 0;
    if (this.queue === undefined) return missingMs;
    return missingMs + this.queue.totalMs(agentClock.nowMs()) + 2 * latencyMs[agent];
  }

  /** Call when the turn has ended. */
  clear(): void {
    this.actedMs = undefined;
    this.readyMs = undefined;
    this.queue = undefined;
    this.prepareMs = undefined;
    this.hasFailed = false;
  }
}

/** What {@link remoteTurnOf} uses of a cell. */
export interface RemoteTurnCell {
  readonly more: { remoteTurn: RemoteTurn | undefined };
  readonly host: { readonly thread: Pick<ThreadContext, "hiddenClasses"> };
}

/** The cell's {@link RemoteTurn}, which this creates if there is none. */
export function remoteTurnOf({ more, host }: RemoteTurnCell): RemoteTurn {
  more.remoteTurn ??= host.thread.hiddenClasses.keep("remote turn", new RemoteTurn());
  return more.remoteTurn;
}
