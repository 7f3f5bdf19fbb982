import { expect, onTestFinished } from "vitest";
import { call, startMesh, until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test("errors and aborts cross nodes", async () => {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const secret = "what the nodes of this test share";
  const [a, b] = await Promise.all(
    ["a", "b"].map(async (name) => {
      const nodes = { join: server.url, name, expected: 2, secret };
      const mesh = await startMesh("debugged", { workers: 1, nodes });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
      return mesh;
    }),
  );
  const addresses = [1, 2, 3, 4].map((sector) => `sector-${sector}/cluster-1/agent-1`);
  const on = (node) => until(node, () => addresses.find((each) => a.nodes.hostOf(each) === node));
  const [near, far] = [await on("a"), await on("b")];
  const oracle = far.replace("agent-1", "agent-2");
  const begun = (name) => until(name, () => call(b, oracle, { do: "isAt", name }));
  const ask = (to, message, { signal }) =>
    a.ask(to, message, { timeoutMs: 60_000, signal }).catch((error) => error);

  const [running, waiting, forwarded] = [1, 2, 3].map(() => new AbortController());
  ask(far, { do: "job", name: "running" }, running);
  ask(far, { do: "job", name: "waiting" }, waiting);
  ask(near, { do: "forward", to: far, message: { do: "job", name: "forwarded" } }, forwarded);
  await begun("running");
  waiting.abort();
  running.abort();
  await begun("forwarded");
  forwarded.abort();
  const events = await call(a, far, { do: "events" });
  expect(events.filter((event) => event.includes(" "))).toEqual([
    ...["begin running", "MESH_ABORTED running", "begin forwarded", "MESH_ABORTED forwarded"],
  ]);
  // Each aborted turn is rolled back, which restores the state.
  expect(events.filter((event) => event === "open")).toHaveLength(3);
  await until("nothing in flight", () => a.status().messages.inFlight === 0);

  const details = {
    name: "TypeError",
    code: "E_BILL",
    stack: expect.stringMatching(/debugged-agent\.mjs:\d+/),
    cause: expect.objectContaining({ code: "ECONNREFUSED" }),
  };
  expect((await ask(far, { do: "fail" }, {})).cause).toMatchObject(details);
  const incident = await until("the incident", () => a.incidents().find((i) => i.subject === far));
  expect(incident).toMatchObject({ node: "b", exception: details });
  expect((await a.inspect(far)).incidents[0].exception).toMatchObject(details);
}, 120_000);
