import type { ChildProcess } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock, wallNowMs } from "../../base/platform/clock.ts";
import { createMesh, type Mesh, serveMesh } from "../../index.ts";
import { type Bench, type Measured, parameter } from "../harness/harness.ts";
import { reply, startProcess } from "../harness/processes.ts";
import type { LinksQuestion } from "./links-process.ts";
import type { FleetDevice, FleetQuestion, Round } from "./mixed-fleet-process.ts";

/*
 *   mesh ──▶ links ──▶ edge and serverless functions, in one process
 *   mesh ◀── links ◀── containers, GPU workers and Pis, in another
 *    T ◀───── compared on the host's monotonic clock ─────▶ when each acted
 *
 * The mesh chooses T, with default options. An agent that does not act counts as a miss.
 */
const SMALL = parameter("mixed-fleet small", { smoke: 50, full: 100 });
const LARGE = parameter("mixed-fleet large", { smoke: 50, full: 2_000 });
const ROUNDS = parameter("mixed-fleet rounds", { smoke: 3, full: 5 });
/** Time for the first heartbeats to measure the links, and after a cascade for late acts, ms. */
const SETTLE_MS = parameter("mixed-fleet settle ms", { smoke: 500, full: 6_000 });
const LATE_ACTS_MS = 700;
/** The cascades in which the mesh is still learning. */
const FIRST_ROUNDS = 2;
const TOLERANCE_MS = 50;
const JOIN_TOKEN = "the-join-token-of-this-benchmark";

/** Each sort of agent, with its number in a fleet of 50, the one-way delays of its links and its work, ms. */
const EDGE = { of50: 17, delayMs: 6, workMs: 10 };
const SERVERLESS = { of50: 13, delayMs: 50, workMs: 50 };
const DEVICES = {
  container: {
    of50: 10,
    impedanceClass: "CLASS_C_PERSISTENT",
    delaysMs: [50, 100, 150],
    workMs: 200,
  },
  gpu: { of50: 4, impedanceClass: "CLASS_D_GPU", delaysMs: [100, 175, 250], workMs: 100 },
  pi: { of50: 6, impedanceClass: "CLASS_E_LOCAL", delaysMs: [5, 75, 200], workMs: 150 },
} as const;

/** What one cascade did. */
interface Cascade {
  readonly waitMs: number;
  readonly hasQuorum: boolean;
  /** By the mesh's result, and by the agents' own records. */
  readonly ready: number;
  readonly acted: number;
  readonly punctual: number;
}

/** Runs one cascade for each of `rounds` on a new fleet of `agents`, a multiple of 50. */
async function cascadesOf(agents: number, rounds: readonly Round[]): Promise<Cascade[]> {
  const processes: ChildProcess[] = [];
  const start = (name: string, question: FleetQuestion | LinksQuestion): ChildProcess => {
    processes.push(startProcess(`devices/${name}`, question));
    return processes[processes.length - 1];
  };
  const linksTo = (targetPort: number, delaysMs: readonly number[]): Promise<number[]> =>
    reply(start("links-process", { targetPort, delaysMs, jitter: 0.05 }));
  try {
    const scale = agents / 50;
    const functions = start("mixed-fleet-process", {});
    const [edge, serverless] = await linksTo(await reply(functions), [
      EDGE.delayMs,
      SERVERLESS.delayMs,
    ]);
    await using mesh = await startMesh(scale, edge, serverless);
    await using server = await serveMesh(mesh, { port: 0 });
    const kinds = Object.entries(DEVICES);
    const ports = await linksTo(
      Number(new URL(server.origin).port),
      kinds.flatMap(([, { delaysMs }]) => delaysMs),
    );
    const devices = kinds.flatMap(([kind, { of50, delaysMs, workMs }], index) =>
      Array.from({ length: scale * of50 }, (_, i): FleetDevice => {
        const port = ports[index * delaysMs.length + (i % delaysMs.length)];
        return { kind, key: `n${i}`, port, workMs };
      }),
    );
    const joined = start("mixed-fleet-process", { devices, joinToken: JOIN_TOKEN });
    await reply(joined);
    await sleep(SETTLE_MS);
    const cascades: Cascade[] = [];
    for (const round of rounds) cascades.push(await cascade(mesh, round, [functions, joined]));
    return cascades;
  } finally {
    for (const each of processes) each.kill("SIGKILL");
  }
}

