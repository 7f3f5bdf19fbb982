// What the user sees of a mesh whose workers rehearse a large cascade: nothing of the rehearsals.
import { describe, expect, onTestFinished, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { watchRehearsedEvents } from "../support/rehearsed-events.mjs";

const VALVES = 2000;
const CHILDREN = 80;
const TOPOLOGY = {
  sectors: 2,
  clustersPerSector: 2,
  agentsPerCluster: VALVES / 4,
  spawnCapacity: CHILDREN,
  classes: { CLASS_A_EDGE: 1 },
};
const SAVED = { snapshot: (state) => state, restore: (snapshot) => snapshot };
const FIRST = "sector-1/cluster-1/agent-1";
const LAST = "sector-2/cluster-2/agent-500";

/** Valves that spawn on request, and tell their neighbor when they act. Returns when the first rehearsal has run. */
async function rehearsing(operation = {}, options = {}) {
  const seen = { acts: 0, told: 0, events: [], rehearsals: 0, children: [] };
  let unwatch: (() => void) | undefined;
  onTestFinished(() => unwatch?.());
  const child = defineAgent({
    ...SAVED,
    init: () => ({ turns: 0 }),
    receive: (state) => ready(state.turns++),
  });
  const agent = defineAgent({
    ...SAVED,
    init(ctx) {
      unwatch ??= watchRehearsedEvents(ctx, () => seen.rehearsals++);
      return { acts: 0 };
    },
    receive(state, message, ctx) {
      if (message === "told") seen.told++;
      for (let i = 0; message === "spawn" && i < CHILDREN / 2; i++)
        seen.children.push(ctx.spawn(child));
      return ready(state.acts);
    },
    act(state, _message, ctx) {
      seen.acts++;
      state.acts++;
      ctx.tell(ctx.self ^ 1, "told");
    },
  });
  const mesh = await testMesh({ agent, topology: TOPOLOGY, workers: 2, log: "silent", ...options });
  mesh.on("emit", ({ name }) => seen.events.push(name));
  const result = mesh.cascade({ payload: "open", at: "in 800ms", ...operation });
  result.catch(() => {});
  for (let i = 0; i < 100 && seen.rehearsals < 2; i++) await mesh.advance(10);
  expect(seen.rehearsals).toBeGreaterThan(1);
  const expectNoSigns = () => {
    expect(seen.events).toEqual([]);
    expect(mesh.deadLetters.list()).toEqual([]);
    expect(mesh.status().lost).toBe(0);
  };
  return { mesh, seen, result, expectNoSigns };
}

describe.each([0, 200])("with aheadMs %i", (aheadMs) => {
  const operation = aheadMs === 0 ? {} : { aheadMs };

  test("rehearsals change no count, and a crash after them restores only real states", async () => {
    const { mesh, seen, result, expectNoSigns } = await rehearsing(operation);
    const look = async () => {
      const { queue } = await mesh.why(LAST);
      return { messages: mesh.status().messages, agents: mesh.agents().length, queue };
    };
    const [before, rehearsals] = [await look(), seen.rehearsals];
    await mesh.advance(100);
    expect(seen.rehearsals).toBeGreaterThan(rehearsals);
    expect(await look()).toEqual(before);
    expect(await result).toMatchObject({ ready: VALVES, acting: { count: VALVES } });
    await mesh.advance(2000);
    await mesh.crash();
    await mesh.advance(2000);
    expect(await mesh.ask(LAST, "acts")).toMatchObject({ value: 1 });
    expect(seen).toMatchObject({ acts: VALVES, told: VALVES });
    expectNoSigns();
  });

  test("children that take all rows start clean, end the rehearsals, and stay out of the journal", async () => {
    const { mesh, seen, result, expectNoSigns } = await rehearsing(operation);
    for (const parent of [FIRST, LAST]) mesh.tell(parent, "spawn");
    await mesh.advance(1);
    expect(seen.children).toHaveLength(CHILDREN);
    const { rehearsals } = seen;
    const answers = await Promise.all(seen.children.map((child) => mesh.ask(child, "turns")));
    expect(answers.map(({ value }) => value)).toEqual(Array(CHILDREN).fill(0));
    expect(await result).toMatchObject({ ready: VALVES, acting: { count: VALVES } });
    expect(seen.rehearsals).toBe(rehearsals);
    await mesh.advance(2000);
    await mesh.crash();
    expect(await mesh.ask(LAST, "acts")).toMatchObject({ value: 1 });
    expectNoSigns();
  });

  test.each([
    ["frozen", (mesh) => mesh.freeze("sector-2"), (mesh) => mesh.thaw("sector-2")],
    ["avoided", (mesh) => mesh.route.avoid("sector-2"), (mesh) => mesh.route.allow("sector-2")],
  ])("a sector that is %s between rehearsals gets nothing from them", async (_, begin, end) => {
    const { mesh, seen, result, expectNoSigns } = await rehearsing(operation);
    await begin(mesh);
    await mesh.advance(200);
    await end(mesh);
    await result;
    await mesh.advance(500);
    expect(seen).toMatchObject({ acts: VALVES, told: VALVES });
    expectNoSigns();
  });
});

test("a stop between rehearsals leaves the acts to the next start", async () => {
  const { mesh, seen, expectNoSigns } = await rehearsing({ id: "open" });
  await mesh.redeploy();
  await mesh.advance(5000);
  expect(seen).toMatchObject({ acts: VALVES, told: VALVES });
  expectNoSigns();
});

test("a busy named agent acts after its open action, while the others act at T", async () => {
  const acted = [];
  const lamp = defineKind({
    state: () => ({ acts: 0 }),
    actions: {
      acts: (ctx) => ctx.state.acts,
      work: (ctx) => ctx.sleep(400),
      flash: {
        prepare() {},
        act(ctx) {
          ctx.state.acts++;
          acted.push(ctx.key);
        },
      },
    },
  });
  const mesh = await testMesh({ kinds: { lamp }, workers: 1, log: "silent" });
  const keys = Array.from({ length: 100 }, (_, i) => `lamp-${i}`);
  const actsOfAll = () => Promise.all(keys.map((key) => mesh.get("lamp", key).acts()));
  await actsOfAll();

  const result = mesh.all("lamp", { at: "in 2s", windowMs: 2000 }).flash();
  await mesh.advance(1999);
  const work = mesh.get("lamp", "lamp-7").work();
  await mesh.advance(100);
  expect(acted.toSorted()).toEqual(keys.filter((key) => key !== "lamp-7").sort());
  await Promise.all([work, result]);
  expect(acted.slice(99)).toEqual(["lamp-7"]);
  expect(await actsOfAll()).toEqual(keys.map(() => 1));
});
