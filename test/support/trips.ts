/** Generated trips for test/agents/trip-kinds.mjs, what happens to them, and the check of what they have done. */
import assert from "node:assert/strict";
import { testMesh } from "../../dist/testing/index.js";
import { SeededRandom } from "../../dist/testing/simulator/random.js";
import * as trips from "../agents/trip-kinds.mjs";

const { world, DEADLINE_MS, ...kinds } = trips;

/** When the trips that wait are cancelled. All short legs have long ended by then. */
const CANCEL_MS = 0.6 * DEADLINE_MS;
const LONG_MS = 1.25 * DEADLINE_MS;
const [ADA, EVE] = [{ id: "ada" }, { id: "eve" }];
const OFFICES = ["a", "b"];

const WAITS = ["child", "grandchild", "sleep", "back-off"];
const LEGS = [...WAITS, "child", "child in a step", "step", "all", "delegate"];

/** The ways to cancel. Each resolves once the mesh has the cancellation. */
const CANCELS = {
  direct: (get) => get({ timeoutMs: 300_000 }).cancel("now"),
  "one-way": (get) => get({ oneWay: true }).cancel("now"),
  repeated: (get) => get({ timeoutMs: 300_000, idempotencyKey: "once" }).cancel("now"),
  client: (_, { client }, { kind, key }) =>
    client.get(kind, key, { timeoutMs: 200_000 }).cancel("now"),
  all: (_, { mesh }) => mesh.all("group", { stored: true, user: ADA }).cancel("now"),
  async operator(_, { mesh }, { kind, key }) {
    const [run] = await mesh.named.runs.list({ agent: `${kind}:${key}` });
    if (run) await mesh.named.runs.cancel(run.agent, run.id);
  },
  scheduled: async () => {},
};

/** Calls that must cancel nothing. */
const MISFIRES = {
  refused: (get) => get({ user: EVE }).cancel("now"),
  "refused one-way": (get) => get({ user: EVE, oneWay: true }).cancel("now"),
  invalid: (get) => get().cancel(7),
};

const DISTURBANCES = {
  crash: (mesh) => mesh.crash(),
  "worker crash": (mesh) => mesh.crashWorker(),
  "graceful stop": (mesh) => mesh.redeploy(),
  backup: (mesh) => mesh.liveCut(),
  unload: (mesh) => mesh.advance(3000),
  async neighbour(mesh, newKey) {
    await mesh.get("neighbour", newKey(), { oneWay: true }).kill();
    await mesh.advance(100);
  },
};

/**
 * One trip for each fate. One that is cancelled or has a deadline waits in its last leg. One that is `racing` is cancelled at
 * any moment instead, so its outcome is open.
 */
export function tripsOf(seed: number) {
  const generator = new SeededRandom(seed, "trips");
  const pick = (items) => items[generator.below(items.length)];
  const fates = ["none", "deadline", ...Object.keys(CANCELS), ...Object.keys(MISFIRES)];
  const racing = Array.from({ length: 4 }, () => pick(["direct", "one-way", "client", "operator"]));
  return [...fates, ...racing].map((fate, i) => {
    const isRacing = i >= fates.length;
    const legs = Array.from({ length: 1 + generator.below(3) }, () => ({
      type: pick(LEGS),
      ms: pick([0, 300, 4000, ...(isRacing ? [] : [35_000])]),
    }));
    if (!isRacing) legs.push({ type: pick(WAITS), ms: LONG_MS });
    const kind = { deadline: "hurried", all: "group" }[fate] ?? "trip";
    const racesInRound = isRacing ? generator.below(8) : undefined;
    return { kind, key: `t${i}`, fate, legs, racesInRound, way: pick(["one-way", "scheduled"]) };
  });
}

