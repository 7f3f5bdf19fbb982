// Divides jobs into shards that take about equally long.

/** Jobs that share a few workers. A shard runs its groups one after another. */
export interface Group {
  readonly workers: number;
}

export interface Job {
  readonly group: Group;
  readonly seconds: number;
}

/** The time of a shard whose jobs, sorted longest first, each go to the first free worker of their group. */
export function secondsOf(jobs: readonly Job[]): number {
  const busy = new Map<Group, number[]>();
  for (const { group, seconds } of jobs) {
    const workers = busy.get(group) ?? new Array<number>(group.workers).fill(0);
    workers[workers.indexOf(Math.min(...workers))] += seconds;
    busy.set(group, workers);
  }
  return [...busy.values()].reduce((sum, workers) => sum + Math.max(...workers), 0);
}

/** Puts each job, longest first, into the shard that then ends earliest. The same jobs always give the same shards. */
export function divide<J extends Job>(jobs: readonly J[], count: number): J[][] {
  const shards = Array.from({ length: count }, (): J[] => []);
  for (const job of jobs.toSorted((one, other) => other.seconds - one.seconds)) {
    const ends = shards.map((shard) => secondsOf([...shard, job]));
    shards[ends.indexOf(Math.min(...ends))].push(job);
  }
  return shards;
}
