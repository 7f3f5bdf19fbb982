// What a data directory has stored about the earlier owners of its places.
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { restoreTokenFloor } from "../../base/trust/authority/token-floor.ts";
import { copyOfData } from "../support/fixtures.ts";
import { agentModule, createMesh } from "../support/mesh.ts";

test("a stored conflict does not reach the member that came after it", async () => {
  const dataDir = copyOfData("next-owner");
  // Git does not keep the modes of key files.
  for (const name of ["seal.key", "signer.sealed"]) chmodSync(join(dataDir, "audit", name), 0o600);
  await using mesh = await createMesh({
    agent: agentModule("damaged-sensor"),
    tree: { site: { agents: { sensor: { max: 1 } } } },
    dataDir,
    log: "silent",
  });
  const [{ record }] = await mesh.conflicts.list();
  expect(record).toMatchObject({ agent: "site/sensor-a", lastMember: mesh.ref("sensor-a") - 1 });
  await expect(mesh.quarantine.release(record.conflictId)).rejects.toThrow("was removed");
});

test("a stored token floor ends the tokens up to it", () => {
  const ended = [];
  const memory = { lastTokenSerial: 0, endTokens: () => ended.push(memory.lastTokenSerial) };
  const topology = createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 });
  restoreTokenFloor(copyOfData("next-owner"), topology, memory, 0);
  expect(ended).toEqual([1799495328488]);
});
