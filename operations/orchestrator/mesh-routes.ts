import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { AvoidedRoute, Routes } from "../../base/api/mesh/operation-api.ts";
import { ArgumentError } from "../../base/coordination/primitives/check.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { CapabilityTable } from "../../base/coordination/registry/capability.ts";
import type { AvoidedTarget, RouteTable } from "../../base/coordination/routing/routes.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import type { AvoidedNames } from "./avoided-names.ts";

/** Maximum characters of a route's reason, which is stored with it. */
const MAX_REASON_LENGTH = 1000;

type AvoidOptions = NonNullable<Parameters<Routes["avoid"]>[1]>;

/** Implements `mesh.route` over the route table, translating capability names to bits. */
export class MeshRoutes implements Routes {
  /** Undefined in a mesh without named agents. */
  readonly names: AvoidedNames | undefined;
  readonly #table: RouteTable;
  readonly #capabilities: CapabilityTable;
  readonly #nowMs: () => number;
  /** Called when a target was avoided or allowed. */
  readonly listeners: Set<() => void> = new Set();

  constructor(
    table: RouteTable,
    capabilities: CapabilityTable,
    nowMs: () => number,
    names?: AvoidedNames,
  ) {
    this.names = names;
    this.#table = table;
    this.#capabilities = capabilities;
    this.#nowMs = nowMs;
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
    if (capability !== undefined && parseChildAddress(target) !== undefined)
      throw new InvalidOptionError("capability", capability, "none: only a class can have one");
    return { target, sinceMs: this.#nowMs(), ...defined({ capability, reason }) };
  }

  #add(route: AvoidedRoute): void {
    const { target, capability, reason, sinceMs } = route;
    const capabilityBit = this.#bitOf(capability);
    const names = this.#namesFor(target, capability);
    try {
      if (names !== undefined) names.add(route);
      else this.#table.avoid(target, sinceMs, defined({ capabilityBit, reason }));
    } catch (error) {
      if (!(error instanceof ArgumentError)) throw error;
      throw new InvalidOptionError("target", target, error.expected);
    }
    this.#onChange();
  }

  allow(target: string, options: { readonly capability?: string } = {}): boolean {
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
    this.#table.hold(source, conflictId, this.#nowMs(), `HASH_MISMATCH, ${conflictId}`);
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
   * Restores another mesh's avoided routes, except for capabilities and members that this mesh lacks. Holds for conflicts are
   * skipped: the conflict log restores them.
   */
  adopt(routes: readonly AvoidedRoute[]): void {
    for (const route of routes) {
      const { target, capability, conflictId } = route;
      if (conflictId !== undefined) continue;
      if (capability !== undefined && this.#capabilities.bitOf(capability) < 0) continue;
      if (!target.includes(":") && this.#table.isLostName(target)) continue;
      // A name is not checked: its kind may not be loaded yet, or be known only to another node.
      if (!target.includes(":") || this.names !== undefined) this.#add(route);
    }
  }

  /** The table of names, if the target is one. With a capability it is not, because only a class can have that. */
  #namesFor(target: string, capability: string | undefined): AvoidedNames | undefined {
    return capability === undefined && String(target).includes(":") ? this.names : undefined;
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
