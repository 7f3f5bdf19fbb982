import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import type { Hooks } from "../../hooks.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { Gather } from "./gather.ts";
import type { MeshRoutes } from "./mesh-routes.ts";
import type { Unfinished } from "./operation-journal.ts";
import { recordOfRoutes } from "./operation-record.ts";
import type { GatherWatcher, ScatterGather } from "./scatter-gather.ts";

/** Delay before retrying a record for which the journal had no space, ms. */
const RETRY_MS = 100;

const TOO_MANY =
  "there are too many routes to store, so a waiting operation would reach these agents after a restart; avoid clusters instead of single agents";

/**
 * Keeps the avoided places in the journal from the first stored operation on. Otherwise a restart would forget them, and the
 * operation would reach agents that an operator has taken out. Names have their own file.
 */
export class StoredRoutes implements GatherWatcher {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #gathers: ScatterGather;
  readonly #routes: MeshRoutes;
  /** An operation has been stored. It is open also between its phases, when it has no gather. */
  #isNeeded = false;
  /** The number of the record; undefined while the journal has none. */
  #number: number | undefined;
  #isStale = false;
  #isRetrying = false;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    gathers: ScatterGather,
    routes: MeshRoutes,
  ) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#gathers = gathers;
    this.#routes = routes;
    routes.onChange = () => this.#isNeeded && this.#writeSoon();
    gathers.watch(this);
  }

  /** Applies the previous process's routes, if it has left an operation. */
  restore({ operations, routes }: Unfinished): void {
    if (routes === undefined) return;
    this.#number = routes.number;
    if (operations.length === 0) this.#writeSoon();
    else this.#routes.adopt(routes.list);
  }

  began(gather: Gather): void {
    if ((gather.plan.flags & OperationFlag.JOURNALED) === 0) return;
    // In the operation's own cycle, so that no crash separates the two.
    if (!this.#isNeeded || this.#isStale) this.#write();
    this.#isNeeded = true;
  }

  /** The record stays, because a stop or a later phase needs it. A start without operations removes it. */
  ended(): void {}

  /** A loop of changes writes one record. No timer, because a stop would not wait for it. */
  #writeSoon(): void {
    if (this.#isStale) return;
    this.#isStale = true;
    queueMicrotask(() => this.#isStale && this.#write());
  }

  #retry(): void {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    const onTimer = (): void => {
      this.#isRetrying = false;
      this.#write();
    };
    this.#thread.wheel.schedule(this.#thread.refreshClock() + RETRY_MS, { onTimer }, 0);
  }

  #write(): void {
    this.#isStale = false;
    this.#thread.nudge();
    const { journal } = this.#hooks;
    const places = this.#routes.places();
    if (places.length === 0) {
      if (this.#number === undefined) return;
      if (journal?.closed(this.#number) === true) this.#number = undefined;
      else this.#retry();
      return;
    }
    const record = recordOfRoutes(places);
    if (record.length > this.#thread.plan.maxPayloadBytes) {
      if (this.#gathers.size > 0) this.#thread.ports.log.warn({ routes: places.length }, TOO_MANY);
      return;
    }
    this.#number ??= this.#gathers.nextOperation();
    if (journal?.opened(this.#number, record) !== true) this.#retry();
  }
}
