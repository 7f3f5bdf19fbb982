import type { Clock } from "../../base/api/actor/ports.ts";
import type { Presence, RemoteSystem } from "../../base/api/actor/remote-system.ts";
import {
  ABSENT,
  PRESENT,
  type PresenceCode,
  UNCONFIRMED,
} from "../../base/coordination/registry/presence.ts";
import type { RemoteSystems } from "../thread/remote-systems.ts";
import { QueueTime, type RemoteTurnCell, remoteTurnOf } from "./remote-turn.ts";

const CODES: ReadonlyMap<Presence, PresenceCode> = new Map<Presence, PresenceCode>([
  ["present", PRESENT],
  ["unconfirmed", UNCONFIRMED],
  ["absent", ABSENT],
]);

/** What {@link CellRemote} uses of its cell. */
interface Cell extends RemoteTurnCell {
  readonly self: number;
  readonly alive: boolean;
  readonly slot: number;
  readonly clock: Clock;
}

/** The `ctx.remote` of one incarnation. */
export class CellRemote implements RemoteSystem {
  readonly #cell: Cell;
  readonly #remotes: RemoteSystems;

  constructor(cell: Cell, remotes: RemoteSystems) {
    this.#cell = cell;
    this.#remotes = remotes;
  }

  exchanged(sentMs: number, receivedMs: number, answeredMs: number, heardMs: number): boolean {
    const { alive, self } = this.#cell;
    return alive && this.#remotes.observeClock(self, sentMs, receivedMs, answeredMs, heardMs);
  }

  toMeshMs(remoteMs: number): number {
    return this.#remotes.toMesh(this.#cell.self, remoteMs);
  }

  resetTimes(): void {
    if (this.#cell.alive) this.#remotes.resetTimes(this.#cell.self);
  }

  setPresence(presence: Presence, reason?: string): void {
    const code = CODES.get(presence);
    if (code === undefined) {
      const expected = [...CODES.keys()].join(", ");
      throw new RangeError(`presence: expected one of ${expected}, got ${String(presence)}`);
    }
    if (!this.#cell.alive) return;
    this.#remotes.setPresence(this.#cell.self, code);
    if (reason !== undefined) this.#remotes.noteError(this.#cell.self, String(reason));
  }

  setQueueDepth(depth: number): void {
    if (this.#cell.alive) this.#remotes.setQueueDepth(this.#cell.self, depth);
  }

  setSharedConnections(connections: number): void {
    if (this.#cell.alive) this.#remotes.setSharedConnections(this.#cell.self, connections);
  }

  setQueued(isQueued: boolean): void {
    const { alive, slot, clock, host } = this.#cell;
    if (!alive || slot === 0) return;
    const turn = remoteTurnOf(this.#cell);
    turn.queue ??= host.thread.hiddenClasses.keep("queue time", new QueueTime());
    turn.queue.setQueued(isQueued, clock.nowMs());
  }

  readyAt(meshMs: number): void {
    if (!this.#cell.alive || this.#cell.slot === 0) return;
    remoteTurnOf(this.#cell).readyMs = Number.isFinite(meshMs) ? meshMs : Number.NaN;
  }

  actedAt(meshMs: number | undefined): void {
    if (!this.#cell.alive || this.#cell.slot === 0) return;
    remoteTurnOf(this.#cell).actedMs = Number.isFinite(meshMs) ? meshMs : Number.NaN;
  }
}
