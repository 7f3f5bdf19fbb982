import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { ephemeralConductor, SessionIssuer } from "../../base/trust/authority/session-issuer.ts";
import { KeyStore } from "../../base/trust/keys/key-store.ts";
import { EvidenceTap } from "../../base/trust/lanes/evidence-tap.ts";
import { TrustMemory, type TrustPlan } from "../../base/trust/lanes/trust-plan.ts";
import { lanesBytes } from "../../mailbox/lanes.ts";
import { CONTROL_WORDS } from "../../mailbox/layout.ts";
import { type Bench, type Measured, parameter } from "../harness/harness.ts";
import { nowMs } from "../harness/threads.ts";
import { coresOf, usedBy } from "../harness/used.ts";
import { exchange, perSecond } from "./exchange.ts";
import type { TrustAnswer, TrustData } from "./trust-worker.ts";

/*
 *   producer ─ batch, tree, one signature ─▶ lane ─▶ copy, tree, one verify ─▶ consumer
 *
 * What trust costs is the processor time of the whole process with signatures less that without them, at one rate.
 */
const SECONDS = parameter("trust seconds", { smoke: 1, full: 10 });
const RATE = parameter("trust messages a second", { smoke: 5_000, full: 100_000 });
const HEARTBEATS = parameter("trust heartbeats a second", { smoke: 1_000, full: 6_000 });
const URGENT = parameter("trust urgent messages a second", { smoke: 200, full: 500 });
const FLAT_OUT = parameter("trust messages flat out", { smoke: 10_000, full: 4_000_000 });
const CLUSTERS = parameter("trust clusters of 30 identities", { smoke: 3, full: 1_000 });

const FRAME_BYTES = 256;
/** A sector for each of the two workers. */
const TOPOLOGY = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2, spawnCapacity: 0 };
const { rows: ROWS } = createTopology(TOPOLOGY);
const THREADS = 3;
const [MAIN, WORKER, CONSUMER] = [0, 1, 2];
const SIZES = { urgentBytes: 262_144, bulkBytes: 1_048_576 };

/** Traffic of one kind. */
interface Traffic {
  readonly rate: number;
  readonly messages: number;
  readonly batch: number;
  readonly flushMs: number;
  readonly frameBytes: number;
  readonly urgent: boolean;
}

/** The trust level and sending thread. Without a level, nothing is signed. */
interface Way {
  readonly level: TrustPlan["level"];
  readonly from: number;
}

const ALL: Way = { level: "all", from: WORKER };

interface Outcome extends TrustAnswer {
  /** Processor time of the process per second of traffic: cores. */
  readonly cores: number;
}

const paced = (rate: number, more: Partial<Traffic> = {}): Traffic => ({
  rate,
  messages: rate * SECONDS,
  batch: 256,
  flushMs: 2,
  frameBytes: FRAME_BYTES,
  urgent: false,
  ...more,
});

async function run({ messages, ...traffic }: Traffic, way?: Way): Promise<Outcome> {
  const warm = Math.ceil(messages / 10);
  const trust = way && trustOf(way);
  const data: TrustData = {
    lanes: new SharedArrayBuffer(lanesBytes(THREADS, SIZES)),
    control: new SharedArrayBuffer(THREADS * CONTROL_WORDS * 4),
    sizes: SIZES,
    topology: TOPOLOGY,
    from: way?.from ?? WORKER,
    ...traffic,
    ...(trust && { trust }),
  };
  const used = await usedBy(() =>
    exchange<TrustAnswer>("messages/trust-worker", { warm, measured: messages }, data),
  );
  if (way && trust) verifyCounts(trust.plan, way);
  return { ...used.value, cores: coresOf(used) };
}

