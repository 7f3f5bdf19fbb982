import type { ConflictRecord } from "../../base/coordination/conflicts/conflict-entry.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import {
  isGoneAddress,
  isVacantPlace,
  type PlaceDepartures,
  type PlaceView,
} from "../../base/coordination/registry/place-departures.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { NO_MEMBER_REF } from "../../base/coordination/topology/member-record.ts";
import { memberRefIn, toUserRef } from "../../base/coordination/topology/tree-refs.ts";

/** Conflicts whose place among the departures is remembered. An older one counts as before all of them. */
const MAX_CONFLICTS = 10_000;

/** What identifies the agents of a stored conflict, besides their names. */
export interface ConflictOrigin extends Pick<ConflictRecord, "conflictId"> {
  /** The highest ref that `mesh.add` had given out; absent if none. A member with a higher ref came after the conflict. */
  readonly lastMember?: number;
}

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

  /** Call when a conflict is reported, and store the result in its record. */
  note(conflictId: string): ConflictOrigin {
    const { count } = this.#departures;
    if (count > 0) setNewest(this.#counts, conflictId, count, MAX_CONFLICTS);
    const { tree, refs } = this.#view.topology;
    const lastMember = Math.max(tree?.members?.lastRef ?? 0, refs?.table.lastMember ?? 0);
    return lastMember > NO_MEMBER_REF ? { conflictId, lastMember } : { conflictId };
  }

  /** Whether the sender of a message from `sentMs` of the mesh clock has left its row. */
  hasSenderLeft(row: number, sentMs: number): boolean {
    return this.#departures.hasLeftAfter(row, sentMs) || isVacantPlace(this.#view, row);
  }

  /** Whether the agent that had this address at the time of a conflict has been removed. */
  hasLeft(address: string, { conflictId, lastMember = NO_MEMBER_REF }: ConflictOrigin): boolean {
    const count = this.#counts.get(conflictId) ?? 0;
    if (this.#departures.hasNameLeftSince(address, count) || isGoneAddress(this.#view, address))
      return true;
    // The departures of earlier processes are not known.
    const { topology } = this.#view;
    const row = indexOfAddress(topology, address);
    return row >= 0 && memberRefIn(toUserRef(topology, row)) > lastMember;
  }
}
