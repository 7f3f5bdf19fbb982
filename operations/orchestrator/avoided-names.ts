import type { ThreadView } from "../../actors/thread/memory.ts";
import type { NameTable } from "../../actors/thread/name-table.ts";
import { checkKey, hashOf, sectorOfName } from "../../actors/thread/names.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import { isNamedRow, sectorOf } from "../../base/coordination/topology/topology.ts";

/** The most names that can be avoided at once. */
export const MAX_AVOIDED_NAMES = 1000;
/** Members that an error lists. */
const NAMED_MEMBERS = 10;

/** Keeps the avoided names across restarts of the mesh. */
export interface AvoidedNamesStore {
  read(): readonly AvoidedRoute[];
  /** Returns once they are stored; throws if they are not. */
  write(routes: readonly AvoidedRoute[]): void;
}

/**
 * The named agents, devices and services that traffic avoids, on main. Rows are reused, so no row is marked: each
 * routing decision checks which agent is in the row at that moment.
 */
export class AvoidedNames {
  /** Asks another node for a sector's agents of a kind, which leads to {@link noteListing}. Main's selections set it. */
  listSector: (kind: string, sector: number) => Promise<unknown> = async () => {};
  /** The keys of a kind of services; undefined for a kind that may have any key. Main's devices set it. */
  membersOf: (kind: string) => readonly string[] | undefined = () => undefined;
  readonly #view: ThreadView;
  readonly #names: NameTable;
  readonly #store: AvoidedNamesStore | undefined;
  #routes = new Map<string, AvoidedRoute>();
  /** The names' hashes, which rule out nearly all rows without decoding a name. */
  #hashes = new Set<number>();
  /** The kinds that are avoided as a whole. */
  #kinds = new Set<string>();
  /** By row: the avoided agents on other nodes, as last listed. The name table has only this node's agents. */
  readonly #elsewhere = new Map<number, string>();
  #isListing = false;

  constructor(view: ThreadView, names: NameTable, store: AvoidedNamesStore | undefined) {
    this.#view = view;
    this.#names = names;
    this.#store = store;
    this.#apply(new Map(store?.read().map((route) => [route.target, route])));
  }

  /** Throws InvalidOptionError for `field` unless `name` is one agent that this mesh can have. */
  checkAgent(field: string, name: string): void {
    const kinds = this.#names.outline.map((kind) => kind.name);
    if (!kinds.includes(kindOfName(name)) || keyOfName(name) === "*")
      throw new InvalidOptionError(field, name, `one agent of a kind (${kinds.join(", ")})`);
    checkKey(keyOfName(name));
    const members = this.membersOf(kindOfName(name));
    if (members?.includes(keyOfName(name)) === false) {
      const listed = members.slice(0, NAMED_MEMBERS).join(", ");
      const more = members.length > NAMED_MEMBERS ? ", …" : "";
      throw new InvalidOptionError(
        field,
        name,
        `a member of ${kindOfName(name)} (${listed}${more})`,
      );
    }
  }

  /** Throws InvalidOptionError unless a name or `kind:*` can be avoided now. */
  check(name: string): void {
    const isKind = this.#names.outline.some((kind) => name === `${kind.name}:*`);
    if (!isKind) this.checkAgent("target", name);
    if (this.#routes.size >= MAX_AVOIDED_NAMES && !this.#routes.has(name)) {
      const expected = `at most ${MAX_AVOIDED_NAMES} avoided names; allow some first`;
      throw new InvalidOptionError("target", name, expected);
    }
  }

  /** Avoids a name. If it is avoided already, only the reason changes. */
  add(route: AvoidedRoute): void {
    const { sinceMs } = this.#routes.get(route.target) ?? route;
    this.#save(new Map(this.#routes).set(route.target, { ...route, sinceMs }));
    void this.locateElsewhere();
  }

  /** Undoes {@link add}; true if the name was avoided. */
  remove(name: string): boolean {
    const routes = new Map(this.#routes);
    if (!routes.delete(name)) return false;
    this.#save(routes);
    return true;
  }

  list(): readonly AvoidedRoute[] {
    return [...this.#routes.values()];
  }

  /** Whether an agent is avoided, by its name or with its kind. */
  covers(name: string): boolean {
    return this.#routes.has(name) || (this.#kinds.size > 0 && this.#kinds.has(kindOfName(name)));
  }

  /** Records where the avoided agents are among those that a sector has listed for a kind. */
  noteListing(
    kind: string,
    sector: number,
    agents: readonly (readonly [row: number, name: string])[],
  ): void {
    if (this.#routes.size === 0) return;
    for (const [row, name] of this.#elsewhere)
      if (kindOfName(name) === kind && sectorOf(this.#view.topology, row) === sector)
        this.#elsewhere.delete(row);
    for (const [row, name] of agents) {
      if (this.covers(name)) this.#elsewhere.set(row, name);
      else this.#elsewhere.delete(row);
    }
  }

  /**
   * Finds the rows of the avoided agents on other nodes; call it about once a second. A selection by kind lists its
   * agents anyway, but one by capability or class reads only the registry.
   */
  async locateElsewhere(): Promise<void> {
    const { topology, placement } = this.#view;
    if (this.#isListing) return;
    const places = new Map<string, [kind: string, sector: number]>();
    for (const name of this.#routes.keys()) {
      const kind = kindOfName(name);
      const sectors = this.#kinds.has(kind)
        ? Array(topology.sectors).keys()
        : [sectorOfName(name, topology.sectors)];
      for (const sector of sectors)
        if (placement[sector * topology.agentsPerSector] === 0)
          places.set(`${kind} ${sector}`, [kind, sector]);
    }
    if (places.size === 0) return;
    this.#isListing = true;
    // A sector that does not answer keeps its last listing.
    await Promise.allSettled(Array.from(places.values(), (place) => this.listSector(...place)));
    this.#isListing = false;
  }

  #save(routes: Map<string, AvoidedRoute>): void {
    this.#store?.write([...routes.values()]);
    this.#apply(routes);
  }

  #apply(routes: Map<string, AvoidedRoute>): void {
    this.#routes = routes;
    this.#hashes = new Set(Array.from(routes.keys(), (name) => hashOf(name) | 0));
    this.#kinds = new Set(
      [...routes.keys()].filter((name) => keyOfName(name) === "*").map(kindOfName),
    );
    for (const [row, name] of this.#elsewhere) if (!this.covers(name)) this.#elsewhere.delete(row);
    this.#view.routes.avoidByName(routes.size === 0 ? undefined : (row) => this.#has(row));
  }

  #has(row: number): boolean {
    if (!isNamedRow(this.#view.topology, row)) return false;
    if (this.#view.placement[row] === 0) return this.#elsewhere.has(row);
    if (this.#kinds.size > 0) return this.covers(this.#names.nameOf(row) ?? "");
    return (
      this.#hashes.has(this.#names.hashAt(row)) && this.#routes.has(this.#names.nameOf(row) ?? "")
    );
  }
}
