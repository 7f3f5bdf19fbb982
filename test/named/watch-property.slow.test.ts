// Watchers follow boards through cut links, crashes, `all` and migrations.
// `SEED=2` tries other plays, and `RUNS=100` more.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { board } from "../agents/watch-kinds.mjs";

const USERS = ["ada", "bob", "server"];
/** Each read, and the version of the board that a value of it shows. */
const READS = {
  all: ({ version }) => version,
  mine: ({ version }) => version,
  notes: (notes) => notes[0]?.[0] ?? 0,
  ledger: ({ version }) => version,
  cards: () => undefined,
};

const step = fc.record({
  what: fc.oneof(
    { arbitrary: fc.constant("put"), weight: 20 },
    {
      arbitrary: fc.constantFrom("watch", "watch", "close", "cut", "restore", "restore"),
      weight: 12,
    },
    { arbitrary: fc.constantFrom("crash", "crashWorker", "wait", "migrate"), weight: 3 },
    { arbitrary: fc.constantFrom("putAll", "flush"), weight: 4 },
  ),
  id: fc.constantFrom(...USERS),
  key: fc.constantFrom("a", "b"),
  read: fc.constantFrom(...Object.keys(READS)),
  column: fc.constantFrom("todo", "done"),
  n: fc.nat(30),
  pauseMs: fc.constantFrom(0, 0, 0, 1, 4, 15, 120),
});

test("every watcher ends on the value of a fresh read, never goes back, and shows its own calls", async () => {
  const counts = { values: 0, calls: 0, ends: 0 };
  const play = async (seed, steps) => {
    const faults = ["none", "crashes", "storm"][seed % 3];
    // Small messages make large results of most values.
    const small = seed % 2 === 0 && { maxPayloadBytes: 2048 };
    const mesh = await testMesh({ kinds: { board }, seed, faults, log: "silent", ...small });
    const peers = { server: mesh };
    for (const id of USERS.slice(0, 2))
      peers[id] = await mesh.connect({ user: { id }, latencyMs: id === "ada" ? 0 : 7 });
    const [open, faultsSeen] = [[], []];
    /** By board and version of the kind, the stamp that `migrate` has given it. No two results of `migrate` are equal. */
    const stamps = new Map();
    let [kindVersion, migrations, isStopping] = [1, 0, false];
    const checkLedger = (key, { last, next, count, version, stamp = [1] }) => {
      const known = stamps.get(`${key} ${stamp[0]}`) ?? stamp[1];
      stamps.set(`${key} ${stamp[0]}`, known);
      if (last !== version || count !== version || next !== undefined || known !== stamp[1])
        faultsSeen.push(`the ledger of ${key} shows no single commit`);
    };
    const migrate = async () => {
      const version = ++kindVersion;
      const next = { version, migrate: (old) => ({ ...old, stamp: [version, ++migrations] }) };
      isStopping = true;
      await mesh.redeploy({ kinds: { board: defineKind({ ...board, ...next }) } });
      isStopping = false;
    };
    const act = {
      putAll: ({ id, column, n }) => peers[id].all("board").put({ id: n, column, owner: id }),
      flush: () => mesh.named.flush(),
      async watch({ id, key, read, column }) {
        const options = id === "server" ? { user: { id } } : {};
        const watch = await peers[id].watch("board", key, options)[read](column);
        let last = 0;
        watch.subscribe((value) => {
          const version = READS[read](value) ?? last;
          if (version < last) faultsSeen.push(`${read} went from ${last} to ${version}`);
          if (read === "ledger") checkLedger(key, value);
          last = version;
          counts.values++;
        });
        open.push({ id, key, read, column, watch });
      },
      async put({ id, key, column, n }) {
        const card = { id: n, column, owner: id, text: "x".repeat(20 * n) };
        const version = await peers[id].get("board", key).put(card, n % 3 ? undefined : n % 7);
        // A mesh that stops ends its own watches before its calls. Only a test mesh opens them again.
        if (id === "server" && isStopping) return;
        for (const { watch, read, ...of } of open) {
          if (of.id !== id || of.key !== key || watch.error) continue;
          if (READS[read](watch.value) < version)
            faultsSeen.push(`${read} of ${id} lacks its call`);
          counts.calls++;
        }
      },
      close: ({ n }) => open.splice(n, 1)[0]?.watch.close(),
      cut: ({ id }) => id !== "server" && peers[id].cut(),
      restore: ({ id }) => peers[id].restore?.(),
    };
    for (const each of steps) {
      if (each.what === "wait") await mesh.advance(700 * each.n);
      else if (each.what === "migrate") await migrate();
      else if (each.what.startsWith("crash")) await mesh[each.what]();
      else Promise.resolve(act[each.what](each)).catch(({ code }) => code ?? faultsSeen.push(each));
      await mesh.advance(each.pauseMs);
    }
    for (const peer of Object.values(peers)) peer.restore?.();
    await mesh.endFaults();
    await mesh.advance(60_000);
    expect(faultsSeen).toEqual([]);
    for (const { id, key, read, column, watch } of open) {
      const fresh = await mesh.get("board", key, { user: { id } })[read](column);
      expect([watch.value, watch.error, watch.status]).toEqual([fresh, undefined, "live"]);
      counts.ends++;
    }
    await mesh.stop();
  };
  const steps = fc.array(step, { minLength: 100, maxLength: 200 });
  await fc.assert(fc.asyncProperty(fc.nat(), steps, play), {
    numRuns: Number(process.env.RUNS ?? 10),
    endOnFailure: true,
  });
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(10);
}, 600_000);
