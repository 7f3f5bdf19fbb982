// Agents that block their worker where the watchdog cannot see them, or cannot interrupt them.
import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { healthOf } from "../../console/reports/health.ts";
import { walkRunbook } from "../../console/reports/incident-runbook.ts";
import { call, createMesh, until } from "../support/mesh.ts";
import { projectWith } from "../support/project.ts";

async function start(source: string, agents: Record<string, number>, options = {}) {
  const { directory } = projectWith({ "agent.js": source });
  const mesh = await createMesh({
    agent: join(directory, "agent.js"),
    tree: { door: { agents } },
    watchdogMs: 300,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return { mesh, directory };
}

const TICKERS = `
  import { setTimeout as sleep } from "node:timers/promises";
  export const blocker = {
    init: (ctx) => (ctx.timers.every(50, "tick"), {}),
    async receive() { await sleep(5); for (;;); },
  };
  // Its turn is nearly always open, and is resumed more often than the blocker's.
  export const waiter = {
    init: (ctx) => (ctx.timers.every(10, "tick"), {}),
    async receive(_, message, ctx) {
      for (let i = 0; i < 20 && message === "tick"; i++) await ctx.timers.sleep(1);
      return { state: 1, value: "here" };
    },
  };`;

test("an agent that blocks after an await in a timer's turn is quarantined, and no other", async () => {
  const { mesh } = await start(TICKERS, { waiter: 1, blocker: 1 });
  const quarantined = () => mesh.incidents().filter(({ decision }) => decision === "quarantine");
  await until("a quarantine", () => quarantined().length > 0, 100_000);
  expect(quarantined().map(({ subject }) => subject)).toEqual([
    (await mesh.inspect("door/blocker")).address,
  ]);
  // The first death is not traced.
  expect(mesh.status().restarts.workers).toBe(7);
  expect(await call(mesh, "door/waiter", "ping")).toBe("here");
});

const BYSTANDER = `
  import { setTimeout as sleep } from "node:timers/promises";
  export const courier = {
    init: () => ({}),
    async receive(_, message, ctx) {
      if (message === "resumed") await ctx.timers.sleep(1);
      ctx.tell("door/parser", "parse");
      await sleep(600_000);
    },
  };
  export const parser = {
    init: () => ({}),
    receive() { setTimeout(() => { for (;;); }, 50); },
  };`;

test.each(["the only open turn", "resumed"])(
  "a hang in a callback is not blamed on a waiting agent: %s",
  async (message) => {
    const { mesh } = await start(BYSTANDER, { courier: 1, parser: 1 });
    mesh.tell("door/courier", message);
    await until("the hang is found", () => mesh.incidents().length > 0, 100_000);
    expect(mesh.incidents().at(-1)).toMatchObject({
      subject: "worker-1",
      error: expect.stringMatching(/^a callback, or code after an await, has not yielded/),
    });
  },
);

const SHARED_SOCKET = `
  import { EventEmitter } from "node:events";
  const bus = new EventEmitter();
  export const opener = {
    init: (ctx) => (ctx.timers.once(10, "open"), {}),
    receive() {
      const { port1, port2 } = new MessageChannel();
      port1.on("message", () => bus.emit("data"));
      port2.postMessage(1);
    },
  };
  export const listener = {
    init: () => (bus.on("data", async () => { await null; for (;;); }), {}),
    receive() {},
  };`;

test("an agent is not blamed for another's listener on the connection that it opened", async () => {
  const { mesh } = await start(SHARED_SOCKET, { opener: 1, listener: 1 });
  await until("nine deaths", () => mesh.status().restarts.workers >= 9, 100_000);
  expect(mesh.incidents().filter(({ decision }) => decision === "quarantine")).toEqual([]);
});

/** The camera blocks until the test opens a named pipe. The listener has a socket that only one thread can have. */
const NATIVE = `
  import { once } from "node:events";
  import { appendFileSync, readFileSync } from "node:fs";
  import { createServer } from "node:net";
  const path = (name) => new URL(name, import.meta.url).pathname;
  export const camera = {
    init: () => ({}),
    receive(_, __, ctx) {
      appendFileSync(path("runs"), "x");
      if (!ctx.envelope.redelivered) readFileSync(path("pipe"), "utf8");
    },
  };
  export const listener = {
    async init() {
      const server = createServer().listen(path("socket"));
      await once(server, "listening");
      return { server };
    },
    receive: () => ({ state: 1, value: "listening" }),
    cleanup: ({ server }) => void server.close(),
  };`;

async function startBlocked() {
  const { mesh, directory } = await start(NATIVE, { camera: 1, listener: 1 }, { log: "error" });
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const release = () => closeSync(openSync(pipe, constants.O_RDWR));
  onTestFinished(release);
  mesh.tell("door/camera", "record");
  await until("the call is found", () => mesh.status().workers[0].isInNativeCall);
  return { mesh, release, runs: () => readFileSync(join(directory, "runs"), "utf8").length };
}

test("a worker in a native call has no successor until it has ended, and health names it", async () => {
  const { mesh, release, runs } = await startBlocked();
  const { lines } = await healthOf(mesh, Date.now());
  expect(lines.find(({ name }) => name === "workers")).toMatchObject({
    grade: "critical",
    found: expect.stringMatching(/worker-1 is blocked in a native call of \S*(camera|agent-1)/),
  });
  expect(lines.find(({ name }) => name === "workers").found).toContain("await during long work)");
  // Neither the runbook nor heal offers to replace it again.
  const findings = [];
  for await (const finding of walkRunbook(mesh, "door")) findings.push(finding);
  expect(findings.flatMap(({ proposals }) => proposals ?? [])).toEqual([]);
  expect(findings[0].found[0]).toContain("native call");
  expect((await mesh.heal("worker-1", { dryRun: true })).plan).toMatchObject([{ remedy: "wait" }]);
  const answer = call(mesh, "door/listener", {});
  expect([mesh.status().restarts.workers, runs()]).toEqual([0, 1]);
  release();
  expect(await answer).toBe("listening");
  await until("the message is redelivered", () => runs() === 2);
  expect(mesh.status().workers[0]).not.toHaveProperty("isInNativeCall");
  expect(mesh.incidents().map(({ decision }) => decision)).toEqual(["replace-worker"]);
});

test("a stop does not wait for a worker in a native call, and names it", async () => {
  const { mesh } = await startBlocked();
  await mesh.stop({ deadlineMs: 0 });
  expect(mesh.logs().at(-1)).toMatchObject({
    message: expect.stringMatching(/worker-1 is blocked in a native call.*cannot exit/),
    fields: { actor: expect.stringMatching(/camera|agent-1/) },
  });
});

const PLANT = `
  import { readFileSync } from "node:fs";
  export const camera = {
    init: () => ({}),
    receive(_, pipe, ctx) {
      while (pipe === "spin");
      if (!ctx.envelope.redelivered) readFileSync(pipe);
    },
  };
  export const meter = {
    init: () => ({ litres: 0, notes: "x".repeat(60_000) }),
    receive: (state, litres) => ({ state: 1, value: (state.litres += litres) }),
    snapshot: (state) => state,
    restore: (state) => state,
  };`;

/** Two lines on two workers. The meters' states fill the journal's ring, and no checkpoint comes by itself. */
function newPlant(options = {}) {
  const { directory } = projectWith({ "agent.js": PLANT });
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const release = () => closeSync(openSync(pipe, constants.O_RDWR));
  onTestFinished(release);
  const start = () =>
    createMesh({
      agent: join(directory, "agent.js"),
      tree: { line: { clusters: 2, agents: { camera: 1, meter: 60 } } },
      dataDir: join(directory, "data"),
      workers: 2,
      checkpointMs: 3_600_000,
      log: "silent",
      ...options,
    });
  return { start, pipe, release };
}

test.each(["a native call", "a loop"])(
  "a stop keeps the answered changes of a worker that is blocked in %s",
  async (how) => {
    const { start, pipe, release } = newPlant({ watchdogMs: 600_000 });
    const addToAll = (mesh) => Promise.all(mesh.select("meter").map((ref) => call(mesh, ref, 5)));
    const mesh = await start();
    await addToAll(mesh);
    mesh.tell("line-1/camera", how === "a loop" ? "spin" : pipe, { volatile: true });
    await until("the block", () => mesh.status().workers[0].state === "blocked");
    await mesh.stop({ deadlineMs: 0 });
    release();
    await using next = await start();
    expect(await addToAll(next)).toEqual(Array(120).fill(10));
  },
);

test("the agents of a worker in a native call do not restrict the other workers", async () => {
  const { start, pipe, release } = newPlant();
  await using mesh = await start();
  mesh.tell("line-1/camera", pipe);
  await until("the mode has counted them", () => mesh.mode.status().activeRate <= 0.5);
  expect(mesh.mode.status().description).toContain("a worker is blocked");
  // A worse mode would begin after five seconds.
  await sleep(7000);
  expect(mesh.mode.status()).toMatchObject({ mode: "FULL", restrictions: [] });
  expect((await mesh.delegate(1, { to: "line-2/meter-1" })).answer.value).toBe(1);
  release();
  expect(await call(mesh, "line-1/meter-1", 1)).toBe(1);
});
