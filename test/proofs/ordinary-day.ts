// The main job on a user's own agents with default options: load, a few failing agents, kill -9 and a restart.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { MeshOptions } from "../../index.ts";
import { agentModule, createMesh } from "../support/mesh.ts";
import { count, type Proof } from "./proof.ts";

const PROCESS = fileURLToPath(new URL("./ordinary-day-process.mjs", import.meta.url));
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
    const child = spawn(process.execPath, [PROCESS, JSON.stringify({ options, report, ...day })], {
      stdio: ["ignore", "ignore", "pipe"],
      timeout: day.durationMs + GRACE_MS,
    });
    let log = "";
    child.stderr.on("data", (chunk) => (log = (log + chunk).slice(-4_000)));
    const [code, signal] = await once(child, "close");
    if (signal !== "SIGKILL") throw new Error(`the mesh ended with ${signal ?? code}: ${log}`);

    const { least, most, ...counted } = JSON.parse(readFileSync(report, "utf8"));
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

export const ordinaryDay: Proof = {
  name: "ordinary-day",
  question:
    "With default options and a data directory, is every healthy agent served for ten minutes, and is every acknowledged state there after `kill -9`?",
  async run({ seed }) {
    const day = await runOrdinaryDay({ seed, durationMs: 600_000 });
    const faults = Object.entries(day.faults).map(
      ([what, times]) => `${what}: ${count(times, "times")}`,
    );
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
        outcome: faults.join("; ") || "0 healthy agents refused, restarted or left out",
        holds: faults.length === 0 && day.throws > 0,
      },
      {
        fault: "`kill -9` during a burst, then a restart",
        count: count(day.acknowledged, "acknowledged changes"),
        outcome: count(day.wrongStates, "states wrong"),
        holds: day.wrongStates === 0 && day.acknowledged > 0,
      },
    ];
  },
};
