// Error handling for one agent. test/actors/debugging.heavy.test.ts has the variants.
import { expect, test } from "vitest";
import { call, settled, startMesh, until } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const NEAR = "sector-1/cluster-1/agent-2";

test("a failure keeps its details, a stray error is an incident, and an abort reaches the turn", async () => {
  await using mesh = await startMesh("debugged", { workers: 1 });
  const { cause } = await call(mesh, ONE, { do: "fail" }).catch((error) => error);
  expect(cause).toMatchObject({ code: "E_BILL", cause: { code: "ECONNREFUSED" } });
  expect(cause.stack).toContain("debugged-agent.mjs:");

  const controller = new AbortController();
  const options = { signal: controller.signal, timeoutMs: 60_000 };
  const asked = mesh.ask(ONE, { do: "job", name: "a" }, options).catch((error) => error.name);
  await until("the turn", () => call(mesh, NEAR, { do: "isAt", name: "a" }));
  await call(mesh, NEAR, { do: "stray" });
  await until("the stray errors", () => mesh.incidents().length === 3);
  controller.abort();
  expect(await asked).toBe("AbortError");

  const events = await call(mesh, ONE, { do: "events" });
  // The aborted turn is rolled back, which opens the state again.
  expect(events).toEqual(["open", "failed E_BILL", "open", "begin a", "MESH_ABORTED a", "open"]);
  await settled(mesh);
  expect(mesh.status().restarts).toEqual({ agents: 1, workers: 0 });
});
