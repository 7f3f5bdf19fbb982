// A named agent that becomes slow has no substitute, so it must keep getting its calls.
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const worker = defineKind({
  state: () => ({}),
  actions: { work: (ctx, ms) => ctx.sleep(ms) },
});

test("named agents that become much slower are neither reported nor left out of all", async () => {
  await using mesh = await testMesh({ kinds: { worker }, log: "silent" });
  const incidents = [];
  mesh.on("incident", (incident) => incidents.push(incident));
  const keys = ["a", "b", "c"];
  for (const ms of [1, 2000])
    for (let round = 0; round < 20; round++) {
      await Promise.all(keys.map((key) => mesh.get("worker", key).work(ms)));
      await mesh.advance(1000);
      expect(await mesh.all("worker").work(ms)).toMatchObject({ ready: 3, skipped: 0 });
    }
  expect(incidents).toEqual([]);
});
