import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { AvoidedRoute, Routes } from "../../base/api/mesh/operation-api.ts";
import { ArgumentError } from "../../base/coordination/primitives/check.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { CapabilityTable } from "../../base/coordination/registry/capability.ts";
import type { AvoidedTarget, RouteTable } from "../../base/coordination/routing/routes.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import type { AvoidedNames } from "./avoided-names.ts";

/** Maximum characters of a route's reason, which is stored with it. */
const MAX_REASON_LENGTH = 1000;

type AvoidOptions = NonNullable<Parameters<Routes["avoid"]>[1]>;

/** Dependencies of {@link MeshRoutes}. */
export interface MeshRoutesParts {
  readonly table: RouteTable;
  readonly topology: Topology;
  readonly capabilities: CapabilityTable;
  /** Undefined in a mesh without named agents. */
  readonly names: AvoidedNames | undefined;
  readonly nowMs: () => number;
  /** The ref of this node's child with an address; undefined if it has ended. */
  readonly refOfChildAt: (address: string) => number | undefined;
}

/**
 * Implements `mesh.route` over the route table, translating capability names to bits. A child's route ends with the child,
 * because its address passes to another.
 */
export class MeshRoutes implements Routes {
  /** Undefined in a mesh without named agents. */
  readonly names: AvoidedNames | undefined;
  readonly #table: RouteTable;
  readonly #topology: Topology;
  readonly #capabilities: CapabilityTable;
  readonly #nowMs: () => number;
  readonly #refOfChildAt: MeshRoutesParts["refOfChildAt"];
  /** By address: the ref of each child that has had a route or a hold, until it ends. */
  readonly #children = new Map<string, number>();
  /** Called when a target was avoided or allowed. */
  readonly listeners: Set<() => void> = new Set();

  constructor({ table, topology, capabilities, names, nowMs, refOfChildAt }: MeshRoutesParts) {
    this.names = names;
    this.#table = table;
    this.#topology = topology;
    this.#capabilities = capabilities;
    this.#nowMs = nowMs;
    this.#refOfChildAt = refOfChildAt;
  }

  avoid(target: string, options: AvoidOptions = {}): void {
    this.#add(this.routeAround(target, options));
  }

  /** The route that {@link avoid} would add now. Throws InvalidOptionError for its options. */
  routeAround(target: string, { capability, reason }: AvoidOptions): AvoidedRoute {
    if (reason !== undefined && !(typeof reason === "string" && reason.length <= MAX_REASON_LENGTH))
      throw new InvalidOptionError(
        "reason",
        reason,
        `a text of at most ${MAX_REASON_LENGTH} characters`,
      );
    this.#namesFor(target, capability)?.check(target);
    if (capability !== undefined && parseChildAddress(this.#topology, target) !== undefined)
      throw new InvalidOptionError("capability", capability, "none: only a class can have one");
    return { target, sinceMs: this.#nowMs(), ...defined({ capability, reason }) };
  }

  #add(route: AvoidedRoute): void {
    const { target, capability, reason, sinceMs } = route;
    const capabilityBit = this.#bitOf(capability);
    const names = this.#namesFor(target, capability);
    try {
      if (names !== undefined) names.add(route);
      else
        this.#addPlace(target, () =>
          this.#table.avoid(target, sinceMs, defined({ capabilityBit, reason })),
        );
    } catch (error) {
      if (!(error instanceof ArgumentError)) throw error;
      throw new InvalidOptionError("target", target, error.expected);
    }
    this.#onChange();
  }

  /** Calls `add` to enter a target in the table, unless the target is a child that has ended. */
  #addPlace(target: string, add: () => void): void {
    if (!this.#isOwnChild(target)) {
      add();
      return;
    }
    const ref = this.#refOfChildAt(target);
    this.#forgetEndedChildren();
    if (ref === undefined) return;
    this.#children.set(target, ref);
    add();
    // The worker may have given the row to the next child before the mark was set.
    this.#forgetEndedChildren();
  }

