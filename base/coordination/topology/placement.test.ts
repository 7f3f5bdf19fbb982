import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { placeIndices, placeSectors, sectorsOfWorker, spawnRangeOfWorker } from "./placement.ts";
import { createTopology, parentOf } from "./topology.ts";

describe("placement", () => {
  test("whole sectors are placed in order and evenly", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 300 }),
        fc.integer({ min: 1, max: 255 }),
        (sectors, workers) => {
          const workerOf = placeSectors(sectors, workers);
          const counts = new Array<number>(workers + 1).fill(0);
          for (const worker of workerOf) counts[worker]++;
          expect(counts[0]).toBe(0);
          expect(Math.max(...counts.slice(1)) - Math.min(...counts.slice(1))).toBeLessThanOrEqual(
            1,
          );
          expect([...workerOf]).toEqual([...workerOf].sort((left, right) => left - right));
          for (let worker = 1; worker <= workers; worker++) {
            const range = sectorsOfWorker(sectors, workers, worker);
            expect(range.to - range.from).toBe(counts[worker]);
            for (let sector = range.from; sector < range.to; sector++) {
              expect(workerOf[sector]).toBe(worker);
            }
          }
        },
      ),
    );
  });

  test("the ranges for spawned children partition the whole spawn range", () => {
    const topology = createTopology({ sectors: 3, spawnCapacity: 10 });
    const ranges = [1, 2, 3].map((worker) => spawnRangeOfWorker(topology, 3, worker));
    expect(ranges[0].from).toBe(topology.spawnBase);
    expect(ranges[1].from).toBe(ranges[0].to);
    expect(ranges[2].from).toBe(ranges[1].to);
    expect(ranges[2].to).toBe(topology.rows);
  });

  test.each([1, 3, 7, 64])(
    "%i workers get equal shares of a large spawn range, each starting early",
    (workers) => {
      const topology = createTopology({ spawnCapacity: workers * 100_000 });
      const threadOf = placeIndices(topology, workers).subarray(topology.spawnBase);
      const counts = new Array(workers + 1).fill(0);
      for (const thread of threadOf) counts[thread]++;
      expect(counts).toEqual([0, ...new Array(workers).fill(100_000)]);
      expect(threadOf.indexOf(workers)).toBeLessThan(Math.max(4_096, workers * 256));
    },
  );

  test("every actor below the orchestrator is on its parent's thread", () => {
    const topology = createTopology({ sectors: 7, clustersPerSector: 2, agentsPerCluster: 3 });
    const threadOf = placeIndices(topology, 3);
    expect(threadOf[topology.orchestrator]).toBe(0);
    for (let index = 0; index < topology.coordinatorBase; index++) {
      expect(threadOf[index]).toBeGreaterThan(0);
      expect(threadOf[index]).toBe(threadOf[parentOf(topology, index)]);
    }
    for (let index = topology.spawnBase; index < topology.rows; index++) {
      expect(threadOf[index]).toBeGreaterThan(0);
    }
  });

  test("a worker count that does not fit in a byte is refused", () => {
    expect(() => placeSectors(100, 256)).toThrow("shards: expected a whole number from 1 to 255");
    expect(() => placeSectors(100, 0)).toThrow("got 0");
    expect(() => sectorsOfWorker(100, 4, 5)).toThrow("shard: expected");
  });
});
