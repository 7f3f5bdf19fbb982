// Generated workflows under crashes, failing steps and tools, bugs, timeouts, repeated keys, replays and cancellations, and generated
// trips with child runs, deadlines and every way to cancel, under the runtime's own trouble. Generated runs with
// signals, children, parallel steps and schedules are replayed at every await, and compared with undisturbed ones.
// `WORKFLOW_SEEDS=500 npx vitest run test/named/workflows.slow` tries more.
import { expect, test } from "vitest";
import { seededRandom } from "../../base/platform/clock.ts";
import { testMesh } from "../../dist/testing/index.js";
import * as kinds from "../agents/workflow-kinds.mjs";
import { plansOf, play } from "../support/signalled-runs.ts";
import { outcomesOf, travel, tripsOf } from "../support/trips.ts";
import { checkOnePath, checkToolChanges, programOf, WAYS } from "../support/workflows.ts";

const ORDERS = 12;
const FIRST_SEED = Number(process.env.SEED ?? 1) * 1000;
const SEEDS = Array.from(
  { length: Number(process.env.WORKFLOW_SEEDS ?? 5) },
  (_, i) => FIRST_SEED + i,
);

test.each(SEEDS)("the effects of each workflow are those of one path (seed %i)", async (seed) => {
  const generator = seededRandom(seed);
  const random = () => generator.next();
  const { world } = kinds;
  Object.assign(world, { effects: [], random, isCalm: false });
  await using mesh = await testMesh({ kinds, seed, log: "silent", realWaitMs: 1 });
  const errors = [];
  const orders = Array.from({ length: ORDERS }, (_, i) => {
    const way = WAYS[i % WAYS.length];
    return { key: `o${i}`, way, program: programOf(random), isCancelled: false };
  });
  const call = ({ key, program }, options) =>
    mesh
      .get("order", key, { timeoutMs: world.isCalm ? 60_000 : 50 + random() * 2000, ...options })
      .work(program)
      .catch((error) => errors.push(error.code));
  const repeat = (order) => order.way === "keyed" && call(order, { idempotencyKey: "k" });

  for (const order of orders) {
    const { key, way, program } = order;
    if (way === "scheduled") await mesh.get("order", key).later(program);
    else if (way === "one-way") await mesh.get("order", key, { oneWay: true }).work(program);
    else if (way === "direct") void call(order, {});
    else void repeat(order);
  }
  for (let round = 0; round < 30; round++) {
    await mesh.advance(1 + random() ** 3 * 1500);
    const order = orders[Math.floor(random() * ORDERS)];
    const fault = random();
    if (fault < 0.15) await mesh.crash();
    else if (fault < 0.3) await mesh.crashWorker();
    else if (fault < 0.45) await mesh.deadLetters.replayAll({ reason: "refused" });
    else if (fault < 0.9) for (const each of orders) random() < 0.5 && void repeat(each);
    else {
      // An operator who cancels a cancelled run deletes it, and a repeat of its key then rightly starts over.
      const [run] = order.isCancelled
        ? []
        : await mesh.named.runs.list({ agent: `order:${order.key}` });
      order.isCancelled = true;
      if (run && random() < 0.5) await mesh.named.runs.cancel(run.agent, run.id).catch(() => {});
      else await mesh.get("order", order.key, { oneWay: true }).cancel();
    }
  }
  world.isCalm = true;
  for (let round = 0; round < 2; round++) {
    await mesh.advance(70_000);
    await mesh.deadLetters.replayAll({ reason: "refused" });
    for (const order of orders) void repeat(order);
  }
  await mesh.advance(70_000);

  const runs = await mesh.named.runs.list();
  expect(runs.filter(({ status }) => status === "open" || status === "retrying")).toEqual([]);
  expect([...errors, ...runs.map(({ error }) => error)].join()).not.toMatch(
    /STEP_ORDER|without it|STEP_CHANGES|cannot restore|NOT_AWAITED|without awaiting/,
  );
  for (const { key, way, isCancelled } of orders) {
    const results = await mesh.get("order", key).results();
    const steps = world.effects.filter(({ order }) => order === key);
    checkOnePath({ steps, lines: await mesh.get("ledger", key).lines(), results });
    checkToolChanges(await mesh.get("order", key).changes(), results);
    // Nothing is lost: it has finished, or an operator can see why not. A direct caller has had its error.
    const isListed = runs.some(({ agent }) => agent === `order:${key}`);
    if (way !== "direct" && !isCancelled) expect(results.length + Number(isListed), key).toBe(1);
  }
  expect(world.effects.length).toBeGreaterThan(ORDERS);
});

test.each(SEEDS)("no disturbance changes the result of a trip (seed %i)", async (seed) => {
  const trips = tripsOf(seed);
  const calm = await travel(seed, trips, true);
  const disturbed = await travel(seed, trips, false);
  for (const [i, trip] of trips.entries()) {
    const name = JSON.stringify(trip);
    const outcomes = disturbed[i].map(({ outcome }) => outcome);
    if (trip.racesInRound === undefined) {
      expect(outcomes, name).toEqual(outcomesOf(trip));
      expect(disturbed[i], name).toEqual(calm[i]);
    } else expect([["booked"], ["MESH_CANCELLED"]], name).toContainEqual(outcomes);
  }
});

test.each(SEEDS)(
  "no replay changes a run, or loses or repeats a signal (seed %i)",
  async (seed) => {
    const plans = plansOf(seed, ORDERS);
    const calm = await play(seed, plans, false);
    const replayed = await play(seed, plans, true);
    // Each copy of a late one-way signal is a dead letter, and the disturbed runs are sent more copies.
    const visible = ({ attempts: _, letters, ...rest }) => ({ ...rest, letters: new Set(letters) });
    for (const [i, plan] of plans.entries()) {
      const name = JSON.stringify(plan);
      expect(calm[i].attempts, name).toBe(1);
      expect(replayed[i].attempts, name).toBeGreaterThan(2 * plan.program.length);
      if (!plan.isRacing) expect(visible(replayed[i]), name).toEqual(visible(calm[i]));
      for (const result of [calm[i], replayed[i]]) checkSignals(plan, result);
    }
    expect(calm.flatMap(receivedIn).length).toBeGreaterThan(2);
  },
);

function receivedIn({ outcomes }) {
  return outcomes.flatMap(({ outcome }) => outcome?.value ?? []);
}

/** An accepted signal is received once or is a dead letter, and a refused one reaches no run. */
function checkSignals(plan, result): void {
  const { outcomes, answers, letters } = result;
  const arrived = [...receivedIn(result), ...letters];
  expect(outcomes).toHaveLength(plan.program.length);
  for (const { id, way, tick } of plan.signals) {
    const name = `signal ${id} of ${JSON.stringify({ plan, result })}`;
    const isLate = tick > outcomes.at(-1).tick;
    const expected = {
      awaited: isLate ? "MESH_RUN_NOT_FOUND" : "accepted",
      "one-way": "accepted",
      invalid: "MESH_INVALID_INPUT",
      forbidden: "MESH_FORBIDDEN",
    }[way];
    const codes = answers.flatMap(([of, code]) => (of === id ? code : []));
    expect(new Set(codes), name).toEqual(new Set([expected]));
    if (isLate && way === "one-way") expect(letters, name).toContain(id);
    else
      expect(
        arrived.filter((each) => each === id),
        name,
      ).toHaveLength(Number(expected === "accepted"));
  }
}
