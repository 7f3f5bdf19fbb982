// What metrics, health, top, why and the log say about an app's kinds and actions.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { actionMetrics, MAX_ACTIONS } from "../../console/reports/action-metrics.ts";
import { connectMesh } from "../../dist/features/client/node.js";
import { attachMesh, meshMetrics } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";

const kinds = new URL("../agents/faulty-kinds.mjs", import.meta.url);
const PATIENT = { timeout: 30_000 };

async function clientOf(mesh) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  await attachMesh(mesh, server, { allow: () => true });
  const client = await connectMesh({ url: `ws://127.0.0.1:${server.address().port}/mesh` });
  onTestFinished(() => {
    client.close();
    server.close();
  });
  return client;
}

test("an action that keeps failing shows in the metrics, health and inspect, until it works", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ kinds, dataDir });
  const client = await clientOf(mesh);
  const ada = client.get("cart", "ada");
  const actionsLine = async () =>
    JSON.parse((await commandLine(dataDir, "health --json")).stdout).lines.find(
      ({ name }) => name === "actions",
    );
  for (let i = 0; i < 30; i++) await ada.decline().catch(() => {});
  expect(await actionsLine()).toMatchObject({ grade: "ok" });
  await Promise.allSettled(Array.from({ length: 30 }, () => ada.checkout()));
  await mesh.get("cart", "bob", { oneWay: true }).pay();
  await client.watch("cart", "ada").view();
  expect(await actionsLine()).toMatchObject({
    grade: "attention",
    found: expect.stringMatching(/cart.checkout.*no card/),
    cure: "inspect cart:ada",
  });
  expect((await commandLine(dataDir, "inspect cart:ada")).stdout).toContain("60 failed");
  await expect
    .poll(() => meshMetrics(mesh), PATIENT)
    .toContain('mesh_runs_failed_total{kind="cart",action="pay"} 1');
  expect((await meshMetrics(mesh)).split("\n")).toEqual(
    expect.arrayContaining([
      'mesh_action_calls_total{kind="cart",action="checkout"} 30',
      'mesh_action_errors_total{kind="cart",action="checkout"} 30',
      'mesh_action_errors_total{kind="cart",action="decline"} 0',
      'mesh_action_refusals_total{kind="cart",action="decline"} 30',
      'mesh_action_calls_total{kind="cart",action="repair"} 0',
      expect.stringMatching(
        /^mesh_action_duration_seconds_bucket\{kind="cart",action="checkout",le="60"\} [1-9]/,
      ),
      'mesh_named_watches{kind="cart"} 1',
      "mesh_client_connections 1",
    ]),
  );
  await ada.repair();
  for (let i = 0; i < 20; i++) await ada.checkout();
  expect(await actionsLine()).toMatchObject({ grade: "ok" });
});

test("actions beyond the limit share one series", async () => {
  const actions = Array.from({ length: MAX_ACTIONS + 50 }, (_, i) => ({
    name: `a${i}`,
    calls: 1,
    errors: 0,
  }));
  const named = {
    kinds: [{ actions: {} }],
    activity: async () => [{ name: "k", actions }],
    port: { servers: [] },
  };
  const series = (await actionMetrics(named)).match(/^mesh_action_calls_total.*/gm);
  expect(series).toHaveLength(MAX_ACTIONS + 1);
  expect(series.at(-1)).toBe('mesh_action_calls_total{kind="(other)",action="(other)"} 50');
});

test("top finds the busiest agent, and the largest even if it is not loaded", async () => {
  const dataDir = newDirectory();
  const first = await openMesh({ kinds, dataDir });
  await first.get("cart", "huge").add(50_000);
  await first.stop();
  for (const mesh of [
    await openMesh({ kinds, dataDir }),
    await openMesh({ kinds, maxActive: 1 }),
  ]) {
    await mesh.get("cart", "large").add(5000);
    for (let i = 0; i < 9; i++) await mesh.get("cart", "hot").view();
    expect(await mesh.named.ranking({ by: "calls", limit: 1 })).toEqual([
      { name: "cart:hot", calls: 9, errors: 0 },
    ]);
    expect((await mesh.named.ranking({ by: "size" })).at(-2)).toMatchObject({ name: "cart:large" });
  }
  expect((await commandLine(dataDir, "top --sort calls")).stdout).toMatch(
    /CALLS▼.*\ncart:hot +9 +0\ncart:large/,
  );
  expect((await commandLine(dataDir, "top --sort size --within cart:*")).stdout).toMatch(
    /SIZE▼\ncart:huge .*\ncart:large/,
  );
});

test("why shows a client's call without its session", async () => {
  const mesh = await openMesh({ kinds });
  const abort = new AbortController();
  const ada = (await clientOf(mesh)).get("cart", "ada", { signal: abort.signal });
  const calls = Promise.allSettled([ada.hold(), ada.add(1)]);
  await expect
    .poll(() => mesh.why("cart:ada").catch(() => {}), PATIENT)
    .toMatchObject({
      current: { message: "[ 'cart:ada', 'hold' ]" },
      queue: { head: "[ 'cart:ada', 'add', 1 ]" },
    });
  abort.abort();
  await calls;
  await mesh.stop({ deadlineMs: 0 });
});

test("a start refuses a kind that is gone, and warns once about an action", async () => {
  const [dataDir, project] = [newDirectory(), newDirectory()];
  const first = await openMesh({ kinds, dataDir });
  for (const key of ["a", "b", "c"]) await first.get("cart", key).plan();
  await first.stop();
  const warningsWith = async (file: string, name: string) => {
    const index = new URL("../../dist/index.js", import.meta.url);
    writeFileSync(
      join(project, file),
      `import { defineKind } from "${index}";
      export const ${name} = defineKind({ state: () => ({}), actions: { other() {} } });`,
    );
    const mesh = await openMesh({
      kinds: join(project, file),
      dataDir,
      log: "warn",
      logFile: join(project, "log"),
    });
    const orphans = () => mesh.logs().filter((entry) => JSON.stringify(entry).includes("cart"));
    await expect.poll(orphans, PATIENT).not.toEqual([]);
    await mesh.stop();
    return orphans().map((entry) => JSON.stringify(entry));
  };
  await expect(warningsWith("a.mjs", "basket")).rejects.toThrow("mesh-30k export cart");
  expect(await warningsWith("b.mjs", "cart")).toEqual([
    expect.stringContaining("calls of cart.checkout"),
  ]);
});

test("a sector's last cascade is one in which an agent of that sector was ready", async () => {
  const dataDir = newDirectory();
  const agent = new URL("../agents/echo-agent.mjs", import.meta.url);
  await openMesh({
    agent,
    dataDir,
    topology: { sectors: 2, clustersPerSector: 2, agentsPerCluster: 2 },
  });
  await commandLine(dataDir, "cascade sync {} --select sector-1/cluster-1");
  const lastOf = async (place: string) =>
    JSON.parse((await commandLine(dataDir, `status ${place} --json`)).stdout).lastCascadeMs;
  expect(await lastOf("sector-1")).toBeGreaterThanOrEqual(0);
  expect([await lastOf("sector-2"), await lastOf("sector-1/cluster-2")]).toEqual([null, null]);
});
