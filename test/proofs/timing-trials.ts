// A tenth of the agents in a simulated mesh collude to misreport their timing. Measures the time to detection and the
// cost to honest agents.
import { loadTraceMix } from "../../testing/demo/traces.ts";
import { shapeOf } from "../../testing/simulator/shape.ts";
import { type MeshInUse, simulate } from "../../testing/simulator/simulation.ts";
import { HOURLY_LOAD } from "../../testing/simulator/workload.ts";
import { profile } from "../support/simulated.ts";

const AGENTS = 600;
/** One agent in ten is a bookkeeper and reports no timing, so this share of the others is a tenth of all agents. */
const LIARS = 0.1112;
const PAUSE_MS = 20_000;
/**
 * The longest time from the first lie to the lock, ms. The detector needs reports, so its 10 s count from when each
 * colluding agent has reported once. Every operation asks all of them.
 */
export const MAX_LOCK_MS: number = PAUSE_MS + 10_000;
const OPERATIONS = 15;
const traces = await loadTraceMix();

/** The result of one attack. */
export interface TimingTrial {
  /** Virtual time from the first lie to the lock, ms; undefined when there was none. */
  readonly lockedMs: number | undefined;
  /** The share of selected honest agents that were READY by T, before and during the attack. */
  readonly before: number;
  readonly during: number;
  readonly liars: number;
}

/** Simulates ten quiet minutes. From the sixth, a tenth of the agents report `factor` times their real duration. */
export async function attackTiming(seed: number, factor: number): Promise<TimingTrial> {
  let lockedMs: number | undefined;
  let liars = 0;
  const shares: number[] = [];
  const use = async (mesh: MeshInUse): Promise<void> => {
    const { mainServices, pause, elapsedMs, inject, isInTimingAttack } = mesh;
    const phase = async (): Promise<number> => {
      const sum = { ready: 0, all: 0 };
      for (let nth = 0; nth < OPERATIONS; nth++) {
        await operate(mesh, isInTimingAttack, sum);
        await pause(PAUSE_MS);
      }
      return sum.ready / sum.all;
    };
    let beganMs = Number.POSITIVE_INFINITY;
    mainServices.listeners.on("threat", ({ kind }) => {
      // A detection before the attack starts is a false positive, recorded as −Infinity.
      if (kind === "timing_attack") lockedMs ??= elapsedMs() - beganMs;
    });
    // The attackers are chosen but still report the truth, so that both counts exclude the same agents.
    inject({ kind: "timing-attack", share: LIARS, factor: 1 });
    shares.push(await phase());
    beganMs = elapsedMs();
    inject({ kind: "timing-attack", share: LIARS, factor });
    const { agents } = mainServices.dispatcher.view.topology;
    for (let agent = 0; agent < agents; agent++) if (isInTimingAttack(agent)) liars++;
    shares.push(await phase());
  };
  // Longer than needed, so that the run ends when the scenario does.
  const outcome = await simulate({
    ...shapeOf(AGENTS),
    seed,
    forMs: 3_600_000,
    faults: profile("none"),
    traces,
    use,
  });
  if (outcome.violation !== undefined) throw new Error(outcome.violation.detail);
  return { lockedMs, before: shares[0], during: shares[1], liars: liars / AGENTS };
}

async function operate(
  { mainServices }: MeshInUse,
  isInTimingAttack: (agent: number) => boolean,
  sum: { ready: number; all: number },
): Promise<void> {
  const operation = { payload: { go: 1 }, at: "earliest-quorum" };
  const result = await mainServices.ingress.scatterGather(operation, { quorum: 0.95 });
  let agent = 0;
  for (const { readyErrorMs } of result.outcomes()) {
    if (isInTimingAttack(agent++)) continue;
    sum.all++;
    if (readyErrorMs !== undefined && readyErrorMs <= 0) sum.ready++;
  }
}

/** Simulates half an hour with many faults and no lying agents. Returns why it ended early, if it did. */
export async function honestHalfHour(seed: number, faults: string): Promise<string | undefined> {
  const { violation } = await simulate({
    ...shapeOf(AGENTS),
    load: HOURLY_LOAD,
    seed,
    forMs: 1_800_000,
    faults: { ...profile(faults), byzantineShare: 0 },
    traces,
  });
  return violation?.detail;
}
