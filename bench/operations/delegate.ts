import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { joinMesh } from "../../features/client/node.ts";
import { createMesh, type MeshWithKinds, serveMesh } from "../../index.ts";
import { type Bench, type Measured, type Metric, median, parameter } from "../harness/harness.ts";

/*
 *   mesh.any, or a plain shared queue of direct calls ══▶ four workers that have joined over WebSockets
 *
 * The three ways run at the same time, so they meet the same machine load. Each has its own remote kind and action for
 * each pool, so nothing is learned from another. The workers only sleep.
 */
const TASKS = parameter("delegate tasks", { smoke: 8, full: 80 });
const BURSTS = parameter("delegate bursts of twelve", { smoke: 1, full: 7 });
const FAST_MS = parameter("delegate ms of a fast task", { smoke: 5, full: 100 });
const BURST = 12;
const LONG_SIZE = 15;

/** A worker. Its times are multiples of {@link FAST_MS}; it joins or dies that long after the first task. */
interface Worker {
  readonly time: number;
  readonly throws?: boolean;
  readonly joinsAfter?: number;
  readonly diesAfter?: number;
}

const STEADY: Worker = { time: 2 };
const LATE: Worker = { time: 2, joinsAfter: 5 };
const POOLS = {
  unequal: [{ time: 1 }, { time: 1 }, { time: 3 }, { time: 10 }],
  dies: [STEADY, STEADY, STEADY, { time: 2, diesAfter: 5 }],
  late: [STEADY, LATE, LATE, LATE],
  throws: [STEADY, STEADY, STEADY, { time: 2, throws: true }],
  long: Array(4).fill({ time: 1 }),
} satisfies Record<string, Worker[]>;
const WAYS = ["queue", "plain", "idempotent"] as const;
type Way = (typeof WAYS)[number];

/** The workers of one pool for one way, and their tasks. */
class Trial {
  readonly #mesh: MeshWithKinds;
  readonly #url: string;
  readonly #kind: string;
  readonly #way: Way;
  readonly #workers: readonly Worker[];
  readonly #links = new Map<number, Promise<{ close(): unknown }>>();
  /** Aborts the calls of the worker that has died, so that the shared queue loses no time to it. */
  readonly #death = new AbortController();
  /** Tasks that have failed, or were lost with a worker. */
  failed = 0;

  constructor(mesh: MeshWithKinds, url: string, pool: keyof typeof POOLS, way: Way) {
    this.#mesh = mesh;
    this.#url = url;
    this.#kind = `${pool}_${way}`;
    this.#way = way;
    this.#workers = POOLS[pool];
  }

