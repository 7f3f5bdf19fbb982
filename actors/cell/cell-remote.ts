import type { Clock } from "../../base/api/actor/ports.ts";
import type { Presence, RemoteSystem } from "../../base/api/actor/remote-system.ts";
import {
  ABSENT,
  PRESENT,
  type PresenceCode,
  UNCONFIRMED,
} from "../../base/coordination/registry/presence.ts";
import type { HiddenClasses } from "../thread/hidden-classes.ts";
import type { RemoteSystems } from "../thread/remote-systems.ts";

const CODES: ReadonlyMap<Presence, PresenceCode> = new Map<Presence, PresenceCode>([
  ["present", PRESENT],
  ["unconfirmed", UNCONFIRMED],
  ["absent", ABSENT],
]);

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

/** What {@link CellRemote} uses of its cell. */
interface Cell {
  readonly self: number;
  readonly alive: boolean;
  readonly slot: number;
  readonly clock: Clock;
  readonly host: { readonly thread: { readonly hiddenClasses: HiddenClasses } };
  readonly more: {
    actedMs: number | undefined;
    readyMs: number | undefined;
    queue: QueueTime | undefined;
  };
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
    const { alive, slot, more, clock, host } = this.#cell;
    if (!alive || slot === 0) return;
    more.queue ??= host.thread.hiddenClasses.keep("queue time", new QueueTime());
    more.queue.setQueued(isQueued, clock.nowMs());
  }

  readyAt(meshMs: number): void {
    if (!this.#cell.alive || this.#cell.slot === 0) return;
    this.#cell.more.readyMs = Number.isFinite(meshMs) ? meshMs : Number.NaN;
  }

  actedAt(meshMs: number | undefined): void {
    if (!this.#cell.alive || this.#cell.slot === 0) return;
    this.#cell.more.actedMs = Number.isFinite(meshMs) ? meshMs : Number.NaN;
  }
}