/** Runs the trips to their ends, and returns each one's results. */
export async function travel(seed: number, plans: ReturnType<typeof tripsOf>, isCalm: boolean) {
  const generator = new SeededRandom(seed, "disturbances");
  await using mesh = await testMesh({ kinds, seed, log: "silent", realWaitMs: 1 });
  world.effects = new Map();
  let kills = 0;
  world.killWorkerOf = (name) => {
    mesh.threads.die(mesh.workerOf(name), "it hangs");
    kills++;
  };
  const links = { mesh, client: await mesh.connect({ user: ADA, latencyMs: 20 }) };
  const getOf = (plan) => (options) => mesh.get(plan.kind, plan.key, { user: ADA, ...options });
  const cancel = (plan) => CANCELS[plan.fate](getOf(plan), links, plan);
  const startMs = mesh.nowMs;
  const advanceTo = (ms) => mesh.advance(Math.max(0, startMs + ms - mesh.nowMs));
  let neighbours = 0;
  async function rounds(count: number, each = (_round: number) => {}) {
    for (let round = 0; round < count; round++) {
      each(round);
      await mesh.advance(1 + generator.next() ** 3 * 3000);
      const all = Object.values(DISTURBANCES);
      if (!isCalm) await all[generator.below(all.length)](mesh, () => `n${neighbours++}`);
    }
  }
  /** As a caller does whose call may be lost with the process. */
  async function insist(plan) {
    for (let tries = 0; tries < 20 && (await getOf(plan)().results()).length === 0; tries++) {
      await cancel(plan).catch(() => {});
      await mesh.advance(5000);
    }
  }

  for (const key of OFFICES) await mesh.get("office", key).tell("open");
  for (const plan of plans) {
    const { key, fate, legs, way } = plan;
    const get = getOf(plan);
    if (fate === "scheduled") await get().cancelAfter(CANCEL_MS);
    if (way === "scheduled") await get().later(key, legs);
    else await get({ oneWay: true }).book(key, legs);
  }
  const misfire = () => {
    for (const plan of plans) MISFIRES[plan.fate]?.(getOf(plan)).catch(() => {});
  };
  await rounds(8, (round) => {
    for (const plan of plans) if (plan.racesInRound === round) cancel(plan).catch(() => {});
    if (round % 3 === 1) misfire();
  });

  await advanceTo(CANCEL_MS - 500);
  const cancelled = plans.filter((plan) => plan.fate in CANCELS && plan.racesInRound === undefined);
  for (const plan of cancelled) cancel(plan).catch(() => {});
  misfire();
  await rounds(4);
  for (const plan of cancelled) await insist(plan);

  // The next run of each such agent is hit by nothing, though the cancellation is resent, redelivered or repeated.
  await mesh.advance(10_000);
  for (const plan of cancelled) {
    const legs = [{ type: "child", ms: 20_000 }];
    await getOf(plan)({ oneWay: true }).book(`${plan.key} again`, legs);
  }
  const repeated = cancelled.find(({ fate }) => fate === "repeated");
  await rounds(3, () => void cancel(repeated).catch(() => {}));

  for (const ms of [DEADLINE_MS, LONG_MS]) {
    await advanceTo(ms - 500);
    await rounds(3);
  }
  await advanceTo(2 * LONG_MS);

  assert.ok(kills >= neighbours, "a neighbour has not killed its worker");
  // A cancelled child is kept, so that a repeat of its call gets the same answer.
  const left = (await mesh.named.runs.list()).filter(({ status }) => status !== "cancelled");
  assert.deepEqual(left, [], "a run is left");
  const results = await Promise.all(plans.map((plan) => getOf(plan)().results()));
  const told = await Promise.all(OFFICES.map((key) => mesh.get("office", key).told()));
  checkEffects(plans, results, told);
  return results;
}

/** The outcomes of a trip's runs, unless it is racing. */
export function outcomesOf({ fate }): string[] {
  if (fate === "deadline") return ["MESH_DEADLINE"];
  return fate in CANCELS ? ["MESH_CANCELLED", "booked"] : ["booked"];
}

function checkEffects(plans, results, told: string[][]): void {
  const effects = [...world.effects.values()];
  const texts = effects.map(({ what, at }) => `${what} ${at}`);
  assert.equal(new Set(texts).size, texts.length, "an effect has had two ids");
  for (const [i, { key }] of plans.entries())
    for (const [run, { outcome, rooms }] of results[i].entries()) {
      const name = run === 0 ? key : `${key} again`;
      const isOfTrip = ({ at }) => at.startsWith(`${name}/`);
      const booked = effects.filter((effect) => effect.what === "book" && isOfTrip(effect));
      const known = booked.map(({ at }) => at);
      assert.deepEqual(known, rooms, `${name} has a room of which it does not know`);
      const refund = texts.indexOf(`refund ${name}`);
      assert.equal(refund >= 0, outcome !== "booked", `${name} is both refunded and booked`);
      const late = refund < 0 ? [] : effects.slice(refund).filter(isOfTrip);
      assert.deepEqual(late, [], `a child of ${name} has gone on after the refund`);
    }
  const delegated = told.flat().filter((text) => text.startsWith("delegate"));
  for (const list of [...told, delegated])
    assert.equal(new Set(list).size, list.length, "a call has taken effect twice");
}
