// The queue's decisions, on a virtual clock.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  type Job,
  SimulatedPool,
  sharedQueueMs,
  type Worker,
} from "../../test/support/simulated-pool.ts";
import { MAX_WAITING_TASKS } from "./task-queue.ts";

const workersOf = (...times: number[]): Worker[] => times.map((ms) => ({ ms }));
const unequal = (): Worker[] => workersOf(100, 100, 300, 1000);
const ones = (length: number): number[] => Array(length).fill(1);
const kindOf = ({ ending }: Job) => ending?.outcome.kind;
const countOf = (jobs: Job[], kind: string): number =>
  jobs.filter((job) => kindOf(job) === kind).length;

async function oneByOne(pool: SimulatedPool, count: number, options = {}): Promise<Job[]> {
  const jobs: Job[] = [];
  for (let i = 0; i < count; i++) jobs.push(...(await pool.burst([1], options)).jobs);
  return jobs;
}

describe.each([false, true])("compared with a shared queue, idempotent: %s", (isIdempotent) => {
  const late = { ms: 200, joinsAtMs: 500 };
  test.each<[string, Worker[], number]>([
    ["unequal workers", unequal(), 0],
    ["one dies", [...workersOf(200, 200, 200), { ms: 200, diesAtMs: 500 }], isIdempotent ? 0 : 1],
    ["three join late", [{ ms: 200 }, late, late, late], 0],
    ["one throws", [...workersOf(200, 200, 200), { ms: 200, fault: "throws" }], 0],
    ["one is busy", [...workersOf(200, 200, 200), { ms: 200, fault: "busy" }], 0],
  ])("%s", async (_, workers, lost) => {
    const { jobs, tookMs } = await new SimulatedPool(workers).burst(
      ones(80),
      { isIdempotent },
      lost,
    );
    expect(tookMs / sharedQueueMs(workers, ones(80))).toBeLessThanOrEqual(1.1);
    const mayFail = !isIdempotent && workers[3].fault === "throws" ? 5 : 0;
    expect(countOf(jobs, "finished")).toBeGreaterThanOrEqual(80 - lost - mayFail);
  });

  test("one long task among short ones, wherever it is and however long", async () => {
    for (const isWarm of [false, true])
      for (const size of [5, 11, 12, 15, 30])
        for (const place of [0, 3, 4, 20, 50, 79]) {
          const pool = new SimulatedPool(workersOf(100, 100, 100, 100));
          if (isWarm) await pool.burst(ones(20));
          const sizes = ones(80).with(place, size);
          const { tookMs } = await pool.burst(sizes, { isIdempotent });
          expect(tookMs / sharedQueueMs(pool.workers, sizes)).toBeLessThanOrEqual(1.1);
        }
  });

  test("warm bursts of twelve leave out the slow worker", async () => {
    const pool = new SimulatedPool(unequal());
    await pool.burst(ones(80), { isIdempotent });
    const times: number[] = [];
    for (let i = 0; i < 21; i++) times.push((await pool.burst(ones(12), { isIdempotent })).tookMs);
    const medianMs = times.sort((a, b) => a - b)[10];
    expect(medianMs / sharedQueueMs(pool.workers, ones(12))).toBeLessThanOrEqual(0.75);
  });
});

test("with any steady workers, a burst takes at most 1.1 times as long as from a shared queue", async () => {
  const times = fc.array(fc.integer({ min: 20, max: 2000 }), { minLength: 1, maxLength: 8 });
  await fc.assert(
    fc.asyncProperty(times, fc.integer({ min: 1, max: 100 }), async (ms, count) => {
      const pool = new SimulatedPool(workersOf(...ms));
      for (let burst = 0; burst < 3; burst++) {
        const { tookMs } = await pool.burst(ones(count));
        // A trial task may go to a slow worker that a short burst would not have reached.
        const trialMs = burst > 0 && count < ms.length ? Math.max(...ms) : 0;
        expect(tookMs).toBeLessThanOrEqual(
          1.1 * Math.max(trialMs, sharedQueueMs(pool.workers, ones(count))),
        );
      }
    }),
  );
});

