// Workers that die, hang or are killed: which agent is named, what is recovered, and that every message is counted.
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import type { Mesh, MeshOptions } from "../../index.ts";
import { call, pause, printedSeed, randomOf, settled, startMesh, until } from "../support/mesh.ts";

// Sectors 1 and 2 live on worker-1, 3 and 4 on worker-2.
const VICTIM = "sector-1/cluster-1/agent-1";
const NEIGHBOUR = "sector-2/cluster-2/agent-5";
const ELSEWHERE = "sector-3/cluster-1/agent-1";

function start(options: Partial<MeshOptions> = {}): Promise<Mesh> {
  return startMesh("worker-killing", options);
}

/** Resolves when `count` more workers have come back. */
function back(mesh: Mesh, count = 1): Promise<void> {
  return new Promise((resolve) => {
    let left = count;
    const off = mesh.on("workerBack", () => {
      if (--left > 0) return;
      off();
      resolve();
    });
  });
}

/** Checks the totals of an idle mesh, with or without worker deaths. */
function expectNothingLost(mesh: Mesh): void {
  const { messages, lost } = mesh.status();
  expect(lost).toBe(0);
  expect(messages.inFlight).toBe(0);
  expect(messages.accepted).toBe(messages.handled + messages.expired + messages.deadLettered);
  expect(messages.sent).toBe(messages.accepted);
  expect(messages.corrupt).toBe(0);
}

