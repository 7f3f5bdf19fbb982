// A schedule on three nodes meets rolling deploys, lost nodes, outages and cancellations at random, and must do what the model does.
// `SEEDS=500 npx vitest run schedule-histories-nodes` tries more seeds, and `SEEDS=1 SEED=77 TRACE=1` prints the steps of one.
import { expect, test } from "vitest";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { PUMPS, PumpNodes } from "../support/node-operations.ts";
import {
  endOf,
  expectedOf,
  observedOf,
  RandomReleases,
  schedulesOf,
} from "../support/random-releases.ts";
import { sizeOf } from "../support/release-check.ts";
import { ScheduleModel } from "../support/schedule-model.ts";

const SEEDS = Number(process.env.SEEDS ?? sizeOf({ usual: 4, release: 500 }));
const FIRST = (Number(process.env.SEED ?? 1) - 1) * SEEDS + 1;
/** Each step begins a second after a slot does, and the nodes have recovered from it before a window ends. */
const GRID = { slotMs: 12_000, slots: 4, windows: [undefined, 10_000] };
const STEPS = ["deploy", "deploy", "kill", "kill at T", "outage", "cancel"];

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))("seed %i", async (seed) => {
  const chance = new SeededRandom(seed, "history");
  const releases = new RandomReleases(chance, GRID);
  const model = new ScheduleModel({ hasNodes: true });
  const plant = new PumpNodes(seed, 3);
  const [ends, incidents] = [[], []];
  const log = (...words) => process.env.TRACE && console.log(Math.round(plant.dateMs), ...words);
  /** Up to when the model has run; undefined while no node leads. */
  let modelMs: number | undefined;
  let release = releases.draw();

  function catchUp(): void {
    if (modelMs === undefined) return;
    model.pass(modelMs, plant.dateMs);
    modelMs = plant.dateMs;
  }

  /** Which node leads is the nodes' choice, so the model is told of it. */
  function start(name: string) {
    const own = release;
    plant.schedules = schedulesOf(own, (key) => ({ key }));
    const node = plant.start(name);
    const { listeners, operations } = node.mesh.mainServices;
    const lead = operations.agenda.lead.bind(operations.agenda);
    listeners.on("operationEnded", (event) => node.isAlive && ends.push(endOf(event)));
    listeners.on("incident", ({ error }) => /dose/.test(error) && incidents.push(error));
    operations.agenda.lead = (items) => {
      log(name, "leads", JSON.stringify(own));
      model.begin(own, plant.dateMs);
      modelMs = plant.dateMs;
      lead(items);
    };
    return node;
  }

  const leader = () =>
    plant.alive.find(({ mesh }) => mesh.mainServices.operations.agenda.isLeading);
  const pass = (ms, isDone?) => plant.pass(ms, isDone).then(catchUp);
  const toSlot = (offsetMs, slots = 0) =>
    pass(
      (Math.floor(plant.dateMs / GRID.slotMs) + 1 + slots) * GRID.slotMs + offsetMs - plant.dateMs,
    );

  async function end(node, isGraceful): Promise<void> {
    log(isGraceful ? "stops" : "kills", node.name);
    if (node === leader()) {
      // On nodes, an occurrence is sent a minute before its T, which is more than any gap here.
      model.end(Infinity);
      modelMs = undefined;
    }
    if (isGraceful) node.mesh.inside(() => void node.stop());
    else plant.kill(node);
    await pass(5000, () => !node.isAlive);
  }

  async function replace(node, isGraceful): Promise<void> {
    await end(node, isGraceful);
    if (isGraceful && chance.happens(0.5)) plant.replaceDisk(node.name);
    await pass(chance.pick([0, 1500]));
    start(node.name);
  }

  const steps = {
    async deploy() {
      release = releases.draw();
      const first = leader();
      for (const node of plant.alive.filter((each) => each !== first)) {
        await replace(node, true);
        await pass(5000, () => plant.alive.every(({ isReady }) => isReady));
        await pass(1200);
      }
      await toSlot(1000);
      await replace(leader(), chance.happens(0.7));
    },
    kill: () => replace(chance.happens(0.7) ? leader() : chance.pick(plant.alive), false),
    async "kill at T"() {
      if (model.next === undefined) return;
      await pass(model.next - chance.pick([300, 30]) - plant.dateMs);
      await replace(chance.happens(0.7) ? leader() : chance.pick(plant.alive), false);
      // A second fault during the takeover may lose the result, which the model does not know.
      await pass(2000);
    },
    async outage() {
      const nodes = plant.alive;
      await Promise.all(nodes.map((node) => end(node, false)));
      await toSlot(1000, chance.below(3));
      if (chance.happens(0.7)) release = releases.draw();
      for (const { name } of nodes) start(name);
    },
    async cancel() {
      const [at, node] = [model.next, chance.pick(plant.alive)];
      if (at === undefined) return;
      model.cancel(at);
      const call = plant.on(node, () =>
        node.operations.cancel(`dose@${new Date(at).toISOString()}`),
      );
      await pass(5000, () => call.atMs !== undefined);
      expect(call).toMatchObject({ value: { acted: 0 }, error: undefined });
    },
  };

  await toSlot(1000);
  for (const name of ["n0", "n1", "n2"]) start(name);
  for (let i = 0; i < 5; i++) {
    await toSlot(1000);
    const step = chance.pick(STEPS);
    log(step);
    await steps[step]();
  }
  await toSlot(5000, 1);
  const expected = expectedOf(model);
  const states = await plant.states();
  expect(observedOf(states[0], ends, incidents)).toEqual(expected);
  expect(states).toEqual(PUMPS.map(() => expected.acts));
  expect(plant.world.oracle.violation).toBeUndefined();
});

// Whether a journal or the next orchestrator is first depends on the seed.
test.each(Array.from({ length: 10 }, (_, i) => i + 1))(
  "after an outage, no journal resumes the overdue occurrence of a removed schedule (seed %i)",
  async (seed) => {
    const plant = new PumpNodes(seed, 3);
    const at = (after) => new Date((Math.floor(after.getTime() / 20_000) + 1) * 20_000);
    plant.schedules = { dose: { at, payload: { key: 1 }, windowMs: 15_000 } };
    const nodes = await plant.open();
    const leader = nodes.find(({ mesh }) => mesh.mainServices.operations.agenda.isLeading);
    await plant.pass(21_000 - (plant.dateMs % 20_000));
    await plant.pass(10_000);
    const before = plant.acts.length;
    expect(before).toBeGreaterThan(0);
    for (const node of nodes) plant.kill(node);
    await plant.pass(10_000);
    plant.schedules = {};
    const codes = [];
    for (const { name } of [...nodes.filter((node) => node !== leader), leader]) {
      const { listeners } = plant.start(name).mesh.mainServices;
      listeners.on("operationEnded", ({ error }) => codes.push(error?.code));
    }
    await plant.pass(15_000);
    expect([plant.acts.length, codes.at(-1)]).toEqual([before, "MESH_CALL_UNCERTAIN"]);
  },
);
