// Fixed agents on several nodes, when a release cannot restore their states, and when a node stops without a handover.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { isReady } from "../../dist/index.js";
import { call, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const GOOD = "(state) => state";
const BAD = "(state) => state.settings.limit";

const moduleWith = (restore, init = "() => ({ doses: 0, heard: [] })") => `
import { defineAgent, ready } from "${new URL("../../dist/index.js", import.meta.url)}";
export const pump = defineAgent({
  init: ${init},
  receive(state, { dose = 0, watch }, ctx) {
    state.doses += dose;
    if (watch) ctx.watch(ctx.ref(watch));
    return ready(state);
  },
  signal: (state, { type }) => void state.heard.push(type),
  onFailure: "restore",
  snapshot: (state) => state,
  restore: ${restore},
});
export const meter = { ...pump, restore: (state) => state };`;

/** A plant without data directories, so that a sector's node has the only copy of its states. */
async function newPlant(lines, others = {}) {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const root = temporaryDirectory();
  const pumps = Array.from({ length: lines }, (_, i) => `line-${i + 1}/pump`);
  const write = (name, ...code) => writeFileSync(join(root, `${name}.mjs`), moduleWith(...code));
  async function start(name, ...code) {
    write(name, ...code);
    const mesh = await createMesh({
      agent: join(root, `${name}.mjs`),
      tree: { line: { clusters: lines, agents: { pump: 1 } }, ...others },
      ...{ workers: 1, watchdogMs: 60_000, log: "error", logFile: join(root, `${name}.log`) },
      nodes: {
        join: server.url,
        name,
        leaseMs: 10_000,
        secret: "what the nodes of this test share",
      },
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }).catch(() => {}));
    return mesh;
  }
  const dose = (mesh, amounts = pumps.map(() => 1)) =>
    Promise.all(pumps.map((pump, i) => call(mesh, pump, { dose: amounts[i] })));
  const untilDoses = (mesh, expected) =>
    until("the pumps' answers", async () => {
      const states = await Promise.all(pumps.map((pump) => call(mesh, pump, {}).catch(() => {})));
      return states.every((state) => state?.doses === expected);
    });
  return { start, write, pumps, dose, untilDoses };
}

test("a node that restores no state is refused, and hands its sectors back", async () => {
  const { start, dose, untilDoses } = await newPlant(4);
  const good = await start("good", GOOD);
  await dose(good);
  await expect(start("bad", BAD)).rejects.toMatchObject({ code: "MESH_RESTORE_FAILED" });
  await untilDoses(good, 1);
}, 120_000);

test("the agents that a failed start has quarantined run again on their next node", async () => {
  const { start, untilDoses } = await newPlant(4);
  const good = await start("good", GOOD);
  const failing = start("bad", GOOD, "() => undefined.port");
  await expect(failing).rejects.toMatchObject({ code: "MESH_START_FAILED" });
  await untilDoses(good, 0);
}, 120_000);

test("a state that its last node could not restore either refuses no node", async () => {
  const { start, dose, pumps } = await newPlant(2);
  const restore = "(state) => (state.doses === 13 ? state.settings.limit : state)";
  const first = await start("first", restore);
  await dose(first, [1, 13]);
  await first.kill(pumps[1]);
  await until("the failed restore", () => first.status().unrestored?.count === 1);
  const second = await start("second", restore);
  expect(second.nodes.hostOf(pumps[1])).toBe("second");
  expect(isReady(second)).toBe(true);
}, 120_000);

test("a node that has started without sectors hands back the first that it cannot restore", async () => {
  const { start, dose, untilDoses } = await newPlant(2);
  const [leaving, staying] = [await start("a", GOOD), await start("b", GOOD)];
  await dose(staying);
  const bad = await start("c", BAD);
  expect(isReady(bad)).toBe(true);
  await leaving.stop();
  await until("the outage", () => !isReady(bad));
  expect(bad.nodes.status().outage).toEqual({ of: "restore", isLocal: true });
  await untilDoses(staying, 1);
  expect(isReady(bad)).toBe(false);
}, 120_000);

