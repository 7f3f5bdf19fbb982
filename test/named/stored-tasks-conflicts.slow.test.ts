// Stored data of an earlier release: a run's assigned task, and the quarantined data of named agents' conflicts.
import { chmodSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { startNamed } from "../support/named.ts";

test("a run's task continues at its stored agent", async () => {
  await using mesh = await startNamed({
    kinds: fixturePath("assigned-task/kinds.mjs"),
    agent: fixturePath("assigned-task/worker.mjs"),
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
    dataDir: copyOfData("assigned-task"),
    workers: 1,
  });
  const agent = "sector-1/cluster-1/agent-3";
  expect(await mesh.get("planner", "p").result()).toEqual({
    step: { isFirst: true },
    answer: { state: 1, value: agent },
    tried: [agent],
  });
  for (const other of ["agent-1", "agent-2"])
    expect(await mesh.inspect(`sector-1/cluster-1/${other}`)).toMatchObject({ handled: 0 });
  expect(await mesh.named.runs.list()).toEqual([]);
});

test("a conflict's quarantined detail is shown, and `destroy` erases it with its salt", async () => {
  const dataDir = copyOfData("quarantine");
  // Git does not keep the mode that a key file must have.
  chmodSync(join(dataDir, "audit", "seal.key"), 0o600);
  const onDisk = (pattern: RegExp): string[] => {
    const files = readdirSync(dataDir).filter((name) => name.startsWith("conflicts."));
    const bytes = files.map((name) => readFileSync(join(dataDir, name), "latin1")).join("");
    return [...new Set(bytes.match(pattern))].sort();
  };
  const salts = /"salt":"[\w-]{22}"/g;
  expect(onDisk(salts)).toHaveLength(2);
  {
    const kinds = fixturePath("quarantine/kinds.mjs");
    await using mesh = await startNamed({ kinds, dataDir, workers: 1 });
    const ids = { ada: "conflict-hpkuv124vg8ddd91", bob: "conflict-hpkuv12xzba4a347" };
    for (const [key, id] of Object.entries(ids))
      expect(await mesh.quarantine.show(id)).toMatchObject({
        agent: `user:${key}`,
        value: [`user:${key}`, "check", "pin"],
        detail: {
          type: "DATA_CONTRADICTION",
          about: "pin",
          expected: `secret of ${key}`,
          received: 7,
        },
      });
    await mesh.named.destroy("user:ada");
    expect(await mesh.quarantine.show(ids.ada)).toBeUndefined();
    expect(await mesh.quarantine.list()).toMatchObject([{ conflictId: ids.bob }]);
    expect(await mesh.conflicts.list()).toHaveLength(2);
    expect(await mesh.conflicts.verify()).toMatchObject({ ok: true });
  }
  expect(onDisk(/secret of \w{3}/g)).toEqual(["secret of bob"]);
  expect(onDisk(salts)).toHaveLength(1);
});
