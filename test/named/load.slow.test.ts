// One worker under heavy work. These tests count turns, so that none depends on the machine's speed.
import { execFile } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { describe, expect, test, vi } from "vitest";
import { sectorOfName } from "../../actors/thread/names.ts";
import { createMesh, until } from "../support/mesh.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";

const kinds = new URL("../agents/load-kinds.mjs", import.meta.url);
const JOBS = 1000;
const keys = (prefix, length) => Array.from({ length }, (_, i) => `${prefix}${i}`);
const start = (options = {}) =>
  createMesh({ kinds, workers: 1, maxActive: 8000, watchdogMs: 60_000, log: "silent", ...options });

const SCENES = {
  "one-way calls": (mesh, name) => mesh.get("job", "root").fanOut(name, JOBS, "work"),
  "calls that one-way calls await": (mesh, name) =>
    mesh.get("job", "root").fanOut(name, JOBS, "relay"),
  "one agent's backlog": (mesh) =>
    Promise.all(keys("", JOBS).map(() => mesh.get("job", "one").work())),
  async all(mesh, name) {
    await Promise.all(keys(name, JOBS).map((key) => mesh.get("job", key).create()));
    await mesh.all("job").work();
  },
};

describe.each(["loaded", "not loaded"])("an awaited call of an agent that is %s", (state) => {
  test.each(Object.keys(SCENES).slice(0, state === "loaded" ? 4 : 1))("passes %s", async (name) => {
    await using mesh = await start();
    const gate = join(temporaryDirectory(), "gate");
    await mesh.get("bystander", "loaded").begin(gate);
    const heavy = SCENES[name](mesh, "job ");
    await until("the twentieth turn", () => existsSync(`${gate}.reached`));
    const seen = mesh.get("bystander", state).see();
    // The call leaves this thread in the event loop's next poll phase, which is between these two.
    await setImmediate();
    await setImmediate();
    writeFileSync(gate, "");
    // A load needs the main thread, which a busy machine may hold up. A loaded agent needs only its worker.
    const most = state === "loaded" && name !== "one agent's backlog" ? 30 : JOBS / 2;
    expect(await seen).toBeLessThan(most);
    await heavy;
  });
});

test("agents whose one-way calls wait for admission are reached by all, and keep their order", async () => {
  await using mesh = await start();
  await mesh.get("counter", "root").fanOut(5000);
  const [last, all] = await Promise.all([
    mesh.get("counter", "4999").add(),
    mesh.all("counter").count(),
  ]);
  expect([last, all.ready]).toEqual([2, 5001]);
  expect([...all.values].filter(([, count]) => count === 0)).toEqual([["root", 0]]);
});

test("agents that are never idle do not keep others from being admitted", async () => {
  await using mesh = await start();
  const oneWay = (key) => mesh.get("counter", key, { oneWay: true });
  await Promise.all(keys("spinning ", 200).map((key) => oneWay(key).spin()));
  await oneWay("late").add();
  await until("the end of the spinning", () => mesh.status().messages.inFlight === 0);
  expect(await mesh.get("counter", "late").count()).toBe(1);
});

test("a call that has hung its worker runs again only after the calls that waited", async () => {
  await using mesh = await start({ watchdogMs: 1000 });
  const log = join(temporaryDirectory(), "log");
  await mesh.get("bystander", "a").see();
  const hung = mesh.get("job", "bug", { timeoutMs: 50_000 }).hang(log);
  await until("the hang", () => existsSync(log));
  await Promise.all(keys("", 40).map(() => mesh.get("bystander", "a").note(log)));
  await expect(hung).rejects.toThrow();
  const lines = readFileSync(log, "utf8").trim().split("\n");
  expect(lines).toEqual(["hang", ...Array(40).fill("bystander"), "hang", "hang"]);
});

