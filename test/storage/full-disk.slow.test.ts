// A mesh whose process can write no more. `prlimit` sets a file size limit of 0, which needs no privileges.
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { createMesh } from "mesh-30k";
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { healthOf } from "../../console/reports/health.ts";
import { metricsOf } from "../../console/reports/metrics.ts";
import { agentModule, call, startMesh, until } from "../support/mesh.ts";
import { BIN, Program } from "../support/program.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const DURABLE = { durable: true };
const hasPrlimit = spawnSync("prlimit", ["--version"]).status === 0;

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "full-disk-"));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const limitFiles = (pid, bytes) =>
  execFileSync("prlimit", ["--pid", String(pid), `--fsize=${bytes}:`]);

/** Runs `task` while this process, which runs this file only, cannot write to any file. */
async function whileFull(task) {
  limitFiles(process.pid, 0);
  try {
    await task();
  } finally {
    limitFiles(process.pid, "unlimited");
  }
}

describe.runIf(hasPrlimit)("on a full disk", () => {
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
  const start = (options = {}) =>
    startMesh("bank", { dataDir: join(root, "data"), topology, workers: 1, ...options });

  test("rejected sends are never applied, the failure is reported, and the mesh recovers", async () => {
    const logFile = join(root, "mesh.log");
    {
      await using mesh = await start({ log: "warn", logFile });
      await call(mesh, AGENT, { add: 1 });
      await whileFull(async () => {
        const receipts = [10, 100].map((add) => mesh.tell(AGENT, { add }, DURABLE));
        for (const receipt of receipts)
          await expect(receipt).rejects.toMatchObject({ code: "MESH_JOURNAL_DISK" });
        await until("the incident", () =>
          mesh.incidents().some(({ subject }) => subject === "journal"),
        );
        const { droppedLogLines, journal } = mesh.status();
        expect(journal.state).toBe("failing");
        expect(await call(mesh, AGENT, { log: "from a worker" })).toBe(1);
        expect(mesh.status().droppedLogLines).toBe(droppedLogLines + 1);
        expect(metricsOf(mesh)).toContain(`mesh_log_lines_dropped_total ${droppedLogLines + 1}`);
        const { lines } = await healthOf(mesh, Date.now());
        expect(lines.find(({ name }) => name === "journal")?.grade).toBe("critical");
      });
      await until("the journal", () => mesh.journal.status().state === "running");
      expect(await mesh.tell(AGENT, { add: 1000 }, DURABLE)).toBe("accepted");
      expect(await call(mesh, AGENT, { log: "again" })).toBe(1001);
    }
    expect(readFileSync(logFile, "utf8")).toContain('"lines":1,"msg":"log lines were dropped');
    await using mesh = await start();
    expect(await call(mesh, AGENT, {})).toBe(1001);
  });

  test("a changing ask waits, and a read of its change and a cascade are refused", async () => {
    await using mesh = await start();
    await call(mesh, 1, {});
    const refusal = { code: "MESH_JOURNAL_DISK" };
    let [added, isAnswered] = [undefined, false];
    await whileFull(async () => {
      added = call(mesh, AGENT, { add: 10 }).finally(() => (isAnswered = true));
      await until("the failure", () => mesh.status().journal.state === "failing");
      await expect(call(mesh, AGENT, {})).rejects.toMatchObject(refusal);
      await expect(mesh.scatterGather({ verb: "observe", payload: {} })).rejects.toMatchObject(
        refusal,
      );
      await expect(mesh.cascade({ payload: { add: 100 }, at: "in 1s" })).rejects.toMatchObject(
        refusal,
      );
      expect(await call(mesh, 1, {})).toBe(0);
      expect(isAnswered).toBe(false);
    });
    expect([await added, await call(mesh, AGENT, {})]).toEqual([10, 10]);
  });

  test("an agent whose commit waits for the disk is not blamed for its stall", async () => {
    const kinds = new URL("../agents/path-awaiting-kinds.mjs", import.meta.url);
    await using mesh = await createMesh({
      kinds,
      dataDir: join(root, "data"),
      workers: 1,
      log: "silent",
    });
    const gate = join(root, "gate");
    const counter = mesh.get("counter", "a", { oneWay: true });
    await Promise.all([1, 2, 3].map(() => counter.countAfter(gate)));
    await whileFull(async () => {
      await expect(counter.countAfter(gate)).rejects.toMatchObject({ code: "MESH_JOURNAL_DISK" });
      mkdirSync(gate);
      const stalled = await until("the stall", () => mesh.status().stalled, 60_000);
      expect(stalled.agents[0].waitsFor).toBe("the journal, which cannot be written");
    });
    await until("the journal", () => mesh.journal.status().state === "running");
  }, 120_000);

  test("stop rejects when it cannot save, and the next start has what was saved before", async () => {
    const mesh = await start();
    await call(mesh, AGENT, { add: 1 });
    await whileFull(async () => {
      mesh.tell(AGENT, { add: 10 });
      await until("the failure", () => mesh.status().journal.state === "failing");
      await expect(mesh.stop({ deadlineMs: 100 })).rejects.toThrow(/could not save.*EFBIG/);
    });
    await using next = await start();
    expect(await call(next, AGENT, {})).toBe(1);
  });

  test("stop rejects when conflicts could not be logged", async () => {
    // An agent without a state, so that the journal has nothing to save.
    const agent = new URL(
      "data:text/javascript,export default { init() {}, receive: () => ({ state: -1, conflict: {} }) }",
    );
    const mesh = await start({ agent });
    await whileFull(async () => {
      await mesh.ask(AGENT, {});
      await until("the conflict log to fail", () => !mesh.status().store.reachable);
      await expect(mesh.stop({ deadlineMs: 100 })).rejects.toThrow(
        /could not save 1 entries of the conflict log/,
      );
    });
  });

  test("the conflict log of a stopped mesh can be read", async () => {
    await (await start()).stop();
    const words = [process.execPath, BIN, "conflicts", "--data", join(root, "data")];
    const { status, stderr } = spawnSync("prlimit", ["--fsize=0", ...words], { encoding: "utf8" });
    expect([status, stderr]).toEqual([0, ""]);
  });

  test("read-only commands answer, and changes are refused until there is space", async () => {
    const size = ["--sectors", "1", "--clusters", "1", "--agents", "2", "--workers", "1"];
    const agent = fileURLToPath(agentModule("bank"));
    const mesh = new Program(
      root,
      ["start", ...size, "--agent", agent, "--no-http", "--no-repl"],
      "nothing",
    );
    onTestFinished(() => mesh.child.kill("SIGKILL"));
    await mesh.says(/mesh ready/);
    const run = (...words) => new Program(root, words, "nothing").ended;
    const add = () => run("ask", AGENT, '{"add":1}');

    limitFiles(mesh.child.pid, 0);
    expect(await run("status")).toMatchObject({ code: 0 });
    expect(await add()).toMatchObject({ code: 1, talk: expect.stringContaining("audit") });
    limitFiles(mesh.child.pid, "unlimited");
    expect(await add()).toMatchObject({ code: 0 });
    expect(await run("audit", "verify")).toMatchObject({ code: 0 });
    expect(
      JSON.parse((await run("audit", "list", "--what", "status", "--json")).out).entries,
    ).toHaveLength(1);
  });
});
