// What the mesh learns of HTTP agents that answer after T, or that wait for one of its connections.
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import type { GatherResult, HttpAgentOptions } from "../../index.ts";
import { createMesh, until } from "../support/mesh.ts";
import { say, startOtherSide } from "../support/other-side.ts";

function start(http: HttpAgentOptions, agentsPerCluster: number) {
  const classes = { CLASS_B_SERVERLESS: 1 };
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster, classes };
  return createMesh({ agent: { http }, topology, workers: 1, log: "silent" });
}

function leadsOf(result: GatherResult): number[] {
  return [...result.plan()].map((plan) => (plan.status === "SCHEDULED" ? plan.leadTimeMs : 0));
}

/** Far longer than the noise of a slow machine, ms. */
const SLOW_MS = 1500;

test.each([
  ["without readyMs", false],
  ["with readyMs", true],
])(
  "the wait for T is not learned from a function that answers after T %s",
  async (_, saysReady) => {
    await using other = await startOtherSide(async ({ json: { operation } }, response) => {
      const receivedMs = Date.now();
      if (operation) await sleep(operation.arrivalMs - receivedMs + SLOW_MS);
      const report = operation && {
        actedMs: operation.arrivalMs,
        ...(saysReady && { readyMs: receivedMs }),
      };
      say(response, 200, { state: 1, receivedMs, answeredMs: Date.now(), ...report });
    });
    await using mesh = await start({ url: `${other.url}/{agent}` }, 2);
    for (let i = 0; i < 5; i++)
      for (const agent of [1, 2]) await mesh.ask(`sector-1/cluster-1/agent-${agent}`, "warm");
    for (let i = 0; i < 3; i++) {
      const result = await mesh.cascade({ payload: "go", at: "in 1s" }, { windowMs: 20_000 });
      expect([result.ready, result.acting.count, result.acting.addressed]).toEqual([2, 2, 2]);
      expect(result.arrival.p99).toBeLessThan(SLOW_MS);
    }
    const { earliestQuorumMs } = await mesh.forecast({ payload: "go" });
    expect(earliestQuorumMs - Date.now()).toBeLessThan(SLOW_MS);
    for (const row of mesh.agents()) expect(row.currentProcessingMs).toBeLessThan(SLOW_MS / 3);
  },
);

test("a function that acts late without readyMs is learned to be slow", async () => {
  await using other = await startOtherSide(async ({ json: { operation } }, response) => {
    const receivedMs = Date.now();
    if (operation) await sleep(Math.max(SLOW_MS, operation.arrivalMs - receivedMs));
    say(response, 200, {
      state: 1,
      receivedMs,
      answeredMs: Date.now(),
      ...(operation && { actedMs: Date.now() }),
    });
  });
  await using mesh = await start({ url: other.url }, 1);
  for (let i = 0; i < 5; i++) await mesh.ask("sector-1/cluster-1/agent-1", "warm");
  const leads: number[] = [];
  for (let i = 0; i < 4; i++)
    leads.push(...leadsOf(await mesh.cascade({ payload: "go" }, { windowMs: 20_000 })));
  expect(leads.at(-1)).toBeGreaterThan(SLOW_MS / 2);
});

test("more functions than connections all wait for T at once, when they are known to answer after it", async () => {
  const waiting: (() => void)[] = [];
  let isGathering = false;
  await using other = await startOtherSide(async ({ json: { operation } }, response) => {
    // No request is answered until all have arrived.
    if (isGathering)
      await new Promise<void>((resolve) => {
        if (waiting.push(resolve) === 70) for (const end of waiting) end();
      });
    say(response, 200, { state: 1, actedMs: operation.arrivalMs });
  });
  await using mesh = await start({ url: `${other.url}/{agent}`, timeoutMs: 3_600_000 }, 70);
  await mesh.cascade({ payload: "go" }, { windowMs: 20_000, quorumOf: "selected" });
  isGathering = true;
  const result = await mesh.cascade({ payload: "go" }, { windowMs: 20_000, quorumOf: "selected" });
  expect(result.ready).toBe(70);
});

