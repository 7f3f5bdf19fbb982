// A mesh that stops and restarts on the same data directory: what it recovers, and what it rejects.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Mesh, MeshOptions } from "../../index.ts";
import { agentModule, call, SMALL, settled, startMesh, until } from "../support/mesh.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const ELSEWHERE = "sector-3/cluster-1/agent-2";

let dataDir: string;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "durability-"));
});
afterEach(() => rmSync(dataDir, { recursive: true, force: true }));

interface Books {
  readonly next: Record<string, number>;
  readonly operations: Record<string, number>;
  readonly acted: Record<string, number>;
}

function start(options: Partial<MeshOptions> = {}): Promise<Mesh> {
  return startMesh("durable", { dataDir, ...options });
}

function booksOf(mesh: Mesh, agent: string | number): Promise<Books> {
  return call(mesh, agent, { do: "books" }) as Promise<Books>;
}

/** The journal's files in the directory. */
function journalsIn(folder: string): string[] {
  return readdirSync(folder)
    .filter((name) => name.startsWith("journal"))
    .sort();
}

/** Runs a script with a mesh on the directory in a separate process, which kills itself. */
function runAndDie(script: string): void {
  const whole = `
    import { createMesh } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url).href)};
    const mesh = await createMesh({
      ...${JSON.stringify(SMALL)},
      agent: ${JSON.stringify(agentModule("durable").href)},
      dataDir: ${JSON.stringify(dataDir)},
    });
    ${script}
    process.kill(process.pid, "SIGKILL");
  `;
  const env = { ...process.env, DURABLE_SLOW: "1" };
  const run = spawnSync(process.execPath, ["--input-type=module", "--eval", whole], {
    env,
    encoding: "utf8",
    timeout: 60_000,
  });
  expect(run.stderr).toBe("");
  expect(run.signal).toBe("SIGKILL");
}

describe("a mesh that stops gracefully", () => {
  test("restarts with its states and no pending work", async () => {
    {
      await using mesh = await start();
      expect(mesh.journal?.status()).toMatchObject({
        run: 1,
        restored: { agents: 0, cleanly: true },
      });
      for (let id = 0; id < 50; id++) mesh.tell(AGENT, { from: "main", id }, { durable: true });
      // Not durable, but the mesh has time to write it to disk.
      mesh.tell(ELSEWHERE, { from: "main", id: 0 });
      await settled(mesh);
    }
    await using mesh = await start();
    expect(mesh.journal?.status()).toMatchObject({
      state: "running",
      run: 2,
      restored: { agents: 2, messages: 0, operations: 0, tornBytes: 0, cleanly: true },
    });
    expect((await booksOf(mesh, AGENT)).next).toEqual({ main: 50 });
    expect((await booksOf(mesh, ELSEWHERE)).next).toEqual({ main: 1 });
    expect(mesh.status()).toMatchObject({ lost: 0, messages: { redelivered: 0 } });
  });

  test("delivers the messages that the stop has interrupted, unless they are volatile, at its next start", async () => {
    const mesh = await startMesh("commanded", { dataDir });
    mesh.tell(AGENT, { do: "sleep", ms: 60_000 }, { volatile: true });
    expect(await mesh.tell(AGENT, { do: "note", id: "durable" }, { durable: true })).toBe(
      "accepted",
    );
    mesh.tell(AGENT, { do: "note", id: "plain" });
    mesh.tell(AGENT, { do: "note", id: "not" }, { volatile: true });
    const slow = { do: "noteSlowly", id: "slow", ms: 1_000 };
    expect(await mesh.tell(ELSEWHERE, slow, { durable: true })).toBe("accepted");
    await mesh.stop({ deadlineMs: 100 });
    expect(mesh.deadLetters.summary().total["mesh-stopping"]).toBe(1);
    await using again = await startMesh("commanded", { dataDir });
    await settled(again);
    expect(await call(again, AGENT, { do: "seen" })).toEqual(["durable", "plain"]);
    expect(await call(again, ELSEWHERE, { do: "seen" })).toEqual(["begin slow", "end slow"]);
    expect(again.status().lost).toBe(0);
  });

  test("does not make a dead letter of a durable tell that it delivers at its next start", async () => {
    const mesh = await startMesh("commanded", { dataDir });
    const receipt = mesh.tell(AGENT, { do: "note", id: "durable" }, { durable: true });
    await mesh.stop({ deadlineMs: 0 });
    expect([await receipt, mesh.deadLetters.list()]).toEqual(["accepted", []]);
    await using again = await startMesh("commanded", { dataDir });
    await settled(again);
    expect(await call(again, AGENT, { do: "seen" })).toEqual(["durable"]);
  });

  test("writes nothing when no durability is requested", async () => {
    {
      await using mesh = await startMesh("commanded", { dataDir });
      mesh.tell(AGENT, { do: "note", id: 1 });
      await call(mesh, AGENT, { do: "seen" });
      expect(mesh.journal?.status()).toMatchObject({ batches: 0, bytes: 0 });
    }
    expect(readdirSync(join(dataDir, "journal"))).toEqual([]);
  });
});

