import * as fc from "fast-check";
import { expect, test } from "vitest";
import { hashOf } from "../../../actors/thread/names.ts";
import { RecordCache } from "./record-cache.ts";

const MIB = 1024 * 1024;
const agent = (version, bytes) => ({
  record: Buffer.alloc(bytes, version),
  profile: Buffer.of(version, 2),
  tickets: `é${version}`,
});

test("an entry is taken once, and is the latest that was put", async () => {
  const step = fc.tuple(fc.nat(200), fc.option(fc.integer({ min: 1, max: 8000 }), { freq: 3 }));
  await fc.assert(
    fc.property(fc.array(step, { minLength: 400, maxLength: 600 }), (steps) => {
      const cache = new RecordCache(MIB / 2 + 20_000);
      const latest = new Map();
      for (const [version, [key, bytes]] of steps.entries()) {
        const name = `a:${key}`;
        const [taken, expected] = [cache.take(name), latest.get(name)];
        if (taken !== undefined) {
          expect(Buffer.compare(taken.record, expected.record)).toBe(0);
          expect([[...taken.profile], taken.tickets]).toEqual([
            [...expected.profile],
            expected.tickets,
          ]);
        }
        latest.delete(name);
        if (bytes === null) continue;
        latest.set(name, agent(version, bytes));
        cache.put(name, latest.get(name));
      }
    }),
    { numRuns: 20 },
  );
});

test("it keeps the newest entries that fit its limit", () => {
  const cache = new RecordCache(2 * MIB);
  for (let key = 0; key < 10_000; key++) cache.put(`a:${key}`, agent(1, 1000));
  const kept = Array.from({ length: 10_000 }, (_, key) => key).filter((key) =>
    cache.take(`a:${key}`),
  );
  expect(kept.length).toBeGreaterThan(1500);
  expect(kept.length).toBeLessThan(2000);
  expect(kept[0]).toBe(10_000 - kept.length);
});

test("it keeps no large entry, nor the one that it replaces", () => {
  const [roomy, tiny] = [new RecordCache(MIB), new RecordCache(1000)];
  roomy.put("a:large", agent(1, 10));
  roomy.put("a:large", agent(2, 9000));
  tiny.put("a:small", agent(1, 1000));
  expect([roomy.take("a:large"), tiny.take("a:small")]).toEqual([undefined, undefined]);
});

test("agents whose names have one hash keep separate entries", () => {
  const names = new Map();
  let name = "a:0";
  for (let key = 1; !names.has(hashOf(name)); key++) {
    names.set(hashOf(name), name);
    name = `a:${(key * 2654435761).toString(36)}`;
  }
  const other = names.get(hashOf(name));
  const cache = new RecordCache(MIB);
  cache.put(name, agent(1, 10));
  expect(cache.take(other)).toBeUndefined();
  cache.put(other, agent(2, 10));
  cache.put(other, agent(3, 10));
  const taken = [name, other, other].map((each) => cache.take(each)?.tickets);
  expect(taken).toEqual(["é1", "é3", undefined]);
});
