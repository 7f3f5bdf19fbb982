// Every agent of a selection is in exactly one count of a result, with a reason if it was left out.
import { afterEach, describe, expect, test } from "vitest";
import type { Mesh } from "../../index.ts";
import { call, randomOf, SMALL, startMesh, until } from "../support/mesh.ts";

let mesh: Mesh;
afterEach(() => mesh?.stop());

const PATIENT = { timeoutMs: 20_000, windowMs: 20_000 };
const payload = { do: "nothing" };
const addressesOf = (selection) => mesh.select(selection).map((ref) => mesh.address(ref));

function countsOf(reasons) {
  const counts = {};
  for (const reason of reasons) counts[reason] = (counts[reason] ?? 0) + 1;
  return counts;
}

describe("the default class mix", () => {
  test.each([
    ["wave", "in 200ms"],
    ["parallel", "earliest-quorum"],
    ["priority-first", "earliest-quorum"],
  ])("a first %s cascade at %s reaches all of the user's agents", async (strategy, at) => {
    mesh = await startMesh("commanded");
    const result = await mesh.cascade({ payload, at }, { strategy, ...PATIENT });
    expect(result).toMatchObject({ selected: 40, addressed: 40, skipped: 0, skippedBy: {} });
    expect(mesh.agents({ class: "CLASS_F_HUMAN" })).toHaveLength(2);
  });

  test("a program labelled CLASS_F_HUMAN does not get a person's priors", async () => {
    mesh = await startMesh("commanded");
    const [row] = mesh.agents({ class: "CLASS_F_HUMAN" });
    expect(row.currentProcessingMs).toBeLessThan(1_000);
    const forecast = await mesh.forecast({ payload, at: "in 2s" }, { select: "CLASS_F_HUMAN" });
    expect(forecast).toMatchObject({ selected: 2, scheduled: 2 });
  });

  const puppet = new URL("../agents/commanded-agent.mjs", import.meta.url);
  const punctual = new URL("../agents/timed-work-agent.mjs", import.meta.url);
  const classes = { CLASS_A_EDGE: 38, CLASS_F_HUMAN: 2 };
  test.each([
    ["shares", { topology: { ...SMALL.topology, classes } }],
    ["a module for the class", { agent: { CLASS_F_HUMAN: punctual, default: puppet } }],
    ["a function", { agent: (_, name) => (name === "CLASS_F_HUMAN" ? punctual : puppet) }],
  ])("people chosen by %s stay people, and are counted", async (_, options) => {
    mesh = await startMesh("commanded", options);
    const wave = await mesh.cascade({ payload, at: "in 200ms" }, PATIENT);
    expect(wave).toMatchObject({ selected: 40, skippedBy: { insufficient_lead_time: 2 } });
    const phased = await mesh.cascade({ payload, at: "now" }, { strategy: "priority-first" });
    expect(phased).toMatchObject({ selected: 40, skipped: 2, skippedBy: { person: 2 } });
  });
});

/** Makes random agents unreachable in every way; returns the expected reason by address. */
async function disturb(random) {
  const pick = (list) => list[Math.floor(random() * list.length)];
  const reasons = new Map();
  // Later reasons win, as in a result. Sector 1 is spared, so that some agents always remain.
  const note = (selection, reason) => {
    for (const address of addressesOf(selection)) reasons.set(address, reason);
  };
  const others = addressesOf("all").slice(10);
  const cluster = () => pick(others).replace(/\/agent.*/, "");
  for (const address of new Set([pick(others), pick(others), pick(others)])) {
    await call(mesh, address, { do: "stop" });
    await until(
      "stopped",
      () => mesh.agents({ within: address })[0].operationalState === "offline",
    );
    note(address, "stopped");
  }
  const open = cluster();
  await mesh.circuits.trip(open);
  note(open, "circuit_open");
  const label = mesh.agents({ within: pick(others) })[0].agentClass;
  const isSpared = addressesOf(label).some((address) => !others.includes(address));
  for (const target of [pick(others), cluster(), ...(isSpared ? [] : [label])]) {
    mesh.route.avoid(target);
    for (const address of addressesOf(target))
      if (target !== label || reasons.get(address) !== "circuit_open")
        reasons.set(address, "avoided");
  }
  return reasons;
}

