import type { Failpoint } from "../../actors/thread/context.ts";
import type { DiskFault } from "./disk.ts";
import { Event, type EventTrace } from "./event-trace.ts";
import type { SeededRandom } from "./random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The profile without faults. Times are in ms; hourly rates are the means of random arrivals. */
const NONE = {
  name: "none",
  /** Per frame between the mesh and a remote system: the probability of loss, duplication and reordering. */
  loss: 0,
  duplication: 0,
  reordering: 0,
  /** Partitions, which make a share of the remote systems unreachable for a while. */
  partitionsAnHour: 0,
  partitionShare: 0,
  partitionMs: 0,
  /** Probability that a turn of an agent throws. */
  crashes: 0,
  /** Workers that die at any point of their cycle, or hang in a turn. */
  workerDeathsAnHour: 0,
  workerHangsAnHour: 0,
  /** Workers whose successor is slow to start, for example for lack of memory. */
  workerOutagesAnHour: 0,
  workerOutageMs: 0,
  workerStallsAnHour: 0,
  workerStallMs: 0,
  /** All agents of a cluster fail at once, which restarts them under their lead. */
  clusterFailuresAnHour: 0,
  /** A sector's coordinator or a cluster's lead fails alone, while its worker and agents keep running. */
  coordinatorDeathsAnHour: 0,
  leadDeathsAnHour: 0,
  /** Main stalls for a while, and the sectors run without it. */
  mainStallsAnHour: 0,
  mainStallMs: 0,
  /** The disk under the conflict log is full, reports false errors or is slow, for a while. */
  diskFaultsAnHour: 0,
  diskFaultMs: 0,
  /** The mesh's wall clock is set forward or back, by at most this much. */
  clockStepsAnHour: 0,
  clockStepMs: 0,
  /** Probability that the mesh has been started so often that one of its ids is about to wrap. */
  highEpochs: 0,
  /** Probability that the lanes are about to wrap, and have carried 128 GiB since each waiting message. */
  highPositions: 0,
  /** Maximum offset of a remote system's clock, ms, and its maximum drift. */
  clockOffsetMs: 0,
  clockDriftPpm: 0,
  /** Share of remote agents that answer wrongly and lie about their impedance, and how often they do so. */
  byzantineShare: 0,
  byzantineRate: 0,
  /** Floods of `floodMessages` messages at once to one agent. */
  floodsAnHour: 0,
  floodMessages: 0,
};

/** The random faults of a simulated mesh. */
export type FaultProfile = Readonly<typeof NONE>;

const NETWORK = {
  loss: 0.02,
  duplication: 0.02,
  reordering: 0.05,
  partitionsAnHour: 240,
  partitionShare: 0.3,
  partitionMs: 3000,
  clockOffsetMs: 200,
  clockDriftPpm: 200,
};

const CRASHES = {
  crashes: 0.002,
  workerDeathsAnHour: 720,
  workerHangsAnHour: 60,
  workerOutagesAnHour: 120,
  workerOutageMs: 8000,
  workerStallsAnHour: 360,
  workerStallMs: 150,
  clusterFailuresAnHour: 120,
  coordinatorDeathsAnHour: 360,
  leadDeathsAnHour: 360,
  mainStallsAnHour: 120,
  mainStallMs: 500,
  clockStepsAnHour: 240,
  clockStepMs: 3 * 86_400_000,
  highEpochs: 0.5,
  highPositions: 0.5,
};

/**
 * Named fault mixes. `default` models an hour of a mostly healthy mesh. The others are for finding runtime bugs, and
 * are harsh enough that a run of half a minute sees all their faults.
 */
export const FAULT_PROFILES: readonly FaultProfile[] = Object.freeze([
  NONE,
  {
    name: "default",
    loss: 0.001,
    duplication: 0.001,
    reordering: 0.005,
    partitionsAnHour: 4,
    partitionShare: 0.01,
    partitionMs: 5000,
    crashes: 0.0001,
    workerDeathsAnHour: 2,
    workerHangsAnHour: 0.2,
    workerOutagesAnHour: 0.1,
    workerOutageMs: 4000,
    workerStallsAnHour: 30,
    workerStallMs: 20,
    clusterFailuresAnHour: 2,
    coordinatorDeathsAnHour: 2,
    leadDeathsAnHour: 2,
    mainStallsAnHour: 10,
    mainStallMs: 30,
    diskFaultsAnHour: 1,
    diskFaultMs: 2000,
    clockStepsAnHour: 1,
    clockStepMs: 3_600_000,
    highEpochs: 0,
    highPositions: 0,
    clockOffsetMs: 50,
    clockDriftPpm: 50,
    byzantineShare: 0.001,
    byzantineRate: 0.5,
    floodsAnHour: 4,
    floodMessages: 2000,
  },
  { ...NONE, name: "network", ...NETWORK },
  { ...NONE, name: "crashes", ...CRASHES },
  { ...NONE, name: "byzantine", byzantineShare: 0.1, byzantineRate: 0.5, clockOffsetMs: 500 },
  { ...NONE, name: "floods", floodsAnHour: 720, floodMessages: 3000 },
  {
    name: "storm",
    ...NETWORK,
    ...CRASHES,
    diskFaultsAnHour: 360,
    diskFaultMs: 2500,
    byzantineShare: 0.05,
    byzantineRate: 0.2,
    floodsAnHour: 240,
    floodMessages: 1500,
  },
]);