test.for([
  ["alone", {}],
  ["beside a sector that starts at once", { office: { clusters: 4, agents: { meter: 1 } } }],
])(
  "a node hands back its first sectors although their agents fail long after its start, %s",
  { timeout: 120_000 },
  async ([, others]) => {
    const { start, dose, untilDoses } = await newPlant(2, others);
    const good = await start("good", GOOD);
    await dose(good);
    // Longer than main's wait for a worker's answer (10 s) and the node's wait for its share (7 s), which can follow it.
    const late =
      "(state) => new Promise((go) => setTimeout(go, 25_000)).then(() => state.settings.limit)";
    const bad = await start("bad", late);
    await until("the outage", () => !isReady(bad), 30_000);
    expect(bad.nodes.status().outage).toEqual({ of: "restore", isLocal: true });
    await untilDoses(good, 1);
  },
);

test("one unreadable state refuses no node while the role's other agents are still starting", async () => {
  const { start, dose, pumps } = await newPlant(4);
  const good = await start("good", GOOD);
  await dose(good);
  const slowAfterFirst = `(state) => {
    if (globalThis.hasFailed) return new Promise((go) => setTimeout(go, 25_000, state));
    globalThis.hasFailed = true;
    throw new Error("unreadable");
  }`;
  const next = await start("next", slowAfterFirst);
  const own = pumps.filter((pump) => next.nodes.hostOf(pump) === "next");
  expect(own).toHaveLength(2);
  const doses = () => Promise.any(own.map((pump) => call(next, pump, {}))).catch(() => {});
  expect(await until("the slow restore", doses, 40_000)).toMatchObject({ doses: 1 });
  expect(next.status().unrestored.count).toBe(1);
  expect(isReady(next)).toBe(true);
}, 120_000);

test("a node that serves other stored agents stays ready when one role cannot be restored", async () => {
  const { start } = await newPlant(1, { office: { clusters: 3, agents: { meter: 1 } } });
  const nodes = { a: await start("a", BAD), b: await start("b", BAD) };
  const leaving = nodes[nodes.a.nodes.hostOf("line/pump")];
  const staying = leaving === nodes.a ? nodes.b : nodes.a;
  for (const agent of leaving.select("all")) await call(leaving, agent, { dose: 1 });
  await leaving.stop();
  await until("the check", () => JSON.stringify(staying.logs()).includes("cannot restore its"));
  expect(JSON.stringify(staying.logs())).toContain("serves the others");
  expect(staying.status().unrestored.count).toBe(1);
  expect(staying.nodes.status().outage).toBeUndefined();
}, 120_000);

test("the last node keeps the sectors that it cannot restore, and is ready again after a reload", async () => {
  const { start, write } = await newPlant(1);
  const good = await start("a", GOOD);
  await call(good, "line/pump", { dose: 1 });
  const bad = await start("b", BAD);
  await good.stop();
  await until("the outage", () => !isReady(bad));
  expect(bad.nodes.status().outage).toEqual({ of: "restore", isLocal: false });
  write("b", GOOD);
  await bad.reload();
  await until("the end of the outage", () => isReady(bad));
  expect(await call(bad, "line/pump", {})).toMatchObject({ doses: 1 });
}, 120_000);

test("the agents of a node that stops without a handover run on, and no watcher hears of an end", async () => {
  const { start, pumps, untilDoses } = await newPlant(2);
  const [staying, leaving] = [await start("a", GOOD), await start("b", GOOD)];
  const [watcher, watch] = staying.nodes.hostOf(pumps[0]) === "a" ? pumps : pumps.toReversed();
  await call(staying, watcher, { watch });
  await call(staying, watch, {});
  await leaving.stop({ deadlineMs: 0 });
  await untilDoses(staying, 0);
  expect((await call(staying, watcher, {})).heard).toEqual([]);
}, 120_000);
