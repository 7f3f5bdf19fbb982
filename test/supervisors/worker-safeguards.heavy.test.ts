// Workers that die, cannot start, or are paused by a debugger: only the agent at fault is affected.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { expect, onTestFinished, test } from "vitest";
import { startMesh, until } from "../support/mesh.ts";

const ONE_WORKER = {
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 5 },
  workers: 1,
};
const PATIENT = { timeoutMs: 60_000 };

test("a worker that cannot start is retried until it can, and its messages wait for it", async () => {
  const outage = new Int32Array(new SharedArrayBuffer(4));
  await using mesh = await startMesh("busy", { ...ONE_WORKER, agentOptions: { outage } });
  Atomics.store(outage, 0, 1);
  await mesh.kill("worker-1");
  await until("the outage is an emergency", () => mesh.status().mode === "EMERGENCY");
  await until("the back-off", () =>
    mesh.incidents().some(({ error }) => /retrying in/.test(error)),
  );
  const answer = mesh.ask(mesh.select("all")[0], {}, PATIENT);
  Atomics.store(outage, 0, 0);
  expect((await answer).state).toBe(1);
  expect(mesh.circuits.list()).toEqual([]);
}, 90_000);

test("an agent that keeps ending its worker is quarantined, and its neighbours are served", async () => {
  await using mesh = await startMesh("busy", ONE_WORKER);
  const [killer, neighbour] = mesh.select("all");
  await expect(mesh.ask(killer, { do: "exit" }, PATIENT)).rejects.toThrow("killed its worker");
  await expect(mesh.ask(killer, { do: "exit" }, PATIENT)).rejects.toThrow();
  await expect(mesh.ask(killer, {}, PATIENT)).rejects.toThrow("quarantine");
  expect((await mesh.ask(neighbour, {}, PATIENT)).state).toBe(1);
  await until("the incident", () =>
    mesh.incidents().some(({ decision }) => decision === "quarantine"),
  );
  expect(mesh.status()).toMatchObject({ agents: { quarantined: 1 }, restarts: { workers: 6 } });
  expect(mesh.circuits.list()).toEqual([]);
}, 90_000);

test("messages that were open when another one ended the worker are not poison", async () => {
  await using mesh = await startMesh("busy", ONE_WORKER);
  const outcomes = await Promise.allSettled(
    mesh
      .select("all")
      .map((agent, at) =>
        mesh.ask(agent, at === 2 ? { do: "exitLater" } : { do: "wait", ms: 400 }, PATIENT),
      ),
  );
  expect(outcomes.map(({ status }) => status === "fulfilled")).toEqual([
    true,
    true,
    false,
    true,
    true,
  ]);
}, 90_000);

test("many short turns that compute after an await do not count as a hang", async () => {
  const topology = { sectors: 1, clustersPerSector: 40, agentsPerCluster: 30 };
  await using mesh = await startMesh("busy", { topology, workers: 1 });
  // Compiled, so that one cycle can begin all the turns.
  for (let i = 0; i < 30; i++) await mesh.broadcast({ do: "computeLater", ms: 0 }, PATIENT);
  const { ready } = await mesh.broadcast({ do: "computeLater", ms: 5 }, PATIENT);
  expect([ready, mesh.status().restarts.workers]).toEqual([1_200, 0]);
}, 90_000);

test("a breakpoint costs neither the worker nor a deadline; a hang still does, and names watchdogMs", async () => {
  const program = fileURLToPath(new URL("../support/debugged-process.mjs", import.meta.url));
  const child = spawn(process.execPath, ["--inspect=127.0.0.1:0", program], {
    stdio: ["ignore", "pipe", "ignore"],
    timeout: 60_000,
    killSignal: "SIGKILL",
  });
  expect(JSON.parse(await text(child.stdout))).toMatchObject({
    answers: [{ state: 1, value: false }, { state: 1 }],
    restarts: { workers: 0 },
    hang: expect.stringContaining("watchdogMs is 2000"),
  });
}, 90_000);

test.runIf(process.platform === "linux")(
  "a worker that other threads keep from its core is not replaced",
  async () => {
    await using mesh = await startMesh("busy", { ...ONE_WORKER, watchdogMs: 1000 });
    const rivals = Array.from(
      { length: 2 * availableParallelism() },
      () => new Worker("for (;;);", { eval: true }),
    );
    const stopRivals = async () =>
      void (await Promise.all(rivals.map((rival) => rival.terminate())));
    onTestFinished(stopRivals);
    await Promise.all(rivals.map((rival) => once(rival, "online")));
    const answer = await mesh.ask(
      mesh.select("all")[0],
      { do: "spinAtLowPriority", ms: 2500 },
      PATIENT,
    );
    await stopRivals();
    expect(answer.state).toBe(1);
    expect(mesh.status().restarts.workers).toBe(0);
  },
  90_000,
);
