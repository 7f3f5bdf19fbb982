import type { Clock } from "../../base/api/actor/ports.ts";
import { RemoteClocks } from "../../base/coordination/clocks/remote-clocks.ts";
import { PRESENT, type PresenceCode } from "../../base/coordination/registry/presence.ts";
import {
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
  type Registry,
} from "../../base/coordination/registry/registry.ts";
import type { RemoteSigns } from "../../base/coordination/registry/remote-signs.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";

/** A larger reported queue depth is cut to this. */
const MAX_QUEUE_DEPTH = 0xffff;

/** What a thread knows of the remote systems behind its agents, by row. */
export class RemoteSystems {
  /** In the heap, so a replacement worker has only their latest errors until it has measured them again. */
  readonly clocks: RemoteClocks = new RemoteClocks();
  readonly #registry: Registry;
  readonly #signs: RemoteSigns;
  readonly #clock: Clock;
  /** Records a row's last error. */
  readonly noteError: (row: number, text: string) => void;

  constructor(
    registry: Registry,
    signs: RemoteSigns,
    clock: Clock,
    noteError: RemoteSystems["noteError"],
  ) {
    this.#clock = clock;
    this.noteError = noteError;
    this.#signs = signs;
    this.#registry = registry;
  }

  /** See {@link RemoteClocks.observe}. */
  observeClock(row: number, t0Ms: number, t1Ms: number, t2Ms: number, t3Ms: number): boolean {
    if (!this.clocks.observe(row, t0Ms, t1Ms, t2Ms, t3Ms)) return false;
    this.#signs.clockErrorMs[row] = this.clocks.offsetAt(row, t3Ms) - wallOffsetMs(this.#clock);
    return true;
  }

  /** The offset of a clock that this thread has not measured: that of the wall clock, plus any error found earlier. */
  #assumedOffsetMs(row: number): number {
    return wallOffsetMs(this.#clock) + this.#signs.clockErrorMs[row];
  }

  /** Converts a time of the mesh clock to a row's remote clock. */
  toRemote(row: number, meshMs: number): number {
    const { clocks } = this;
    return clocks.has(row) ? clocks.toRemote(row, meshMs) : meshMs + this.#assumedOffsetMs(row);
  }

  /** The inverse of {@link toRemote}. */
  toMesh(row: number, remoteMs: number): number {
    const { clocks } = this;
    return clocks.has(row) ? clocks.toMesh(row, remoteMs) : remoteMs - this.#assumedOffsetMs(row);
  }

  /** Makes the next reported latency and processing time replace the row's. */
  resetTimes(row: number): void {
    this.#registry.flags[row] &= ~(FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED);
  }

  setPresence(row: number, presence: PresenceCode): void {
    this.#registry.presence[row] = presence;
    this.#signs.hasRemote[row] = 1;
  }

  /** Records the messages that wait at the remote system. NaN and negative values count as 0. */
  setQueueDepth(row: number, depth: number): void {
    this.#registry.remoteQueueDepth[row] = depth > 0 ? Math.min(depth, MAX_QUEUE_DEPTH) : 0;
  }

  /** Records the number of connections on which the row's requests take turns. NaN and negative values count as 0. */
  setSharedConnections(row: number, connections: number): void {
    this.#signs.sharedConnections[row] = connections > 0 ? connections : 0;
  }

  /** Forgets all about a row's remote system. */
  reset(row: number): void {
    this.clocks.reset(row);
    this.#registry.presence[row] = PRESENT;
    this.#signs.hasRemote[row] = 0;
    this.#signs.clockErrorMs[row] = 0;
    this.setQueueDepth(row, 0);
    this.setSharedConnections(row, 0);
  }
}
