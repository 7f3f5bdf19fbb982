/** The agents of one kind in one sector, in the order of their rows. It is never changed, so results may keep it. */
export interface SectorAgents {
  readonly rows: readonly number[];
  readonly keys: readonly string[];
}

/** The active agents of a kind on all nodes, as they were when it was listed. */
export class Roster {
  readonly kind: string;
  readonly sectors: readonly SectorAgents[];
  /**
   * For each sector, a time at which every listed agent had its listed row, ms on the mesh clock of the sector's node.
   */
  readonly listedMs: readonly number[];
  readonly size: number;

  constructor(kind: string, sectors: readonly SectorAgents[], listedMs: readonly number[]) {
    this.kind = kind;
    this.sectors = sectors;
    this.listedMs = listedMs;
    this.size = sectors.reduce((sum, { rows }) => sum + rows.length, 0);
  }

  /** The rows, ascending. */
  rows(): Int32Array {
    const all = new Int32Array(this.size);
    let at = 0;
    for (const { rows } of this.sectors) {
      all.set(rows, at);
      at += rows.length;
    }
    return all;
  }

  /** Calls `visit` for each agent, in the order of the rows. */
  forEach(visit: (row: number, key: string) => void): void {
    for (const { rows, keys } of this.sectors)
      for (let i = 0; i < rows.length; i++) visit(rows[i], keys[i]);
  }

  keys(): Set<string> {
    return new Set(this.sectors.flatMap(({ keys }) => keys));
  }

  /** The name of the agent in a row, by a scan; undefined if it is not listed. */
  nameAt(row: number): string | undefined {
    const agents = this.sectors.find(({ rows }) => row <= rows[rows.length - 1]);
    const key = agents?.keys[agents.rows.indexOf(row)];
    return key === undefined ? undefined : `${this.kind}:${key}`;
  }

  /** The name of each agent, by row. */
  names(): Map<number, string> {
    const names = new Map<number, string>();
    this.forEach((row, key) => {
      names.set(row, `${this.kind}:${key}`);
    });
    return names;
  }

  /**
   * A copy of the roster without the agents for which `isLeftOut` is true. `isLeftOut` is called once for each agent.
   */
  without(isLeftOut: (row: number, key: string) => boolean): Roster {
    const sectors = this.sectors.map((agents) => withoutAgents(agents, isLeftOut));
    return new Roster(this.kind, sectors, this.listedMs);
  }
}

/** Like {@link Roster.without}; returns `agents` itself if none is left out. */
export function withoutAgents(
  agents: SectorAgents,
  isLeftOut: (row: number, key: string) => boolean,
): SectorAgents {
  const { rows, keys } = agents;
  let gone: Set<number> | undefined;
  for (let i = 0; i < rows.length; i++) {
    if (!isLeftOut(rows[i], keys[i])) continue;
    gone ??= new Set();
    gone.add(i);
  }
  if (gone === undefined) return agents;
  const stays = (_: unknown, i: number): boolean => !gone.has(i);
  return { rows: rows.filter(stays), keys: keys.filter(stays) };
}