/** The names that `--faults` takes. */
export const PROFILE_NAMES: readonly string[] = FAULT_PROFILES.map(({ name }) => name);

/** The profile of this name; one without faults if there is none. */
export function profileNamed(name: string): FaultProfile {
  return FAULT_PROFILES.find((profile) => profile.name === name) ?? NONE;
}

/** One fault, scripted or random. */
export type Fault =
  | {
      readonly kind: "kill-worker";
      readonly thread: number;
      /** The failpoint at which it dies; between two steps when omitted. */
      readonly at?: Failpoint;
      /** A deliberate kill: no message is blamed. */
      readonly blameless?: boolean;
    }
  | { readonly kind: "hang-worker"; readonly thread: number }
  | { readonly kind: "lose-worker"; readonly thread: number; readonly ms: number }
  | { readonly kind: "stall"; readonly thread: number; readonly ms: number }
  | { readonly kind: "spoil-disk"; readonly how: DiskFault; readonly ms: number }
  /** Sets the wall clock forward, or back if `ms` is negative. */
  | { readonly kind: "step-clock"; readonly ms: number }
  | { readonly kind: "fail-cluster"; readonly cluster: number }
  | { readonly kind: "kill-coordinator"; readonly sector: number }
  /** `cluster` is a mesh-wide index. */
  | { readonly kind: "kill-lead"; readonly cluster: number }
  | { readonly kind: "crash-agent"; readonly agent: number }
  | {
      readonly kind: "partition";
      readonly share: number;
      readonly ms: number;
      readonly sector?: number;
    }
  | { readonly kind: "flood"; readonly agent: number; readonly messages: number }
  /** From now on this share of the agents, in collusion, reports times that are `factor` times the real ones. */
  | { readonly kind: "timing-attack"; readonly share: number; readonly factor: number }
  /** From now on these agents give a wrong answer to a question with one right answer. */
  | { readonly kind: "corrupt"; readonly agents: readonly number[] };

/** Every failpoint. Their order decides which one a seed draws. */
export const FAILPOINTS: readonly Failpoint[] = [
  "frame-taken",
  "turn-returned",
  "staged-tells-sent",
  "commit-begun",
  "commit-prepared",
  "commit-done",
  "commit-published",
];

/** Epochs that are a few worker deaths short of a wrap of ask ids, of sequence numbers, and of the epoch itself. */
export const HIGH_EPOCHS: readonly number[] = [4092, 2 ** 16 - 3, 2 ** 30 - 3];

/** A fault at a given time, ms since the start of the run. */
export interface ScriptedFault {
  readonly atMs: number;
  readonly fault: Fault;
}

/** How often each fault took effect. For frames and turns, the number affected. */
export type FaultCounts = Record<FaultName, number>;

export const FAULT_NAMES = [
  "lost",
  "duplicated",
  "reordered",
  "partition",
  "crash-agent",
  "kill-worker",
  "hang-worker",
  "lose-worker",
  "stall-worker",
  "stall-main",
  "spoil-disk",
  "fail-cluster",
  "kill-coordinator",
  "kill-lead",
  "byzantine",
  "flood",
  "timing-attack",
  "corrupt",
  "step-clock",
] as const;

export type FaultName = (typeof FAULT_NAMES)[number];

/** Counts a fault that took effect, and records it in the trace. */
export function noteFault(
  { counts, trace, time }: FaultPorts,
  name: FaultName,
  about: number,
): void {
  counts[name]++;
  trace.note(time.elapsedMs, Event.fault, FAULT_NAMES.indexOf(name), about);
}

export function noFaults(): FaultCounts {
  return Object.fromEntries(FAULT_NAMES.map((name) => [name, 0])) as FaultCounts;
}

/** What each source of random faults needs. */
export interface FaultPorts {
  readonly profile: FaultProfile;
  readonly chance: SeededRandom;
  readonly time: VirtualTime;
  readonly trace: EventTrace;
  readonly counts: FaultCounts;
}