describe("a worker that dies", () => {
  test.each([
    ["process.exit in a turn", "exitOnce", 0],
    ["an exception that no handler catches", "throwLater", 1],
    ["process.exit outside of any turn", "exitLater", 1],
  ])("%s: the worker is replaced, states and messages come back", async (_name, verb) => {
    await using mesh = await start();
    const lost: unknown[] = [];
    mesh.on("workerLost", (detail) => lost.push(detail));
    for (const target of [VICTIM, NEIGHBOUR, ELSEWHERE]) mesh.tell(target, { do: "note", id: 1 });
    await settled(mesh);
    const replaced = back(mesh);
    mesh.tell(VICTIM, { do: verb });
    for (const target of [VICTIM, NEIGHBOUR, ELSEWHERE]) mesh.tell(target, { do: "note", id: 2 });
    await replaced;
    await settled(mesh);
    for (const target of [VICTIM, NEIGHBOUR, ELSEWHERE])
      expect(await call(mesh, target, { do: "seen" })).toEqual([1, 2]);
    expect(lost).toMatchObject([{ worker: "worker-1" }]);
    expect(mesh.incidents()[0]).toMatchObject({ subject: "worker-1", decision: "replace-worker" });
    expect(mesh.status()).toMatchObject({ restarts: { workers: 1 }, agents: { active: 40 } });
    expect(mesh.status().workers.map(({ restarts }) => restarts)).toEqual([1, 0]);
    expectNothingLost(mesh);
  });

  test("out of memory: the worker is replaced, the process lives on", () => {
    const script = `
      import { createMesh } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url).href)};
      const mesh = await createMesh({
        agent: ${JSON.stringify(new URL("../agents/worker-killing-agent.mjs", import.meta.url).href)},
        topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2, spawnCapacity: 0 },
        workers: 2, log: "silent", maxDeliveries: 1, custodyBytes: 4 * 1024 * 1024, watchdogMs: 60_000,
      });
      const back = new Promise((resolve) => mesh.on("workerBack", resolve));
      const agent = "sector-1/cluster-1/agent-1";
      const fell = mesh.ask(agent, { do: "hoard" }, { timeoutMs: 60_000 }).catch((error) => error.code);
      await back;
      const answer = await mesh.ask(agent, { do: "note", id: 1 });
      console.log(JSON.stringify({ fell: await fell, answer, error: mesh.incidents().at(-1).error }));
      await mesh.stop();
    `;
    const run = spawnSync(
      process.execPath,
      ["--max-old-space-size=64", "--input-type=module", "-e", script],
      {
        encoding: "utf8",
        cwd: fileURLToPath(new URL("../../", import.meta.url)),
        timeout: 60_000,
      },
    );
    expect(run.stderr + run.stdout).toContain('"answer":{"state":1,"value":1}');
    expect(JSON.parse(run.stdout)).toMatchObject({
      fell: "MESH_UNDELIVERABLE",
      error: expect.stringMatching(/memory/i),
    });
    expect(run.status).toBe(0);
  });

  test("a message that kills its worker is quarantined after maxDeliveries; those behind it are handled", async () => {
    await using mesh = await start({ maxDeliveries: 2 });
    const asked = mesh.ask(VICTIM, { do: "exit" }, { timeoutMs: 60_000 });
    const refused = expect(asked).rejects.toMatchObject({
      code: "MESH_UNDELIVERABLE",
      message: expect.stringContaining("killed its worker"),
    });
    for (const id of [1, 2, 3]) mesh.tell(VICTIM, { do: "note", id });
    await refused;
    await settled(mesh);
    expect(await call(mesh, VICTIM, { do: "seen" })).toEqual([1, 2, 3]);
    expect(mesh.deadLetters.list({ reason: "poison" })).toMatchObject([
      { target: VICTIM, message: { do: "exit" } },
    ]);
    expect(mesh.status().restarts.workers).toBe(2);
    expectNothingLost(mesh);
  });

  test("a redelivered message is marked as such", async () => {
    await using mesh = await start();
    const replaced = back(mesh);
    const survived = mesh.ask(VICTIM, { do: "exitOnce" }, { timeoutMs: 60_000 });
    const behind = mesh.ask(VICTIM, { do: "redelivered" }, { timeoutMs: 60_000 });
    await replaced;
    expect(await survived).toEqual({ state: 1, value: "survived" });
    expect(await behind).toMatchObject({ state: 1 });
    expect(await call(mesh, VICTIM, { do: "redelivered" })).toBe(false);
    expect(mesh.status().messages.redelivered).toBeGreaterThanOrEqual(1);
  });

  test("the replacement worker reports how many messages this takeover redelivered", async () => {
    await using mesh = await start();
    const told: number[] = [];
    mesh.on("workerBack", ({ redelivered }) => told.push(redelivered));
    const held = mesh.ask(VICTIM, { do: "wait", ms: 3_600_000 }, { timeoutMs: 3_600_000 });
    held.catch(() => {});
    for (const id of [1, 2]) mesh.tell(VICTIM, { do: "note", id });
    for (const id of [1, 2]) {
      await until(`its turn ${id}`, async () => {
        const { current, queue } = await mesh.inspect(VICTIM);
        return current?.suspended === true && queue.depth === 2;
      });
      const replaced = back(mesh);
      await mesh.kill("worker-1");
      await replaced;
    }
    expect(told).toEqual([3, 3]);
    expect(mesh.status().messages.redelivered).toBe(6);
    await mesh.stop({ deadlineMs: 0 });
  });

  test("stopped and quarantined agents stay that way, and can be restarted", async () => {
    const supervision = { intensity: { maxRestarts: 0 } };
    await using mesh = await start({ supervision });
    await call(mesh, VICTIM, { do: "stop" });
    await expect(mesh.ask(NEIGHBOUR, { do: "unknown" })).rejects.toMatchObject({
      code: "MESH_AGENT_FAILED",
    });
    const replaced = back(mesh);
    await mesh.kill("worker-1");
    await replaced;
    await expect(mesh.ask(VICTIM, { do: "seen" })).rejects.toThrow(/it has stopped/);
    await expect(mesh.ask(NEIGHBOUR, { do: "seen" })).rejects.toThrow(/quarantine/);
    for (const address of [VICTIM, NEIGHBOUR]) {
      await mesh.restart(address);
      expect(await call(mesh, address, { do: "seen" })).toEqual([]);
    }
  });

  test("spawned children die with their worker, and messages to them are dead letters", async () => {
    await using mesh = await start();
    const child = (await call(mesh, VICTIM, { do: "spawn" })) as number;
    expect(await call(mesh, child, {})).toBe("child");
    const replaced = back(mesh);
    await mesh.kill("worker-1");
    mesh.tell(child, 1);
    await replaced;
    await expect(mesh.ask(child, {})).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
    await settled(mesh);
    expectNothingLost(mesh);
  });

  test("a watcher of a spawned child is notified once that the child was lost with its worker", async () => {
    await using mesh = await start();
    const child = (await call(mesh, VICTIM, { do: "spawn" })) as number;
    const ended = (await call(mesh, VICTIM, { do: "spawn" })) as number;
    const signals = async (address: string): Promise<unknown> =>
      await call(mesh, address, { do: "signals" });
    for (const who of [child, ended, mesh.ref(VICTIM)])
      await call(mesh, ELSEWHERE, { do: "watch", who });
    // It stops after its turn; the urgent watch has passed it on the same lane.
    await call(mesh, ended, "stop");
    const heard = [{ type: "terminated", actor: ended, reason: "stopped" }];
    await until("the stop", async () => ((await signals(ELSEWHERE)) as unknown[]).length === 1);
    expect(await signals(ELSEWHERE)).toEqual(heard);
    const lost = { type: "terminated", actor: child, reason: "lost" };
    for (let deaths = 0; deaths < 2; deaths++) {
      const replaced = back(mesh);
      await mesh.kill("worker-1");
      await replaced;
      await until("the loss", async () => ((await signals(ELSEWHERE)) as unknown[]).length === 2);
    }
    expect(await signals(ELSEWHERE)).toEqual([...heard, lost]);
    // Its parent came back without it, and asks; another child does not take the lost one's place.
    expect(await call(mesh, VICTIM, { do: "spawn" })).not.toBe(child);
    await call(mesh, VICTIM, { do: "watch", who: child });
    await until("the loss", async () => ((await signals(VICTIM)) as unknown[]).length === 1);
    expect(await signals(VICTIM)).toEqual([lost]);
  });

  test("requested kills count against no message: a long turn survives any number of them", async () => {
    await using mesh = await start({ maxDeliveries: 2 });
    // Long enough to be seen under way on a machine that is busy with other tests.
    const asked = mesh.ask(VICTIM, { do: "wait", ms: 2_000 }, { timeoutMs: 60_000 });
    for (let i = 0; i < 4; i++) {
      await until("its turn", async () => (await mesh.inspect(VICTIM)).current?.suspended === true);
      const replaced = back(mesh);
      await mesh.kill("worker-1");
      await replaced;
    }
    expect(await asked).toEqual({ state: 1, value: "waited" });
    expectNothingLost(mesh);
  });
});