test("an action that keeps blocking is named once", async () => {
  const program = kindsModule(`
    const mesh = await createMesh({ kinds: new URL("${kinds}"), workers: 2, log: "warn", watchdogMs: 60_000 });
    for (let key = 0; key < 6; key++) await mesh.get("job", String(key)).compute(120);
    await mesh.stop();`);
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [program]);
  const lines = `${stdout}${stderr}`.split("\n");
  const named = lines.filter((line) => line.includes("job.compute keeps blocking"));
  expect(named).toEqual([expect.stringMatching(/job:\d/)]);
});

test.each([
  ["chains of eight calls", 200, [1, 1, 1, 1, 1, 1, 1, 1], 9],
  ["trees of calls", 4, [3, 3, 3, 3], 121],
])("%s all end in a mesh that is far too small for them", async (_, roots, widths, agents) => {
  await using mesh = await start({ workers: 2, maxActive: 64 });
  const count = (key) => mesh.get("branch", key, { timeoutMs: 50_000 }).count(widths);
  expect(await Promise.all(keys("", roots).map(count))).toEqual(Array(roots).fill(agents));
});

test("chains of eight calls end in a small mesh that was full of idle agents", async () => {
  await using mesh = await start({ workers: 2, maxActive: 64 });
  const count = (key, widths) => mesh.get("branch", key, { timeoutMs: 50_000 }).count(widths);
  const roots = keys("", 200);
  for (const key of roots) await count(key, []);
  const chains = roots.reverse().map((key) => count(key, [1, 1, 1, 1, 1, 1, 1, 1]));
  expect(await Promise.all(chains)).toEqual(Array(200).fill(9));
});

test("chains end in a full sector although they await an agent whose own call needs a row", async () => {
  await using mesh = await start({ maxActive: 16 });
  const isInFirst = (key) => sectorOfName(`branch:${key}`, mesh.topology.sectors) === 0;
  const [shared, leaf, ...others] = keys("", 100).filter(isInFirst);
  // Thirteen roots take all of the sector's rows outside its reserve.
  const chains = others.slice(0, 12).map((root, i) => [root, others[12 + i], shared]);
  chains.push([shared, leaf]);
  const counts = chains.map(([root, ...rest]) => mesh.get("branch", root).follow(rest));
  expect(await Promise.all(counts)).toEqual(chains.map(({ length }) => length));
});

test("a user's find checks about as many agents as its limit needs", async () => {
  await using mesh = await start();
  const ownerOf = (i) => (i % 2 === 0 ? "ada" : "bob");
  await Promise.all(keys("", 400).map((key, i) => mesh.get("document", key).give(ownerOf(i))));
  const owners = [];
  for await (const { fields } of mesh.find("document", {}, { limit: 10, user: { id: "ada" } }))
    owners.push(fields.owner);
  expect(owners).toEqual(Array(10).fill("ada"));
  expect(await mesh.get("bystander", "a").checks()).toBeLessThanOrEqual(70);
});

test("agents that lost their rows return from the cache, with their rows and later changes", async () => {
  await using mesh = await start({ maxActive: 64 });
  const all = keys("", 400);
  const addToEach = async () => {
    const sums = [];
    for (let from = 0; from < all.length; from += 20) {
      const some = all.slice(from, from + 20);
      sums.push(...(await Promise.all(some.map((key) => mesh.get("ledger", key).add()))));
    }
    return new Set(sums);
  };
  await addToEach();
  const load = vi.spyOn(mesh.named.store, "load");
  expect(await addToEach()).toEqual(new Set(["2 entries, 2 rows"]));
  expect(load).not.toHaveBeenCalled();
  await mesh.get("ledger", "0").close();
  await mesh.get("ledger", "0").add();
  expect(await addToEach()).toEqual(new Set(["2 entries, 2 rows", "3 entries, 3 rows"]));
  await mesh.kill("worker-1");
  expect(await addToEach()).toEqual(new Set(["3 entries, 3 rows", "4 entries, 4 rows"]));
  expect(load).toHaveBeenCalled();
});
