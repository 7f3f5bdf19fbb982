// Stored runs with the changes of tools, and of the steps in runs of format 1.
import { join } from "node:path";
import { expect, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { startNamed } from "../support/named.ts";
import { Program } from "../support/program.ts";

const open = (fixture: string) =>
  startNamed({
    kinds: fixturePath(`${fixture}/kinds.mjs`),
    dataDir: copyOfData(fixture),
    workers: 1,
    maxActive: 64,
  });
const eventually = (read: () => unknown) => expect.poll(read, { timeout: 50_000 });

test("a run of format 2 has its tool's changes and its random numbers", async () => {
  await using mesh = await open("tool-changes");
  await mesh.get("job", "a").go();
  await eventually(() => mesh.get("job", "a").seen()).toEqual({
    queue: [{ id: 2 }],
    done: [{ id: 1, isSameCode: true }],
    seen: new Set(["pay"]),
    notes: ["scheduled", "sent"],
    cents: 500,
  });
});

test("runs of format 1 continue with their changing steps, unless those would miscount", async () => {
  await using mesh = await open("changing-steps");
  const seen = (key: string) => eventually(() => mesh.get("job", key).seen());
  for (const key of ["paid", "large", "later"]) await mesh.get("job", key).go();
  await seen("paid").toEqual({ count: 1, ran: 0 });
  await seen("large").toEqual({ count: 1, ran: 1 });
  // It is suspended and replayed in its back-off, and again after the step.
  await seen("later").toEqual({ count: 2, ran: 2 });
  await eventually(() => mesh.named.runs.list()).toMatchObject([
    { agent: "job:shared", status: "failed", error: expect.stringContaining("state.count") },
  ]);
});

test.each([
  ["changing-steps", ["job:large", "job:paid", "job:shared"]],
  ["tool-changes", []],
])("check lists the runs of format 1 with such steps in %s", async (fixture, agents) => {
  const dataDir = copyOfData(fixture);
  const { code, out } = await new Program(
    join(dataDir, ".."),
    ["check", "--data", dataDir],
    "nothing",
  ).ended;
  const listed = [...out.matchAll(/(\S+), run \S+: pay$/gm)].map(([, agent]) => agent);
  expect([code, listed]).toEqual([0, agents]);
});
