// Times calls of counters with tinybench, in a fresh process. Each counter has one call outstanding.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Bench } from "tinybench";
import { createMesh } from "../../index.ts";
import { openSqlite } from "../../platform/sqlite.ts";
import { answer, question } from "../processes.ts";
import { moduleUrl } from "../threads.ts";
import type * as kinds from "./kinds.ts";

/** What to run. The answer is calls per second, from the median run. */
export interface CallsQuestion {
  readonly runtime: "named" | "named on disk" | "ask" | "ask without snapshot" | "SQLite";
  readonly counters: number;
  /** Calls of each counter in one run. */
  readonly each: number;
}

interface Counters {
  /** Adds 1 to a counter `times` times, one call after another; resolves to its count. */
  add(counter: number, times: number): Promise<number>;
  stop(): Promise<void> | void;
}

const { runtime, counters, each } = question<CallsQuestion>();
const directory = mkdtempSync(join(tmpdir(), "mesh-30k-bench-"));

async function named(): Promise<Counters> {
  const storage = runtime === "named on disk" && { dataDir: directory };
  const options = { kinds: moduleUrl("named/kinds"), log: "silent", ...storage } as const;
  const mesh = await createMesh<typeof kinds>(options);
  return {
    async add(counter, times) {
      const key = `counter-${counter}`;
      let count = 0;
      for (let i = 0; i < times; i++) count = await mesh.get("counter", key).add(1);
      return count;
    },
    stop: () => mesh.stop(),
  };
}

async function fixed(): Promise<Counters> {
  const agentOptions = { keepsState: runtime === "ask" };
  const mesh = await createMesh({
    agent: moduleUrl("named/counter-agent"),
    agentOptions,
    log: "silent",
  });
  const stride = Math.floor(mesh.topology.agents / counters);
  return {
    async add(counter, times) {
      let count = 0;
      for (let i = 0; i < times; i++) {
        const reply = await mesh.ask(counter * stride, { add: 1 });
        count = reply.state === 1 ? (reply.value as number) : Number.NaN;
      }
      return count;
    },
    stop: () => mesh.stop(),
  };
}

/** One synced transaction per call, in the mode that is fastest for it. */
function sqlite(): Counters {
  const database = openSqlite(join(directory, "counters.db"));
  database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL");
  database.exec("CREATE TABLE counters (id INTEGER PRIMARY KEY, count INTEGER)");
  const write = database.prepare(
    "INSERT INTO counters VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1",
  );
  const read = database.prepare("SELECT count FROM counters WHERE id = ?");
  return {
    async add(counter, times) {
      for (let i = 0; i < times; i++) write.run(counter);
      return read.get(counter)?.count as number;
    },
    stop: () => database.close(),
  };
}

try {
  const subject =
    runtime === "SQLite" ? sqlite() : await (runtime.startsWith("named") ? named() : fixed());
  const bench = new Bench({
    warmupIterations: 2,
    warmupTime: 0,
    iterations: 5,
    time: 0,
    throws: true,
  });
  let expected = 0;
  const run = async (): Promise<void> => {
    expected += each;
    const counts = await Promise.all(
      Array.from({ length: counters }, (_, i) => subject.add(i, each)),
    );
    assert.ok(
      counts.every((count) => count === expected),
      "a call was lost or repeated",
    );
  };
  const [{ result }] = await bench.add(runtime, run).run();
  await subject.stop();
  assert.ok(result.state === "completed", `the benchmark ended as ${result.state}`);
  answer((counters * each * 1000) / result.latency.p50);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
