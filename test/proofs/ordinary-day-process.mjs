// The mesh of the ordinary-day proof, under bursts of asks and cascades. When its time is over it begins one more burst,
// writes what was acknowledged to a file, and kills itself with SIGKILL in the middle of that burst.
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "../../dist/index.js";
import { isFaulty } from "../agents/ordinary-day-agent.mjs";

const { options, report, seed, durationMs, timeoutMs } = JSON.parse(process.argv[2]);
const mesh = await createMesh(options);
const agents = mesh.select("all");

/** Bounds of each agent's total: what it acknowledged, and that plus the messages whose outcome is unknown. */
const least = agents.map(() => 0);
const most = agents.map(() => 0);
const counts = { asks: 0, cascades: 0, throws: 0 };
/** What went wrong, and how often. */
const faults = {};
const fault = (what) => (faults[what] = (faults[what] ?? 0) + 1);

let replacedWorkers = 0;
let state = seed >>> 0;
function random(below) {
  state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
  return Math.floor((state / 2 ** 32) * below);
}

function acknowledged(agent, total) {
  if (total <= least[agent] || total > most[agent]) fault("an agent answered a wrong total");
  least[agent] = total;
}

async function ask(agent, draw) {
  counts.asks++;
  most[agent]++;
  try {
    const answer = await mesh.ask(agent, { add: 1, draw }, timeoutMs && { timeoutMs });
    if (answer.state === 1) acknowledged(agent, answer.value);
    else if (!isFaulty(agent)) fault("a healthy agent did not answer an ask");
  } catch (error) {
    most[agent]--;
    if (!isFaulty(agent)) fault(`an ask to a healthy agent was refused with ${error.code}`);
    else if (error.code === "MESH_AGENT_FAILED") counts.throws++;
  }
}

function burst() {
  const draw = random(2 ** 31);
  return agents.map((agent) => ask(agent, draw));
}

const CASCADES = [
  [{}, {}],
  [{ at: "now" }, { strategy: "wave" }],
  [{ at: "in 2s" }, { strategy: "parallel" }],
];

async function cascade() {
  const [timing, how] = timeoutMs
    ? [{ at: "now" }, { strategy: "parallel", timeoutMs }]
    : CASCADES[counts.cascades % CASCADES.length];
  counts.cascades++;
  const operation = { payload: { add: 1, draw: random(2 ** 31) }, ...timing };
  const result = await mesh.cascade(operation, { ...how, answers: true });
  let outcomes = 0;
  for (const { address, state, skipped, failed, value } of result.outcomes()) {
    const agent = mesh.ref(address);
    outcomes++;
    if (failed) counts.throws++;
    else if (!skipped) most[agent]++;
    if (state === 1) acknowledged(agent, value);
    else if (!isFaulty(agent))
      fault(
        `a healthy agent was ${skipped ? "skipped" : "not READY"} in a cascade at ${timing.at ?? "the default time"}`,
      );
  }
  if (result.selected !== agents.length || outcomes !== agents.length)
    fault("a cascade did not account for every agent");
}

for (
  const endMs = performance.now() + durationMs;
  performance.now() < endMs || counts.cascades === 0;
) {
  for (let left = 1 + random(3); left > 0; left--) await Promise.all(burst());
  for (let left = 1 + random(3); left > 0; left--) await cascade();
  const { mode, openCircuits, restarts } = mesh.status();
  if (mode !== "FULL") fault(`the mode was ${mode}`);
  if (openCircuits !== undefined) fault("a circuit breaker was open");
  if (restarts.workers > replacedWorkers) {
    const cause = mesh.incidents().find(({ decision }) => decision === "replace-worker")?.error;
    fault(`a worker was replaced (${cause})`);
  }
  replacedWorkers = restarts.workers;
  if (restarts.agents > counts.throws) fault("more agents were restarted than had thrown");
  await sleep(random(Math.min(3_000, durationMs / 10)));
}

await burst()[agents.length >> 2];
writeFileSync(report, JSON.stringify({ ...counts, faults, least, most }));
process.kill(process.pid, "SIGKILL");
