// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { hashOf, sectorOfHash } from "../../actors/thread/names.ts";
import { pause, settled, until } from "../support/mesh.ts";
import {
  KINDS,
  kindsModule,
  run,
  startNamed,
  temporaryDirectory,
  unloaded,
} from "../support/named.ts";

const ACCOUNTS = Array.from({ length: 20 }, (_, i) => String(i));
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

async function accountsOf(mesh) {
  await settled(mesh);
  return Promise.all(ACCOUNTS.map((key) => mesh.get("account", key).read()));
}

/** Makes a method of the mesh's store fail until the returned function is called. */
function breakStore(mesh, method) {
  const { store } = mesh.named;
  store[method] = () => Promise.reject(new Error("the database is down"));
  return () => delete store[method];
}

test.each([false, true])(
  "every transfer is answered and applied once when workers die and agents unload (dataDir: %s)",
  async (isDurable) => {
    await using mesh = await startNamed({
      maxActive: 16,
      ...(isDurable && { dataDir: temporaryDirectory() }),
    });
    let isOver = false;
    const counts = ACCOUNTS.map(() => 0);
    const senders = ACCOUNTS.map(async (from, i) => {
      for (let n = 0; !isOver; n++) {
        const account = mesh.get("account", from);
        await account[n % 2 === 0 ? "transfer" : "slowTransfer"](ACCOUNTS[(i + n) % 20], 1);
        counts[i]++;
        if (n % 10 === i % 10) await pause(60);
      }
    });
    for (const worker of [1, 2, 1, 2]) {
      const before = sum(counts);
      await until("progress", () => sum(counts) > before + 100);
      const back = new Promise((resolve) => mesh.on("workerBack", resolve));
      await mesh.kill(`worker-${worker}`);
      await back;
    }
    isOver = true;
    await Promise.all(senders);
    const accounts = await accountsOf(mesh);
    expect(sum(accounts.map(({ balance }) => balance))).toBe(20_000);
    expect(accounts.map(({ sent }) => sent)).toEqual(counts);
  },
);