  /** The worker clears a row's mark when it spawns the next child there, so the entries can wait until they are used. */
  #forgetEndedChildren(): void {
    const ended = new Set<string>();
    for (const [address, ref] of this.#children)
      if (this.#refOfChildAt(address) !== ref) ended.add(address);
    if (ended.size === 0) return;
    for (const address of ended) this.#children.delete(address);
    for (const { target, conflictId } of this.#table.list()) {
      if (!ended.has(target)) continue;
      if (conflictId === undefined) this.#table.allow(target);
      else this.#table.release(target, conflictId);
    }
  }

  allow(target: string, options: { readonly capability?: string } = {}): boolean {
    this.#forgetEndedChildren();
    if (this.#isOwnChild(target) && this.#refOfChildAt(target) === undefined) return false;
    const wasAvoided =
      this.#namesFor(target, options.capability)?.remove(target) ??
      this.#table.allow(target, this.#bitOf(options.capability));
    if (wasAvoided) this.#onChange();
    return wasAvoided;
  }

  /** Ends the routes and holds of the agents and clusters that have left these rows, and returns them. */
  forget(rows: ReadonlySet<number>): readonly AvoidedTarget[] {
    const ended = this.#table.forget(rows);
    if (ended.length > 0) this.#onChange();
    return ended;
  }

  #onChange(): void {
    for (const listener of this.listeners) listener();
  }

  /** Routes around the source of a conflict until {@link release}, regardless of `avoid` and `allow`. */
  hold(source: string, conflictId: string): void {
    this.#addPlace(source, () =>
      this.#table.hold(source, conflictId, this.#nowMs(), `HASH_MISMATCH, ${conflictId}`),
    );
  }

  /** Ends a conflict's hold on its source; true if there was one. */
  release(source: string, conflictId: string): boolean {
    return this.#table.release(source, conflictId);
  }

  list(): readonly AvoidedRoute[] {
    return [...this.places(), ...(this.names?.list() ?? [])];
  }

  /** The routes other than those of names. */
  places(): readonly AvoidedRoute[] {
    this.#forgetEndedChildren();
    return this.#table.list().map(({ target, capabilityBit, reason, sinceMs, conflictId }) => ({
      target,
      sinceMs,
      ...(capabilityBit !== undefined && { capability: this.#capabilities.names[capabilityBit] }),
      ...defined({ reason, conflictId }),
    }));
  }

  revoked(): readonly string[] {
    return this.#table.revoked();
  }

  /**
   * Restores another mesh's avoided routes, except for capabilities and members that this mesh lacks. Only lasting routes
   * are restored: see {@link isLasting}.
   */
  adopt(routes: readonly AvoidedRoute[]): void {
    for (const route of routes) {
      const { target, capability } = route;
      if (!this.isLasting(route)) continue;
      if (capability !== undefined && this.#capabilities.bitOf(capability) < 0) continue;
      if (!target.includes(":") && this.#table.isLostName(target)) continue;
      // A name is not checked: its kind may not be loaded yet, or be known only to another node.
      if (!target.includes(":") || this.names !== undefined) this.#add(route);
    }
  }

  /**
   * Whether a route is stored, and applies after a restart. The conflict log restores the holds of conflicts, and after a
   * restart a child's address may be that of another child.
   */
  isLasting({ target, conflictId }: AvoidedRoute): boolean {
    return conflictId === undefined && parseChildAddress(this.#topology, target) === undefined;
  }

  /** Applies the route that another node has added for a child of this one. */
  adoptForChild(route: AvoidedRoute): void {
    this.#add(route);
  }

  /** The table of names, if the target is one. With a capability it is not, because only a class can have that. */
  #namesFor(target: string, capability: string | undefined): AvoidedNames | undefined {
    return capability === undefined && String(target).includes(":") ? this.names : undefined;
  }

  #isOwnChild(target: string): boolean {
    return parseChildAddress(this.#topology, target)?.address === target;
  }

  #bitOf(capability: string | undefined): number | undefined {
    return capability === undefined ? undefined : knownBitOf(this.#capabilities, capability);
  }
}

/** What tells routes apart. */
export function routeKeyOf({
  target,
  capability,
}: Pick<AvoidedRoute, "target" | "capability">): string {
  return JSON.stringify([target, capability]);
}

/** The bit of a capability. Throws InvalidOptionError when the mesh has no such capability. */
export function knownBitOf(capabilities: CapabilityTable, capability: string): number {
  const bit = capabilities.bitOf(capability);
  if (bit >= 0) return bit;
  const known = capabilities.names.join(", ") || "none";
  throw new InvalidOptionError("capability", capability, `one of ${known}`);
}
