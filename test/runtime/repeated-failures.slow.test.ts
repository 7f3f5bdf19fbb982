// Each way in which a flood of one failure reaches the log, on real threads.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createMesh, settled, until } from "../support/mesh.ts";
import { projectWith } from "../support/project.ts";

const TIMES = 300;
const DIST = new URL("../../dist/index.js", import.meta.url).href;
const KINDS = `
  import { defineKind } from "${DIST}";
  export const meter = defineKind({ state: () => ({}), actions: { read() { throw new Error("retired"); } } });`;
const AGENTS = `
  import { later, ready, refuse } from "${DIST}";
  export const sensor = {
    init: () => ({}),
    receive(_, message, ctx) {
      if (message === "throw") throw new Error("retired");
      if (message === "refuse") throw refuse("RETIRED", "retired");
      if (message === "reject") return later(Promise.reject(new Error("retired")));
      if (message === "uncopyable") ctx.tell(ctx.self, () => {});
      if (message === "stop") ctx.stop();
      if (message === "log") ctx.log.warn({ error: "own" }, "a reading");
      return ready();
    },
  };
  export const probe = { ...sensor };`;

async function start(options: (directory: string) => object) {
  const { directory } = projectWith({ "kinds.js": KINDS, "agents.js": AGENTS });
  const logFile = join(directory, "log");
  const mesh = await createMesh({ workers: 1, watchdogMs: 60_000, logFile, ...options(directory) });
  const linesAfterStop = async () => {
    await settled(mesh);
    await mesh.stop();
    return readFileSync(logFile, "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
  };
  return { mesh, linesAfterStop };
}

async function startTree() {
  const started = await start((directory) => ({
    agent: join(directory, "agents.js"),
    tree: { site: { agents: { sensor: 1, probe: { max: 2 } } } },
    supervision: {
      intensity: { maxRestarts: 1000, withinMs: 1 },
      backoff: { firstMs: 0, maxMs: 0 },
    },
  }));
  await started.mesh.add("site/probe", "a");
  return started;
}

const sum = (counts: number[]): number => counts.reduce((total, count) => total + count, 0);

test("failed one-way calls are one line, and a count at the stop", async () => {
  const { mesh, linesAfterStop } = await start((directory) => ({
    kinds: join(directory, "kinds.js"),
  }));
  for (let i = 0; i < TIMES; i++) await mesh.get("meter", "a", { oneWay: true }).read(i);
  await until("all have failed", () => mesh.deadLetters.list({ limit: 1000 }).length === TIMES);
  expect((await linesAfterStop()).filter(({ error }) => error === "Error: retired")).toMatchObject([
    { actor: "meter:a", stack: expect.any(String) },
    { repeats: TIMES - 1, action: "read", agents: { "meter:a": TIMES - 1 } },
  ]);
});

test.each(["throw", "reject", "uncopyable"])(
  "tells to a fixed agent and a member that %s are one line each, and a count",
  async (message) => {
    const { mesh, linesAfterStop } = await startTree();
    for (let i = 0; i < TIMES; i++)
      for (const name of ["site/sensor", "probe-a"]) mesh.tell(name, message);
    await Promise.all(
      ["site/sensor", "probe-a"].map((name) => mesh.ask(name, "", { timeoutMs: 60_000 })),
    );
    const lines = await linesAfterStop();
    const first = lines.filter(({ actor, subject }) => actor ?? subject);
    expect(first.map(({ actor, subject }) => actor ?? subject).sort()).toEqual([
      "site/probe-a",
      "site/sensor",
    ]);
    expect(sum(lines.map(({ repeats = 0 }) => repeats))).toBe(2 * TIMES - 2);
  },
);

test("tells that are refused, or whose agent has stopped or left, are counted by the stop", async () => {
  const { mesh, linesAfterStop } = await startTree();
  for (let i = 0; i < TIMES; i++) mesh.tell("site/sensor", "refuse");
  mesh.tell("site/sensor", "stop");
  await until("it has stopped", async () => (await mesh.inspect("site/sensor")).health?.downReason);
  const removed = mesh.ref("probe-a");
  await mesh.remove("probe-a");
  for (let i = 0; i < TIMES; i++)
    for (const target of ["site/sensor", removed]) mesh.tell(target, "");
  const lines = await linesAfterStop();
  expect(lines.length).toBeLessThan(10);
  expect(sum(lines.flatMap(({ counts = {} }) => Object.values(counts)))).toBe(3 * TIMES);
});

test("the lines of ctx.log are not limited", async () => {
  const { mesh, linesAfterStop } = await startTree();
  for (let i = 0; i < TIMES; i++) mesh.tell("site/sensor", "log");
  expect((await linesAfterStop()).filter(({ msg }) => msg === "a reading")).toHaveLength(TIMES);
});
