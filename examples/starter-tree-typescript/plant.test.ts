import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { testMesh } from "mesh-30k/testing";
import { parse } from "yaml";
import * as plant from "./plant.ts";

// A test mesh runs in virtual time: `advance` takes none.
const start = () => testMesh({ agent: plant, tree: { line: { agents: { gateway: 1, pump: 2 } } } });
const payload = { type: "set-speed", speed: 5 } as const;
const setSpeed = { payload, at: "in 2s", aheadMs: 200 };

test("the gateway gets the new speeds at T, and not before", async () => {
  const mesh = await start();
  const speeds = async () => {
    const answer = await mesh.ask("line/gateway", { type: "status" });
    assert.ok(answer.state === 1);
    return Object.values(answer.value.speeds);
  };
  const cascade = mesh.cascade(setSpeed, { select: "pump" });
  await mesh.advance(1_900);
  assert.deepEqual(await speeds(), []);
  await mesh.advance(2_000);
  assert.equal((await cascade).ready, 2);
  assert.deepEqual(await speeds(), [5, 5]);
  await mesh.stop();
});

test("a pump keeps its speed when its supervisor restarts it", async () => {
  const mesh = await start();
  await mesh.cascade(setSpeed, { select: "pump" });
  await mesh.kill("line/pump-1");
  const answer = await mesh.ask("line/pump-1", { type: "status" });
  assert.ok(answer.state === 1);
  assert.equal(answer.value?.speed, 5);
  await mesh.stop();
});

test("the pumps slow down every night of a week", async () => {
  const { tree, schedules } = parse(readFileSync("mesh.yaml", "utf8"));
  const startMs = Date.parse("2030-01-01T21:59:30Z");
  const mesh = await testMesh({ agent: plant, tree, schedules, startMs, log: "error" });
  const nights: (number | undefined)[] = [];
  mesh.on("operationEnded", ({ result }) => nights.push(result?.coverage));
  for (let day = 1; day <= 7; day++) {
    await mesh.advance(60_000);
    // The pumps beat every second, so setting the clock is much faster than running the whole day.
    mesh.stepWallClock(86_400_000 - 60_000);
  }
  assert.deepEqual(nights, [1, 1, 1, 1, 1, 1, 1]);
  await mesh.stop();
});
