/** Stands for no answer, since an answer may be undefined. */
const NONE = Symbol("none");

/** The answers to an operation by agent, kept in one array for each sector. A Map takes ten times as long to fill. */
export class AgentValues {
  size = 0;
  readonly #agentsPerSector: number;
  readonly #sectors: (unknown[] | undefined)[] = [];

  constructor(agentsPerSector: number) {
    this.#agentsPerSector = agentsPerSector;
  }

  set(agent: number, value: unknown): void {
    const agents = this.#agentsPerSector;
    const sector = Math.floor(agent / agents);
    const values = this.#sectors[sector] ?? new Array<unknown>(agents).fill(NONE);
    this.#sectors[sector] = values;
    if (values[agent % agents] === NONE) this.size++;
    values[agent % agents] = value;
  }

  has(agent: number): boolean {
    return this.#at(agent) !== NONE;
  }

  /** Undefined also if the agent has not answered. */
  get(agent: number): unknown {
    const value = this.#at(agent);
    return value === NONE ? undefined : value;
  }

  #at(agent: number): unknown {
    const values = this.#sectors[Math.floor(agent / this.#agentsPerSector)];
    return values === undefined ? NONE : values[agent % this.#agentsPerSector];
  }

  /** In the order of the agents. */
  *[Symbol.iterator](): Iterator<[agent: number, value: unknown]> {
    for (const [sector, values] of this.#sectors.entries())
      for (const [bit, value] of values?.entries() ?? [])
        if (value !== NONE) yield [sector * this.#agentsPerSector + bit, value];
  }
}
