// Checks the performance targets over an hour of virtual time, and measures the cost of simulating that hour.
// Availability is a monthly target, so it is measured over enough hours to hold several of the rarest outages.
import { AVAILABLE_SHARE, type Kpi } from "../../base/coordination/kpis/kpi.ts";
import {
  FAULT_NAMES,
  type FaultCounts,
  type FaultName,
  type FaultProfile,
  noFaults,
} from "../../testing/simulator/faults.ts";
import { type Shape, shapeOf } from "../../testing/simulator/shape.ts";
import type { SimulationOutcome } from "../../testing/simulator/simulation.ts";
import type { Load } from "../../testing/simulator/workload.ts";
import { count, number, type Proof, type Row } from "./proof.ts";

const HOUR_MS = 3_600_000;

/** The activity in an hour, besides heartbeats. */
interface Hour {
  readonly name: string;
  readonly faults: string;
  /** Overrides the default load of `simulate`. */
  readonly load?: Partial<Load>;
  /** The CPU time limit, summed over all threads, s. */
  readonly withinS?: number;
}

const FAULTY: Hour = { name: "the load of `simulate`, faults: default", faults: "default" };
const QUIET: Hour = { name: "the load of `simulate`, faults: none", faults: "none" };
const CASCADES: Hour = {
  name: "heartbeats and a cascade a minute",
  faults: "none",
  load: { scatterEveryMs: 0, askEveryMs: 0, delegateEveryMs: 0, tellEveryMs: 0 },
  withinS: 60,
};

/** The hours of the availability run have little traffic and small clusters, which keeps them cheap. */
const SPARSE: Hour = {
  name: CASCADES.name,
  faults: "default",
  load: { ...CASCADES.load, jobEveryMs: 0, relayEveryMs: 0 },
};
const SPARSE_AGENTS_PER_CLUSTER = 2;
/** The availability run ends after this many worker outages, of which the default faults have one in ten hours. */
const OUTAGES = 5;

const FAULT_NOUNS: Readonly<Record<FaultName, string>> = {
  lost: "lost frame",
  duplicated: "duplicated frame",
  reordered: "reordered frame",
  partition: "partition",
  "crash-agent": "agent failure",
  "kill-worker": "killed worker",
  "hang-worker": "hung worker",
  "lose-worker": "worker outage",
  "stall-worker": "worker stall",
  "stall-main": "main-thread stall",
  "spoil-disk": "disk fault",
  "fail-cluster": "failed cluster",
  "kill-coordinator": "killed coordinator",
  "kill-lead": "killed cluster lead",
  byzantine: "false answer",
  flood: "flood",
  "timing-attack": "timing attack",
  corrupt: "corruption",
  "step-clock": "clock step",
};

/** Loaded from the build, so that the measured time is what users get. */
const built = (path: string) => import(new URL(`../../dist/${path}`, import.meta.url).href);

export const simulatedHour: Proof = {
  name: "simulated-hour",
  question:
    "Are the KPI targets met in a simulated hour with faults, and how long does the simulation take?",
  run: async ({ full, seed, tell }) => {
    const [agents, forMs] = full ? [30_000, HOUR_MS] : [3_000, HOUR_MS / 2];
    const shape = shapeOf(agents);
    const cascades = await hour(shape, forMs, CASCADES, seed);
    const faulty = await hour(shape, forMs, FAULTY, seed);
    const quiet = await hour(shape, forMs, QUIET, seed);
    const kpis = Object.values(faulty.kpis).filter(
      (each): each is Kpi => "sense" in Object(each) && each !== faulty.kpis.meshAvailability,
    );
    const run = `${forMs / 60_000} simulated minutes of ${number.format(agents)} agents with ${faultList(faulty.injected)}`;
    return [
      ...kpis.map((kpi) => kpiRow(kpi, run)),
      ...(await availability(seed, tell)),
      faulty.row,
      quiet.row,
      cascades.row,
    ];
  },
};

