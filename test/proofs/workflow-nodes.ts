// Generated workflows on three real nodes, which are killed, paused and cut off from their servers.
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Bank } from "../support/bank.ts";
import { pause, randomOf, until } from "../support/mesh.ts";
import { inject, startNodes } from "../support/partitioned-bank.ts";
import { checkOnePath, programOf, WAYS } from "../support/workflows.ts";
import { count, type Proof, type Row } from "./proof.ts";

const FAULTS = ["kill", "pause", "postgres cut", "nats+postgres up+down", "database restart"];
const PATIENCE_MS = 180_000;

export const workflows: Proof = {
  name: "workflows",
  question: "Does every workflow take one path, with each effect once, while nodes fail?",
  run: async ({ full, seed, tell }) => [await runWorkflows(full ? 30 : 5, randomOf(seed), tell)],
};

async function runWorkflows(faults: number, random: () => number, tell): Promise<Row> {
  const root = mkdtempSync(join(tmpdir(), "mesh-workflows-"));
  const effects = join(root, "effects");
  const cleanUps = [() => rmSync(root, { recursive: true, force: true })];
  const processes = new Bank((end) => cleanUps.push(end));
  const program = new URL("./workflow-process.mjs", import.meta.url);
  const orders = [];
  const totals = { steps: 0, lines: 0, results: 0 };
  let violation: string | undefined;
  let isOver = false;
  try {
    const start = (options) => processes.start({ ...options, effects }, program);
    const { nodes, postgres } = await startNodes(cleanUps, start);
    const pick = (items) => items[Math.floor(random() * items.length)];
    const ask = (...args) => pick(nodes).process.ask(...args);
    const send = (order, timeoutMs) => {
      const { name, way, program } = order;
      const options = {
        "one-way": { oneWay: true },
        keyed: { idempotencyKey: "k", timeoutMs },
        direct: { timeoutMs },
      }[way];
      return ask("call", name, way === "scheduled" ? "later" : "work", [program], options).then(
        () => (order.isAccepted = true),
        () => {},
      );
    };
    const load = (async () => {
      for (; !isOver; await pause(150)) {
        const way = WAYS[orders.length % WAYS.length];
        const order = { name: `order:o${orders.length}`, way, program: programOf(random) };
        orders.push(order);
        void send(order, 50 + random() * 2000);
        const other = pick(orders.slice(-20));
        if (other.way === "keyed") void send(other, 50 + random() * 2000);
        if (random() < 0.1) ask("replay").catch(() => {});
        if (random() < 0.9) continue;
        other.isCancelled = true;
        ask("call", other.name, "cancel", [], { oneWay: true }).catch(() => {});
      }
    })();
    for (let i = 0; i < faults; i++) {
      const [fault, node] = [FAULTS[i % FAULTS.length], pick(nodes)];
      await pause(2000);
      await inject(fault, node, postgres);
      await until(`a sector after ${fault}`, () => node.process.ask("sectors"), PATIENCE_MS);
      tell(`${fault}: ${orders.length} workflows so far`);
    }
    isOver = true;
    await load;
    writeFileSync(`${effects}.calm`, "");
    // On a busy machine a node can lose its lease without any fault.
    const insist = async (...args) => {
      for (let tries = 1; ; tries++, await pause(1000))
        try {
          return await ask(...args);
        } catch (error) {
          if (tries === 30) throw error;
        }
    };
    const keyed = orders.filter(({ way }) => way === "keyed");
    await Promise.all([insist("replay"), ...keyed.map((order) => send(order, 60_000))]);
    const isRunning = ({ status }) => status === "open" || status === "retrying";
    // One that only sleeps or reads so far is not listed, and is retried for up to 31 s.
    await pause(35_000);
    await until(
      "all runs to end",
      async () => !(await insist("runs")).some(isRunning),
      PATIENCE_MS,
    );
    const runs = await insist("runs");
    const letters = (await Promise.all(nodes.map((node) => node.process.ask("letters")))).flat();
    assert.ok(!runs.some(({ error }) => /without it/.test(error)), "a run has departed");
    const steps = readFileSync(effects, "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    for (const { name, way, isAccepted, isCancelled } of orders) {
      const key = name.slice("order:".length);
      const found = {
        steps: steps.filter(({ order }) => order === key),
        lines: await insist("call", `ledger:${key}`, "lines"),
        results: await insist("call", name, "results"),
      };
      violation = name;
      try {
        checkOnePath(found);
      } catch (error) {
        tell(JSON.stringify({ name, way, ...found }));
        throw error;
      }
      const isKnown =
        found.results.length > 0 ||
        letters.includes(name) ||
        runs.some(({ agent }) => agent === name);
      assert.ok(isKnown || isCancelled || !(isAccepted || way === "keyed"), "it is lost");
      violation = undefined;
      for (const [what, items] of Object.entries(found)) totals[what] += items.length;
    }
  } catch (error) {
    violation = [violation, error.message].filter(Boolean).join(": ");
  }
  isOver = true;
  for (const cleanUp of cleanUps.reverse()) await cleanUp();
  return {
    fault: `${faults} kills, pauses, partitions and database restarts of three nodes, with failing steps, timeouts, repeated keys, replays and cancellations`,
    count: `${count(orders.length, "workflows")}, ${count(totals.steps, "attempts of steps")}, ${count(totals.lines, "calls")}, ${count(totals.results, "finished")}`,
    outcome: violation ?? "0 lost, 0 on two paths, 0 effects twice or under two ids",
    holds: violation === undefined,
  };
}
