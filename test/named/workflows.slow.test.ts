// Generated workflows under crashes, failing steps, bugs, timeouts, repeated keys, replays and cancellations, and generated
// trips with child runs, deadlines and every way to cancel, under the runtime's own trouble.
// `WORKFLOW_SEEDS=500 npx vitest run test/named/workflows.slow` tries more.
import { expect, test } from "vitest";
import { testMesh } from "../../dist/testing/index.js";
import { seededRandom } from "../../platform/clock.ts";
import * as kinds from "../agents/workflow-kinds.mjs";
import { outcomesOf, travel, tripsOf } from "../support/trips.ts";
import { checkOnePath, programOf, WAYS } from "../support/workflows.ts";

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
    return { key: `o${i}`, way, program: programOf(random, way), isCancelled: false };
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
      order.isCancelled = true;
      const [run] = await mesh.named.runs.list({ agent: `order:${order.key}` });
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
    /STEP_ORDER|without it/,
  );
  for (const { key, way, isCancelled } of orders) {
    const results = await mesh.get("order", key).results();
    const steps = world.effects.filter(({ order }) => order === key);
    checkOnePath({ steps, lines: await mesh.get("ledger", key).lines(), results });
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
