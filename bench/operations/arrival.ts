import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  createPredictor,
  PREDICTOR_KINDS,
  type PredictorKind,
} from "../../base/coordination/index.ts";
import { packageUrl } from "../../base/platform/package-files.ts";
import { shippedDirectory } from "../../testing/demo/traces.ts";
import {
  argument,
  type Bench,
  type Contestant,
  type Measured,
  type Metric,
  parameter,
  percentile,
} from "../harness/harness.ts";
import { random } from "../harness/random.ts";
import { burstyQueue } from "./arrival-bursts.ts";
import { fittedStreams } from "./arrival-fitted.ts";
import { plot } from "./arrival-plot.ts";
import { type Attack, oracle, type Replay, replay, type Score } from "./arrival-replay.ts";
import { withShifts } from "./arrival-shifts.ts";
import { composeMesh, halfOf, readTrace, type Stream, TRACES } from "./arrival-traces.ts";

/*
 *   stream ──send at T − lead──▶ agent is READY at T + error ──observe──▶ predictor
 */
const AGENTS = parameter("arrival agents", { smoke: 140, full: 2_800 });
const ROUNDS = parameter("arrival rounds", { smoke: 40, full: 120 });
const STREAMS = parameter("arrival streams of a trace at most", { smoke: 4, full: 10_000 });
const MESSAGES = parameter("arrival messages of a stream at most", { smoke: 120, full: 100_000 });
const TIMED = parameter("arrival agents timed", { smoke: 300, full: 30_000 });
const SEED = 1;
const CLASSES = ["A", "B", "C", "D", "E"] as const;
const PLOT = fileURLToPath(packageUrl("bench/pictures/arrival.svg"));
const SHIFTED = "+shifts";

const half = process.argv.includes("--tuning") ? "tuning" : "held-out";
const directory = argument("--traces") ?? shippedDirectory();
const found = TRACES.filter((name) => existsSync(join(directory, `${name}.csv.gz`)));
const fitted = TRACES.filter((name) => !found.includes(name) && fittedStreams(name).length > 0);
const singles = [...found.flatMap((name) => [name, name + SHIFTED]), "bursts"];
/** Arrival rates of the generated queues during a burst, as multiples of their service rate. */
const BURST_LOADS = [0.8, 1.3, 4];
/** From this many messages on, a stream's READY share is judged by itself. */
const LONG = 1000;
const MESHES = ["mesh", `mesh${SHIFTED}`];
/** What is reported of a single trace. */
const BRIEF = ["p50", "within50", "ready95", "idle"] as const;

const SCORE: Readonly<Record<keyof Score, Metric>> = {
  p50: metric("ms", "less"),
  p90: metric("ms", "less"),
  p99: metric("ms", "less"),
  within50: metric("%", "more"),
  within250: metric("%", "more"),
  ready90: metric("%", "more"),
  ready95: metric("%", "more"),
  ready99: metric("%", "more"),
  idle: metric("ms", "less"),
  pinball: metric("ms", "less"),
  hold: metric("%", "more"),
  hold96: metric("%", "more"),
  idle96: metric("ms", "less"),
};

/**
 * It replays the delays in `examples/traces`, or in `--traces DIR`, with and without generated shifts. It reports on
 * every second stream of a trace; choose constants only with `--tuning`, which uses the others. `bursts` are generated
 * queues that are overloaded in bursts for an hour.
 *
 * The mesh is made of stretches of 120 messages, so each long stream is also replayed whole and alone: `worst.ready95`
 * is the lowest READY share among them. A full run without fitted traces redraws `pictures/arrival.svg`.
 */
