// Real deaths of worker threads under load, every message counted: see worker-kills-run.mjs.
import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";

export interface WorkerKills {
  /** The number of deaths by cause. */
  readonly kills: Readonly<Record<string, number>>;
  /** Workers that main saw die. */
  readonly deaths: number;
  readonly told: number;
  /** Messages that took effect exactly once. */
  readonly got: number;
  readonly redelivered: number;
  /** Descriptions of lost, torn, reordered or duplicated messages. */
  readonly faults: readonly string[];
}

/**
 * Kills `kills` workers of a mesh under load, following the plan for `seed`. `burst` is the number of messages sent
 * each millisecond. Rejects when the run itself fails.
 */
export async function killWorkers(kills: number, seed: number, burst = 8): Promise<WorkerKills> {
  const file = fileURLToPath(new URL("./worker-kills-run.mjs", import.meta.url));
  const args = ["--max-old-space-size=96", file, String(kills), String(seed), String(burst)];
  const run = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"] });
  let said = "";
  let erred = "";
  run.stdout.on("data", (chunk) => {
    said += chunk;
  });
  run.stderr.on("data", (chunk) => {
    erred += chunk;
  });
  const code = await new Promise((resolve) => run.once("close", resolve));
  const line = said.split("\n").find((text) => text.startsWith("{"));
  if (code !== 0 || line === undefined)
    throw new Error(`the run with seed ${seed} ended with ${code}: ${erred.slice(-2_000)}`);
  return JSON.parse(line);
}
