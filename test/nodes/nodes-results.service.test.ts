// Results and KPIs add up over several nodes.
import { expect, onTestFinished } from "vitest";
import { until } from "../support/mesh.ts";
import { NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test("agents that are left out at any node are counted with their reason", async () => {
  const server = await NatsServer.start();
  const nodes = ["a", "b"].map(
    (name) =>
      new NodeProcess(name, server.url, {
        nodes: { join: server.url, name, expected: 2, leaseMs: 20_000 },
      }),
  );
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.kill()));
    await server.stop();
  });
  const [a, b] = nodes;
  await Promise.all(nodes.map((node) => node.ready));
  await until("both run sectors", async () => (await sectorsOf(a)).b === 2);
  for (const node of nodes) {
    const lastHour = async () => (await node.do("kpis")).lastHour;
    await until(
      "availability is measured",
      async () => (await lastHour()).meshAvailability.count > 1_500,
    );
    expect((await lastHour()).missed).toEqual([]);
  }
  // One in every sector, so some are at each node.
  for (const sector of [1, 2, 3, 4])
    await a.do("ask", `sector-${sector}/cluster-1/agent-1`, { stop: true }, { timeoutMs: 20_000 });
  await b.do("command", "route", { action: "avoid", target: "sector-3/cluster-2" });
  const expected = { selected: 40, skipped: 9, skippedBy: { stopped: 4, avoided: 5 } };
  for (const node of nodes) {
    await until(
      "it knows",
      async () => (await node.do("forecast", { payload: {}, at: "in 1h" })).skipped === 9,
    );
    expect(await node.do("broadcast", {}, { timeoutMs: 20_000 })).toMatchObject({
      ...expected,
      ready: 31,
    });
  }
  const { lastHour } = await until("the KPIs are shared", async () => {
    const kpis = await a.do("kpis");
    return kpis.lastHour.conflictRate.count === 62 && kpis;
  });
  expect(lastHour.conflictRate.skippedShare).toBe(9 / 40);
});