describe("a worker that hangs", () => {
  test.each([
    ["in a turn", "hang", VICTIM],
    ["after an await", "hangAfterAwait", "worker-1"],
    ["after a sleep", "hangAfterSleep", "worker-1"],
  ])(
    "%s: the watchdog names the agent, the others carry on, the message is quarantined",
    async (_name, verb, first) => {
      await using mesh = await start({ watchdogMs: 300, maxDeliveries: 2 });
      mesh.tell(NEIGHBOUR, { do: "note", id: 1 });
      await settled(mesh);
      const asked = mesh.ask(VICTIM, { do: verb }, { timeoutMs: 60_000 });
      let refused = false;
      const gone = expect(asked)
        .rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" })
        .then(() => (refused = true));
      mesh.tell(NEIGHBOUR, { do: "note", id: 2 });
      let answers = 0;
      while (!refused) {
        expect(await call(mesh, ELSEWHERE, { do: "note", id: answers++ })).toBe(answers - 1);
        await pause(5);
      }
      await gone;
      expect(answers).toBeGreaterThan(20);
      expect(await call(mesh, NEIGHBOUR, { do: "seen" })).toEqual([1, 2]);
      // One incident per hang. Only the successor traces whose code runs after an await.
      expect(mesh.incidents().map(({ subject }) => subject)).toEqual([VICTIM, first]);
      const named = mesh.incidents().filter(({ subject }) => subject === VICTIM);
      expect(named[0]).toMatchObject({
        decision: "replace-worker",
        error: expect.stringMatching(/has not yielded for \d+ ms.*; worker-1 is replaced/),
      });
      expect((await mesh.inspect(VICTIM)).incidents).toEqual(named);
      expect(mesh.deadLetters.list({ reason: "poison" })).toHaveLength(1);
      expect(mesh.status().restarts.workers).toBe(2);
      await settled(mesh);
      expectNothingLost(mesh);
    },
  );

  test("is seen as blocked, with its agent, and inspect answers", async () => {
    await using mesh = await start({ watchdogMs: 60_000 });
    mesh.tell(VICTIM, { do: "hang" });
    const seen = await until("the blocked worker", () =>
      mesh.status().workers.find(({ state }) => state === "blocked"),
    );
    expect(seen).toMatchObject({ name: "worker-1", current: { address: VICTIM } });
    const inspection = await mesh.inspect(NEIGHBOUR);
    expect(inspection.state).toMatchObject({
      unavailable: expect.stringContaining("worker-1 does not answer"),
    });
    expect((await mesh.inspect(VICTIM)).current).toMatchObject({ suspended: false });
    await mesh.kill("worker-1");
    await until("the worker", () => mesh.status().restarts.workers === 1);
    await mesh.stop({ deadlineMs: 0 });
  });

  test("a worker that is merely busy is left alone", async () => {
    await using mesh = await start({ watchdogMs: 1500 });
    const endMs = performance.now() + 2500;
    const asks: Promise<unknown>[] = [];
    while (performance.now() < endMs) {
      for (let i = 0; i < 50; i++)
        asks.push(mesh.ask(VICTIM, { do: "redelivered" }, { timeoutMs: 30_000 }));
      await pause(1);
    }
    await Promise.all(asks);
    expect(mesh.status().restarts.workers).toBe(0);
  });
});