test.each([1, 2, 3, 4])("results add up whichever agents are left out (seed %i)", async (seed) => {
  const random = randomOf(seed);
  mesh = await startMesh("commanded");
  const reasons = await disturb(random);
  const expected = (addresses) => {
    const skippedBy = countsOf(addresses.flatMap((address) => reasons.get(address) ?? []));
    const skipped = addresses.filter((address) => reasons.has(address)).length;
    return { selected: addresses.length, skipped, skippedBy };
  };
  const check = (result, addresses) => {
    const { selected, addressed, ready, conflict, transit, skipped, skippedBy } = result;
    expect({ selected, skipped, skippedBy }).toEqual(expected(addresses));
    expect([addressed + skipped, ready + conflict + transit]).toEqual([selected, addressed]);
    if (result.outcomes === undefined) return;
    const outcomes = [...result.outcomes()].map(({ address, reason }) => [address, reason]);
    expect(outcomes.sort()).toEqual(addresses.map((one) => [one, reasons.get(one)]).sort());
    expect([...result.plan()].filter(({ status }) => status === "SKIP")).toHaveLength(skipped);
  };
  for (const select of ["all", "puppet", `sector-${2 + Math.floor(random() * 3)}`]) {
    const addresses = addressesOf(select);
    if (addresses.every((address) => reasons.has(address))) {
      await expect(mesh.scatterGather({ payload, at: "now" }, { select })).rejects.toMatchObject({
        code: "MESH_NOBODY",
      });
      continue;
    }
    const options = { select, ...PATIENT };
    const forecast = await mesh.forecast({ payload, at: "in 1h" }, { select });
    expect(forecast).toMatchObject(expected(addresses));
    expect(forecast.skips).toHaveLength(forecast.selected - forecast.scheduled);
    check(await mesh.broadcast(payload, { select, timeoutMs: 20_000 }), addresses);
    check(await mesh.scatterGather({ payload, at: "now" }, options), addresses);
    const { selected, skipped } = expected(addresses);
    expect(await mesh.traces.history(2)).toMatchObject([
      { selected, skipped },
      { selected, skipped },
    ]);
    for (const strategy of ["wave", "parallel", "priority-first"])
      check(await mesh.cascade({ payload, at: "now" }, { ...options, strategy }), addresses);
  }
  const strategy = seed % 2 === 0 ? "priority-first" : "parallel";
  const first = await mesh.cascade({ payload, at: "now" }, { strategy, ...PATIENT });
  await expect(first.resume()).rejects.toMatchObject({ code: "MESH_NOTHING_LEFT" });
  // A resume covers the unfinished agents, and still counts those that it cannot reach.
  const failing = await mesh.cascade(
    { payload: { do: "sleep", ms: 60_000 }, at: "now" },
    { strategy, timeoutMs: 20 },
  );
  check(await failing.resume({ timeoutMs: 20 }), addressesOf("all"));
});

test("each skipped agent keeps the reason it had when the operation ran", async () => {
  mesh = await startMesh("commanded");
  const [slow, stopped, avoided] = addressesOf("sector-1");
  for (let time = 0; time < 4; time++)
    await mesh
      .scatterGather(
        { payload: { do: "sleep", ms: 400 }, at: "in 450ms", hold: false },
        { select: slow, ...PATIENT },
      )
      .catch((error) => expect(error.code).toBe("MESH_NOBODY_IN_TIME"));
  await call(mesh, stopped, { do: "stop" });
  mesh.route.avoid(avoided);
  const result = await mesh.scatterGather(
    { payload, at: "in 200ms" },
    { select: "sector-1", ...PATIENT },
  );
  mesh.route.allow(avoided);
  const skips = [...result.plan()].filter(({ status }) => status === "SKIP");
  expect(skips).toMatchObject([
    {
      address: slow,
      reason: "insufficient_lead_time",
      wouldNeedMs: expect.toSatisfy((ms) => ms > 200),
    },
    { address: stopped, reason: "stopped" },
    { address: avoided, reason: "avoided" },
  ]);
  expect(result).toMatchObject({ selected: 10, addressed: 7, skipped: 3 });
});
