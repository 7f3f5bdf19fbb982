// A producer that awaits its `waiting` receipts is paced by the backlog of all mailboxes, even if none of them is full.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MIB = 1024 * 1024;
const OVERFLOW_BYTES = 32 * MIB;
const STORED = { snapshot: (state) => state, restore: (state) => state };

/** Tells the receivers in turn, three times as much as the overflow holds. Returns the counts of the final statuses. */
async function produce(tell, receivers, bytes) {
  const counts = {};
  const text = "x".repeat(bytes);
  for (let sent = 0; sent * bytes < 3 * OVERFLOW_BYTES; sent++) {
    const at = sent % receivers;
    const receipt = tell(`farm-${1 + (at % 10)}/sink-${1 + Math.floor(at / 10)}`, text);
    const status = receipt.status === "waiting" ? await receipt : receipt.status;
    counts[status] = (counts[status] ?? 0) + 1;
  }
  return counts;
}

async function start(receivers, bytes, behavior, options) {
  const seen = { handled: 0, counts: undefined };
  const sink = defineAgent({
    init: () => ({}),
    async receive(_state, _text, ctx) {
      await ctx.timers.sleep(200);
      seen.handled++;
    },
  });
  const producer = defineAgent({
    init: () => ({}),
    async receive(_state, _message, ctx) {
      seen.counts = await produce((to, text) => ctx.tell(to, text, options), receivers, bytes);
      return ready();
    },
    ...behavior,
  });
  const mesh = await testMesh({
    agent: { sink, producer },
    tree: {
      farm: { clusters: 10, agents: { sink: receivers / 10 } },
      hq: { agents: { producer: 1 } },
    },
    workers: 2,
    custodyBytes: 4 * MIB,
    overflowBytes: OVERFLOW_BYTES,
    log: "silent",
    realWaitMs: 0,
  });
  return { mesh, seen };
}

const producers = [
  { who: "an agent", behavior: {} },
  { who: "a stored agent", behavior: STORED },
  { who: "an agent with durable tells", behavior: STORED, options: { durable: true } },
  { who: "the app" },
  { who: "the app with durable tells", options: { durable: true } },
];
const spreads = [
  { receivers: 200, bytes: 8000 },
  // One message for each is more than the overflow holds.
  { receivers: 1500, bytes: 30_000 },
];

test.each(producers.flatMap((producer) => spreads.map((spread) => ({ ...producer, ...spread }))))(
  "$who is never rejected by $receivers slow receivers",
  async ({ behavior, options, receivers, bytes }) => {
    const { mesh, seen } = await start(receivers, bytes, behavior, options);
    if (behavior !== undefined) mesh.tell("hq/producer", "go");
    else
      produce((to, text) => mesh.tell(to, text, options), receivers, bytes).then((counts) => {
        seen.counts = counts;
      });
    const tells = Math.ceil((3 * OVERFLOW_BYTES) / bytes);
    for (let s = 0; s < 600 && seen.handled < (seen.counts?.accepted ?? tells); s++)
      await mesh.advance(1000);
    expect(seen).toEqual({ counts: { accepted: tells }, handled: tells });
    await mesh.stop();
  },
  120_000,
);