function trustOf({ level, from }: Way): NonNullable<TrustData["trust"]> {
  const conductor = ephemeralConductor(nowMs());
  const memory = new SharedArrayBuffer(TrustMemory.bytes(THREADS, ROWS));
  const sessionIssuer = new SessionIssuer(new TrustMemory(memory, THREADS, ROWS), conductor);
  const plan: TrustPlan = {
    level,
    meshId: conductor.meshId,
    root: conductor.chain[0],
    memory,
    tap: new SharedArrayBuffer(EvidenceTap.bytes),
  };
  return { plan, session: sessionIssuer.open(from, 1, nowMs()) };
}

/** Every batch that was signed was verified; `boundary` signs those of main alone. */
function verifyCounts({ memory }: TrustPlan, { level, from }: Way): void {
  const counts = new TrustMemory(memory, THREADS, ROWS);
  const signed = counts.of(from, "signed");
  assert.equal(signed > 0, level === "all" || from === MAIN);
  assert.equal(counts.of(CONSUMER, "verified"), signed);
}

async function measure(measured: Measured): Promise<void> {
  const steady = paced(RATE);
  const plain = await run(steady);
  const signed = await run(steady, ALL);
  measured("cores", Math.max(0, signed.cores - plain.cores));
  const inside = await run(steady, { level: "boundary", from: WORKER });
  const entering = await run(steady, { level: "boundary", from: MAIN });
  measured("cores.boundary.inside", Math.max(0, inside.cores - plain.cores));
  measured("cores.boundary.entering", Math.max(0, entering.cores - plain.cores));
  measured("latency.p50", signed.p50Ms);
  measured("latency.p99", signed.p99Ms);
  const beats = paced(HEARTBEATS, { frameBytes: 64 });
  const beatsPlain = await run(beats);
  const beatsSigned = await run(beats, ALL);
  measured("cores.heartbeats", Math.max(0, beatsSigned.cores - beatsPlain.cores));
  const urgent = paced(URGENT, { batch: 1, flushMs: 0, urgent: true });
  const urgentPlain = await run(urgent);
  const urgentSigned = await run(urgent, ALL);
  measured("urgent.added.p50", Math.max(0, urgentSigned.p50Ms - urgentPlain.p50Ms));
  const most: Traffic = { ...steady, rate: 0, messages: FLAT_OUT };
  measured("perSecond", perSecond(FLAT_OUT, (await run(most, ALL)).elapsedMs));
  await measureIdentities(measured);
}

async function measureIdentities(measured: Measured): Promise<void> {
  const data = mkdtempSync(join(tmpdir(), "mesh-trust-bench-"));
  try {
    const shape = { sectors: 1, clustersPerSector: CLUSTERS, agentsPerCluster: 30 };
    const beganMs = nowMs();
    const store = await KeyStore.init(data, shape, {});
    measured("identities.made", nowMs() - beganMs);
    const rotatedMs = nowMs();
    await store.rotate({ from: 0, to: CLUSTERS * 30 });
    measured("identities.renewed", nowMs() - rotatedMs);
    for (const row of [0, CLUSTERS * 30 - 1]) assert.ok(store.holds(row, nowMs()));
  } finally {
    rmSync(data, { recursive: true });
  }
}

export const trust: Bench = {
  name: "trust",
  question: "What does signing every message between two threads cost?",
  metrics: {
    cores: { unit: "1", better: "less", goal: 0.7 },
    "cores.boundary.inside": { unit: "1", better: "less" },
    "cores.boundary.entering": { unit: "1", better: "less" },
    "latency.p50": { unit: "ms", better: "less", goal: 2.5 },
    "latency.p99": { unit: "ms", better: "less", goal: 10 },
    "cores.heartbeats": { unit: "1", better: "less", goal: 0.15 },
    "urgent.added.p50": { unit: "ms", better: "less", goal: 0.3 },
    perSecond: { unit: "1/s", better: "more", goal: 400_000 },
    "identities.made": { unit: "ms", better: "less", goal: 10_000 },
    "identities.renewed": { unit: "ms", better: "less", goal: 10_000 },
  },
  ours: measure,
  peers: {},
};
