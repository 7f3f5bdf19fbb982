// The named agents of the ordinary-day proof, under calls, fan-outs and timed calls to all, beside a slow agent and a hung
// action. When its time is over it writes what was acknowledged to a file, and kills itself in the middle of a fan-out.
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "../../dist/index.js";

const { options, report, seed, durationMs, campaigns, size, isTimed } = JSON.parse(process.argv[2]);
const mesh = await createMesh(options);
const users = Array.from({ length: campaigns * size }, (_, i) => i);

/** Bounds of each user's total and each campaign's rounds: what was acknowledged, and what was sent. */
const totals = { least: users.map(() => 0), most: users.map(() => 0) };
const rounds = { least: Array(campaigns).fill(0), most: Array(campaigns).fill(0) };
const counts = { calls: 0, timedCalls: 0, timedActions: 0 };
const faults = {};
const fault = (what) => (faults[what] = (faults[what] ?? 0) + 1);

let state = seed >>> 0;
function random(below) {
  state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
  return Math.floor((state / 2 ** 32) * below);
}

function acknowledged(user, total) {
  if (total <= totals.least[user] || total > totals.most[user])
    fault("an agent answered a wrong total");
  totals.least[user] = total;
}

async function call(user) {
  counts.calls++;
  totals.most[user]++;
  await mesh
    .get("user", String(user))
    .add()
    .then(
      (total) => acknowledged(user, total),
      (error) => fault(`a call of a healthy agent rejected with ${error.code}`),
    );
}

function fanOut() {
  return rounds.most.map(async (_, key) => {
    rounds.most[key]++;
    await mesh.get("campaign", String(key), { oneWay: true }).send(size);
    rounds.least[key]++;
  });
}

async function callAll() {
  counts.timedCalls++;
  const result = await mesh
    .all("user", isTimed ? { at: "in 2s" } : { at: "now", timeoutMs: 60_000 })
    .add();
  for (const [key, { status, value }] of result.outcomes) {
    if (status !== "skipped") totals.most[key]++;
    if (status === "ready") acknowledged(Number(key), value);
    else fault(`a healthy agent was ${status} in a call to all`);
    counts.timedActions++;
  }
}

const hung = mesh.get("indexer", "hung", { oneWay: true });
await hung.plan();
await sleep(100);
await hung.read();
for (
  const endMs = performance.now() + durationMs;
  performance.now() < endMs || counts.timedCalls === 0;
) {
  await Promise.all([...fanOut(), ...users.map(call)]);
  await Promise.all(rounds.most.map((_, key) => mesh.get("archive", String(key)).read()));
  await callAll();
  const { mode, restarts, messages } = mesh.status();
  if (mode !== "FULL") fault(`the mode was ${mode}`);
  if (restarts.workers + restarts.agents > 0) fault("a worker or an agent was restarted");
  if (messages.deadLettered > 0) fault("there were dead letters");
  await sleep(random(Math.min(3_000, durationMs / 10)));
}

const incidents = mesh.incidents().map(({ subject, decision }) => ({ subject, decision }));
const backlog = mesh.status().overflow?.messages ?? 0;
await Promise.all(fanOut());
writeFileSync(report, JSON.stringify({ ...counts, faults, totals, rounds, incidents, backlog }));
process.kill(process.pid, "SIGKILL");
