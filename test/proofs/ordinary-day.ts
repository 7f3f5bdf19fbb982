// The main job on a user's own agents with default options: load, a few failing agents, kill -9 and a restart.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { MeshOptions } from "../../index.ts";
import { REPORTS } from "../agents/named-day-kinds.mjs";
import { agentModule, createMesh } from "../support/mesh.ts";
import { count, type Proof } from "./proof.ts";

/** Allowed beyond the duration for the start and the last round, ms. */
const GRACE_MS = 120_000;

interface Day {
  readonly seed: number;
  readonly durationMs: number;
  /** Default: the mesh's own, 30,000 agents. */
  readonly topology?: MeshOptions["topology"];
  /** Replaces the default deadlines and arrival times, for a run that must not depend on the machine's speed. */
  readonly timeoutMs?: number;
}

interface Outcome {
  readonly agents: number;
  readonly asks: number;
  readonly cascades: number;
  readonly throws: number;
  /** What went wrong under load, and how often. */
  readonly faults: Readonly<Record<string, number>>;
  /** Changes that were acknowledged before the kill. */
  readonly acknowledged: number;
  /** Agents whose state after the restart lacks an acknowledged change, or has one too many. */
  readonly wrongStates: number;
}

/** Runs a load in a child process until it kills itself, and returns its report. Throws if it ends in another way. */
async function untilKilled(file: string, task: { report: string; durationMs: number }) {
  const path = fileURLToPath(new URL(file, import.meta.url));
  const child = spawn(process.execPath, [path, JSON.stringify(task)], {
    stdio: ["ignore", "ignore", "pipe"],
    env: { ...process.env, DAY_OUTAGE: "1" },
    timeout: task.durationMs + GRACE_MS,
  });
  let log = "";
  child.stderr.on("data", (chunk) => (log = (log + chunk).slice(-4_000)));
  const [code, signal] = await once(child, "close");
  if (signal !== "SIGKILL") throw new Error(`the mesh ended with ${signal ?? code}: ${log}`);
  return JSON.parse(readFileSync(task.report, "utf8"));
}

/** Runs the load in a child process until it is killed, then checks every state. Throws if it ends in another way. */
export async function runOrdinaryDay({ topology, ...day }: Day): Promise<Outcome> {
  const directory = mkdtempSync(join(tmpdir(), "mesh-day-"));
  const report = join(directory, "report.json");
  const options = {
    agent: fileURLToPath(agentModule("ordinary-day")),
    dataDir: join(directory, "data"),
    ...(topology && { topology }),
  };
  try {
    const { least, most, ...counted } = await untilKilled("ordinary-day-process.mjs", {
      options,
      report,
      ...day,
    });
    await using mesh = await createMesh(options);
    const answers = await Promise.all(
      mesh.select("all").map((agent) => mesh.ask(agent, { add: 0 }, { timeoutMs: 60_000 })),
    );
    const isRight = ({ value }, agent: number) => value >= least[agent] && value <= most[agent];
    return {
      ...counted,
      agents: least.length,
      acknowledged: least.reduce((sum: number, total: number) => sum + total),
      wrongStates: least.length - answers.filter(isRight).length,
    };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The same day on `campaigns` × `size` named agents. Without `isTimed`, nothing depends on the machine's speed. */
export async function runNamedDay(
  day: Day & { campaigns: number; size: number; isTimed: boolean },
) {
  const directory = mkdtempSync(join(tmpdir(), "mesh-day-"));
  const report = join(directory, "report.json");
  const options = {
    kinds: fileURLToPath(new URL("../agents/named-day-kinds.mjs", import.meta.url)),
    dataDir: join(directory, "data"),
  };
  try {
    const { totals, rounds, ...counted } = await untilKilled("named-day-process.mjs", {
      options,
      report,
      ...day,
    });
    await using mesh = await createMesh(options);
    for (
      const endMs = Date.now() + GRACE_MS;
      mesh.status().messages.inFlight > 0 && Date.now() < endMs;
    )
      await sleep(200);
    const read = (kind: string, key) => mesh.get(kind, String(key), { timeoutMs: GRACE_MS }).read();
    const readAll = (kind: string, { most }) => Promise.all(most.map((_, key) => read(kind, key)));
    const sent = await readAll("campaign", rounds);
    const users = await readAll("user", totals);
    const kept = await readAll("archive", rounds);
    const allRounds = sent.reduce((sum, each) => sum + each);
    const isWithin = ({ least, most }, key, value) => value >= least[key] && value <= most[key];
    const checks = [
      ...sent.map((each, key) => isWithin(rounds, key, each) && kept[key] === each * day.size),
      ...users.map(
        ({ total, letters }, key) =>
          isWithin(totals, key, total) && letters === sent[Math.floor(key / day.size)],
      ),
      (await read("indexer", "slow")) === allRounds * REPORTS,
    ];
    return {
      ...counted,
      agents: users.length,
      oneWayCalls: allRounds * (1 + 2 * day.size + REPORTS),
      wrongStates: checks.filter((isRight) => !isRight).length,
    };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function describeFaults(faults: Readonly<Record<string, number>>): string {
  return Object.entries(faults)
    .map(([what, times]) => `${what}: ${count(times, "times")}`)
    .join("; ");
}

export const ordinaryDay: Proof = {
  name: "ordinary-day",
  question:
    "With default options and a data directory, is every healthy agent served for ten minutes, and is every acknowledged state there after `kill -9`?",
  async run({ seed }) {
    const day = await runOrdinaryDay({ seed, durationMs: 600_000 });
    const named = await runNamedDay({
      seed,
      durationMs: 600_000,
      campaigns: 30,
      size: 1_000,
      isTimed: true,
    });
    const [faults, namedFaults] = [day, named].map((each) => describeFaults(each.faults));
    const isNamed = (decision: string) =>
      named.incidents.some((each) => each.subject === "indexer:hung" && each.decision === decision);
    return [
      {
        fault:
          "bursts of asks and cascades, while one agent in a hundred throws at a tenth of its messages",
        count: [
          count(day.agents, "agents"),
          count(day.asks, "asks"),
          count(day.cascades, "cascades"),
          count(day.throws, "throws"),
        ].join(", "),
        outcome: faults || "0 healthy agents refused, restarted or left out",
        holds: faults.length === 0 && day.throws > 0,
      },
      {
        fault: "`kill -9` during a burst, then a restart",
        count: count(day.acknowledged, "acknowledged changes"),
        outcome: count(day.wrongStates, "states wrong"),
        holds: day.wrongStates === 0 && day.acknowledged > 0,
      },
      {
        fault:
          "named agents: calls, fan-outs and timed calls to all, beside a slow agent and a hung action",
        count: [
          count(named.agents, "agents"),
          count(named.calls, "calls"),
          count(named.timedCalls, "calls to all"),
          count(named.backlog, "calls in the slow agent's overflow"),
        ].join(", "),
        outcome: namedFaults || "0 healthy agents timed out or left out",
        holds: namedFaults === "" && named.backlog > 0 && isNamed("wait") && isNamed("abort"),
      },
      {
        fault: "named agents: `kill -9` during a fan-out, then a restart",
        count: count(named.oneWayCalls, "one-way calls"),
        outcome: count(named.wrongStates, "states wrong"),
        holds: named.wrongStates === 0 && named.oneWayCalls > 0,
      },
    ];
  },
};