test("a mesh stopped immediately reports the outcome of each durable message", async () => {
  const mesh = await start();
  const receipts = [...Array(500).keys()].map((id) =>
    mesh.tell(AGENT, { from: "main", id }, { durable: true }),
  );
  await mesh.stop({ deadlineMs: 0 });
  const ends = await Promise.allSettled(receipts);
  const accepted = ends.filter((end) => end.status === "fulfilled" && end.value === "accepted");
  await using again = await start();
  await settled(again);
  const { next } = await booksOf(again, AGENT);
  expect(next.main ?? 0).toBeGreaterThanOrEqual(accepted.length);
});

test("a mesh stopped during an operation has the interrupted agents run it at the next start", async () => {
  const [slow, quick] = [0, 1];
  vi.stubEnv("DURABLE_SLOW", "1");
  const first = await start().finally(() => vi.unstubAllEnvs());
  const operation = { payload: { do: "operation" }, verb: "act", at: "now" } as const;
  const running = first.scatterGather(operation, { select: "sector-1", timeoutMs: 60_000 });
  const refusal = expect(running).rejects.toMatchObject({
    code: "MESH_STOPPED",
    message: expect.stringContaining("continues at the next start"),
  });
  await until("one has done it", async () => {
    const { operations } = await booksOf(first, quick);
    return Object.keys(operations).length > 0;
  });
  await first.stop({ deadlineMs: 0 });
  await refusal;
  await using mesh = await start();
  expect(mesh.journal?.status().restored).toMatchObject({ operations: 1, cleanly: true });
  const done = await until("the other does it", async () => {
    const { operations } = await booksOf(mesh, slow);
    return Object.keys(operations).length > 0 && operations;
  });
  expect(Object.values(done)).toEqual([1]);
  expect((await booksOf(mesh, quick)).operations).toEqual(done);
});

