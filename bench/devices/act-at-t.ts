import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { seededRandom, systemClock, wallNowMs } from "../../base/platform/clock.ts";
import { createMesh, serveMesh } from "../../index.ts";
import { type Bench, type Measured, parameter, percentile } from "../harness/harness.ts";
import { reply, startProcess } from "../harness/processes.ts";
import type { Act, LampsQuestion, LampsReport } from "./lamps-process.ts";
import type { LinksQuestion, Outage } from "./links-process.ts";

/*
 *   mesh ──▶ links (a process that delays TCP) ──▶ clients with wrong clocks, in several processes
 *    T ◀───────────── compared on the host's monotonic clock ─────────────▶ when each act ran
 *
 * Every round counts, from the first after the join. A client that did not act counts as a miss. In the rounds
 * of the second run, a tenth of the links are down from 2 s before T until after it: another tenth in each round.
 */
const CLIENTS = parameter("devices.act clients", { smoke: 6, full: 200 });
const PROCESSES = parameter("devices.act processes", { smoke: 2, full: 4 });
const ROUNDS = parameter("devices.act rounds", { smoke: 2, full: 30 });
const OUTAGE_ROUNDS = parameter("devices.act outage rounds", { smoke: 1, full: 10 });
const LEAD_MS = 1_500;
const OUTAGE = { leadMs: 4_000, beforeMs: 2_000, afterMs: 100 };
const DELAY_MS = { least: 2, most: 150 };
const JITTER = 0.1;
const OFFSET_MS = 5_000;
const DRIFT_PPM = 100;
const TOLERANCE_MS = 10;
const JOIN_TOKEN = "the-join-token-of-a-benchmark";

async function ours(measured: Measured): Promise<void> {
  const remoteKinds = { lamp: { joinToken: JOIN_TOKEN } };
  await using mesh = await createMesh({ remoteKinds, log: "silent" });
  await using server = await serveMesh(mesh);
  const children: ChildProcess[] = [];
  const start = (name: string, question: LinksQuestion | LampsQuestion): ChildProcess => {
    const child = startProcess(`devices/${name}`, question);
    children.push(child);
    return child;
  };
  try {
    const step = (DELAY_MS.most - DELAY_MS.least) / (CLIENTS - 1);
    const delaysMs = Array.from({ length: CLIENTS }, (_, i) => DELAY_MS.least + i * step);
    const targetPort = Number(new URL(server.origin).port);
    const links = start("links-process", { targetPort, delaysMs, jitter: JITTER });
    const ports = await reply<number[]>(links);
    const random = seededRandom(2);
    const lamps = ports.map((port, i) => ({
      key: `lamp-${i}`,
      port,
      offsetMs: OFFSET_MS * (2 * random.next() - 1),
      driftPpm: random.next() < 0.5 ? -DRIFT_PPM : DRIFT_PPM,
    }));
    const clients = Array.from({ length: PROCESSES }, (_, number) =>
      start("lamps-process", {
        joinToken: JOIN_TOKEN,
        lamps: lamps.filter((_, i) => i % PROCESSES === number),
      }),
    );
    await Promise.all(clients.map(reply));

    const hostTs: number[] = [];
    let reported = 0;
    const round = async (leadMs: number): Promise<void> => {
      const at = new Date(wallNowMs(systemClock) + leadMs);
      hostTs.push(at.getTime() - wallNowMs(systemClock) + Number(process.hrtime.bigint()) / 1e6);
      const result = await mesh.all("lamp", { at }).flash(hostTs.length - 1, hostTs.at(-1));
      assert.equal(result.selected, CLIENTS);
      reported += result.ready;
    };
    while (hostTs.length < ROUNDS) await round(LEAD_MS);
    const healthyRounds = hostTs.length;
    const dropLinks = async (tenth: number): Promise<void> => {
      const down = [...ports.keys()].filter((link) => link % 10 === tenth);
      await sleep(OUTAGE.leadMs - OUTAGE.beforeMs);
      links.send({ links: down, ms: OUTAGE.beforeMs + OUTAGE.afterMs } satisfies Outage);
      assert.equal(await reply(links), down.length, "a link to be dropped was not connected");
    };
    for (let i = 0; i < OUTAGE_ROUNDS; i++)
      await Promise.all([round(OUTAGE.leadMs), dropLinks(i % 10)]);

    for (const client of clients) client.send("acts");
    const reports = await Promise.all(clients.map(reply<LampsReport>));
    const all = reports.flatMap((report) => report.acts);
    const timers = reports.flatMap((report) => report.timersLateMs);
    const distinct = new Set(all.map(({ key, round }) => `${key} ${round}`));
    assert.equal(distinct.size, all.length, "a client acted twice on one message");
    assert.ok(reported <= all.length, "the results count acts that did not happen");
    const errorOf = ({ round, actedMs }: Act): number => Math.abs(actedMs - hostTs[round]);
    const punctual = (some: readonly Act[]): number =>
      some.filter((act) => errorOf(act) <= TOLERANCE_MS).length;
    const acts = all.filter(({ round }) => round < healthyRounds);
    const outageActs = all.filter(({ round }) => round >= healthyRounds);
    const errorsMs = acts.map(errorOf);
    measured("within10", (100 * punctual(acts)) / (CLIENTS * healthyRounds));
    measured("outageWithin10", (100 * punctual(outageActs)) / (CLIENTS * OUTAGE_ROUNDS));
    measured("outageActed", (100 * outageActs.length) / (CLIENTS * OUTAGE_ROUNDS));
    const punctualTimers = timers.filter((lateMs) => Math.abs(lateMs) <= TOLERANCE_MS).length;
    measured("timersWithin10", (100 * punctualTimers) / timers.length);
    measured("acted", (100 * acts.length) / (CLIENTS * healthyRounds));
    const inTime = acts.filter(({ round, receivedMs }) => receivedMs <= hostTs[round]).length;
    measured("receivedByT", (100 * inTime) / (CLIENTS * healthyRounds));
    measured("errorMedian", percentile(errorsMs, 0.5));
    measured("errorP99", percentile(errorsMs, 0.99));
  } finally {
    for (const child of children) child.kill("SIGKILL");
  }
}

/**
 * The accuracy of joined devices, measured outside the mesh. Each link delays 2 to 150 ms each way, plus exponential
 * jitter with a mean of 10% of that. Clocks are up to 5 s wrong and drift by ±100 ppm. `timersWithin10` is the share
 * for one plain timer per process and round that is given the exact T, and shows the stalls of the host.
 */
export const actAtT: Bench = {
  name: "devices.act",
  question:
    "How close to T do devices act, over links of 2 to 150 ms and with clocks that are wrong and drift?",
  metrics: {
    within10: { unit: "%", better: "more", goal: 99 },
    outageWithin10: { unit: "%", better: "more", goal: 99 },
    outageActed: { unit: "%", better: "more" },
    timersWithin10: { unit: "%", better: "more" },
    acted: { unit: "%", better: "more" },
    receivedByT: { unit: "%", better: "more" },
    errorMedian: { unit: "ms", better: "less" },
    errorP99: { unit: "ms", better: "less" },
  },
  ours,
  peers: {},
};