interface Books {
  next: Record<string, number>;
  twice: number;
  gaps: number;
  total: number;
  held: number;
  sent: Record<string, number>;
  operations: Record<string, number>;
}

function agentsOf(sector: number): string[] {
  return Array.from(
    { length: 10 },
    (_, i) => `sector-${sector}/cluster-${1 + Math.floor(i / 5)}/agent-${1 + (i % 5)}`,
  );
}

const TARGETS = [...agentsOf(1), ...agentsOf(3)];
/** Two on each worker; main is the fifth. */
const DRIVERS = [
  "sector-2/cluster-1/agent-1",
  "sector-2/cluster-1/agent-2",
  "sector-4/cluster-1/agent-1",
  "sector-4/cluster-1/agent-2",
];
/** Number of in-flight messages above which a paced load waits. */
const OUTSTANDING = 2000;

/**
 * Kills a worker at `count` random moments; now and then the next one before the first is back, which may be one and
 * the same death. Returns how many successors it has waited for.
 */
async function killAtRandom(mesh: Mesh, count: number, random: () => number): Promise<number> {
  let successors = 0;
  for (let kills = 0; kills < count; kills++) {
    await pause(random() * 120);
    const worker = random() < 0.7 ? 1 : 2;
    const before = mesh.status().workers[worker - 1]?.restarts as number;
    await mesh.kill(`worker-${worker}`);
    if (random() < 0.2) continue;
    await until("the successor", () => {
      const now = mesh.status().workers[worker - 1];
      return (
        (now?.restarts as number) > before && (now?.state === "running" || now?.state === "parked")
      );
    });
    successors++;
  }
  return successors;
}

/** Sends counted messages to all targets, and has the drivers do so; returns how to stop and what was sent. */
function load(mesh: Mesh, paced: boolean): { stop(): Promise<Record<string, number>> } {
  const sent: Record<string, number> = {};
  const drive = {
    do: "drive",
    targets: TARGETS.map((target) => mesh.ref(target)),
    each: 2,
    on: !paced,
  };
  let driving = true;
  const driven = (async () => {
    if (!paced) for (const driver of DRIVERS) mesh.tell(driver, drive);
    while (driving) {
      for (const target of TARGETS) {
        const id = sent[target] ?? 0;
        const status = await mesh.tell(target, { from: "main", id });
        // On a slow machine both workers may be down so long that the mesh halts: then the sender still has the
        // message.
        if (status === "rejected") continue;
        expect(status).toBe("accepted");
        sent[target] = id + 1;
      }
      await pause(1);
      const { messages } = mesh.status();
      if (!paced || messages.sent - messages.handled > OUTSTANDING) continue;
      for (const driver of DRIVERS) mesh.tell(driver, drive);
    }
  })();
  return {
    async stop() {
      driving = false;
      await driven;
      for (const driver of DRIVERS) {
        // Urgent: it must not wait behind what it stops.
        const answer = await mesh.ask(driver, { do: "halt" }, { priority: 3, timeoutMs: 40_000 });
        expect(answer.state).toBe(1);
      }
      await settled(mesh, 40_000);
      return sent;
    },
  };
}

