import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ROOT } from "../support/project.ts";

const LIMIT_MS = 240_000;

/** Starts the built benchmarks at their small sizes, with an empty temporary directory and no other programs. */
function startBench(...args: string[]) {
  const temporary = mkdtempSync(join(tmpdir(), "bench-"));
  const child = spawn(process.execPath, ["dist/bench/index.js", "--smoke", ...args], {
    cwd: ROOT,
    env: { TMPDIR: temporary, PATH: "" },
  });
  const output = { stdout: "", stderr: "" };
  child.stdout.on("data", (chunk) => (output.stdout += chunk));
  child.stderr.on("data", (chunk) => (output.stderr += chunk));
  const exitCode = once(child, "close").then(([code]) => code);
  onTestFinished(async () => {
    child.kill("SIGTERM");
    await exitCode;
    rmSync(temporary, { recursive: true });
  });
  return { child, output, exitCode, temporary };
}

/** The IDs of the processes whose temporary directory is below `directory`. */
function processesUsing(directory: string): string[] {
  return readdirSync("/proc").filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/environ`, "utf8").includes(`TMPDIR=${directory}/`);
    } catch {
      // Not a process, or one that has ended or belongs to another user.
      return false;
    }
  });
}

test(
  "without a name, acting at T, heartbeats, mailboxes, calls, durable calls and a cascade run with only Node",
  async () => {
    const { output, exitCode, temporary } = startBench();
    expect(await exitCode, output.stderr).toBe(0);
    const [, , , ...rows] = output.stdout.trimEnd().split("\n");
    expect(rows.map((row) => row.split(" ")[0])).toEqual([
      ...Array(26).fill("working-day.tells-ahead"),
      "workload.heartbeats",
      "workload.ping-pong",
      "workload.ping-pong-cross",
      "workload.counter",
      "workload.ask",
      "named.call",
      "named.calls",
      "named.calls-disk",
      "workload.cascade",
    ]);
    expect(output.stdout).not.toContain("nact");
    expect(readdirSync(temporary)).toEqual([]);
  },
  LIMIT_MS,
);

test(
  "--without leaves out a bench or a peer, and refuses any other name",
  async () => {
    const without = ["--without", "idle", "--without", "a durable call"];
    const { output, exitCode } = startBench("named.step", "idle", ...without);
    expect(await exitCode, output.stderr).toBe(0);
    expect(output.stdout).toContain("named.step");
    expect(output.stdout).not.toMatch(/idle|a durable call/);
    expect(await startBench("named.step", ...without).exitCode).toBe(2);
  },
  LIMIT_MS,
);

test.skipIf(process.platform !== "linux")(
  "Ctrl-C keeps the finished rows, and leaves no process or file",
  async () => {
    const { child, output, exitCode, temporary } = startBench(
      "workload.ask",
      "named.calls-disk",
      "named.all",
    );
    // The runner, and a contestant with its data directory.
    const isWriting = (): boolean =>
      output.stderr.includes("named.calls-disk") && processesUsing(temporary).length >= 2;
    await expect.poll(isWriting, { timeout: LIMIT_MS, interval: 10 }).toBe(true);
    // A stopped process does not react to Ctrl-C, like one that hangs. It also keeps the run from finishing first.
    for (const pid of processesUsing(temporary)) process.kill(Number(pid), "SIGSTOP");
    child.kill("SIGINT");

    expect(await exitCode).toBe(130);
    expect(output.stdout).toMatch(/^workload\.ask +time +[\d.]+ µs/m);
    expect(processesUsing(temporary)).toEqual([]);
    expect(readdirSync(temporary)).toEqual([]);
  },
  LIMIT_MS,
);