test("the wait for a connection is planned for the operation, and is no agent's own delay", async () => {
  const [agents, workMs] = [20, 100];
  await using other = await startOtherSide(async (_, response) => {
    await sleep(workMs);
    say(response, 200, { state: 1 });
  });
  await using mesh = await start({ url: `${other.url}/{agent}`, connections: 1 }, agents);
  const last = `sector-1/cluster-1/agent-${agents}`;
  for (let i = 0; i < 3; i++)
    await Promise.all(
      mesh.agents().map(({ agentId }) => mesh.ask(agentId, "work", { timeoutMs: 30_000 })),
    );
  const alone = await mesh.forecast({ payload: "go" }, { select: last });
  expect(alone.availableMs).toBeLessThan((agents * workMs) / 2);
  const together = await mesh.cascade(
    { payload: "go" },
    { windowMs: 20_000, quorumOf: "selected" },
  );
  expect(together.ready).toBe(agents);
  expect(Math.max(...leadsOf(together))).toBeGreaterThan((agents - 1) * workMs);
});

test("an agent whose request expired in the queue for a connection is not learned to be slow", async () => {
  let isHanging = false;
  await using other = await startOtherSide(({ path }, response) => {
    if (!isHanging || path !== "/1") say(response, 200, { state: 1 });
  });
  await using mesh = await start(
    { url: `${other.url}/{agent}`, connections: 1, timeoutMs: 3_600_000 },
    2,
  );
  const [first, second] = mesh.agents().map(({ agentId }) => agentId);
  for (let i = 0; i < 5; i++) await mesh.ask(second, "warm");
  isHanging = true;
  const abort = new AbortController();
  const hung = mesh.ask(first, "hang", { timeoutMs: 60_000, signal: abort.signal }).catch(() => {});
  await until("it has the connection", () => other.heard.at(-1)?.path === "/1");
  const options = { select: second, windowMs: SLOW_MS };
  for (let i = 0; i < 3; i++)
    expect((await mesh.scatterGather({ payload: "go" }, options)).transit).toBe(1);
  expect((await mesh.forecast({ payload: "go" }, options)).availableMs).toBeLessThan(SLOW_MS);
  abort.abort();
  await hung;
});

/** Twelve agents on one connection, whose reports take longer together than the window and main's grace. */
async function queuedReports(options: { timeoutMs?: number }, silent?: string) {
  await using other = await startOtherSide(async ({ json: { agent, actOf } }, response) => {
    if (actOf === undefined) return say(response, 200, { state: 1, reportsAct: true });
    if (agent === silent) return;
    await sleep(400);
    say(response, 200, { state: 1, actedMs: Date.now() });
  });
  await using mesh = await start({ url: `${other.url}/{agent}`, connections: 1 }, 12);
  return await mesh.cascade({ payload: "go", at: "in 2s" }, { windowMs: 2000, ...options });
}

test("a reported act counts, however long the request for it has queued", async () => {
  const { ready, transit, acting } = await queuedReports({}, "sector-1/cluster-1/agent-12");
  expect([ready, transit, acting.count, acting.addressed]).toEqual([11, 1, 11, 12]);
});

test("a reported act counts although the link's round trip is longer than the window", async () => {
  await using other = await startOtherSide(async ({ json: { actOf, operation } }, response) => {
    const wayMs = SLOW_MS / 2;
    await sleep(wayMs);
    const receivedMs = Date.now();
    await sleep(wayMs);
    say(response, 200, {
      state: 1,
      receivedMs,
      reportsAct: !!operation,
      actedMs: actOf && receivedMs,
    });
  });
  await using mesh = await start({ url: other.url }, 1);
  for (let i = 0; i < 4; i++)
    await mesh.ask("sector-1/cluster-1/agent-1", "measure the link", { timeoutMs: 30_000 });
  const { ready, acting } = await mesh.cascade({ payload: "go", at: "in 4s" }, { windowMs: 1000 });
  expect([ready, acting.count]).toEqual([1, 1]);
});

test("the caller's timeout still ends the wait for queued reports", async () => {
  const { ready, transit } = await queuedReports({ timeoutMs: 4000 });
  expect(transit).toBeGreaterThan(0);
  expect(ready + transit).toBe(12);
});
