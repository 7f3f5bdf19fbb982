// Children and roles, from either of two nodes.
import { expect, onTestFinished } from "vitest";
import { agentModule, call, createMesh, until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const tree = { Depot: { clusters: 4, agents: { site: 1, sensor: 1 } } };
const DEPOTS = [1, 2, 3, 4].map((nth) => `Depot-${nth}`);

async function twoNodes() {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const start = async (name: string) => {
    const mesh = await createMesh({
      ...{ agent: agentModule("depot"), tree, workers: 1, log: "silent", watchdogMs: 60_000 },
      supervision: { intensity: { maxRestarts: 0 } },
      nodes: { join: server.url, name, expected: 2, secret: "what the nodes of this test share" },
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    return mesh;
  };
  const [a, b] = await Promise.all([start("a"), start("b")]);
  await until("all children", () => a.status().children?.active === 16);
  const far = await until("a depot on b", () =>
    DEPOTS.find((each) => a.nodes.hostOf(each) === "b"),
  );
  return { a, b, far };
}

test("a node counts, lists, inspects and heals the children of another", async () => {
  const { a, b, far } = await twoNodes();
  const path = `${far}/site/P1`;
  b.tell(path, "garbage");
  await until("the quarantine", () => a.status().children?.quarantined === 1);
  expect(a.status("node").children).toMatchObject({ total: 8, quarantined: 0 });
  expect(await a.listAgents({ children: true })).toHaveLength(24);
  const address = `b/${b.address(b.ref(path))}`;
  expect(await a.listAgents({ children: true, state: "quarantined" })).toMatchObject([
    { agentId: address, childOf: `${far}/site` },
  ]);
  for (const name of [path, address]) {
    expect((await a.inspect(name)).impedance.operationalState).toBe("quarantined");
    expect((await a.why(name)).state).toBe("quarantined");
    expect((await a.heal(name, { dryRun: true })).plan).toMatchObject([{ subject: address }]);
  }
  expect((await a.traces.of(path)).hops).toHaveLength(1);
  expect(await a.heal("site")).toMatchObject({ replaced: 1, healthy: true });
  expect(await a.restart(path)).toMatchObject({ restarted: 1 });
});

test("a role is restarted, avoided and frozen on all nodes, and stays frozen when its sectors move", async () => {
  const { a, b } = await twoNodes();
  const sensors = DEPOTS.map((depot) => `${depot}/sensor`);
  expect(await a.restart("sensor")).toMatchObject({ restarted: 4 });
  a.route.avoid("sensor");
  await until(
    "the route",
    async () => (await b.listAgents()).filter((row) => row.isAvoided).length === 4,
  );
  for (const scope of ["sensor", undefined]) {
    expect(await a.freeze("sensor")).toMatchObject({ agents: 4, late: [] });
    expect(await b.thaw(scope)).toMatchObject({ agents: 4 });
    for (const name of sensors) await call(a, name, 1);
  }
  await until("the thaw is known", () => (a.status().frozen ?? b.status().frozen) === undefined);
  await a.freeze("sensor");
  await a.stop();
  await until("the takeover", () => b.status("node").children?.active === 16);
  expect(b.status().frozen).toMatchObject([{ scope: "sensor" }]);
  let answered = 0;
  const answers = sensors.map((name) => call(b, name, 1).then(() => answered++));
  for (const depot of DEPOTS) await call(b, `${depot}/site`, "P9");
  expect(answered).toBe(0);
  expect(await b.thaw("sensor")).toMatchObject({ agents: 4 });
  await Promise.all(answers);
});