test("whatever the other workers do, no task is lost or run twice, and no idempotent one fails", async () => {
  const moment = fc.option(fc.nat(3000), { nil: undefined });
  const worker = fc.record({
    ms: fc.integer({ min: 1, max: 1000 }),
    fault: fc.oneof(
      fc.constantFrom(undefined, "throws", "busy", "hangs" as const),
      fc.constant("crashes"),
    ),
    joinsAtMs: moment,
    diesAtMs: moment,
  });
  const arrival = fc.record({
    atMs: fc.nat(4000),
    size: fc.constantFrom(1, 1, 1, 10),
    priority: fc.nat(3),
    isIdempotent: fc.boolean(),
  });
  const arrivals = fc.array(arrival, { minLength: 1, maxLength: 40, size: "max" });
  await fc.assert(
    fc.asyncProperty(
      fc.array(worker, { maxLength: 7, size: "max" }),
      fc.nat(7),
      arrivals,
      async (others, at, all) => {
        const pool = new SimulatedPool(others.toSpliced(at, 0, { ms: 200 }) as Worker[]);
        const jobs: Job[] = [];
        for (const { atMs, ...options } of all)
          pool.later(atMs, () => jobs.push(pool.add(options)));
        await pool.run();
        for (const job of jobs) {
          expect(job.ending).toBeDefined();
          if (job.task?.request.isIdempotent) expect(kindOf(job)).toBe("finished");
          else {
            // Only a crash passes such a task on.
            const passedOn = job.begunAt.slice(0, -1).map((agent) => pool.workers[agent].fault);
            expect([[], ["crashes"], ["crashes", "crashes"]]).toContainEqual(passedOn);
            expect(job.begunAt).not.toEqual([]);
          }
        }
        expect(pool.mostAtOnce).toBe(1);
        expect(pool.queue.counts).toMatchObject({ waiting: 0, running: 0 });
      },
    ),
    { numRuns: 200 },
  );
});

describe("an agent that keeps failing", () => {
  test("gets only trial tasks, until it has recovered", async () => {
    const pool = new SimulatedPool([{ ms: 100, fault: "throws" }, ...workersOf(100, 100)]);
    expect(countOf((await pool.burst(ones(600))).jobs, "failed")).toBeLessThanOrEqual(7);
    pool.workers[0].fault = undefined;
    const { jobs } = await pool.burst(ones(900));
    expect(jobs.slice(-90).filter(({ begunAt }) => begunAt[0] === 0)).toHaveLength(30);
  });

  test("gets few tasks of a slow stream too", async () => {
    const pool = new SimulatedPool([{ ms: 1, fault: "throws" }, { ms: 60_000 }]);
    expect(countOf(await oneByOne(pool, 100), "failed")).toBeLessThanOrEqual(5);
  });

  test("is not paused if all others fail too", async () => {
    const pool = new SimulatedPool(workersOf(100, 100));
    const { jobs, tookMs } = await pool.burst(ones(100), { poison: "throws" });
    expect([countOf(jobs, "failed"), tookMs]).toEqual([100, 50]);
  });

  test("is not blamed for a task that fails everywhere", async () => {
    const pool = new SimulatedPool(workersOf(100, 100, 100, 100));
    const poisoned = await oneByOne(pool, 3, { poison: "throws", isIdempotent: true });
    expect(poisoned.map(({ begunAt }) => begunAt.length)).toEqual([4, 4, 4]);
    await pool.burst([1]);
    expect((await pool.burst(ones(40))).tookMs).toBe(1000);
  });
});

