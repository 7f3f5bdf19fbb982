import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import type { Plant, PlantSetup } from "./plant.ts";

/** A new plant under its steady load, which cascades once for each of `rounds`. */
export interface Day extends PlantSetup {
  /** What precedes each cascade, besides `gapMs`. */
  readonly rounds: readonly ("start" | "gap" | "pause" | "neighbours")[];
  readonly gapMs: number;
  /** The time after the start and after the collections of a pause, ms. */
  readonly settleMs: number;
}

/** What runs the plant. */
export type DayRuntime =
  | { readonly runtime: "mesh"; readonly dataDir: string }
  | { readonly runtime: "nact" | "postMessage" };

/** What the process is asked. */
export type DayQuestion = Day & DayRuntime;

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

const NEIGHBOURS = 3;
/** Ends by itself, in case this process is killed. */
const COMPUTING = "console.log(); for (const end = Date.now() + 20_000; Date.now() < end; );";

answer(await workingDay(question<DayQuestion>()));

/** Loads only the runtime that is measured. */
async function startPlant(day: DayQuestion): Promise<Plant> {
  if (day.runtime === "mesh")
    return (await import("./plant-on-mesh.ts")).plantOnMesh(day, day.dataDir);
  const { plantOnNact, plantOnPostMessage } = await import("./plant-on-peers.ts");
  return day.runtime === "nact" ? plantOnNact(day) : plantOnPostMessage(day);
}

async function workingDay(day: DayQuestion): Promise<DayAnswer> {
  const { aheadMs, rounds, gapMs, settleMs } = day;
  await using plant = await startPlant(day);
  const results: { readonly waitMs: number; readonly ready: number }[] = [];
  let coreShare = Number.NaN;
  for (const [round, before] of rounds.entries()) {
    if (before === "pause") {
      await plant.collect();
      coreShare = await coreShareDuring(settleMs);
    } else await sleep(before === "start" ? settleMs : gapMs);
    const neighbours = before === "neighbours" ? await startNeighbours() : [];
    const calledMs = Date.now();
    const { ready, arrivalMs } = await plant
      .cascade(round)
      .finally(() => Promise.all(neighbours.map(stop)));
    results.push({ waitMs: arrivalMs - calledMs, ready });
  }
  await sleep(gapMs);
  const peakBytes = peakRssBytes();
  const { acts, effects } = await plant.reports();
  const measured = results.map(({ waitMs, ready }, round) => {
    const timesOf = (reports: readonly number[][]): number[] =>
      reports.flatMap((pairs) => pairs.filter((_, i) => i % 2 === 1 && pairs[i - 1] === round));
    const lateMs = timesOf(acts).map((ms) => ms + aheadMs);
    const effectsMs = timesOf(effects);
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
