import type { Log } from "../../base/api/actor/ports.ts";
import {
  isVacantPlace,
  type PlaceView,
} from "../../base/coordination/registry/place-departures.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { type MeshRoutes, routeKeyOf } from "./mesh-routes.ts";
import type { OperationJournal, Unfinished } from "./operation-journal.ts";
import { recordOfRoutes } from "./operation-record.ts";

/** Dependencies of {@link StoredRoutes}. */
export interface StoredRoutesPorts {
  readonly view: PlaceView;
  readonly routes: MeshRoutes;
  readonly journal: OperationJournal;
  readonly log: Log;
  /** A number that no record of the journal has. */
  nextNumber(): number;
}

/** Keeps each avoided place in its own record of the journal, until it is allowed. Names have their own file. */
export class StoredRoutes {
  readonly #ports: StoredRoutesPorts;
  /** By the key of a route: the number of its record, and the reason in that. */
  readonly #stored = new Map<string, { number: number; reason: string | undefined }>();
  #isStale = false;

  constructor(ports: StoredRoutesPorts) {
    this.#ports = ports;
    ports.routes.listeners.add(() => this.#writeSoon());
  }

  /** Applies the previous process's routes, and stores them together with those of a mesh snapshot. */
  restore(records: Unfinished["routes"]): void {
    const { view, routes, journal, log } = this.#ports;
    const stored = [...records.values()].flat();
    routes.adopt(stored);
    // The process may have ended between a removal and the end of its routes.
    const rows = routes.places().map(({ target }) => indexOfAddress(view.topology, target));
    routes.forget(new Set(rows.filter((row) => row >= 0 && isVacantPlace(view, row))));
    const kept = new Set(routes.list().map(routeKeyOf));
    const targets = stored
      .filter((each) => !kept.has(routeKeyOf(each)))
      .map(({ target }) => target);
    if (targets.length > 0)
      log.info({ targets }, "routes have ended, because their targets no longer exist");
    this.#write();
    // Only now, so that no crash finds the journal without them.
    for (const number of records.keys()) journal.forget(number);
  }

  /** Passes the latest changes to the journal now. */
  flush(): void {
    if (this.#isStale) this.#write();
  }

  /** A loop of changes is compared once. No timer, because a stop would not wait for it. */
  #writeSoon(): void {
    if (this.#isStale) return;
    this.#isStale = true;
    queueMicrotask(() => this.#isStale && this.#write());
  }

  #write(): void {
    const { routes, journal, log, nextNumber } = this.#ports;
    this.#isStale = false;
    const allowed = new Map(this.#stored);
    for (const route of routes.places().filter((place) => routes.isLasting(place))) {
      const key = routeKeyOf(route);
      const known = allowed.get(key);
      allowed.delete(key);
      if (known !== undefined && known.reason === route.reason) continue;
      const number = known?.number ?? nextNumber();
      this.#stored.set(key, { number, reason: route.reason });
      journal.keep(number, recordOfRoutes([route]));
    }
    for (const [key, { number }] of allowed) {
      this.#stored.delete(key);
      journal.forget(number);
    }
    if (this.#stored.size + allowed.size > 0)
      journal.written().catch(logFailure(log, "error", "could not store the routes"));
  }
}
