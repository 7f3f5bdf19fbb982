// The predictor's state in its first format, in a user's buffer, a frozen file or a named agent's profile.
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { viewMemory } from "../../actors/thread/memory.ts";
import { moveArrivals } from "../../base/coordination/prediction/arrival-move.ts";
import {
  createPredictor,
  type Predictor,
  predictorBytes,
} from "../../base/coordination/prediction/prediction.ts";
import { Profiles } from "../../features/named/loading/profiles.ts";
import { openPredictor } from "../../operations/sector/lead-times.ts";
import { barePlan } from "../../runtime/config/bare-plan.ts";

const stored = JSON.parse(
  readFileSync(new URL("../fixtures/0.1.0/predictor.json", import.meta.url), "utf8"),
);
const { classes } = stored;
const agents = classes.length;
const state = () => new Uint8Array(gunzipSync(Buffer.from(stored.state, "base64")));

function expectStored(predictor: Predictor, known = agents) {
  for (let agent = 0; agent < known; agent++)
    expect(predictor.samples(agent)).toBe(stored.samples[agent]);
  for (const { agent, q, leadMs, ...load } of stored.leads)
    if (agent < known)
      expect(predictor.predict(agent, q, { tMs: 0, ...load }) / leadMs).toBeCloseTo(1, 2);
}

test("a saved buffer gives the same lead times, in every view of it, and goes on learning", () => {
  const { buffer } = state();
  const owner = createPredictor({ agents, classes, buffer });
  expectStored(owner);
  expectStored(createPredictor({ agents, classes, buffer }));
  const load = { tMs: 0, weight: 1, queuedWork: 0 };
  for (let i = 0; i < 3; i++) owner.observe(0, { ...load, delayMs: 2000 });
  expect(owner.predict(0, 0.5, load)).toBe(2000);
});

test("a frozen file's share gives the same lead times, and is not changed", () => {
  const buffer = new SharedArrayBuffer(predictorBytes({ agents }));
  const bytes = Buffer.from(state());
  moveArrivals([{ from: 0, to: agents, bytes }], buffer, 0, agents);
  expectStored(createPredictor({ agents, classes, buffer }));
  expect(bytes.equals(state())).toBe(true);
});

test("a named agent's profile gives the same lead times, also after it is stored again", () => {
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 4, spawnCapacity: 0 };
  const plan = barePlan(topology, 1, 1 << 20);
  const view = viewMemory(plan, 1, 1);
  const profiles = new Profiles(plan, view);
  const { predictor } = openPredictor(plan, view, 1);
  profiles.apply(0, Buffer.from(stored.profile, "base64"));
  expectStored(predictor, 1);
  expect(view.registry.processingMs[0]).toBe(350);
  const again = profiles.read(0);
  profiles.clear(0);
  expect(predictor.samples(0)).toBe(0);
  profiles.apply(0, again);
  expectStored(predictor, 1);
});
