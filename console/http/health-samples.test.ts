import { expect, onTestFinished, test } from "vitest";
import { startMesh } from "../../test/support/mesh.ts";
import { HealthSamples } from "./health-samples.ts";

test("checks are paced, see a change, and survey the agents only every two minutes", async () => {
  const mesh = await startMesh("counting");
  onTestFinished(() => mesh.stop());
  let [nowMs, surveys] = [Date.now(), 0];
  const agents = (filter) => {
    if (filter.within === "sector-1") surveys++;
    return mesh.agents(filter);
  };
  const memberOf = (name) => mesh[name]?.bind?.(mesh) ?? mesh[name];
  const counted = new Proxy(
    {},
    { get: (_, name) => (name === "agents" ? agents : memberOf(name)) },
  );
  const samples = new HealthSamples(counted, () => nowMs);
  expect(await samples.next()).toBeDefined();
  await mesh.circuits.trip("sector-2", "a fire");
  expect(await samples.next()).toBeUndefined();
  nowMs += 2_000;
  expect(await samples.next()).toContainEqual(
    expect.objectContaining({ name: "breakers", grade: "critical" }),
  );
  expect(surveys).toBe(1);
  nowMs += 120_000;
  await samples.next();
  expect(surveys).toBe(2);
});