describe("a mesh whose process dies", () => {
  test("loses only the unawaited state changes that were not yet on disk", async () => {
    runAndDie(`
      mesh.tell(0, { from: "main", id: 0 });
      await mesh.ask(0, { do: "books" });
      while (mesh.journal.status().batches === 0) await new Promise((resolve) => setTimeout(resolve, 5));
    `);
    await using mesh = await start();
    expect((await booksOf(mesh, 0)).next).toEqual({ main: 1 });
    expect(mesh.journal?.status().restored).toMatchObject({ agents: 1, cleanly: false });
  });

  test("resumes its operations, under the same ids, for agents that had not finished them", async () => {
    runAndDie(`
      const operation = { payload: { do: "operation" }, verb: "act", at: "now" };
      mesh.scatterGather(operation, { timeoutMs: 60_000 }).catch(() => {});
      // Reports of sectors come at their end: so look at the agents.
      for (let agent = 1; agent < 40; agent += 2)
        while (Object.keys((await mesh.ask(agent, { do: "books" })).value.operations).length === 0);
      await mesh.journal.flushed();
    `);
    {
      await using mesh = await start();
      expect(mesh.journal?.status().restored).toMatchObject({ operations: 1, messages: 0 });
      const done = new Set<string>();
      for (let agent = 0; agent < 40; agent++) {
        const operations = await until(`agent ${agent} does it`, async () => {
          const books = await booksOf(mesh, agent);
          return Object.keys(books.operations).length > 0 && books.operations;
        });
        expect(Object.values(operations), `agent ${agent}`).toEqual([1]);
        for (const id of Object.keys(operations)) done.add(id);
      }
      expect(done.size).toBe(1);
      await settled(mesh);
      await mesh.journal?.flushed();
    }
    await using mesh = await start();
    expect(mesh.journal?.status().restored.operations).toBe(0);
    for (let agent = 0; agent < 40; agent++)
      expect(Object.values((await booksOf(mesh, agent)).operations)).toEqual([1]);
  });

  test("lets agents that were READY at the crash act, even though T has passed", async () => {
    runAndDie(`
      const atMs = performance.timeOrigin + performance.now() + 1500;
      const operation = { payload: { do: "operation" }, verb: "act", at: atMs };
      mesh.scatterGather(operation, { select: "sector-1", windowMs: 60_000 }).catch(() => {});
      while (Object.keys((await mesh.ask(1, { do: "books" })).value.operations).length === 0);
      await mesh.journal.flushed();
    `);
    await new Promise((resolve) => setTimeout(resolve, 1500));
    await using mesh = await start();
    const acted = await until("it acts", async () => {
      const books = await booksOf(mesh, 1);
      return Object.keys(books.acted).length > 0 && books.acted;
    });
    await settled(mesh);
    expect(Object.values(acted)).toEqual([1]);
    expect((await booksOf(mesh, 1)).acted).toEqual(acted);
  });

  test("has everything it restored from a file in its own data directory", async () => {
    const file = join(dataDir, "frozen.mesh");
    const copy = join(dataDir, "copy");
    runAndDie(`
      import { readCut } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url).href)};
      // An agent that takes its time: it has handled some and not all.
      const told = [...Array(500).keys()].map((id) => mesh.tell(2, { from: "main", id }, { durable: true }));
      await Promise.all(told);
      await mesh.freeze("all", { file: ${JSON.stringify(file)} });
      await mesh.stop();
      await createMesh({
        ...${JSON.stringify(SMALL)},
        agent: ${JSON.stringify(agentModule("durable").href)},
        dataDir: ${JSON.stringify(copy)},
        from: await readCut(${JSON.stringify(file)}),
      });
    `);
    await using mesh = await start({ dataDir: copy });
    expect(mesh.journal?.status().restored.messages).toBeGreaterThan(0);
    await settled(mesh);
    expect(await booksOf(mesh, 2)).toMatchObject({ next: { main: 500 }, twice: 0, gaps: 0 });
  });

  test.each([
    ["before T", "at: 'in 6s'", 1],
    ["in the middle of its act", "at: 'now', hold: true", 2],
  ])(
    "does not repeat the sends of an agent that was READY when it ended %s, which receives once",
    async (_, at, sent) => {
      // Its class is sent to half a second before T, so that a busy machine still sees it READY.
      const slow = 27;
      runAndDie(`
      const operation = { payload: { do: "operation", to: 3 }, verb: "act", ${at} };
      const options = { select: mesh.address(${slow}), timeoutMs: 60_000, windowMs: 60_000 };
      mesh.scatterGather(operation, options).catch(() => {});
      while ((await mesh.ask(3, { do: "books" })).value.next[${slow}] !== ${sent});
      await mesh.journal.flushed();
    `);
      await using mesh = await start();
      await until("it acts", async () => Object.keys((await booksOf(mesh, slow)).acted).length > 0);
      await settled(mesh);
      const { operations, acted } = await booksOf(mesh, slow);
      expect([operations, acted].flatMap((times) => Object.values(times))).toEqual([1, 1]);
      expect(await booksOf(mesh, 3)).toMatchObject({ next: { [slow]: 2 }, twice: 0, gaps: 0 });
    },
  );

  test("lists a resumed wave as a wave, and counts the agents that had finished", async () => {
    runAndDie(`
      const operation = { payload: { do: "operation" }, verb: "act", at: "now" };
      mesh.cascade(operation, { timeoutMs: 60_000 }).catch(() => {});
      while (mesh.live.operations()[0]?.agents.ready !== 20) await new Promise(setImmediate);
      await mesh.journal.flushed();
    `);
    await using mesh = await start();
    const ended = await until("it has ended", () => mesh.live.endedOperations()[0]);
    expect(ended).toMatchObject({ strategy: "wave", agents: { selected: 40, ready: 40 } });
    expect(await mesh.traces.operation("last")).toMatchObject({ selected: 40, ready: 40 });
  });

  test("warns if a resumed operation ends without some of its agents", async () => {
    // The agent hangs in the first process, and fails on the unknown receiver in the second.
    runAndDie(`
      const operation = { payload: { do: "operation", to: "no-such-agent" }, verb: "act", at: "now" };
      mesh.cascade(operation, { select: mesh.address(0), timeoutMs: 60_000 }).catch(() => {});
      while (mesh.live.operations()[0]?.agents.sent !== 1) await new Promise(setImmediate);
      await mesh.journal.flushed();
    `);
    await using mesh = await start({ log: "warn", logFile: join(dataDir, "log") });
    const warning = await until("it warns", () =>
      mesh.logs().find(({ message }) => message.includes("ended without some of its agents")),
    );
    expect(warning.fields).toMatchObject({ selected: 1, transit: 1 });
  });

  test("runs the remaining classes of a cascade, even after a crash between two classes", async () => {
    runAndDie(`
      const operation = { payload: { from: "main", id: 0 }, verb: "act", at: "now" };
      mesh.cascade(operation, { strategy: "priority-first", timeoutMs: 60_000 }).catch(() => {});
      while (mesh.live.endedCount === 0) await new Promise(setImmediate);
      await mesh.journal.flushed();
    `);
    await using mesh = await start();
    for (let agent = 0; agent < 40; agent++) {
      const once = { next: { main: 1 }, twice: 0 };
      const isDone = async (): Promise<boolean> => (await booksOf(mesh, agent)).next.main === 1;
      await until(`agent ${agent} does it`, isDone);
      expect(await booksOf(mesh, agent)).toMatchObject(once);
    }
    await settled(mesh);
  });

  test("runs the remaining classes when the interrupted class has timed out, and skips that class", async () => {
    runAndDie(`
      const operation = { payload: { do: "operation" }, verb: "act", at: "now" };
      mesh.cascade(operation, { strategy: "priority-first", timeoutMs: 2_000 }).catch(() => {});
      await new Promise((resolve) => setTimeout(resolve, 100));
      await mesh.journal.flushed();
    `);
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    await using mesh = await start();
    const timesOf = async (agent: number): Promise<readonly number[]> =>
      Object.values((await booksOf(mesh, agent)).operations);
    for (const name of ["CLASS_C_PERSISTENT", "CLASS_B_SERVERLESS", "CLASS_A_EDGE"]) {
      for (const agent of mesh.select(name)) {
        const isDone = async (): Promise<boolean> => (await timesOf(agent)).length > 0;
        await until(`agent ${agent} does it`, isDone);
        expect(await timesOf(agent)).toEqual([1]);
      }
    }
    // Every second agent did not finish.
    const first = mesh.select("CLASS_D_GPU").filter((agent) => agent % 2 === 0);
    expect(first.length).toBeGreaterThan(0);
    for (const agent of first) expect(await timesOf(agent)).toEqual([]);
  });

  test("does not run an expired operation, and warns of it", async () => {
    runAndDie(`
      const operation = { payload: { do: "operation" }, verb: "act", at: "now" };
      mesh.scatterGather(operation, { timeoutMs: 300 }).catch(() => {});
      await new Promise((resolve) => setTimeout(resolve, 100));
      await mesh.journal.flushed();
    `);
    await new Promise((resolve) => setTimeout(resolve, 250));
    await using mesh = await start({ log: "warn" });
    expect(mesh.journal?.status().restored.operations).toBe(0);
    expect((await booksOf(mesh, 0)).operations).toEqual({});
    const warning = mesh.logs().find(({ message }) => message.includes("its window has passed"));
    expect(warning?.message).toContain("except any outside the mesh that had been told T");
    expect(warning?.fields.unfinished).toBeGreaterThan(0);
  });
});

