// A device that has been offline for longer than `idleMs` is still reported.
import { expect, onTestFinished, test } from "vitest";
import { healthOf } from "../../console/reports/health.ts";
import { nameReport } from "../../console/reports/name-report.ts";
import { joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import { openMesh } from "../support/embedded.ts";
import { unloaded } from "../support/named.ts";

test("health and the kind's status name it until it is forgotten", async () => {
  const joinToken = "a-join-token-for-the-tests";
  const mesh = await openMesh({
    remoteKinds: { lamp: { joinToken, idleMs: 1000 } },
    maxActive: 64,
  });
  const server = await serveMesh(mesh, { port: 0 });
  onTestFinished(() => server.close());
  const options = { url: server.origin, kind: "lamp", key: "hall", joinToken, keyStore: new Map() };
  await (await joinMesh({ ...options, onStatus() {} })).close();
  await unloaded(mesh, "lamp:hall");
  const line = async () =>
    (await healthOf(mesh, Date.now())).lines.find(({ name }) => name === "absent devices");
  expect(await line()).toMatchObject({
    grade: "attention",
    found: expect.stringContaining("lamp:hall"),
  });
  expect(await nameReport(mesh, "lamp:*")).toMatchObject({ agents: { total: 0 }, absent: 1 });
  await mesh.devices.keys.forget("lamp:hall");
  await expect.poll(line, { timeout: 30_000 }).toBeUndefined();
}, 120_000);