  async open(): Promise<void> {
    await Promise.all(this.#workers.map(({ joinsAfter }, i) => joinsAfter ?? this.#join(i)));
  }

  async close(): Promise<void> {
    for (const link of this.#links.values()) await (await link).close();
  }

  /** The time for tasks of these sizes that are all given at once, ms. */
  async burst(sizes: readonly number[]): Promise<number> {
    const startedMs = performance.now();
    const events = this.#workers.map((worker, i) => this.#follow(worker, i));
    await (this.#way === "queue" ? this.#share(sizes) : this.#delegate(sizes));
    const tookMs = performance.now() - startedMs;
    await Promise.all(events);
    return tookMs;
  }

  #join(i: number, afterMs = 0): Promise<{ close(): unknown }> {
    const { time, throws } = this.#workers[i];
    const work = (_: unknown, size: number): Promise<number> =>
      throws ? Promise.reject(new Error("broken")) : sleep(time * size * FAST_MS, size);
    const options = {
      url: this.#url,
      joinToken: this.#mesh.devices?.kinds.get(this.#kind)?.joinToken,
      kind: this.#kind,
      key: `${i}`,
      keyStore: new Map(),
      onStatus() {},
      actions: { [this.#kind]: work },
    };
    const link = sleep(afterMs).then(() => joinMesh(options));
    this.#links.set(i, link);
    return link;
  }

  async #follow({ joinsAfter, diesAfter }: Worker, i: number): Promise<void> {
    if (joinsAfter !== undefined) await this.#join(i, joinsAfter * FAST_MS);
    if (diesAfter === undefined) return;
    await sleep(diesAfter * FAST_MS);
    await (await this.#links.get(i))?.close();
    this.#death.abort();
  }

  /** Each worker takes the next task when it is free. One that fails puts its task back, and takes no more. */
  async #share(sizes: readonly number[]): Promise<void> {
    const left = [...sizes];
    let open = sizes.length;
    await new Promise<void>((done) => {
      for (const [i, { diesAfter }] of this.#workers.entries()) {
        const options = diesAfter === undefined ? {} : { signal: this.#death.signal };
        const handle = this.#mesh.get(this.#kind, `${i}`, options);
        const work = async (): Promise<void> => {
          await this.#links.get(i);
          while (open > 0) {
            const size = left.shift();
            if (size === undefined) await sleep(1);
            else if ((await handle[this.#kind](size).catch(() => undefined)) === size) open--;
            else return void left.unshift(size);
          }
          done();
        };
        void work();
      }
    });
  }

  /** Without `idempotent`, a dead worker's task waits for that worker, and the burst does not wait for that task. */
  async #delegate(sizes: readonly number[]): Promise<void> {
    const idempotent = this.#way === "idempotent";
    const handle = this.#mesh.any(this.#kind, { idempotent, timeoutMs: 120_000 });
    const mayBeLost = !idempotent && this.#workers.some(({ diesAfter }) => diesAfter) ? 1 : 0;
    let open = sizes.length;
    let finished = 0;
    await new Promise<void>((done) => {
      for (const size of sizes)
        void handle[this.#kind](size)
          .catch(() => undefined)
          .then((result: unknown) => {
            if (result === size) finished++;
            if (--open <= mayBeLost) done();
          });
    });
    this.failed += sizes.length - finished;
  }
}

async function ours(measured: Measured): Promise<void> {
  const pools = Object.keys(POOLS) as (keyof typeof POOLS)[];
  const kinds = pools.flatMap((pool) => WAYS.map((way) => [`${pool}_${way}`, {}]));
  const remoteKinds: Record<string, object> = Object.fromEntries(kinds);
  const mesh = await createMesh({ remoteKinds, log: "silent" });
  const server = await serveMesh(mesh, { port: 0 });
  const url = `ws://127.0.0.1:${new URL(server.url).port}/join`;
  const ones = (length: number): number[] => Array(length).fill(1);
  const failed = { queue: 0, plain: 0, idempotent: 0 };
  const compare = (name: string, [queueMs, plainMs, idempotentMs]: readonly number[]): void => {
    measured(`${name}.queueMs`, queueMs);
    measured(`${name}.ratio`, plainMs / queueMs);
    measured(`${name}.idempotentRatio`, idempotentMs / queueMs);
  };
  try {
    for (const pool of pools) {
      const trials = WAYS.map((way) => new Trial(mesh, url, pool, way));
      const burst = (sizes: readonly number[]): Promise<number[]> =>
        Promise.all(trials.map((trial) => trial.burst(sizes)));
      await Promise.all(trials.map((trial) => trial.open()));
      const sizes = pool === "long" ? ones(TASKS).with(0, LONG_SIZE) : ones(TASKS);
      compare(pool === "unequal" ? "cold" : pool, await burst(sizes));
      if (pool === "unequal") {
        compare("warm", await burst(sizes));
        const times: number[][] = [];
        for (let i = 0; i < BURSTS; i++) times.push(await burst(ones(BURST)));
        compare(
          "twelve",
          WAYS.map((_, way) => median(times.map((each) => each[way]))),
        );
      }
      for (const [way, trial] of trials.entries()) {
        if (pool !== "dies" && pool !== "throws")
          assert.equal(trial.failed, 0, `${pool} lost tasks`);
        failed[WAYS[way]] += trial.failed;
        await trial.close();
      }
    }
    measured("failed", failed.plain);
    measured("idempotentFailed", failed.idempotent);
  } finally {
    await server.close();
    await mesh.stop({ deadlineMs: 0 });
  }
}

function metricsOf(name: string, goal: number): [string, Metric][] {
  return [
    [`${name}.queueMs`, { unit: "ms", better: "less" }],
    [`${name}.ratio`, { unit: "1", better: "less", goal }],
    [`${name}.idempotentRatio`, { unit: "1", better: "less", goal }],
  ];
}

/**
 * Each pool gets 80 tasks. Its workers are unequal (`cold`, `warm`), or equal ones of which one `dies`, three join
 * `late`, one `throws`, or one gets a `long` task. `twelve` is the median of warm bursts of twelve on the unequal
 * pool.
 *
 * Each `ratio` is the time of `mesh.any` divided by that of the shared queue, which learns at once of a dead or broken
 * worker. `failed` counts the tasks without `idempotent` that went to such a worker; `dies` does not wait for that one
 * task.
 */
export const delegate: Bench = {
  name: "delegate",
  question: "How long do delegated tasks take, compared with a plain shared queue?",
  metrics: {
    ...Object.fromEntries([
      ...["cold", "warm", "dies", "late", "throws", "long"].flatMap((name) => metricsOf(name, 1.1)),
      ...metricsOf("twelve", 0.75),
    ]),
    failed: { unit: "1", better: "less" },
    idempotentFailed: { unit: "1", better: "less", goal: 0 },
  },
  ours,
  peers: {},
};
