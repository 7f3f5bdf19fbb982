// Which dead letters a target selects.
import { expect, test } from "vitest";
import { openMesh } from "../support/embedded.ts";
import { agentModule, until } from "../support/mesh.ts";

const tree = { site: { clusters: 11, agents: { hub: 1, sensor: 1 } } };
const start = (more = {}) =>
  openMesh({ agent: agentModule("inspected"), tree, workers: 1, ...more });

test("a sector or cluster selects the letters of its agents", async () => {
  const mesh = await start();
  for (const sensor of ["site-1/sensor", "site-11/sensor"]) {
    await mesh.ask(sensor, { stop: true });
    mesh.tell(sensor, {});
  }
  await until("the letters", () => mesh.deadLetters.list().length === 2);
  const targetsOf = (target) => mesh.deadLetters.list({ target }).map((letter) => letter.target);
  expect(targetsOf("sector-1/cluster-1")).toEqual(["site-1/sensor"]);
  expect(targetsOf("sector-1")).toContain("site-1/sensor");
  expect(targetsOf("sector-1/cluster-2")).toEqual([]);
});

test("the letter of an ended child does not pass to the ancestor of its row's next child", async () => {
  const mesh = await start({ topology: { spawnCapacity: 1 } });
  await mesh.ask("site-1/hub", { spawn: "sensor", names: ["old"] });
  const ref = mesh.ref("site-1/hub/old");
  await mesh.ask(ref, { stop: true });
  await mesh.ask("site-2/hub", { spawn: "sensor", names: ["new"] });
  expect(await mesh.resolveName("site-2/hub/new")).toBe("spawned-1/new");
  mesh.tell(ref, {});
  await until("its letter", () => mesh.deadLetters.list().length === 1);
  expect(mesh.deadLetters.list({ target: "site-2" })).toEqual([]);
  expect(mesh.deadLetters.list({ target: "all" })).toMatchObject([{ target: "spawned-1" }]);
});
