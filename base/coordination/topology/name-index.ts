/** The rows of agents by the last part of their names, such as `sensor-SN7`. Nearly always, only one cluster has that name. */
export class NameIndex {
  readonly #agentsPerCluster: number;
  readonly #single = new Map<string, number>();
  /** The rows of the names that several agents have, by cluster. */
  readonly #shared = new Map<string, Map<number, number[]>>();

  constructor(agentsPerCluster: number) {
    this.#agentsPerCluster = agentsPerCluster;
  }

  /** The row of the only agent with this name; −1 if there are none or several. */
  only(name: string): number {
    return this.#single.get(name) ?? -1;
  }

  all(name: string): readonly number[] {
    const row = this.only(name);
    if (row >= 0) return [row];
    return [...(this.#shared.get(name)?.values() ?? [])].flat().sort((a, b) => a - b);
  }

  /** The row of the agent with this name in a cluster; −1 if there is none. */
  in(cluster: number, name: string): number {
    const row = this.only(name);
    if (row < 0) return this.#shared.get(name)?.get(cluster)?.[0] ?? -1;
    return this.#clusterOf(row) === cluster ? row : -1;
  }

  add(name: string, row: number): void {
    const other = this.only(name);
    if (other < 0 && !this.#shared.has(name)) {
      this.#single.set(name, row);
      return;
    }
    const byCluster = this.#shared.get(name) ?? new Map([[this.#clusterOf(other), [other]]]);
    // A thread may read of a key's new place before it reads that the old one is vacant.
    byCluster.set(this.#clusterOf(row), [...(byCluster.get(this.#clusterOf(row)) ?? []), row]);
    this.#single.delete(name);
    this.#shared.set(name, byCluster);
  }

  delete(name: string, row: number): void {
    const byCluster = this.#shared.get(name);
    if (byCluster === undefined) {
      this.#single.delete(name);
      return;
    }
    const cluster = this.#clusterOf(row);
    const left = byCluster.get(cluster)?.filter((each) => each !== row) ?? [];
    if (left.length > 0) byCluster.set(cluster, left);
    else byCluster.delete(cluster);
    const [rows] = byCluster.values();
    if (byCluster.size > 1 || rows.length > 1) return;
    this.#shared.delete(name);
    this.#single.set(name, rows[0]);
  }

  #clusterOf(row: number): number {
    return Math.floor(row / this.#agentsPerCluster);
  }
}
