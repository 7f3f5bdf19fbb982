import { MeshError } from "../api/actor/errors.ts";
import type { KindOutline } from "../api/named/named-agents.ts";
import { addressOf } from "../coordination/address.ts";
import { coordinatorOf } from "../coordination/topology.ts";
import type { NamedSelections } from "../operations/orchestrator/selection.ts";
import type { ListNamedRequest } from "../thread/control-requests.ts";
import type { NameTable } from "../thread/name-table.ts";
import { keyOfName, kindOfName } from "../thread/names.ts";
import { type Listing, listSector } from "./listing.ts";
import type { NamedMain } from "./main.ts";

/** Time that a sector gets to list its agents, ms. */
const LIST_MS = 5000;

/** The active agents of a kind on all nodes. */
export interface Roster {
  /** Names by row, in the order of the rows. */
  readonly names: Map<number, string>;
  /** By sector: see `Listing.listedMs`. */
  readonly listedMs: readonly number[];
}

/** Finds the rows of named agents for operations and delegations, and resolves `kind:*` and `kind:key`. */
export class KindSelections implements NamedSelections {
  readonly #main: NamedMain;
  readonly #table: NameTable;
  readonly #kinds: () => readonly KindOutline[];
  /** By kind, its latest roster. Only the rows on other nodes are used. */
  readonly #rosters = new Map<string, Roster>();
  readonly #temporary = new Map<string, Int32Array>();
  #count = 0;

  constructor(main: NamedMain, table: NameTable, kinds: () => readonly KindOutline[]) {
    this.#main = main;
    this.#table = table;
    this.#kinds = kinds;
  }

  rowsOf(selection: string, isLocal: boolean): Int32Array | undefined {
    const kind = this.#kindIn(selection);
    if (kind === undefined) return this.#temporary.get(selection);
    const isAll = keyOfName(selection) === "*";
    const rows: number[] = [];
    const { topology, placement } = this.#main.thread.view;
    for (let sector = 0; sector < topology.sectors; sector++) {
      if (!this.#isHere(sector)) continue;
      for (const [row, name] of this.#listHere(sector, kind).agents)
        if (isAll || name === selection) rows.push(row);
    }
    for (const [row, name] of (isLocal ? undefined : this.#rosters.get(kind)?.names) ?? [])
      if (placement[row] === 0 && (isAll || name === selection)) rows.push(row);
    return Int32Array.from(rows).sort();
  }

  refresh(selection: string): Promise<void> | undefined {
    const kind = this.#kindIn(selection);
    if (kind === undefined || this.#sectors().every((sector) => this.#isHere(sector)))
      return undefined;
    return this.roster(kind).then((roster) => {
      this.#rosters.set(kind, roster);
    });
  }

  /**
   * Lists a kind. With a `lease`, no agent of it is unloaded until the lease ends. Rejects with MESH_SECTOR_SILENT if
   * a sector does not answer, because its agents could not even be counted.
   */
  async roster(kind: string, lease?: ListNamedRequest["lease"]): Promise<Roster> {
    const listings = await Promise.all(
      this.#sectors().map((sector) =>
        lease === undefined && this.#isHere(sector)
          ? this.#listHere(sector, kind)
          : this.#request({ verb: "list-named", kind, sector, from: 0, ...(lease && { lease }) }),
      ),
    );
    return {
      names: new Map(listings.flatMap(({ agents }) => agents)),
      listedMs: listings.map(({ listedMs }) => listedMs),
    };
  }

  /** Runs `work` with a selection of exactly these rows. */
  async select<T>(
    kind: string,
    rows: Iterable<number>,
    work: (select: string) => Promise<T>,
  ): Promise<T> {
    const select = `${kind} (selection ${++this.#count})`;
    this.#temporary.set(select, Int32Array.from(rows));
    try {
      return await work(select);
    } finally {
      this.#temporary.delete(select);
    }
  }

  async #request(request: ListNamedRequest): Promise<Listing> {
    const { topology } = this.#main.thread.view;
    const target = coordinatorOf(topology, request.sector);
    const page = (await this.#main.requests.ask(target, request, LIST_MS)) as Listing | undefined;
    if (page === undefined) {
      const text = `${addressOf(topology, target)} did not list its agents of ${request.kind} within ${LIST_MS} ms, so nothing was sent; retry when its worker or node is back`;
      throw new MeshError("MESH_SECTOR_SILENT", text);
    }
    if (page.next === undefined) return page;
    const rest = await this.#request({ ...request, from: page.next });
    return { agents: [...page.agents, ...rest.agents], listedMs: page.listedMs };
  }

  #listHere(sector: number, kind: string): Listing {
    const { view, ports } = this.#main.thread;
    const index = this.#kinds().findIndex(({ name }) => name === kind);
    return listSector(this.#table, view.topology, ports.clock, sector, index);
  }

  #kindIn(selection: string): string | undefined {
    const kind = kindOfName(selection);
    return kind !== selection && this.#kinds().some(({ name }) => name === kind) ? kind : undefined;
  }

  #sectors(): number[] {
    return Array.from({ length: this.#main.thread.view.topology.sectors }, (_, i) => i);
  }

  #isHere(sector: number): boolean {
    const { topology, placement } = this.#main.thread.view;
    return placement[coordinatorOf(topology, sector)] !== 0;
  }
}
