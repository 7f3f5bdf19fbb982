// Several nodes start from one mesh snapshot under a changed tree.
import { expect, onTestFinished } from "vitest";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";
import {
  changed,
  downAgents,
  expectQuarantinedGauge,
  quarantinedCut,
  start,
  treeChanges,
} from "../support/quarantined-tree.ts";

testWith("nats-server")("a quarantine follows its agent on several nodes", async () => {
  const from = await quarantinedCut();
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const secret = "the same for both, ".repeat(2);
  const join = (name) =>
    start(changed, { from, treeChanges, nodes: { join: server.url, name, expected: 2, secret } });
  const meshes = await Promise.all([join("one"), join("two")]);
  await using one = meshes[0];
  await using two = meshes[1];
  await expect.poll(() => downAgents(two)).toEqual({ "line-1/gauge-1": "quarantined" });
  await expectQuarantinedGauge(one);
});
