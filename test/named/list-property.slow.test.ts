// Watchers follow queries through cut links, crashes, `all` and rules that read the clock. `SEED=2` tries other plays,
// and `RUNS=100` more.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { testMesh } from "../../dist/testing/index.js";
import { meets, parseWhere } from "../../features/named/queries/conditions.ts";
import { WhereIndex } from "../../features/named/watches/lists/where-index.ts";
import { thread } from "../agents/list-kinds.mjs";

const USERS = ["ada", "bob", "server"];
/** More than a list keeps beyond its limit, so that gaps open. */
const KEYS = Array.from({ length: 60 }, (_, i) => `t${i}`);
const owner = fc.constantFrom("ada", "ada", "ada", "bob");
const rank = fc.nat(20);
const where = fc
  .record(
    {
      owner: fc.oneof(owner, fc.record({ in: fc.subarray(["ada", "bob"]) })),
      rank: fc.oneof(rank, fc.record({ gte: rank }), fc.record({ gt: rank, lte: rank })),
    },
    { requiredKeys: [], noNullPrototype: true },
  )
  .map((given) => JSON.parse(JSON.stringify(given)));

const step = fc.record({
  what: fc.oneof(
    {
      arbitrary: fc.constantFrom("set", "set", "set", "ban", "expire", "remove", "undone"),
      weight: 30,
    },
    {
      arbitrary: fc.constantFrom("list", "list", "close", "cut", "restore", "restore"),
      weight: 10,
    },
    { arbitrary: fc.constantFrom("all", "crash", "crashWorker", "wait"), weight: 3 },
  ),
  id: fc.constantFrom(...USERS),
  key: fc.constantFrom(...KEYS),
  owner,
  rank,
  where,
  orderBy: fc.constantFrom("rank", "version"),
  reverse: fc.boolean(),
  limit: fc.constantFrom(1, 3, 100),
  pauseMs: fc.constantFrom(0, 0, 0, 1, 4, 15, 120),
});

test("every list ends on what a fresh find gives, never goes back, and shows nothing that was undone", async () => {
  const counts = { values: 0, entries: 0 };
  const play = async (seed, steps) => {
    const faults = ["none", "crashes", "storm"][seed % 3];
    // Small messages split requests, and make large replies of most changes.
    const small = seed % 2 === 0 && { maxPayloadBytes: 2048 };
    const mesh = await testMesh({ kinds: { thread }, seed, faults, log: "silent", ...small });
    const peers = { server: mesh };
    for (const id of USERS.slice(0, 2))
      peers[id] = await mesh.connect({ user: { id }, latencyMs: id === "ada" ? 0 : 7 });
    const [open, wrong] = [[], []];
    let version = 0;
    const set = (key, fields) => mesh.get("thread", key).advance(++version, fields);
    const act = {
      async list({ id, where, orderBy, reverse, limit }) {
        const options = { orderBy, reverse, limit };
        const watch = await peers[id].watchFind("thread", where, options);
        const latest = new Map();
        watch.subscribe((value) => {
          counts.values++;
          for (const { key, fields } of value) {
            // Version 0 is that of an agent that was created again.
            const wentBack = fields.version > 0 && fields.version < latest.get(key);
            if (wentBack || fields.rank < 0 || !meets(fields, parseWhere(where)))
              wrong.push({ key, fields });
            latest.set(key, fields.version);
          }
          if (value.length > limit || new Set(value.map(({ key }) => key)).size < value.length)
            wrong.push(value);
        });
        open.push({
          watch,
          where,
          options: { ...options, ...(id !== "server" && { user: { id } }) },
        });
      },
      set: ({ key, owner, rank }) => set(key, { owner, rank }),
      ban: ({ key, id, reverse }) => mesh.get("thread", key).set({ banned: reverse ? [id] : [] }),
      expire: ({ key, id, rank }) => mesh.get("thread", key).expire(id, 1000 * rank),
      remove: ({ key }) => mesh.get("thread", key).remove(),
      undone: ({ key }) =>
        mesh
          .get("thread", key)
          .slowly({ rank: -1 }, true)
          .catch(() => {}),
      all: ({ where, owner, rank }) =>
        mesh.all("thread", { where }).advance(++version, { owner, rank }),
      close: ({ rank }) => open.splice(rank, 1)[0]?.watch.close(),
      cut: ({ id }) => id !== "server" && peers[id].cut(),
      restore: ({ id }) => peers[id].restore?.(),
    };
    const expected = (error) => error.code ?? wrong.push(error);
    await Promise.all(
      KEYS.map((key, i) => set(key, { owner: "ada", rank: i % 20 }).catch(expected)),
    );
    for (const each of steps) {
      if (each.what === "wait") await mesh.advance(700 * each.rank);
      else if (each.what.startsWith("crash")) await mesh[each.what]();
      else Promise.resolve(act[each.what](each)).catch(expected);
      await mesh.advance(each.pauseMs);
    }
    for (const peer of Object.values(peers)) peer.restore?.();
    await mesh.endFaults();
    await mesh.advance(45_000);
    expect(wrong).toEqual([]);
    for (const { watch, where, options } of open) {
      const fresh = [];
      for await (const match of mesh.find("thread", where, options)) fresh.push(match);
      expect([watch.value, watch.error, watch.status]).toEqual([fresh, undefined, "live"]);
      counts.entries += fresh.length;
    }
    await mesh.stop();
  };
  const steps = fc.array(step, { minLength: 100, maxLength: 200 });
  await fc.assert(fc.asyncProperty(fc.nat(), steps, play), {
    numRuns: Number(process.env.RUNS ?? 8),
    endOnFailure: true,
  });
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(10);
}, 600_000);

test("a worker's index of lists finds exactly those that an agent's fields meet", async () => {
  const lists = fc.array(fc.tuple(where, fc.boolean()), { maxLength: 40 });
  await fc.assert(
    fc.property(lists, fc.record({ owner, rank }), (given, fields) => {
      const index = new WhereIndex();
      const all = given.map(([each, stays], id) => ({ id, stays, conditions: parseWhere(each) }));
      for (const list of all) index.add(list);
      index.matching(fields);
      for (const list of all) if (!list.stays) index.delete(list);
      const expected = all.filter(({ stays, conditions }) => stays && meets(fields, conditions));
      expect(index.matching(fields).toSorted((a, b) => a.id - b.id)).toEqual(expected);
    }),
  );
});