test("an operation with an oversized payload is rejected, even when it does not fit in the journal", async () => {
  await using mesh = await start();
  const operation = { payload: "x".repeat(1_000_000) };
  await expect(mesh.cascade(operation)).rejects.toMatchObject({ code: "MESH_PAYLOAD_TOO_LARGE" });
});

test("a read-only operation is not journaled, a mutating one is", async () => {
  await using mesh = await start();
  await mesh.scatterGather({ payload: { do: "books" }, verb: "observe", at: "now" });
  expect(mesh.journal?.status().batches).toBe(0);
  const result = await mesh.scatterGather({ payload: { do: "operation" }, verb: "act", at: "now" });
  expect(result.ready).toBe(40);
  expect(mesh.journal?.status().batches).toBeGreaterThan(0);
});

describe("a data directory", () => {
  /** Leaves a state in the directory. */
  async function leaveState(): Promise<void> {
    await using mesh = await start();
    await mesh.tell(AGENT, { from: "main", id: 0 }, { durable: true });
  }

  test("from another mesh is rejected, and moved aside on request", async () => {
    await leaveState();
    const topology = { ...SMALL.topology, sectors: 5 };
    await expect(start({ topology })).rejects.toMatchObject({
      code: "MESH_JOURNAL_MISMATCH",
      message: expect.stringContaining("a mesh of 4 × 2 × 5 agents"),
    });
    await expect(startMesh("commanded", { dataDir })).rejects.toMatchObject({
      code: "MESH_JOURNAL_MISMATCH",
      message: expect.stringContaining("agents of durable-agent.mjs, not of commanded-agent.mjs"),
    });
    {
      await using other = await startMesh("commanded", { dataDir, fresh: true });
      expect(await call(other, AGENT, { do: "seen" })).toEqual([]);
    }
    expect(journalsIn(dataDir)).toEqual(["journal", "journal.aside-1"]);
    await expect(start({ fresh: "yes" as never })).rejects.toMatchObject({ field: "fresh" });
  });

  test("works with a different number of workers", async () => {
    await leaveState();
    await using mesh = await start({ workers: 3 });
    expect((await booksOf(mesh, AGENT)).next).toEqual({ main: 1 });
  });

  test("in use by another mesh is rejected", async () => {
    await using mesh = await start();
    await expect(start()).rejects.toMatchObject({
      code: "MESH_DATA_IN_USE",
      message:
        `dataDir: ${dataDir} is in use by another mesh in this process; ` +
        "stop it, or give this mesh a separate directory",
    });
    expect(await call(mesh, AGENT, { do: "books" })).toBeDefined();
  });

  test("left by a dead process is taken over", async () => {
    const lock = join(dataDir, "journal.lock");
    writeFileSync(lock, "1 0\n");
    await (await start()).stop();
    writeFileSync(lock, "");
    await (await start()).stop();
    expect(journalsIn(dataDir)).toEqual(["journal"]);
  });

  test("that is corrupt is rejected and left unchanged", async () => {
    await leaveState();
    const [segment] = readdirSync(join(dataDir, "journal"));
    const path = join(dataDir, "journal", segment);
    writeFileSync(
      path,
      "nothing that a journal would have written, and longer than a header is, by far",
    );
    await expect(start()).rejects.toMatchObject({
      code: "MESH_JOURNAL_CORRUPT",
      message: expect.stringContaining(`${segment} is damaged at byte 0`),
    });
    expect(journalsIn(dataDir)).toEqual(["journal"]);
  });
});

