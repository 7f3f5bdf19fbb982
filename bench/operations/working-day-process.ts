import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock } from "../../base/platform/clock.ts";
import type { Mesh } from "../../index.ts";
import { collectAsAfterPause, type Effect, VALVES } from "../agents/agent-plant.ts";
import { startMesh } from "../harness/mesh.ts";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";

/** A new mesh under its steady load, which cascades once for each of `rounds`. */
export interface DayQuestion {
  readonly lines: number;
  readonly effect: Effect;
  readonly aheadMs: number;
  /** What precedes each cascade, besides `gapMs`. */
  readonly rounds: readonly ("start" | "gap" | "pause" | "neighbours")[];
  readonly gapMs: number;
  /** The time after the start and after the collections of a pause, ms. */
  readonly settleMs: number;
  readonly dataDir: string;
}

/** One cascade. Times are ms. */
export interface DayRound {
  /** From the call to T. */
  readonly waitMs: number;
  /** By valve that has acted: how long after it was due its `act` read the clock. */
  readonly lateMs: number[];
  /** By effect of those acts: how long after T its receiver read the clock. */
  readonly effectsMs: number[];
}

/** What the process answers. */
export interface DayAnswer {
  readonly rounds: DayRound[];
  /** The share of one core that the load takes after the pause. */
  readonly coreShare: number;
  readonly peakBytes: number;
}

const ASKS_AT_ONCE = 1_000;
const PATIENT = { timeoutMs: 60_000 };
const NEIGHBOURS = 3;
/** Ends by itself, in case this process is killed. */
const COMPUTING = "console.log(); for (const end = Date.now() + 20_000; Date.now() < end; );";

const { lines, effect, aheadMs, rounds, gapMs, settleMs, dataDir } = question<DayQuestion>();
answer(await workingDay());

async function workingDay(): Promise<DayAnswer> {
  const tree = { line: { clusters: lines, agents: { gateway: 1, valve: VALVES } } };
  await using mesh = await startMesh("agents/agent-plant", { tree, dataDir, agentOptions: lines });
  const events: number[] = [];
  mesh.on("emit", ({ value }) => {
    const { round, arrivalMs } = value as { round: number; arrivalMs: number };
    events.push(round, systemClock.nowMs() - arrivalMs);
  });
  const results: { readonly waitMs: number; readonly ready: number }[] = [];
  let coreShare = Number.NaN;
  for (const [round, before] of rounds.entries()) {
    if (before === "pause") {
      await collectEverywhere(mesh);
      coreShare = await coreShareDuring(settleMs);
    } else await sleep(before === "start" ? settleMs : gapMs);
    const neighbours = before === "neighbours" ? await startNeighbours() : [];
    const calledMs = Date.now();
    const { ready, arrivalMs = Number.NaN } = await mesh
      .cascade({ payload: { type: "open", round, effect }, aheadMs }, { select: "valve" })
      .finally(() => Promise.all(neighbours.map(stop)));
    results.push({ waitMs: arrivalMs - calledMs, ready });
  }
  await sleep(gapMs);
  const peakBytes = peakRssBytes();
  const [valves, gateways] = [await reportsOf(mesh, "valve"), await reportsOf(mesh, "gateway")];
  const measured = results.map(({ waitMs, ready }, round) => {
    const timesOf = (reports: readonly number[][]): number[] =>
      reports.flatMap((pairs) => pairs.filter((_, i) => i % 2 === 1 && pairs[i - 1] === round));
    const lateMs = timesOf(valves).map((ms) => ms + aheadMs);
    const effectsMs = timesOf([...gateways, events]);
    assert.equal(lateMs.length, ready, `the agents that acted in round ${round}`);
    assert.equal(effectsMs.length, ready, `the effects in round ${round}`);
    assert.ok(
      effectsMs.every((ms) => ms >= 0),
      `an effect arrived before T in round ${round}`,
    );
    return { waitMs, lateMs, effectsMs };
  });
  return { rounds: measured, coreShare, peakBytes };
}

async function coreShareDuring(ms: number): Promise<number> {
  const before = process.cpuUsage();
  await sleep(ms);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000 / ms;
}

/** Collects the garbage of each thread, through one gateway of each worker. */
async function collectEverywhere(mesh: Mesh): Promise<void> {
  const byWorker = new Map<string, number>();
  for (const gateway of mesh.select("gateway"))
    byWorker.set((await mesh.inspect(gateway)).worker, gateway);
  for (const gateway of byWorker.values()) await mesh.ask(gateway, { type: "collect" }, PATIENT);
  await collectAsAfterPause();
}

/** Resolves when they have all begun to compute. */
async function startNeighbours(): Promise<ChildProcess[]> {
  const neighbours = Array.from({ length: NEIGHBOURS }, () =>
    spawn(process.execPath, ["-e", COMPUTING]),
  );
  await Promise.all(neighbours.map(({ stdout }) => once(stdout, "data")));
  return neighbours;
}

function stop(neighbour: ChildProcess): Promise<unknown> | undefined {
  return neighbour.kill() ? once(neighbour, "exit") : undefined;
}

async function reportsOf(mesh: Mesh, role: string): Promise<number[][]> {
  const agents = mesh.select(role);
  const reports: number[][] = [];
  for (let from = 0; from < agents.length; from += ASKS_AT_ONCE) {
    const asks = agents
      .slice(from, from + ASKS_AT_ONCE)
      .map((to) => mesh.ask(to, { type: "report" }, PATIENT));
    for (const report of await Promise.all(asks)) {
      assert.ok(report.state === 1, `a ${role} did not report`);
      reports.push(report.value as number[]);
    }
  }
  return reports;
}
