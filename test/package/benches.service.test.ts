import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { beforeAll, expect, test } from "vitest";
import { BENCHES } from "../../bench/benches.ts";
import { firstPaint } from "../../bench/console/first-paint.ts";
import type { Figure } from "../../bench/harness/harness.ts";
import { type ProgramName, testWith } from "../support/programs.ts";
import { IS_RELEASE_CHECK } from "../support/release-check.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const LIMIT_MS = 180_000;
/** Each contestant also has a separate time limit. */
const ALL_LIMIT_MS = IS_RELEASE_CHECK ? 1_800_000 : 300_000;
/** Running every bench takes minutes, so only a release check does. These cover the harness and its peers. */
const SAMPLE = ["headline", "workload.ask", "workload.heartbeats", "named.calls-disk"];
/** A release check runs them in several steps, such as `2/3`. */
const [SHARD, SHARDS] = (process.env.MESH_BENCH_SHARD ?? "1/1").split("/").map(Number);
const SUBJECTS = BENCHES.filter(({ name }, index) =>
  IS_RELEASE_CHECK ? index % SHARDS === SHARD - 1 : SAMPLE.includes(name),
);
/** The peers whose names begin with it are omitted if it is not installed. */
const OPTIONAL_PEER = "Erlang";

interface Ended {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the benches of the built package. */
async function bench(...args: string[]): Promise<Ended> {
  const run = spawn(process.execPath, ["--expose-gc", "dist/bench/index.js", ...args], {
    cwd: ROOT,
    stdio: ["ignore", "pipe", "pipe"],
    // Otherwise a bench would outlive the test that gave up on it.
    timeout: ALL_LIMIT_MS,
  });
  let [stdout, stderr] = ["", ""];
  run.stdout.on("data", (chunk) => (stdout += chunk));
  run.stderr.on("data", (chunk) => (stderr += chunk));
  const status = await new Promise<number | null>((resolve) => run.once("close", resolve));
  return { status, stdout, stderr };
}

function programsOf(bench: string): ProgramName[] {
  if (bench === "load.transfers") return ["postgresql"];
  if (bench.startsWith("link.")) return ["nats-server"];
  if (bench === "stored-actors.calls") return ["ps"];
  if (bench === "stored-actors.sync") return ["ps", "strace"];
  return bench === firstPaint.name ? ["chromium"] : [];
}

/** These run in one process, because loading takes longer than most of them measure. The others run alone. */
const TOGETHER = SUBJECTS.map(({ name }) => name).filter((name) => programsOf(name).length === 0);
let together: Ended;

beforeAll(async () => {
  together = await bench(...TOGETHER, "--smoke", "--json");
}, ALL_LIMIT_MS);

async function figuresOf(name: string): Promise<Figure[]> {
  const { stdout, stderr } = TOGETHER.includes(name)
    ? together
    : await bench(name, "--smoke", "--json");
  const figures = stdout
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line) as Figure)
    .filter((figure) => figure.bench === name);
  expect(figures, stderr).not.toEqual([]);
  return figures;
}

for (const subject of SUBJECTS)
  testWith(...programsOf(subject.name))(
    `${subject.name} verifies its result at a small size and prints each metric once`,
    async () => {
      const figures = await figuresOf(subject.name);
      expect(figures.map(({ metric }) => metric)).toEqual(Object.keys(subject.metrics));
      for (const figure of figures) {
        expect(Object.keys(figure)).toEqual([
          "bench",
          "metric",
          "value",
          "unit",
          "min",
          "max",
          "runs",
          "peers",
        ]);
        expect(figure.bench).toBe(subject.name);
        expect(figure.unit).toBe(subject.metrics[figure.metric].unit);
        expect(figure.min).toBeLessThanOrEqual(figure.value);
        expect(figure.value).toBeLessThanOrEqual(figure.max);
        expect(figure.runs).toBe(1);
        // On a short trace, a predictor can have a share or a median error of 0.
        // No call of a mesh without a disk waits for a sync.
        const least =
          subject.name === "arrival" || figure.metric === "waited" ? 0 : Number.MIN_VALUE;
        for (const [peer, theirs] of Object.entries(figure.peers)) {
          // Erlang reads its processor time in ticks of 10 ms, and a small load can take less than one.
          const isInTicks = figure.metric === "cpu" && peer.startsWith(OPTIONAL_PEER);
          expect(theirs, figure.metric).toBeGreaterThanOrEqual(isInTicks ? 0 : least);
        }
      }
      const measured = new Set(figures.flatMap(({ peers }) => Object.keys(peers)));
      const required = (names) =>
        [...names].filter((name) => !name.startsWith(OPTIONAL_PEER)).sort();
      expect(required(measured)).toEqual(required(Object.keys(subject.peers)));
    },
    LIMIT_MS,
  );

test("the sample names only benches that exist", () => {
  expect(BENCHES.map(({ name }) => name)).toEqual(expect.arrayContaining(SAMPLE));
});

test("an unknown bench is rejected with a list of the available ones", async () => {
  const { status, stdout, stderr } = await bench("workload", "tell.nobody");
  expect(status).toBe(2);
  expect(stdout).toBe("");
  expect(stderr).toContain("unknown bench: tell.nobody");
  for (const { name } of BENCHES) expect(stderr).toContain(`  ${name} `);
});

test("a non-numeric --runs and an unknown option are rejected", async () => {
  const { status, stderr } = await bench("--runs", "many");
  expect(stderr).toContain("--runs must be a whole number: many");
  expect(status).toBe(2);
  expect((await bench("--fast")).status).toBe(2);
});

test("--help names every bench, its question and its sizes", async () => {
  const { status, stdout } = await bench("--help");
  expect(status).toBe(0);
  for (const { name, question } of BENCHES) {
    expect(stdout).toContain(name);
    expect(stdout).toContain(question);
  }
});

test("--markdown prints the machine and a table of the figures", async () => {
  const { status, stdout, stderr } = await bench("named.call", "--smoke", "--markdown");
  expect(status, stderr).toBe(0);
  const lines = stdout.split("\n");
  expect(lines[0]).toContain(`Node ${process.version}`);
  expect(lines[2]).toMatch(/^\| bench \| metric \| median \|/);
  expect(lines[4]).toMatch(/^\| named\.call \| \w+ \| [\d.]+ µs \|/);
});

test(
  "headline --markdown prints a column for each contestant, and one number in each cell",
  async () => {
    const args = ["headline", "--smoke", "--markdown", "--without", OPTIONAL_PEER];
    const { status, stdout, stderr } = await bench(...args);
    expect(status, stderr).toBe(0);
    expect(stdout.trimEnd().split("\n").slice(2), stderr).toEqual([
      "| headline | mesh-30k | nact | postMessage |",
      "| --- | ---: | ---: | ---: |",
      expect.stringMatching(/^\| heartbeats a second \|( [\d,]+ \|){3}$/),
      expect.stringMatching(/^\| share of a core at [^|]+ \|( [\d.]+% \|){3}$/),
      expect.stringMatching(/^\| median lateness at T \|( [\d.,]+ ms \|){3}$/),
    ]);
  },
  LIMIT_MS,
);