/** The records of all targets must show every message from every sender; returns the number of duplicates. */
async function audit(
  mesh: Mesh,
  fromMain: Record<string, number>,
): Promise<{ total: number; twice: number; held: number }> {
  const drivers = await Promise.all(
    DRIVERS.map(async (driver) => (await call(mesh, driver, { do: "books" })) as Books),
  );
  const sums = { total: 0, twice: 0, held: drivers.reduce((held, books) => held + books.held, 0) };
  for (const target of TARGETS) {
    const books = (await call(mesh, target, { do: "books" })) as Books;
    expect({ target, gaps: books.gaps }).toEqual({ target, gaps: 0 });
    const expected: Record<string, number> = { main: fromMain[target] as number };
    DRIVERS.forEach((driver, i) => {
      expected[String(mesh.ref(driver))] = drivers[i]?.sent[mesh.ref(target)] as number;
    });
    if (sums.held === 0) expect(books.next).toEqual(expected);
    // A driver told to halt before its held turn was run again may know of fewer than it sent.
    else
      for (const from of Object.keys(expected))
        expect(books.next[from]).toBeGreaterThanOrEqual(expected[from] as number);
    sums.total += books.total;
    sums.twice += books.twice;
  }
  return sums;
}

describe("workers killed under load", () => {
  test("at thirty random moments: every message counted once, in its order, none lost", async () => {
    const random = randomOf(printedSeed());
    await using mesh = await startMesh("ledger", {
      mailbox: { maxMessages: 100_000, maxBytes: 2 ** 26 },
    });
    const driven = load(mesh, true);
    const successors = await killAtRandom(mesh, 30, random);
    const { total, twice, held } = await audit(mesh, await driven.stop());
    process.stdout.write(`${total} messages, ${mesh.status().messages.redelivered} redelivered\n`);
    expect({ twice, held }).toEqual({ twice: 0, held: 0 });
    expect(total).toBeGreaterThan(5_000);
    expect(mesh.status().restarts.workers).toBeGreaterThanOrEqual(successors);
    expect(mesh.status().messages.deadLettered).toBe(0);
    expectNothingLost(mesh);
  }, 110_000);

  test("with senders that overflow their mailboxes: none lost, none out of order", async () => {
    const random = randomOf(printedSeed());
    await using mesh = await startMesh("ledger", { mailbox: { maxMessages: 50 } });
    const driven = load(mesh, false);
    await killAtRandom(mesh, 10, random);
    const { total, twice, held } = await audit(mesh, await driven.stop());
    process.stdout.write(`${total} messages\n`);
    expect(held).toBeGreaterThan(0);
    expect(twice).toBe(0);
    expect(mesh.status().messages.deadLettered).toBe(0);
    expectNothingLost(mesh);
  }, 110_000);

  test("a broadcast reaches every agent exactly once in effect, whenever its worker dies", async () => {
    const seed = printedSeed();
    const random = randomOf(seed);
    await using mesh = await startMesh("ledger");
    // Half of the agents are repeatedly down: on a slow machine, long enough to change the mode.
    await mesh.mode.set("FULL");
    const rounds = 12;
    for (let number = 0; number < rounds; number++) {
      const gathered = mesh.broadcast(
        { do: "operation", number, slow: true },
        { timeoutMs: 30_000 },
      );
      await pause(random() * 25);
      const replaced = back(mesh);
      await mesh.kill("worker-1");
      expect(await gathered).toMatchObject({ addressed: 40, ready: 40, conflict: 0, transit: 0 });
      await replaced;
    }
    await settled(mesh);
    const once = Object.fromEntries(Array.from({ length: rounds }, (_, number) => [number, 1]));
    for (const ref of mesh.select("all")) {
      expect(((await call(mesh, ref, { do: "books" })) as Books).operations).toEqual(once);
    }
    expectNothingLost(mesh);
  });
});
