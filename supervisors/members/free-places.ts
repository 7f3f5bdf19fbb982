import type { ThreadView } from "../../actors/thread/memory.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { agentsOfCluster, clusterOf, leadOf } from "../../base/coordination/topology/topology.ts";
import { type PlacedTree, roleAt, rowsOfRoleIn } from "../../base/coordination/topology/tree.ts";
import { Fifo } from "../../mailbox/fifo.ts";

/** A live group, or a live role in one cluster. */
export interface LivePart {
  /** The index of the group in the layout, or of the cluster. */
  readonly index: number;
  /** Undefined for a group. */
  readonly role: string | undefined;
}

/** The vacant places of a tree's live parts. The place that has been vacant longest is used first. */
export class FreePlaces {
  readonly #view: ThreadView;
  readonly #tree: PlacedTree;
  readonly #isAddressed: (row: number) => boolean;
  /** By part. A list is made when its first place is taken. */
  readonly #lists = new Map<string, Fifo<number>>();

  /** A row for which `isAddressed` is true stays vacant. */
  constructor(view: ThreadView, isAddressed: (row: number) => boolean) {
    this.#view = view;
    this.#tree = view.topology.tree as PlacedTree;
    this.#isAddressed = isAddressed;
  }

  /** The rows of a part, which are those of leads for a group. */
  rowsOf({ index, role }: LivePart): number[] {
    if (role !== undefined) return rowsOfRoleIn(this.#tree, index, role);
    return this.#tree.clustersOf[index].map((cluster) => leadOf(this.#view.topology, cluster));
  }

  /** The part that a live row belongs to. */
  partOf(row: number): LivePart {
    const cluster = clusterOf(this.#view.topology, row);
    const role = roleAt(this.#tree, row)?.name;
    return { index: role === undefined ? this.#tree.groupOf[cluster] : cluster, role };
  }

  /** Whether a part has a vacant place, even one that {@link take} has to skip now. */
  hasVacant(part: LivePart): boolean {
    return this.#listOf(part).length > 0;
  }

  /** Reserves a vacant place; undefined if none can be used now. */
  take(part: LivePart): number | undefined {
    const list = this.#listOf(part);
    for (let left = list.length; left > 0; left--) {
      const row = list.shift() as number;
      if (!this.#agentsAt(row).some(this.#isAddressed)) return row;
      list.push(row);
    }
    return undefined;
  }

  /** Call when a place is vacant again, in the same step as the table's change. */
  release(row: number): void {
    this.#lists.get(keyOf(this.partOf(row)))?.push(row);
  }

  #agentsAt(row: number): number[] {
    const { topology } = this.#view;
    return row < topology.agents ? [row] : agentsOfCluster(topology, clusterOf(topology, row));
  }

  #listOf(part: LivePart): Fifo<number> {
    return getOrCreate(this.#lists, keyOf(part), () => {
      const list = new Fifo<number>();
      for (const row of this.#evenlySpread(this.rowsOf(part))) list.push(row);
      return list;
    });
  }

  /** The vacant ones of these rows, in an order that fills the workers evenly. */
  #evenlySpread(rows: readonly number[]): number[] {
    const { placement } = this.#view;
    const isVacant = (row: number): boolean => (this.#tree.members?.stampOf(row) ?? 0) <= 0;
    const loads: number[] = [];
    const nextLoad = (row: number): number => {
      loads[placement[row]] = (loads[placement[row]] ?? 0) + 1;
      return loads[placement[row]];
    };
    for (const row of rows) if (!isVacant(row)) nextLoad(row);
    return rows
      .filter(isVacant)
      .map((row) => ({ row, load: nextLoad(row) }))
      .sort((a, b) => a.load - b.load)
      .map(({ row }) => row);
  }
}

function keyOf({ index, role }: LivePart): string {
  return `${index} ${role ?? ""}`;
}