export const arrival: Bench = {
  name: "arrival",
  question: "How close to T is an agent READY, and what does certainty cost in waiting?",
  metrics: {
    ...named("mesh", SCORE),
    ...named(`mesh${SHIFTED}`, SCORE),
    ...Object.assign({}, ...singles.map((name) => named(name, brief(SCORE)))),
    // The lowest READY share at .95 of a long stream that is replayed whole and alone. A trace's mean would hide it.
    "worst.ready95": metric("%", "more", 94),
    ...named("inflate", brief(SCORE)),
    ...named("coordinated", brief(SCORE)),
    ...Object.fromEntries(
      CLASSES.flatMap((letter) => [
        [`first.${letter}.p50`, metric("ms", "less")],
        [`second.${letter}.p90`, metric("ms", "less")],
        [`warm.${letter}.p90`, metric("ms", "less")],
      ]),
    ),
    "ns.predict": metric("ns", "less", 30),
    "ns.observe": metric("ns", "less", 300),
    "ms.leads": metric("ms", "less", 1.5),
    bytes: metric("B", "less", 200),
  },
  ours: contestant("arrival"),
  peers: {
    ...Object.fromEntries(PREDICTOR_KINDS.slice(1).map((method) => [method, contestant(method)])),
    oracle: async (measured) => {
      for (const name of MESHES) report(measured, name, foresight(name));
    },
  },
};

function contestant(method: PredictorKind): Contestant {
  return async (measured) => {
    if (method === "arrival" && fitted.length > 0) {
      process.stderr.write(`arrival: ${fitted.join(", ")} drawn from fitted quantiles\n`);
    }
    for (const name of MESHES) report(measured, name, replayed(method, name).score);
    for (const name of singles) report(measured, name, brief(replayed(method, name).score));
    const worstReady = worstWholeStream(method);
    measured("worst.ready95", worstReady);
    if (method === "arrival")
      assert.ok(worstReady >= 92, `asked for 95 % READY, a whole stream got ${worstReady} %`);
    for (const attack of ["inflate", "coordinated"] as const)
      report(measured, attack, brief(replayed(method, "mesh", attack).score));
    const clean = replayed(method, "mesh");
    for (const letter of CLASSES) {
      measured(`first.${letter}.p50`, percentile(clean.first.get(letter) ?? [], 0.5));
      measured(`second.${letter}.p90`, percentile(clean.second.get(letter) ?? [], 0.9));
      measured(`warm.${letter}.p90`, clean.byClass.get(letter)?.p90 ?? Number.NaN);
    }
    time(method, measured);
    if (method === "arrival") verify(clean.score);
  };
}

/** Checks the properties of any predictor, and that ours keeps its READY share. */
function verify({ ready90, ready95, ready99 }: Score): void {
  assert.ok(ready90 <= ready95 && ready95 <= ready99, "a surer lead must be the longer one");
  for (const [got, asked] of [
    [ready90, 90],
    [ready95, 95],
    [ready99, 99],
  ])
    assert.ok(Math.abs(got - asked) <= 3, `asked for ${asked} % READY, got ${got} %`);
}

const worstShares = new Map<PredictorKind, number>();
function worstWholeStream(method: PredictorKind): number {
  const share =
    worstShares.get(method) ??
    Math.min(...streamsOf("whole").map((stream) => replay(method, [stream]).score.ready95));
  worstShares.set(method, share);
  return share;
}

let subjects: ReadonlyMap<string, readonly Stream[]> | undefined;

/** The streams of the mesh or of a trace, with or without shifts. */
function streamsOf(name: string): readonly Stream[] {
  subjects ??= readSubjects();
  return subjects.get(name) ?? [];
}

function readSubjects(): Map<string, readonly Stream[]> {
  const plain = new Map<string, readonly Stream[]>();
  const bursts = BURST_LOADS.map((load, at) =>
    burstyQueue(2 * at + (half === "tuning" ? 1 : 2), load),
  );
  const whole = [...bursts];
  for (const name of [...found, ...fitted]) {
    const all = fitted.includes(name) ? fittedStreams(name) : readTrace(directory, name);
    const streams = halfOf(all, half).slice(0, STREAMS);
    if (found.includes(name))
      whole.push(...streams.filter(({ delayMs }) => delayMs.length >= LONG));
    plain.set(
      name,
      streams.map((stream) => ({ ...stream, delayMs: stream.delayMs.subarray(0, MESSAGES) })),
    );
  }
  plain.set("mesh", composeMesh(plain, AGENTS, ROUNDS, SEED));
  const all = new Map([...plain, ["bursts", bursts], ["whole", whole]]);
  for (const [name, streams] of plain) all.set(name + SHIFTED, withShifts(streams, SEED));
  return all;
}