test("acknowledged transfers and scheduled calls survive kill -9", async () => {
  const options = {
    kinds: KINDS.href,
    dataDir: temporaryDirectory(),
    maxActive: 64,
    log: "silent",
  };
  const script = fileURLToPath(new URL("../support/named-bank.mjs", import.meta.url));
  const child = spawn(process.execPath, [script, JSON.stringify({ ...options, workers: 2 })], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  const exited = once(child, "exit");
  const acknowledged = ACCOUNTS.map(() => 0);
  for await (const line of createInterface(child.stdout)) {
    const [from, sent] = line.split(" ").map(Number);
    acknowledged[from] = sent;
    if (sum(acknowledged) >= 1000) child.kill("SIGKILL");
  }
  expect(await exited).toEqual([null, "SIGKILL"]);

  await using mesh = await startNamed({ ...options, workers: 3 });
  const accounts = await accountsOf(mesh);
  expect(sum(accounts.map(({ balance }) => balance))).toBe(20_000);
  for (const [i, { sent }] of accounts.entries()) expect([0, 1]).toContain(sent - acknowledged[i]);
  await until(
    "the scheduled call",
    async () => (await mesh.get("counter", "alarm").scheduled()).length === 0,
  );
  expect(await mesh.get("counter", "alarm").read()).toBe(1);
});

test("changes share journal batches, and reads write nothing", async () => {
  await using mesh = await startNamed({ dataDir: temporaryDirectory() });
  const batches = () => mesh.journal.status().batches;
  await Promise.all(
    Array.from({ length: 2000 }, (_, i) => mesh.get("counter", `k${i % 20}`).add()),
  );
  const written = batches();
  expect(written).toBeGreaterThan(0);
  expect(written).toBeLessThan(500);
  for (let i = 0; i < 40; i++)
    expect(await mesh.get("counter", `k${i}`).read()).toBe(i < 20 ? 100 : 0);
  await mesh.get("counter", "k0").add(0);
  await mesh.journal.flushed();
  expect(batches()).toBe(written);
});

test("an action commits as many one-way calls as its limit allows", async () => {
  await using mesh = await startNamed({ dataDir: temporaryDirectory(), watchdogMs: 60_000 });
  await run(mesh, "fan-out", (ctx) => {
    for (let i = 0; i < 10_000; i++)
      ctx.get("counter", `k${i % 10}`, { oneWay: true }).add(1, "x".repeat(370));
  });
  await settled(mesh);
  for (let i = 0; i < 10; i++) expect(await mesh.get("counter", `k${i}`).read()).toBe(1000);
});

test("a dead letter can be replayed after its agent has lost its row", async () => {
  await using mesh = await startNamed({ maxActive: 1, dataDir: temporaryDirectory() });
  await mesh.get("account", "a", { oneWay: true }).transfer("b", 1500);
  const { id } = await until("the letter", () => mesh.deadLetters.list()[0]);
  await mesh.get("account", "a").deposit(500);
  await unloaded(mesh, "account:a");
  await mesh.get("counter", "other").add();
  await mesh.deadLetters.replay(id);
  await until("the transfer", async () => (await mesh.get("account", "b").read()).balance === 2500);
});

test("an initial state that cannot be recreated is saved by the first read", async () => {
  await using mesh = await startNamed({ workers: 1 });
  const id = await mesh.get("stamped", "a").read();
  await mesh.kill("worker-1");
  expect(await mesh.get("stamped", "a").read()).toBe(id);
});

test.each([0, 20_000])(
  "new versions, kinds, file names and worker counts open the same data (stop within %i ms)",
  async (deadlineMs) => {
    const dataDir = temporaryDirectory();
    const release = async (name, workers, source, use) => {
      const mesh = await startNamed({ kinds: kindsModule(source, name), dataDir, workers });
      try {
        await use(mesh);
      } finally {
        await mesh.stop({ deadlineMs });
      }
    };
    const kind = (name, more = "") =>
      `export const ${name} = defineKind({ state: () => 0, idleMs: Infinity, ${more}
       actions: { read: (ctx) => ctx.state, set(ctx, value) { ctx.state = value; } } });`;
    const unreadable = (pattern) => ({
      code: "MESH_STATE_UNREADABLE",
      message: expect.stringMatching(pattern),
    });

    await release("one.mjs", 1, kind("lamp"), (mesh) => mesh.get("lamp", "a").set(5));
    await release("two.mjs", 2, kind("lamp", "version: 2,") + kind("door"), async (mesh) => {
      await expect(mesh.get("lamp", "a").read()).rejects.toMatchObject(unreadable(/no migrate/));
      await mesh.get("door", "a").set("open");
    });
    await release(
      "two.mjs",
      2,
      kind("lamp", "version: 2, migrate: (old) => old.no.such,") + kind("door"),
      (mesh) =>
        expect(mesh.get("lamp", "a").set(1)).rejects.toMatchObject(
          unreadable(/is kept: Cannot read/),
        ),
    );
    const third = kind("lamp", "version: 3, migrate: (old, from) => ({ old, from }),");
    await expect(release("three.mjs", 3, third, () => {})).rejects.toThrow(/kind door/);
    await release("three.mjs", 3, third + kind("door"), async (mesh) => {
      expect(await mesh.get("lamp", "a").read()).toEqual({ old: 5, from: 1 });
    });
    await release("one.mjs", 1, kind("lamp") + kind("door"), async (mesh) => {
      await expect(mesh.get("lamp", "a").read()).rejects.toMatchObject(unreadable(/version 3/));
      expect(await mesh.get("door", "a").read()).toBe("open");
    });
  },
);

test("a journal that has states keeps the rows that they were written for", async () => {
  const dataDir = temporaryDirectory();
  const first = await startNamed({ dataDir, maxActive: 16 });
  await first.get("counter", "a").add(3);
  await first.stop({ deadlineMs: 0 });
  const warned = once(process, "warning");
  const second = await startNamed({ dataDir, maxActive: 800 });
  expect(await warned).toMatchObject([{ code: "MESH_MAX_ACTIVE_KEPT" }]);
  expect([second.topology.sectors, await second.get("counter", "a").read()]).toEqual([2, 3]);
  await second.stop();
  await using third = await startNamed({ dataDir, maxActive: 800 });
  expect([third.topology.sectors, await third.get("counter", "a").read()]).toEqual([100, 3]);
});

test("while the store is down, active agents keep working, callers get its error, and one-way calls wait", async () => {
  await using mesh = await startNamed();
  await mesh.get("brief", "stored").add(1);
  await unloaded(mesh, "brief:stored");
  const repairSave = breakStore(mesh, "save");
  await mesh.get("brief", "active").add(2);
  const repairs = [repairSave, breakStore(mesh, "load"), breakStore(mesh, "saveBody")];
  await expect(mesh.get("brief", "stored").add(10)).rejects.toMatchObject({ code: "MESH_STORE" });
  await mesh.get("brief", "stored", { oneWay: true }).add(100);
  await expect(mesh.named.flush()).rejects.toThrow("the database is down");
  expect(await mesh.get("brief", "active").add(2)).toBe(4);
  for (const repair of repairs) repair();
  await unloaded(mesh, "brief:active");
  expect(await mesh.get("brief", "active").read()).toBe(4);
  expect(await mesh.get("brief", "stored").read()).toBe(101);

  await run(mesh, "big", (ctx) => void (ctx.state = "small"));
  breakStore(mesh, "saveBody");
  await expect(run(mesh, "big", (ctx) => void (ctx.state = "x".repeat(1e6)))).rejects.toMatchObject(
    { code: "MESH_STORE" },
  );
  expect(await mesh.get("puppet", "big").read()).toBe("small");
});

test("states that together exceed a worker's shared memory move to the store", async () => {
  await using mesh = await startNamed({
    maxActive: 1000,
    workers: 1,
    custodyBytes: 8 * 2 ** 20,
    dataDir: temporaryDirectory(),
  });
  const keys = Array.from({ length: 600 }, (_, i) => String(i));
  await Promise.all(
    keys.map((key) => run(mesh, key, (ctx) => void (ctx.state = ctx.key.padEnd(50_000)))),
  );
  await mesh.kill("worker-1");
  expect(await Promise.all(keys.map((key) => run(mesh, key, (ctx) => ctx.state.trim())))).toEqual(
    keys,
  );
});

test.each([
  [1000, true],
  [10_000, false],
])("with maxActive %i, a sixth of custody moves to the store: %s", async (maxActive, isMoved) => {
  await using mesh = await startNamed({
    kinds: kindsModule(`export const doc = defineKind({
      state: () => ({ text: "" }),
      idleMs: 600_000,
      actions: { fill: (ctx) => void (ctx.state.text = "x".repeat(3900)) },
    });`),
    maxActive,
    workers: 1,
    custodyBytes: 8 * 2 ** 20,
    dataDir: temporaryDirectory(),
  });
  for (let key = 0; key < 350; key++) await mesh.get("doc", String(key)).fill();
  await expect.poll(async () => (await mesh.named.store.counts()).doc > 0).toBe(isMoved);
});

test("large states leave room for the small records of those that move to the store", async () => {
  await using mesh = await startNamed({
    kinds: kindsModule(`export const doc = defineKind({
      state: () => ({ text: "" }),
      actions: { fill: (ctx) => (ctx.state.text = "x".repeat(16_000)).length },
    });`),
    maxActive: 10_000,
    workers: 1,
    custodyBytes: 8 * 2 ** 20,
    dataDir: temporaryDirectory(),
  });
  // Between two batches no small slot is in use, so its chunk is free for states too.
  for (let from = 0; from < 4000; from += 400) {
    const keys = Array.from({ length: 400 }, (_, i) => String(from + i));
    const lengths = await Promise.all(keys.map((key) => mesh.get("doc", key).fill()));
    expect(new Set(lengths)).toEqual(new Set([16_000]));
  }
}, 60_000);

test("a sector's restart, a kill and a freeze keep an agent's state and schedule", async () => {
  await using mesh = await startNamed();
  const agent = mesh.get("counter", "a");
  await agent.add(1);
  await agent.addIn(1500, 10);
  await mesh.named.flush();
  await mesh.kill("counter:a");
  await mesh.restart(`sector-${sectorOfHash(hashOf("counter:a"), mesh.topology.sectors) + 1}`);
  const slow = mesh.get("counter", "b").slowAdd(20);
  await mesh.freeze();
  await pause(50);
  await mesh.thaw();
  expect(await slow).toBe(1);
  await until("the scheduled call", async () => (await agent.read()) === 11);
});

test("a scheduled call that kills its worker is not retried forever", async () => {
  await using mesh = await startNamed({ workers: 1 });
  await run(mesh, "deadly", (ctx) => ctx.schedule.after(0, "run", "() => process.exit(1)"));
  await until("two deaths", () => mesh.status().workers[0].restarts >= 2);
  expect(await run(mesh, "deadly", (ctx) => ctx.schedule.cancel("run"))).toBe(1);
});
