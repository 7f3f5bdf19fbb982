import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { Bank } from "../support/bank.ts";
import { pause, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { inject, startNodes } from "../support/partitioned-bank.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const PROGRAM = new URL("../proofs/workflow-process.mjs", import.meta.url);
const NAMES = Array.from({ length: 24 }, (_, i) => `order:o${i}`);

const ask = (node, ...args) => node.process.ask(...args);

async function threeNodes() {
  const cleanUps = [];
  onTestFinished(async () => {
    for (const cleanUp of cleanUps.reverse()) await cleanUp();
  }, 60_000);
  const effects = join(temporaryDirectory(), "effects");
  const processes = new Bank((end) => cleanUps.push(end));
  const start = (options) => processes.start({ ...options, effects }, PROGRAM);
  const { nodes, postgres } = await startNodes(cleanUps, start);
  const letters = async () => (await Promise.all(nodes.map((node) => ask(node, "letters")))).flat();
  return { nodes, postgres, effects, letters };
}

test.each(["postgres cut", "pause"])(
  "a call that fails on a node that has lost its agent by a %s has one dead letter",
  { timeout: 240_000 },
  async (fault) => {
    const { nodes, postgres, effects, letters } = await threeNodes();
    const send = (name) => ask(nodes[0], "call", name, "failLater", [], { oneWay: true });
    await Promise.all(NAMES.map(send));
    await pause(500);
    const injected = inject(fault, nodes[1], postgres);
    await pause(500);
    writeFileSync(`${effects}.fail`, "");
    await injected;
    await until("the node has sectors again", () => ask(nodes[1], "sectors"), 120_000);
    await until(
      "every call has failed",
      async () => new Set(await letters()).size === NAMES.length,
      60_000,
    );
    expect((await letters()).sort()).toEqual(NAMES.toSorted());
  },
);

test.each([
  ["postgres up", "reconnects"],
  ["postgres down", "reconnects"],
  ["postgres up", "restarts"],
])(
  "a letter that a node replays as %s stalls takes effect once if the node %s",
  async (fault, end) => {
    const { nodes, postgres, effects, letters } = await threeNodes();
    const [healthy, cutOff] = nodes;
    const callAll = (action, options = {}) =>
      Promise.all(NAMES.map((name) => ask(healthy, "call", name, action, [], options)));
    await callAll("failUntilCalm", { oneWay: true });
    await expect.poll(letters, { timeout: 60_000 }).toHaveLength(NAMES.length);
    // These answers show that the copy of each journal has its letters.
    if (end === "restarts") await callAll("cancel");
    writeFileSync(`${effects}.calm`, "");

    // A replay may fail in the outage. The later ones then take its letters.
    const replay = (node) => ask(node, "replay").catch(() => {});
    const [ownLetter] = await ask(cutOff, "letters");
    await inject(fault, cutOff, postgres, async () => {
      void replay(cutOff);
      if (end === "reconnects") return;
      const others = () => Promise.all([healthy, nodes[2]].map((node) => ask(node, "letters")));
      await until(
        "the letters have moved",
        async () => (await others()).flat().includes(ownLetter),
        120_000,
      );
      await cutOff.process.kill();
    });
    if (end === "restarts") await cutOff.start();
    await until("the node has sectors again", () => ask(cutOff, "sectors"), 120_000);
    const replayAndCount = async () => {
      await replay(healthy);
      // Unlike a read, `cancel` waits for the calls before it. It returns the number of results.
      return { letters: await letters(), results: await callAll("cancel") };
    };
    const once = { letters: [], results: NAMES.map(() => 1) };
    await expect.poll(replayAndCount, { timeout: 60_000 }).toEqual(once);
    // A second delivery would follow the repair of the node's journal.
    await pause(2000);
    await expect.poll(replayAndCount, { timeout: 30_000 }).toEqual(once);
  },
  240_000,
);
