import type { Incidents } from "../../actors/inspection/incidents.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import { emptiedLeadOf } from "../../base/coordination/registry/place-departures.ts";
import { addressOf, ownerOfName } from "../../base/coordination/topology/address.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import { PlaceKeys } from "../../base/trust/authority/place-keys.ts";
import { TrustMemory } from "../../base/trust/lanes/trust-plan.ts";
import type { MeshRoutes } from "../../operations/orchestrator/mesh-routes.ts";
import type { ScatterGather } from "../../operations/orchestrator/scatter-gather.ts";
import type { Freezer } from "../../storage/freeze/freezer.ts";
import type { ConflictFacade } from "../../supervisors/conflicts/conflict-facade.ts";
import type { MainOperations } from "./main-operations.ts";
import type { MainServicesPorts } from "./main-ports.ts";

/** The pause after a failed write, ms. */
const RETRY_MS = 1_000;
const SOURCE_REMOVED = "its source was removed, so the payload cannot be requested again";

/** What {@link VacatedPlaces} uses of main's services. They are read at each call, so they can be built later. */
export interface PlaceKeepers {
  readonly thread: ThreadContext;
  readonly gathers: ScatterGather;
  readonly route: MeshRoutes;
  readonly operations: MainOperations;
  readonly freezer: Freezer;
  readonly conflicts: ConflictFacade;
  readonly listeners: MeshListeners;
  readonly incidents: Incidents;
  readonly isRunning: boolean;
}

type Outside = Pick<MainServicesPorts, "log" | "clock" | "later" | "dataDir">;

/**
 * Makes sure that nothing which main keeps for an agent passes to the next owner of its place. What is only in memory is dropped
 * by the listeners of `PlaceDepartures`.
 */
export class VacatedPlaces {
  readonly #services: PlaceKeepers;
  readonly #outside: Outside;
  #placeKeys: PlaceKeys | undefined;

  constructor(services: PlaceKeepers, outside: Outside) {
    this.#services = services;
    this.#outside = outside;
  }

  /**
   * Forgets all that main keeps for these rows. The row of a cluster's lead stands for the cluster itself. Call it after the workers
   * have stopped the agents, while the rows still have their names, and reuse a row only after it has resolved. Rejects with
   * MESH_STOPPED if the mesh stops while its disk fails.
   */
  async forget(given: readonly number[]): Promise<void> {
    const { thread, route, operations, conflicts, incidents } = this.#services;
    const { log, clock } = this.#outside;
    const rows = new Set(given);
    for (const row of given) rows.add(emptiedLeadOf(thread.view, row) ?? row);
    const nowMs = clock.nowMs();
    for (const row of rows) {
      thread.departures.note(row, nowMs);
      incidents.noteLeft(addressOf(thread.view.topology, row));
    }
    const rekeying = this.#keys?.forget(rows);
    const thawing = this.#thaw(rows);
    const routes = route.forget(rows);
    const wasMissing = operations.agenda.catchUp.forget(rows);
    const holding = routes.flatMap(({ conflictId }) => conflictId ?? []);
    // An open conflict would hold its source's name again at the next start.
    const resolving = holding.map((id) =>
      conflicts.conflicts
        .resolve(id, { by: "mesh", outcome: SOURCE_REMOVED })
        .catch(logFailure(log, "warn", "could not resolve the conflict of a removed agent")),
    );
    const isStored = wasMissing || routes.length > holding.length;
    await Promise.all([rekeying, ...thawing, ...resolving, isStored && this.#written()]);
  }

  /** Waits for a disk that fails, because the removal cannot be undone and the place must not be reused before. */
  async #written(): Promise<void> {
    for (;;) {
      const isWritten = await this.#services.operations.written().then(
        () => true,
        () => false,
      );
      if (isWritten) return;
      if (!this.#services.isRunning) throw new MeshStoppedError();
      await pauseOn(this.#outside.later, RETRY_MS);
    }
  }

  /** Thaws what was frozen separately. A row in a frozen cluster stays frozen with that cluster. */
  #thaw(rows: ReadonlySet<number>): Promise<void>[] {
    const { freezer, thread, listeners } = this.#services;
    return freezer.parts
      .list()
      .filter(({ scope }) => rows.has(ownerOfName(thread.view.topology, scope)))
      .map(async ({ scope }) => {
        // The rows have no turns to resume, so their workers' answers are not awaited.
        listeners.emit("thawed", await freezer.parts.thaw(scope, 0));
      });
  }

  /** Undefined without stored keys, and so without tokens and revocations. */
  get #keys(): PlaceKeys | undefined {
    if (this.#placeKeys !== undefined) return this.#placeKeys;
    const { plan, view } = this.#services.thread;
    const { dataDir, log, clock } = this.#outside;
    if (plan.trust === undefined || plan.trust.isRootEphemeral || dataDir === undefined)
      return undefined;
    const memory = new TrustMemory(plan.trust.memory, plan.threads, view.topology.rows);
    this.#placeKeys = new PlaceKeys({ view, memory, dataDir, log, clock });
    return this.#placeKeys;
  }

  /**
   * Whether an operation that has begun, or a token or revocation that has yet to end, still addresses this row. Call it just before
   * a vacant row is filled, and leave the row vacant if so.
   */
  isAddressed(row: number): boolean {
    return this.#services.gathers.addressed.has(row) || this.#keys?.prepare(row) === false;
  }
}
