/** The circuit breaker view: maps the breakers that are not CLOSED onto the cells of the clusters they cover. */
import { type Circuit, layCircuits } from "./circuits.ts";
import type { MeshSize } from "./layout.ts";
import type { CommandEntry, DashboardSession } from "./session.ts";

/** Commands that list breakers; the first one that this mesh has is used. */
const NAMES = ["circuits", "breakers"];
const REFRESH_MS = 1_000;

/** Polls the breakers while they are shown. */
export class Breakers {
  readonly #session: DashboardSession;
  readonly #command: string | undefined;
  readonly #size: MeshSize;
  readonly #cells: Uint8Array;
  readonly #onCells: (cells: Uint8Array) => void;
  #timer = 0;

  constructor(
    session: DashboardSession,
    commands: readonly CommandEntry[],
    size: MeshSize,
    onCells: (cells: Uint8Array) => void,
  ) {
    this.#session = session;
    this.#command = NAMES.find((name) => commands.some((command) => command.name === name));
    this.#size = size;
    this.#cells = new Uint8Array(size.sectors * size.clustersPerSector * size.agentsPerCluster);
    this.#onCells = onCells;
  }

  /** Whether this mesh has breakers to show. */
  get isKnown(): boolean {
    return this.#command !== undefined;
  }

  /** Polls immediately and then periodically, until {@link stop}. */
  start(): void {
    this.stop();
    if (this.#command === undefined) return;
    this.#timer = window.setInterval(() => void this.#refresh(), REFRESH_MS);
    void this.#refresh();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  async #refresh(): Promise<void> {
    if (this.#command === undefined || document.hidden) return;
    const data = await this.#session.look(this.#command).catch(() => undefined);
    if (data === undefined) return;
    const lists = Array.isArray(data) ? [data] : Object.values(data as Record<string, unknown>);
    const circuits = (lists.find(Array.isArray) ?? []) as readonly Circuit[];
    this.#onCells(layCircuits(circuits, this.#size, this.#cells));
  }
}