/** Simulates hours with successive seeds until they have had {@link OUTAGES} worker outages, and adds up their downtime. */
async function availability(seed: number, tell: (line: string) => unknown): Promise<Row[]> {
  const large = shapeOf(3_000);
  const topology = { ...large.topology, agentsPerCluster: SPARSE_AGENTS_PER_CLUSTER };
  const shape = { ...large, topology };
  const injected = noFaults();
  const hours: Kpi[] = [];
  while (injected["lose-worker"] < OUTAGES) {
    const one = await hour(shape, HOUR_MS, SPARSE, seed + hours.length);
    if (!one.row.holds) return [{ ...one.row, count: `seed ${seed + hours.length}` }];
    hours.push(one.kpis.meshAvailability);
    for (const name of FAULT_NAMES) injected[name] += one.injected[name];
    tell(`hour ${hours.length}: ${count(injected["lose-worker"], "worker outages")} so far`);
  }
  const measuredMs = hours.reduce((sum, kpi) => sum + kpi.count, 0);
  const value = hours.reduce((sum, kpi) => sum + (kpi.value ?? 0) * kpi.count, 0) / measuredMs;
  const all = { ...hours[0], value, count: measuredMs, met: value >= hours[0].target };
  const run = `${hours.length} simulated hours of ${agentsOf(shape)} agents with ${faultList(injected)}`;
  return [{ ...kpiRow(all, run), fault: `${all.name} in ${run}` }];
}

function agentsOf({ topology }: Shape): string {
  const { sectors = 0, clustersPerSector = 0, agentsPerCluster = 0 } = topology;
  return number.format(sectors * clustersPerSector * agentsPerCluster);
}

async function hour(
  shape: Shape,
  forMs: number,
  { name: what, faults, load, withinS = Number.POSITIVE_INFINITY }: Hour,
  seed: number,
): Promise<{
  readonly kpis: SimulationOutcome["kpis"];
  readonly injected: FaultCounts;
  readonly row: Row;
}> {
  const { simulate } = await built("testing/simulator/simulation.js");
  const { loadWithin } = await built("testing/simulator/shape.js");
  const { FAULT_PROFILES } = await built("testing/simulator/faults.js");
  const { loadTraceMix } = await built("testing/demo/traces.js");
  const before = process.cpuUsage();
  const {
    kpis,
    violation,
    events,
    faults: injected,
  }: SimulationOutcome = await simulate({
    ...shape,
    load: { ...loadWithin(shape.load, forMs), ...load },
    forMs,
    faults: FAULT_PROFILES.find(({ name }: FaultProfile) => name === faults),
    traces: await loadTraceMix(),
    seed,
  });
  const { user, system } = process.cpuUsage(before);
  const tookS = (user + system) / 1e6;
  const goal = Number.isFinite(withinS) ? `; target: at most ${withinS}` : "";
  const took = `${Math.round(tookS)} s of one core${goal}`;
  const row = {
    fault: `${forMs / 60_000} minutes of ${agentsOf(shape)} agents, ${what}`,
    count: count(events, "events"),
    outcome: violation === undefined ? `every invariant held; ${took}` : JSON.stringify(violation),
    holds: violation === undefined && tookS <= withinS,
  };
  return { kpis, injected, row };
}

/** The faults that took effect, such as "2 partitions, 1 hung worker". */
export function faultList(injected: FaultCounts): string {
  const parts = FAULT_NAMES.filter((name) => injected[name] > 0).map((name) =>
    count(injected[name], `${FAULT_NOUNS[name]}${injected[name] === 1 ? "" : "s"}`),
  );
  return parts.join(", ") || "no faults";
}

/** The row of a missed target also describes the run, because test/proofs/summary.md shows only the failed rows. */
export function kpiRow(
  { name, value, target, sense, unit, count: cases, met }: Kpi,
  run: string,
): Row {
  const shown = (one: number): string =>
    unit === "ms" ? `${number.format(Math.round(one))} ms` : `${(one * 100).toFixed(1)} %`;
  const found = value === undefined ? "nothing to measure" : shown(value);
  const row = {
    fault: met === false ? `${name} in ${run}` : name,
    count: number.format(Math.round(cases)),
    outcome: `${found}; target: ${sense.replace("-", " ")} ${shown(target)}`,
    holds: met !== false,
  };
  if (name !== "mesh_availability" || value === undefined) return row;
  const measuredS = cases / 1000;
  const downtime = (share: number): string => `${((1 - share) * measuredS).toFixed(1)} s`;
  return {
    ...row,
    count: count(Math.round(measuredS), "s measured"),
    outcome: `${row.outcome}. More than ${Math.round((1 - AVAILABLE_SHARE) * 100)} % of the agents were unavailable for ${downtime(value)} in total; the target allows ${downtime(target)}`,
  };
}
