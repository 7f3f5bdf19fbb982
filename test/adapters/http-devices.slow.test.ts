// HTTP agents that are separate devices, each with its own clock and presence.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { walkRunbook } from "../../console/reports/incident-runbook.ts";
import type { HttpAgentOptions } from "../../index.ts";
import { createMesh, until } from "../support/mesh.ts";
import { say, startOtherSide } from "../support/other-side.ts";

function start(http: HttpAgentOptions) {
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
  return createMesh({ agent: { http }, topology, heartbeatMs: 500, log: "silent" });
}

test.each(["/{agent}", "/"])("behind %s, stamps correct T and the reported act", async (path) => {
  const told = new Map<string, number>();
  await using other = await startOtherSide(({ json: { agent, operation, actOf } }, response) => {
    const aheadMs = agent.endsWith("1") ? 60_000 : -60_000;
    const nowMs = Date.now() + aheadMs;
    if (operation !== undefined) told.set(agent, operation.arrivalMs - aheadMs);
    const actedMs = actOf && (told.get(agent) as number) + aheadMs;
    say(response, 200, { state: 1, receivedMs: nowMs, reportsAct: aheadMs > 0, actedMs });
  });
  await using mesh = await start({ url: other.url + path });
  await mesh.broadcast("hello");
  const result = await mesh.cascade({ payload: "go", at: "in 1s" }, { windowMs: 5000 });
  expect(told.size).toBe(2);
  for (const ms of told.values()) expect(Math.abs(ms - result.arrivalMs)).toBeLessThan(5000);
  expect([result.ready, result.acting.count]).toEqual([2, 1]);
  expect(result.acting.p50).toBeLessThan(5000);
  expect(other.heard.filter(({ json }) => json.actOf !== undefined)).toHaveLength(1);
});

test("a stored answer's old stamps do not move the clock", async () => {
  await using other = await startOtherSide((_, response) => {
    if (other.heard.length === 2) say(response, 503);
    else say(response, 200, { receivedMs: Date.now() - (other.heard.length > 2 ? 600_000 : 0) });
  });
  await using mesh = await start({ url: other.url, backoffMs: 1 });
  const address = "sector-1/cluster-1/agent-1";
  for (const message of ["first", "retried"]) await mesh.ask(address, message);
  expect(other.heard).toHaveLength(3);
  expect(Math.abs((await mesh.inspect(address)).clock?.offsetMs as number)).toBeLessThan(60_000);
});

test.each([
  ["no answer", (response) => response.destroy()],
  ["a 502", (response) => say(response, 502)],
])("a device whose probes get %s is offline until one succeeds", async (_, fail) => {
  let isDown = true;
  await using other = await startOtherSide(({ path }, response) => {
    if (isDown && path.endsWith("1")) fail(response);
    else say(response, 200, {});
  });
  await using mesh = await start({
    url: `${other.url}/{agent}`,
    probeUrl: `${other.url}/up/{agent}`,
  });
  await until("it is skipped", async () => {
    const { skippedBy } = await mesh.forecast({ payload: "go", at: "in 5s" });
    return skippedBy.offline === 1;
  });
  expect(mesh.agents().map((row) => row.operationalState === "offline")).toEqual([true, false]);
  isDown = false;
  await until("it is back", () => mesh.status().agents.active === 2);
});

test("one failed probe, and any number of bad requests, leave an agent up", async () => {
  const states = new Set<string>();
  await using other = await startOtherSide(({ method }, response) => {
    say(response, method === "POST" ? 400 : other.heard.length === 1 ? 502 : 200, {});
  });
  await using mesh = await startCluster(
    1,
    { url: other.url, probeUrl: `${other.url}/{agent}` },
    2_500,
  );
  await until(
    "it is probed again",
    () => states.add(mesh.agents()[0].operationalState) && other.heard.length > 1,
  );
  for (let i = 0; i < 8; i++)
    await expect(mesh.ask("sector-1/cluster-1/agent-1", "bad")).rejects.toMatchObject({
      code: "MESH_REMOTE_REFUSED",
      data: { status: 400 },
    });
  expect([...states]).toEqual(["active"]);
  expect(mesh.status().restarts.agents).toBe(0);
  expect(mesh.agents()[0].isUnclassified).toBe(true);
});

test("agents that hang leave the connections of their origin to the others", async () => {
  await using other = await startOtherSide(({ json }, response) => {
    if (json.message !== "hang") say(response, 200, {});
  });
  await using mesh = await startCluster(5, { url: other.url, connections: 4 }, 2_500);
  const address = (agent: number): string => `sector-1/cluster-1/agent-${agent}`;
  const stop = new AbortController();
  const options = { timeoutMs: 60_000, signal: stop.signal };
  const hung = Promise.allSettled(
    [1, 2, 3, 4].map((agent) => mesh.ask(address(agent), "hang", options)),
  );
  await until("all four hang", () => other.heard.length === 4);
  expect((await mesh.ask(address(5), "work", { timeoutMs: 60_000 })).state).toBe(1);
  // Had it waited for a connection to time out, that request would have been repeated by now.
  expect(other.heard).toHaveLength(5);
  stop.abort();
  await hung;
});

function startCluster(agentsPerCluster: number, http: HttpAgentOptions, heartbeatMs: number) {
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster };
  return createMesh({ agent: { http }, topology, heartbeatMs, log: "silent" });
}