describe("agents that crash", () => {
  const idempotent = { isIdempotent: true };
  const poison = { isIdempotent: true, poison: "crashes" } as const;
  const poolWith = (broken: number, healthy: number): SimulatedPool =>
    new SimulatedPool([
      ...ones(broken).map((): Worker => ({ ms: 100, fault: "crashes" })),
      ...ones(healthy).map(() => ({ ms: 100 })),
    ]);
  const attemptsOf = (jobs: Job[]): number[] => jobs.map(({ begunAt }) => begunAt.length);

  test("end another task after three, but not an idempotent one after seven", async () => {
    const [other] = await oneByOne(poolWith(7, 1), 1);
    expect([kindOf(other), other.begunAt.length]).toEqual(["crashed", 3]);
    const [job] = await oneByOne(poolWith(7, 1), 1, idempotent);
    expect([kindOf(job), job.begunAt.length]).toEqual(["finished", 8]);
  });

  test.each([8, 20, 300])(
    "fail no idempotent task, although %i come before the healthy one",
    async (broken) => {
      const jobs = await oneByOne(poolWith(broken, 1), 50, idempotent);
      expect(countOf(jobs, "finished")).toBe(50);
      expect(Math.max(...attemptsOf(jobs).slice(1))).toBeLessThanOrEqual(3);
    },
  );

  test("fail no idempotent task if they break after they have worked", async () => {
    const pool = poolWith(0, 40);
    await pool.burst(ones(40));
    for (const worker of pool.workers.slice(0, -1)) worker.fault = "crashes";
    expect(countOf(await oneByOne(pool, 5, idempotent), "finished")).toBe(5);
  });

  test("fail no idempotent task of a burst that reaches the healthy agent", async () => {
    const { jobs } = await poolWith(50, 1).burst(ones(80), idempotent);
    expect(countOf(jobs, "finished")).toBe(80);
  });

  test("are eight and then one a second for a poison task in an idle pool, and are used again at once", async () => {
    const pool = poolWith(0, 300);
    const [job] = await oneByOne(pool, 1, { ...poison, timeoutMs: 10_000 });
    expect(kindOf(job)).toBe("crashed");
    expect(job.begunAt.length).toBeLessThanOrEqual(8 + 10);
    expect((await pool.burst(ones(300))).tookMs).toBe(100);
  });

  test("are at most 32 for each of many poison tasks, and then one a second for all of them", async () => {
    const { jobs } = await poolWith(0, 100).burst(ones(30), { ...poison, timeoutMs: 10_000 });
    expect(countOf(jobs, "crashed")).toBe(30);
    expect(attemptsOf(jobs).reduce((a, b) => a + b)).toBeLessThanOrEqual(30 * 32 + 10);
  });

  test("keep many poison tasks waiting, which delay no other task", async () => {
    const pool = poolWith(0, 100);
    for (let i = 0; i < 70; i++) pool.add(poison);
    await pool.run(() => pool.nowMs > 500);
    expect(pool.queue.counts.waiting).toBeGreaterThan(64);
    expect((await pool.burst([1])).tookMs).toBe(100);
  });

  test("are fewer for a poison task once three of them have finished other tasks", async () => {
    const pool = poolWith(0, 20);
    const job = pool.add({ ...poison, priority: 0 });
    // These agents are free for the poison task one by one, and each has other work afterwards.
    for (let agent = 0; agent < 20; agent++)
      for (let i = 0; i <= 2 * agent; i++) pool.add({ pool: pool.poolOf([agent]) });
    for (let agent = 1; agent < 20; agent++)
      pool.later(200 * agent + 150, () => pool.add({ pool: pool.poolOf([agent]) }));
    await pool.run();
    expect([kindOf(job), job.begunAt.length]).toEqual(["crashed", 4]);
  });
});

test("tasks are assigned by priority and then in order, and a busy pool delays no other", async () => {
  const pool = new SimulatedPool(workersOf(100, 100));
  const jobs = [1, 0, 1, 3, 1].map((priority) => pool.add({ priority, pool: pool.poolOf([0]) }));
  jobs.push(pool.add({ pool: pool.poolOf([1]) }));
  await pool.run();
  expect(jobs.map(({ endedMs }) => endedMs)).toEqual([100, 500, 300, 200, 400, 100]);
});

test("a task does not wait for a fast agent that another pool keeps busy", async () => {
  const pool = new SimulatedPool(workersOf(100, 1000));
  await pool.burst(ones(40));
  for (let i = 0; i < 100; i++) pool.add({ pool: pool.poolOf([0]) });
  expect((await pool.burst([1])).tookMs).toBeLessThanOrEqual(2100);
});

test("a task that times out in the queue is never sent", async () => {
  const pool = new SimulatedPool(workersOf(1000));
  const [, late] = [pool.add(), pool.add({ timeoutMs: 555 })];
  await pool.run();
  expect(late).toMatchObject({ ending: undefined, endedMs: 555, begunAt: [] });
});

test("a full queue refuses a task that would wait, but not one for a free agent", () => {
  const pool = new SimulatedPool(workersOf(100, 100));
  const first = pool.poolOf([0]);
  const full = expect.objectContaining({ code: "MESH_TASKS_FULL" });
  pool.add({ pool: first });
  expect(() => pool.add({ pool: first, retain: () => 2 ** 30 })).toThrow(full);
  for (let i = 0; i < MAX_WAITING_TASKS; i++) pool.add({ pool: first });
  expect(() => pool.add({ pool: first })).toThrow(full);
  expect(pool.add({ pool: pool.poolOf([1]) }).begunAt).toEqual([1]);
  expect(pool.queue.counts).toEqual({ waiting: 100_000, running: 2, limit: 100_000 });
});