// Replays are deterministic and slow, so they are cached across runs.
const replays = new Map<string, Replay>();
function replayed(method: PredictorKind, name: string, attack: Attack = "none"): Replay {
  const key = `${method} ${name} ${attack}`;
  const known = replays.get(key) ?? replay(method, streamsOf(name), attack);
  replays.set(key, known);
  return known;
}

const oracles = new Map<string, Score>();
function foresight(name: string): Score {
  const known = oracles.get(name);
  if (known !== undefined) return known;
  const score = oracle(streamsOf(name));
  oracles.set(name, score);
  if (name === "mesh") draw(score);
  return score;
}

/** Redraws the published plot, if this is a full run on the held-out half of real traces. */
function draw(ofOracle: Score): void {
  if (fitted.length > 0 || half !== "held-out" || process.argv.includes("--smoke")) return;
  const scores = new Map<string, Score>(
    PREDICTOR_KINDS.map((method) => [method, replayed(method, "mesh").score]),
  );
  scores.set("oracle", ofOracle);
  const caption = `${streamsOf("mesh").length} agents in the default mix, ${ROUNDS} messages each`;
  writeFileSync(PLOT, plot(scores, `${caption}; replay of held-out measured delays`));
}

function brief<T>(all: Readonly<Record<keyof Score, T>>): Record<string, T> {
  return Object.fromEntries(BRIEF.map((key) => [key, all[key]]));
}

function report(measured: Measured, name: string, values: object): void {
  for (const [key, value] of Object.entries(values)) measured(`${name}.${key}`, value);
}

/** Times one call among many: agents in turn, at different ages, delays with a tail. */
function time(kind: PredictorKind, measured: Measured): void {
  const predictor = createPredictor({
    agents: TIMED,
    classes: Array.from({ length: TIMED }, (_, agent) => agent % CLASSES.length),
    clusterOf: (agent) => Math.floor(agent / 30),
    kind,
  });
  const next = random(SEED);
  const delays = Float64Array.from(
    { length: 1 << 16 },
    () => 100 + 200 * next() + (next() < 0.1 ? 300 : 0),
  );
  const seen = { tMs: 0, delayMs: 0, weight: 1, queuedWork: 0 };
  let at = 0;
  let sum = 0;
  const observeAll = (): void => {
    for (let agent = 0; agent < TIMED; agent++) {
      seen.delayMs = delays[at++ & 0xffff];
      predictor.observe(agent, seen);
    }
  };
  const predictAll = (): void => {
    for (let agent = 0; agent < TIMED; agent++) sum += predictor.predict(agent, 0.95, seen);
  };
  for (let agent = 0; agent < TIMED; agent++) {
    for (let i = 0; i < agent % 16; i++) {
      seen.delayMs = delays[at++ & 0xffff];
      predictor.observe(agent, seen);
    }
  }
  for (let i = 0; i < 80; i++) observeAll();
  for (let i = 0; i < 20; i++) predictAll();
  measured("ns.observe", (1e6 * middleMs(observeAll)) / TIMED);
  const leadsMs = middleMs(predictAll);
  measured("ns.predict", (1e6 * leadsMs) / TIMED);
  measured("ms.leads", leadsMs);
  measured("bytes", predictor.bytesPerAgent);
  assert.ok(sum > 0 && Number.isFinite(sum));
  assert.ok(predictor.samples(0) > 80);
}

function middleMs(work: () => void): number {
  const times: number[] = [];
  for (let i = 0; i < 25; i++) {
    const from = performance.now();
    work();
    times.push(performance.now() - from);
  }
  return percentile(times, 0.5);
}

function named(prefix: string, metrics: Readonly<Record<string, Metric>>): Record<string, Metric> {
  return Object.fromEntries(
    Object.entries(metrics).map(([name, value]) => [`${prefix}.${name}`, value]),
  );
}

function metric(unit: Metric["unit"], better: Metric["better"], goal?: number): Metric {
  return goal === undefined ? { unit, better } : { unit, better, goal };
}
