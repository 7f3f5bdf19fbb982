import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import {
  isGoneAddress,
  isVacantPlace,
  type PlaceDepartures,
  type PlaceView,
} from "../../coordination/registry/place-departures.ts";

/** Conflicts whose place among the departures is remembered. An older one counts as before all of them. */
const MAX_CONFLICTS = 10_000;

/** Tells whether the agents that a conflict names still exist. A conflict has only their addresses, which may have new owners. */
export class ConflictParties {
  readonly #view: PlaceView;
  readonly #departures: PlaceDepartures;
  /** By conflict: `PlaceDepartures.count` when it was reported. */
  readonly #counts = new Map<string, number>();

  constructor(view: PlaceView, departures: PlaceDepartures) {
    this.#view = view;
    this.#departures = departures;
  }

  /** Call when a conflict is reported. */
  note(conflictId: string): void {
    const { count } = this.#departures;
    if (count > 0) setNewest(this.#counts, conflictId, count, MAX_CONFLICTS);
  }

  /** Whether the sender of a message from `sentMs` of the mesh clock has left its row. */
  hasSenderLeft(row: number, sentMs: number): boolean {
    return this.#departures.hasLeftAfter(row, sentMs) || isVacantPlace(this.#view, row);
  }

  /** Whether the agent that had this address at the time of a conflict has been removed. */
  hasLeft(address: string, conflictId: string): boolean {
    const count = this.#counts.get(conflictId) ?? 0;
    return this.#departures.hasNameLeftSince(address, count) || isGoneAddress(this.#view, address);
  }
}
