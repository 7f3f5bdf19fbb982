import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { systemClock, wallNowMs } from "../../base/platform/clock.ts";
import { createMesh } from "../../index.ts";
import { type Bench, type Measured, parameter, percentile } from "../harness/harness.ts";
import { reply, startProcess } from "../harness/processes.ts";
import type { LinksQuestion } from "./links-process.ts";
import type { Arrival } from "./services-process.ts";

/*
 *   mesh ──▶ links (a process that delays TCP) ──▶ an HTTP server in a third process
 *    T ◀───── compared on the host's monotonic clock ─────▶ when each request arrived
 *
 * Every round counts, from the first after the start. A request that did not arrive counts as a miss.
 */
const SERVICES = parameter("services.at services", { smoke: 6, full: 136 });
const ROUNDS = parameter("services.at rounds", { smoke: 1, full: 15 });
const LEAD_MS = 2_000;
const DELAY_MS = { least: 2, most: 150 };
const JITTER = 0.1;
const TOLERANCE_MS = 20;

/** The distance from T of each request that arrived, ms. */
async function errorsMs(jitter: number): Promise<number[]> {
  const server = startProcess("devices/services-process", {});
  let links: ChildProcess | undefined;
  try {
    const step = (DELAY_MS.most - DELAY_MS.least) / (SERVICES - 1);
    const delaysMs = Array.from({ length: SERVICES }, (_, i) => DELAY_MS.least + i * step);
    const question: LinksQuestion = { targetPort: await reply(server), delaysMs, jitter };
    links = startProcess("devices/links-process", question);
    const ports = await reply<number[]>(links);
    const members = Object.fromEntries(
      ports.map((port, i) => [`s${i}`, `http://127.0.0.1:${port}/s${i}`]),
    );
    const remoteKinds = { service: { http: { members } } };
    await using mesh = await createMesh({ remoteKinds, log: "silent" });
    const hostTs: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const at = new Date(wallNowMs(systemClock) + LEAD_MS);
      hostTs.push(at.getTime() - wallNowMs(systemClock) + Number(process.hrtime.bigint()) / 1e6);
      const { selected } = await mesh.all("service", { at })[round]();
      assert.equal(selected, SERVICES);
    }
    server.send("arrivals");
    const arrivals = await reply<Arrival[]>(server);
    const distinct = new Set(arrivals.map(({ service, round }) => `${service} ${round}`));
    assert.equal(distinct.size, arrivals.length, "a service got one request twice");
    return arrivals.map(({ round, atMs }) => Math.abs(atMs - hostTs[round]));
  } finally {
    server.kill("SIGKILL");
    links?.kill("SIGKILL");
  }
}

function punctualPercent(errors: readonly number[]): number {
  return (100 * errors.filter((ms) => ms <= TOLERANCE_MS).length) / (SERVICES * ROUNDS);
}

async function ours(measured: Measured): Promise<void> {
  const steady = await errorsMs(0);
  measured("within20", punctualPercent(steady));
  measured("errorMedian", percentile(steady, 0.5));
  measured("errorP99", percentile(steady, 0.99));
  measured("jitterWithin20", punctualPercent(await errorsMs(JITTER)));
}

/**
 * The accuracy of requests to ordinary HTTP services, measured outside the mesh. Each service has its own link. The
 * first round is 2 s after the start. `within20` has links of 2 to 150 ms each way, and `jitterWithin20` adds the
 * jitter of `devices.act`. The links do not delay TCP's handshake.
 */
export const servicesAtT: Bench = {
  name: "services.at",
  question: "How close to T do requests arrive at HTTP services, over links of 2 to 150 ms?",
  metrics: {
    within20: { unit: "%", better: "more", goal: 95 },
    errorMedian: { unit: "ms", better: "less" },
    errorP99: { unit: "ms", better: "less" },
    jitterWithin20: { unit: "%", better: "more" },
  },
  ours,
  peers: {},
};
