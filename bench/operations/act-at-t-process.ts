import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Mesh } from "../../index.ts";
import { startMesh } from "../harness/mesh.ts";
import { answer, question } from "../harness/processes.ts";

/** A new mesh that cascades at once, and then again after each pause. */
export interface ActQuestion {
  /** A module below `bench/agents/` that answers as `agent-act` does. */
  readonly agent: string;
  readonly sectors: number;
  readonly rounds: number;
  readonly pauseMs: number;
  readonly dataDir?: string;
}

/** One cascade. */
export interface ActRound {
  /** From the call to T, ms. */
  readonly waitMs: number;
  /** By agent that has acted: how long after T its `act` read the clock, ms. */
  readonly lateMs: number[];
}

const ASKS_AT_ONCE = 1_000;

const { agent, sectors, rounds, pauseMs, dataDir } = question<ActQuestion>();
answer(await cascades());

async function cascades(): Promise<ActRound[]> {
  const options = { topology: { sectors }, ...(dataDir && { dataDir }) };
  await using mesh = await startMesh(`agents/${agent}`, options);
  const measured: ActRound[] = [];
  for (let round = 0; round < rounds; round++) {
    const calledMs = Date.now();
    const { ready, arrivalMs = Number.NaN } = await mesh.cascade({ payload: { round } });
    const lateMs = await reportsOf(mesh, round);
    assert.equal(lateMs.length, ready, `the agents that acted in round ${round}`);
    measured.push({ waitMs: arrivalMs - calledMs, lateMs });
    await sleep(pauseMs);
  }
  return measured;
}

async function reportsOf(mesh: Mesh, round: number): Promise<number[]> {
  const agents = mesh.select("all");
  const lateMs: number[] = [];
  for (let from = 0; from < agents.length; from += ASKS_AT_ONCE) {
    const asks = agents
      .slice(from, from + ASKS_AT_ONCE)
      .map((to) => mesh.ask(to, { report: round }));
    for (const answer of await Promise.all(asks)) {
      assert.ok(answer.state === 1, `an agent did not report round ${round}`);
      const { value } = answer;
      if (typeof value !== "number") continue;
      assert.ok(value >= 0, `an agent acted ${-value} ms before T`);
      lateMs.push(value);
    }
  }
  return lateMs;
}
