import { deepStrictEqual } from "node:assert";
import { onTestFinished } from "vitest";
import { exactValues } from "../support/exact-values.ts";
import { agentModule, call, createMesh, SMALL, until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test("messages, answers and states cross nodes unchanged", async () => {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const secret = "what the nodes of this test share";
  const [a, b] = await Promise.all(
    ["a", "b"].map(async (name) => {
      const nodes = { join: server.url, name, expected: 2, secret };
      const mesh = await createMesh({
        ...SMALL,
        agent: agentModule("echo"),
        workers: 1,
        nodes,
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
      return mesh;
    }),
  );
  const addresses = [1, 2, 3, 4].map((sector) => `sector-${sector}/cluster-1/agent-1`);
  const far = await until("a sector on b", () =>
    addresses.find((each) => a.nodes.hostOf(each) === "b"),
  );
  const value = exactValues();
  deepStrictEqual(await call(a, far, { value }), value);
  const sample = { select: far.replace("/agent-1", ""), sample: 5 };
  const { groups } = await a.ask(sample, { value }, { timeoutMs: 20_000 });
  deepStrictEqual(
    groups.map((group) => group.outcome.value),
    [value],
  );
  await call(a, far, { keep: value });
  await b.stop();
  await until("the sector on a", () => a.nodes.hostOf(far) !== "b");
  deepStrictEqual(await call(a, far, { read: true }), value);
}, 120_000);