test("slow probes take turns on half of the connections, miss nothing and let messages pass", async () => {
  const probed = new Set<string>();
  let open = 0;
  let mostOpen = 0;
  await using other = await startOtherSide(async ({ method, path }, response) => {
    if (method === "GET") {
      mostOpen = Math.max(mostOpen, ++open);
      await sleep(300);
      probed.add(path);
      open--;
    }
    say(response, 200, { state: 1 });
  });
  // The last probe waits for more than two heartbeats.
  // With this timeout, no probe counts as hung on a slow machine.
  const http = {
    url: other.url,
    probeUrl: `${other.url}/{agent}`,
    connections: 4,
    timeoutMs: 600_000,
  };
  await using mesh = await startCluster(40, http, 2_500);
  await mesh.ask("sector-1/cluster-1/agent-1", "work");
  expect(probed.size).toBeLessThan(30);
  await until("all are probed", () => probed.size === 40, 30_000);
  expect(mostOpen).toBe(2);
  expect(mesh.incidents().filter((each) => each.class === "TRANSIENT_NETWORK")).toEqual([]);
});

test("agents that miss probes cut off no neighbour that answers", async () => {
  await using other = await startOtherSide(({ path }, response) =>
    say(response, Number(/\d+$/.exec(path)?.[0]) <= 12 ? 503 : 200, {}),
  );
  const http = { url: other.url, probeUrl: `${other.url}/{agent}` };
  await using mesh = await startCluster(20, http, 2_500);
  const escalated = () =>
    mesh.incidents().filter((each) => each.escalated && each.subject.includes("agent-"));
  await until("their misses escalate", () => escalated().length >= 12, 30_000);
  expect(mesh.circuits.state("sector-1/cluster-1").state).toBe("CLOSED");
  expect((await mesh.ask("sector-1/cluster-1/agent-20", "work")).state).toBe(1);
  await until("they are down", () => mesh.status().agents.active === 8, 30_000);
  await until("their lead has counted them", () => mesh.clusters("sector-1")[0].activeCount === 8);
  const findings = [];
  for await (const finding of walkRunbook(mesh, "sector-1")) findings.push(finding);
  for (const { step, proposals = [] } of findings) expect(proposals, step).toEqual([]);
  expect(findings[2]).toMatchObject({
    state: "attention",
    found: [
      expect.stringContaining("cluster-1: 12 of 20 agents are down"),
      "0 of 1 clusters are working",
    ],
  });
});

test("heal reports agents that miss probes, and one good probe closes the breaker that they opened", async () => {
  let isBack = false;
  await using other = await startOtherSide(({ path }, response) =>
    isBack && path.endsWith("/7") ? say(response, 200, {}) : response.destroy(),
  );
  await using mesh = await createMesh({
    agent: { http: { url: `${other.url}/{agent}`, probeUrl: `${other.url}/{agent}` } },
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 8 },
    // The breaker's own probe comes too late for this test.
    breakers: { probeAfterMs: 3_600_000 },
    heartbeatMs: 1000,
    log: "silent",
  });
  await until("it opens", () => mesh.circuits.list().length > 0, 30_000);
  await until("all are down", () => mesh.status().agents.active === 0, 30_000);
  const { healthy, plan } = await mesh.heal("auto", { dryRun: true });
  expect(healthy).toBe(false);
  expect(plan[0]).toMatchObject({ problem: "unreachable", error: expect.any(String) });
  isBack = true;
  await until("it closes", () => mesh.circuits.list().length === 0, 60_000);
  expect((await mesh.ask("sector-1/cluster-1/agent-7", "work", { priority: 3 })).state).toBe(1);
  const healed = await mesh.heal("auto");
  expect([healed.healthy, healed.failed.length]).toEqual([false, 7]);
}, 120_000);

test("the accuracy is not measured while no agent reports when it acted", async () => {
  await using other = await startOtherSide((_, response) => say(response, 200, {}));
  await using mesh = await start({ url: other.url });
  const result = await mesh.cascade({ payload: "go", at: "in 1s" }, { windowMs: 30_000 });
  expect(result.ready).toBe(2);
  const { impedancePredictionAccuracy, arrivalWindowHitRate } = mesh.kpis();
  expect(impedancePredictionAccuracy).toMatchObject({ value: undefined, met: undefined });
  expect(arrivalWindowHitRate.value).toBe(1);
});

test.each(["/health", "/{agent}"])(
  "a probe of %s misses nothing if the answer is plain text, or a kept connection is closed",
  async (path) => {
    await using other = await startOtherSide((_, response) => {
      if (other.heard.length === 2) response.destroy();
      else response.end("OK");
    });
    await using mesh = await startCluster(1, { url: other.url, probeUrl: other.url + path }, 2_500);
    await until("it is probed again", () => other.heard.length >= 4, 30_000);
    expect(mesh.incidents().filter((each) => each.class === "TRANSIENT_NETWORK")).toEqual([]);
  },
);

test("probes miss nothing if all kept connections have gone stale", async () => {
  const used = new WeakSet<object>();
  await using other = await startOtherSide((_, response) => {
    if (used.has(response.socket)) return response.socket.resetAndDestroy();
    used.add(response.socket);
    say(response, 200, {});
  });
  const http = { url: other.url, probeUrl: `${other.url}/{agent}` };
  await using mesh = await startCluster(40, http, 2_500);
  await until("they are probed again and again", () => other.heard.length >= 400, 30_000);
  expect(mesh.incidents().filter((each) => each.class === "TRANSIENT_NETWORK")).toEqual([]);
});
