// A journal, a frozen file and a handoff with waiting events open whole.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readCut } from "../../dist/index.js";
import { HandoffState } from "../../features/network/nodes/replication/handoff-state.ts";
import { copyOfData, fixturePath } from "../support/fixtures.ts";
import { createMesh } from "../support/mesh.ts";

const eventOf = (agent, number) => ({ agent, name: "counted", value: [number, ""] });

test.each([
  ["journal", async (dataDir) => ({ dataDir })],
  ["frozen file", async (dataDir) => ({ from: await readCut(join(dataDir, "frozen.mesh")) })],
])("the events of a %s arrive in order, and its dead letter is replayed", async (_, optionsOf) => {
  const mesh = await createMesh({
    agent: new URL("../agents/counting-emitters.mjs", import.meta.url),
    tree: { site: { agents: { counter: 2 } } },
    log: "silent",
    ...(await optionsOf(copyOfData("waiting-events"))),
  });
  const events = [];
  mesh.on("emit", (event) => void events.push(event));
  const letters = mesh.deadLetters.list();
  await mesh.deadLetters.replayAll();
  await mesh.stop({ deadlineMs: 600_000 });
  expect(letters).toMatchObject([{ target: "site/counter-2", error: "INVALID: no such counter" }]);
  const waiting = [1, 2, 3].map((number) => eventOf("site/counter-1", number));
  const all = [...waiting, eventOf("site/counter-2", 1)];
  expect(events).toEqual(all.map((event) => ({ ...event, redelivered: true })));
});

test("a handoff has its events and its finished messages", async () => {
  const parts = JSON.parse(readFileSync(fixturePath("waiting-events/handoff.json"), "utf8"));
  const bus = { kept: async (name) => Buffer.from(parts[name], "base64") };
  expect(await new HandoffState(bus).fetch(0, 7)).toMatchObject({
    finished: [256, 9],
    events: [1, 2].map((number) => ({ event: eventOf("site/counter-1", number), ageMs: 1500 })),
  });
});
