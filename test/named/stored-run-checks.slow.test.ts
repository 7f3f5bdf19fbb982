// Stored fields with which a run checks for mistakes.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { kindsModule, startNamed } from "../support/named.ts";

const KINDS = fixturePath("run-checks/kinds.mjs");
const open = (kinds) =>
  startNamed({ kinds, dataDir: copyOfData("run-checks"), workers: 1, log: "warn" });
const logged = (mesh) => expect.poll(() => JSON.stringify(mesh.logs()), { timeout: 30_000 });

test("a run's waitState and scheduleIds are read", async () => {
  await using mesh = await open(KINDS);
  await mesh.get("job", "a").go();
  await logged(mesh).toContain("MESH_REPLAY_DIFFERS");
  const [{ agent, id }] = await mesh.named.runs.list({ status: "failed" });
  await mesh.named.runs.replay(agent, id);
  await expect.poll(() => mesh.named.runs.list(), { timeout: 30_000 }).toEqual([]);
  expect(await mesh.get("job", "b").planned()).toEqual(["reminder"]);
});

test("a run's codeHash is compared at the start", async () => {
  const source = readFileSync(KINDS, "utf8")
    .replace(/^import .*/m, "const signal = () => ({ isSignal: true });")
    .replace("= noteOf()", '= "changed"');
  await using mesh = await open(kindsModule(source));
  await logged(mesh).toContain("MESH_CODE_CHANGED");
});
