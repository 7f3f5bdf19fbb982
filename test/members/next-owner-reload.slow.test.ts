// A rollback keeps states by row, and must not give one to the row's next owner.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { call, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

/** A counter. Its second version renames the field, so that the first cannot read its snapshots. */
const source = (field: string): string => `
import { defineAgent, ready } from "${new URL("../../dist/index.js", import.meta.url)}";
export const sensor = defineAgent({
  init: () => ({ ${field}: 0 }),
  receive(state, message) {
    if (message === "exit") process.exit(1);
    if (typeof message === "number") state.${field} += message;
    return ready({ field: "${field}", count: state.${field} });
  },
  snapshot: (state) => state,
  restore: ({ count, total }) => ({ ${field}: count ?? total }),
});`;

test("a worker that is replaced in a rollback gives no member the last owner's state", async () => {
  const agent = join(temporaryDirectory(), "sensors.mjs");
  writeFileSync(agent, source("count"));
  const tree = { site: { agents: { sensor: { max: 2 } } } };
  await using mesh = await createMesh({ agent, tree, workers: 1, log: "silent" });
  for (const key of ["gone", "kept"]) {
    await mesh.add("site/sensor", key);
    await call(mesh, `sensor-${key}`, 7);
  }
  writeFileSync(agent, source("total"));
  const reload = mesh.reload(undefined, { windowMs: 600_000 });
  await until("the switch", async () => (await call(mesh, "sensor-kept", 0)).field === "total");
  await mesh.remove("sensor-gone");
  await mesh.add("site/sensor", "next");
  await call(mesh, "sensor-next", 1);
  await mesh.ask("sensor-kept", "exit").catch(() => {});
  expect(await reload).toMatchObject([{ outcome: "reverted" }]);
  expect(await call(mesh, "sensor-kept", 0)).toEqual({ field: "count", count: 7 });
  expect(await call(mesh, "sensor-next", 0)).toEqual({ field: "count", count: 1 });
});
