import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { loaderFlags, packageUrl } from "../../base/platform/package-files.ts";
import type { TraceActs } from "../../testing/demo/trace-agent.ts";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, median, parameter } from "../harness/harness.ts";

/*
 *   start ─▶ "mesh ready" ─▶ a pause of 0 to 4 s ─▶ "cascade sync" at the prompt ─▶ its result ─▶ "ask" a sample when they acted
 */
const SECTORS = parameter("first-cascade sectors of 300 agents", { smoke: 2, full: 100 });
const STARTS = parameter("first-cascade starts", { smoke: 1, full: 10 });
const BUSY_STARTS = parameter("first-cascade-busy starts", { smoke: 1, full: 5 });
const LONGEST_PAUSE_MS = 4000;
const TOLERANCE_MS = 50;
const ASK_SAMPLE = `ask --sample 1000 '{"type":"acts"}' --json`;
const LIMIT_MS = 120_000;
const BIN = fileURLToPath(packageUrl("runtime/index.js"));

/** The part of the JSON of `cascade` that is measured. */
interface Cascade {
  readonly achieved: number;
  readonly p50Ms: number;
}

/** A cascade, and the share of the acts that were within 50 ms of T, 0 to 1. */
interface Measurement extends Cascade {
  readonly within50: number;
}

/** The part of the JSON of `ask` that is measured. */
interface Sample {
  readonly groups: readonly { count: number; outcome: { value?: TraceActs } }[];
}

/** The share of the sampled agents that have acted whose own clock reading is close to T. */
function punctualShare({ groups }: Sample): number {
  const count = (matches: (acts: TraceActs) => boolean): number =>
    groups.reduce(
      (sum, { count, outcome }) => sum + (outcome.value && matches(outcome.value) ? count : 0),
      0,
    );
  const acted = count(({ acts }) => acts > 0);
  return acted && count(({ acts, lateMs }) => acts > 0 && Math.abs(lateMs) <= TOLERANCE_MS) / acted;
}

/** Starts the demo, and types `cascade sync` after `pauseMs`. Throws if the mesh ends without a result. */
async function cascadeAfter(pauseMs: number, dataDir: string): Promise<Measurement> {
  const flags = ["--sectors", String(SECTORS), "--data", dataDir, "--no-http"];
  const mesh = spawn(process.execPath, [...loaderFlags(), BIN, "start", ...flags], {
    timeout: LIMIT_MS,
  });
  const ended = once(mesh, "close");
  createInterface(mesh.stderr).on("line", async (line) => {
    if (!line.startsWith("mesh ready")) return;
    await sleep(pauseMs);
    mesh.stdin.write("cascade sync --json\n");
  });
  try {
    let cascade: Cascade | undefined;
    for await (const line of createInterface(mesh.stdout)) {
      if (cascade !== undefined) return { ...cascade, within50: punctualShare(JSON.parse(line)) };
      if (!line.startsWith('{"command":"cascade"')) continue;
      cascade = JSON.parse(line);
      mesh.stdin.write(`${ASK_SAMPLE}\n`);
    }
    throw new Error("the mesh ended without the result of a cascade");
  } finally {
    mesh.kill("SIGKILL");
    await ended;
  }
}

/** A process that keeps one core busy until it is killed, or its parent has ended. */
function keepCoreBusy(): ChildProcess {
  const script = `while (process.ppid === ${process.pid}) for (let i = 0; i < 1e7; i++);`;
  return spawn(process.execPath, ["-e", script], { stdio: "ignore" });
}

function firstCascades(starts: number, busyProcesses: number): Contestant {
  return async (measured) => {
    const neighbours = Array.from({ length: busyProcesses }, keepCoreBusy);
    const results: Measurement[] = [];
    try {
      for (let i = 0; i < starts; i++) {
        const pauseMs = (LONGEST_PAUSE_MS * i) / starts;
        results.push(await withDirectory((dataDir) => cascadeAfter(pauseMs, dataDir)));
      }
    } finally {
      for (const neighbour of neighbours) neighbour.kill("SIGKILL");
    }
    const shares = results.map(({ within50 }) => 100 * within50);
    measured("quorums", (100 * results.filter(({ achieved }) => achieved === 1).length) / starts);
    measured("leastWithin50", Math.min(...shares));
    measured("quorumAfter", median(results.map(({ p50Ms }) => p50Ms)));
  };
}

/**
 * The demo's first cascade, on an idle machine. `leastWithin50` is the share that acted within 50 ms of T in the worst
 * of ten starts, by the clock readings of a sample of 1,000 agents.
 */
export const firstCascade: Bench = {
  name: "first-cascade",
  question: "Do the demo's agents act at T in a cascade within four seconds of the start?",
  metrics: {
    quorums: { unit: "%", better: "more", goal: 100 },
    leastWithin50: { unit: "%", better: "more", goal: 90 },
    quorumAfter: { unit: "ms", better: "less" },
  },
  ours: firstCascades(STARTS, 0),
  peers: {},
};

/** The same beside two busy processes. */
export const firstCascadeBusy: Bench = {
  name: "first-cascade-busy",
  question: "Does that cascade reach its quorum while two other processes keep the cores busy?",
  metrics: { ...firstCascade.metrics, leastWithin50: { unit: "%", better: "more" } },
  ours: firstCascades(BUSY_STARTS, 2),
  peers: {},
};
