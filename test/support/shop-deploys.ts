// What an operator does to the servers of `shop.ts` while its clients are busy.
import assert from "node:assert/strict";
import { pause } from "./mesh.ts";
import { ACCOUNTS, Shop } from "./shop.ts";

/** The phases that the error of an abandoned handover names. */
export const PHASES = [
  "testing the store",
  "draining",
  "reading states",
  "storing states",
  "stopping agents",
];

/**
 * Stops random nodes, and starts each again. The deadline, the database's delay and the worker's load vary, so that the
 * deadline falls into different phases. It ends when `isEnough(stops, phases)`.
 */
export async function stopNodes(random, { isEnough, meshOptions = {}, tell = (_line) => {} }) {
  const phases = new Set();
  let [stops, abandoned] = [0, 0];
  const links = [0, 30, 150].map((delayMs) => ({ delayMs, deadlineMs: 200 + 10 * delayMs }));
  const found = await Shop.run(random, meshOptions, async (shop) => {
    // An abandoned handover counts as a crash, after which the node's agents are down until the takeover.
    shop.expectsOutage = true;
    for (; !isEnough(stops, phases); stops++) {
      const node = shop.pick(shop.nodes);
      await shop.progress();
      const link = links[stops % links.length];
      const { delayMs } = link;
      const deadlineMs = Math.round(link.deadlineMs * (0.8 + 0.4 * random()));
      node.database.delayMs = delayMs;
      const busy = Array.from({ length: 60 }, () => shop.pick(ACCOUNTS));
      if (random() < 0.5) await node.process.ask("compute", busy, deadlineMs / 15);
      const outcome = await node.process.ask("stop", deadlineMs).then(
        () => "handed over",
        (error) => error.message,
      );
      await node.process.kill();
      node.database.delayMs = 0;
      tell(`${node.name}: deadline ${deadlineMs} ms, database ${2 * delayMs} ms away: ${outcome}`);
      assert.match(outcome, /^handed over$|^MESH_HANDOVER /);
      if (outcome !== "handed over") abandoned++;
      for (const phase of PHASES) if (outcome.includes(phase)) phases.add(phase);
      // Follow this machine's speed: the later phases lie between a deadline that is too early and one that is enough.
      link.deadlineMs *= outcome === "handed over" ? 0.6 : outcome.includes(PHASES[0]) ? 1.6 : 1.1;
      // The others must continue without the node's disk.
      await shop.progress();
      await node.start(1);
      await shop.untilServing(node);
    }
  });
  return { ...found, stops, abandoned, phases };
}

/**
 * Restarts the nodes one at a time with version 2 of the kinds. With `losesFirst`, the first upgraded node stops again
 * before the others, so that migrated agents meet the old code. The servers make direct calls too.
 */
export function rollOut(random, { losesFirst, meshOptions = {}, tell = (_line) => {} }) {
  return Shop.run(random, meshOptions, async (shop) => {
    let lastId = 0;
    const callers = new Map();
    const beginCalls = (node) => {
      const caller = { isOver: false, calls: [] };
      caller.loop = (async () => {
        for (; !caller.isOver; await pause(100)) {
          const [key, id] = [shop.pick(ACCOUNTS), `direct-${++lastId}`];
          caller.calls.push(shop.record(key, id, node.process.ask("deposit", key, id)));
        }
      })();
      callers.set(node, caller);
    };
    const endCalls = async (node) => {
      const caller = callers.get(node);
      caller.isOver = true;
      await caller.loop;
      await Promise.all(caller.calls);
    };
    const upgrade = async (node, isOnlyUpgraded = false) => {
      // A server ends its own requests before it stops its mesh.
      await endCalls(node);
      const startMs = performance.now();
      const note = (what) =>
        tell(`${node.name} ${what} after ${Math.round(performance.now() - startMs)} ms`);
      // The only upgraded node waits for its own last calls until the deadline, because no other node can run them.
      await node.process.ask("stop", isOnlyUpgraded ? 5000 : 120_000).catch((error) => {
        if (!isOnlyUpgraded || !error.message.startsWith("MESH_HANDOVER")) throw error;
      });
      await node.process.kill();
      note("has stopped");
      assert.ok(performance.now() - startMs < 120_000, `${node.name} waited for a lost answer`);
      if (isOnlyUpgraded) await pause(2000);
      await node.start(2);
      note("has started");
      beginCalls(node);
      await shop.untilServing(node);
      note("has its sectors");
      await shop.progress();
      tell(`${node.name} runs version 2: ${shop.answered.length} calls`);
    };
    const nodes = shop.nodes.map((node) => [random(), node]).sort(([a], [b]) => a - b);
    shop.nodes.forEach(beginCalls);
    try {
      await shop.progress();
      for (const [i, [, node]] of nodes.entries()) {
        await upgrade(node);
        if (i > 0 || !losesFirst) continue;
        shop.expectsOutage = true;
        await upgrade(node, true);
        shop.expectsOutage = false;
      }
    } finally {
      await Promise.all(shop.nodes.map(endCalls));
    }
  });
}