describe("without a data directory", () => {
  test("durability is not promised", async () => {
    await using mesh = await startMesh("commanded");
    expect(mesh.journal).toBeUndefined();
    expect(() => mesh.tell(AGENT, { do: "note", id: 1 }, { durable: true })).toThrow(
      "durable: expected a mesh with a dataDir, got one without",
    );
    // The flag must not carry over to the next message.
    mesh.tell(AGENT, { do: "note", id: 2 });
    expect(await call(mesh, AGENT, { do: "seen" })).toEqual([2]);
  });

  test.each([
    ["an ask that is durable", { durable: true }],
    ["an ask that is volatile", { volatile: false }],
  ])("%s is refused", async (_, options) => {
    await using mesh = await startMesh("commanded");
    await expect(mesh.ask(AGENT, { do: "seen" }, options as never)).rejects.toThrow(
      "it applies to tell, not to ask",
    );
  });
});

test("a volatile message is not redelivered when its worker dies, but other messages are", async () => {
  await using mesh = await startMesh("worker-killing");
  const back = new Promise((resolve) => mesh.on("workerBack", resolve));
  // When the worker dies, the first message is being handled and the others are queued.
  const first = "sector-1/cluster-1/agent-1";
  mesh.tell(first, { do: "exitOnce" });
  for (const id of [1, 2, 3]) mesh.tell(first, { do: "note", id }, { volatile: true });
  for (const id of [4, 5]) mesh.tell(first, { do: "note", id });
  await back;
  await settled(mesh);
  expect(await call(mesh, first, { do: "seen" })).toEqual([4, 5]);
  const { messages, lost } = mesh.status();
  expect(lost).toBe(0);
  expect(messages.deadLettered).toBe(3);
  expect(mesh.deadLetters.summary().total.volatile).toBe(3);
  expect(() => mesh.tell(first, 1, { volatile: true, durable: true })).toThrow(
    "either durable or volatile, not both",
  );
});
