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
  /** By agent: how long after T its `act` read the clock, ms. */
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
    const { quorum, arrivalMs = Number.NaN } = await mesh.cascade({ payload: { round } });
    assert.equal(quorum.decision, "PROCEED");
    measured.push({ waitMs: arrivalMs - calledMs, lateMs: await reportsOf(mesh, round) });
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
      const value = answer.state === 1 ? answer.value : undefined;
      assert.ok(typeof value === "number", `an agent did not act in round ${round}`);
      assert.ok(value >= 0, `an agent acted ${-value} ms before T`);
      lateMs.push(value);
    }
  }
  return lateMs;
}