function startMesh(scale: number, edgePort: number, serverlessPort: number): Promise<Mesh> {
  const http = (port: number, workMs: number) => {
    const url = `http://127.0.0.1:${port}/${workMs}/{address}`;
    return { http: { url, probeUrl: url } };
  };
  const kinds = Object.entries(DEVICES).map(([kind, { impedanceClass }]) => [
    kind,
    { impedanceClass, all: true, joinToken: JOIN_TOKEN },
  ]);
  return createMesh({
    agent: {
      CLASS_A_EDGE: http(edgePort, EDGE.workMs),
      CLASS_B_SERVERLESS: http(serverlessPort, SERVERLESS.workMs),
    },
    topology: {
      sectors: 2,
      clustersPerSector: scale,
      agentsPerCluster: (EDGE.of50 + SERVERLESS.of50) / 2,
      classes: { CLASS_A_EDGE: EDGE.of50, CLASS_B_SERVERLESS: SERVERLESS.of50 },
    },
    remoteKinds: Object.fromEntries(kinds),
    log: "silent",
  });
}

async function cascade(
  mesh: Mesh,
  payload: Round,
  programs: readonly ChildProcess[],
): Promise<Cascade> {
  const beganMs = wallNowMs(systemClock);
  const hostBeganMs = Number(process.hrtime.bigint()) / 1e6;
  const { arrivalMs = beganMs, quorum, ready } = await mesh.cascade({ payload });
  const waitMs = arrivalMs - beganMs;
  await sleep(LATE_ACTS_MS);
  for (const program of programs) program.send(payload.round);
  const acts = (await Promise.all(programs.map((program) => reply<number[]>(program)))).flat();
  const punctual = acts.filter(
    (atMs) => Math.abs(atMs - hostBeganMs - waitMs) <= TOLERANCE_MS,
  ).length;
  return { waitMs, hasQuorum: quorum.achieved, ready, acted: acts.length, punctual };
}

async function ours(measured: Measured): Promise<void> {
  const rounds = (from: number, answersAfterTFromMs: number | null): Round[] =>
    Array.from({ length: ROUNDS }, (_, i) => ({ round: from + i, answersAfterTFromMs }));
  const small = await cascadesOf(SMALL, [...rounds(0, null), ...rounds(ROUNDS, SERVERLESS.workMs)]);
  const large = await cascadesOf(LARGE, rounds(0, null));
  const all = [...small, ...large];
  const within50 = (cascades: readonly Cascade[], agents: number): number => {
    const later = cascades.slice(FIRST_ROUNDS);
    return (100 * later.reduce((sum, { punctual }) => sum + punctual, 0)) / (agents * later.length);
  };
  measured("quorums", (100 * all.filter(({ hasQuorum }) => hasQuorum).length) / all.length);
  measured(
    "readyError",
    Math.max(...all.map(({ ready, acted }) => (100 * Math.abs(ready - acted)) / acted)),
  );
  measured("smallWithin50", within50(small, SMALL));
  measured("largeWithin50", within50(large, LARGE));
  measured("largeLead", large[ROUNDS - 1].waitMs);
  measured("afterTGrowth", small[2 * ROUNDS - 1].waitMs / small[ROUNDS].waitMs);
}

/**
 * One cascade to functions and devices in other processes, measured by their own records. It cascades five times to
 * 100 agents, and then to 2,000. The functions' clocks are up to 200 ms wrong. `smallWithin50` and `largeWithin50`
 * compare the agents' own records with T from the third cascade on. `readyError` is the largest difference between a
 * result's `ready` and those records.
 *
 * In five more cascades of the small fleet, the serverless functions answer after T. `afterTGrowth` is the last one's
 * wait for T divided by the first one's.
 */
export const mixedFleet: Bench = {
  name: "mixed-fleet",
  question:
    "Do 100 and 2,000 functions and devices act at one T, and does the result count them truly?",
  metrics: {
    quorums: { unit: "%", better: "more", goal: 100 },
    readyError: { unit: "%", better: "less", goal: 1 },
    smallWithin50: { unit: "%", better: "more", goal: 85 },
    largeWithin50: { unit: "%", better: "more", goal: 85 },
    largeLead: { unit: "ms", better: "less" },
    afterTGrowth: { unit: "1", better: "less", goal: 1.5 },
  },
  ours,
  peers: {},
};
