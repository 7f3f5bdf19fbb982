import type { KeyOrder } from "../../api/services/trust-types.ts";
import type { RouteMarks } from "../../coordination/routing/routes.ts";
import { hasKeyOrders, joinKeyOrders, trustedFromMs } from "../crypto/key-orders.ts";
import type { TrustMemory } from "../lanes/trust-plan.ts";

const REVOKED = Number.POSITIVE_INFINITY;

/**
 * Tracks which agents are revoked, from key commands given at this node or received from others. It marks them for all
 * threads in trust memory, for verification, and in the routes, so that they get no traffic and take no turns.
 */
export class RevokedRows {
  /** Called when this node has key commands that the other nodes lack. */
  onChange: () => void = () => {};
  readonly #memory: TrustMemory;
  readonly #rowsPerSector: number;
  /** For each row, the result of `trustedFromMs`. */
  #trustedFromMs: Float64Array;
  #routes: RouteMarks | undefined;
  #orders: readonly KeyOrder[] = [];
  /** The key commands that all nodes have. */
  #reported: readonly KeyOrder[] = this.#orders;

  constructor(memory: TrustMemory, rows: number, rowsPerSector: number) {
    this.#memory = memory;
    this.#rowsPerSector = rowsPerSector;
    this.#trustedFromMs = new Float64Array(rows);
  }

  /** Also marks revoked rows in the mesh's routes from now on. */
  lead(routes: RouteMarks): void {
    this.#routes = routes;
    const fromMs = this.#trustedFromMs;
    for (let row = 0; row < fromMs.length; row++)
      if (fromMs[row] !== 0) routes.setRevoked(row, fromMs[row] === REVOKED);
  }

  /** All key commands known to this node. */
  get orders(): readonly KeyOrder[] {
    return this.#orders;
  }

  /** Merges the current key commands from this node's key store. */
  keep(orders: readonly KeyOrder[], nowMs: number): void {
    this.#learn(orders, nowMs);
    // The keys may have changed even if the revocations have not.
    this.#memory.revise();
    if (this.isUnreported) this.onChange();
  }

  /** Whether the list shared by all nodes lacks any of this node's key commands. */
  get isUnreported(): boolean {
    return this.#reported !== this.#orders;
  }

  /** Returns `to` merged with this node's key commands. */
  added(to: readonly KeyOrder[]): readonly KeyOrder[] {
    return joinKeyOrders(to, this.#orders);
  }

  /** Applies the current list shared by all nodes. */
  applyKeyOrders(list: readonly KeyOrder[], nowMs: number): void {
    if (this.#learn(list, nowMs)) this.#memory.revise();
    this.#reported = hasKeyOrders(list, this.#orders) ? this.#orders : list;
  }

  /**
   * Merges key commands and returns whether any were new. A reinstated row is trusted from now by this node's clock,
   * because the clock of the node that gave the command may be ahead.
   */
  #learn(orders: readonly KeyOrder[], nowMs: number): boolean {
    if (hasKeyOrders(this.#orders, orders)) return false;
    this.#orders = joinKeyOrders(this.#orders, orders);
    const before = this.#trustedFromMs;
    this.#trustedFromMs = trustedFromMs(this.#orders, before.length, this.#rowsPerSector);
    for (const [row, fromMs] of this.#trustedFromMs.entries()) {
      if (fromMs === before[row]) continue;
      this.#memory.trustFrom(row, before[row] === REVOKED ? Math.floor(nowMs) : fromMs);
      this.#routes?.setRevoked(row, fromMs === REVOKED);
    }
    return true;
  }
}
