// Two invariants of the simulated mesh: every finite workload finishes, and a backlog delays no unrelated agent.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const RUNS = Number(process.env.RUNS ?? 12);

const meshes = fc.record({
  seed: fc.nat(),
  workers: fc.integer({ min: 1, max: 3 }),
  custodyBytes: fc.constantFrom(4 * MIB, 8 * MIB, 64 * MIB),
  mailbox: fc.constantFrom({ maxMessages: 2 }, { maxMessages: 32 }, {}),
  faults: fc.constantFrom("none", "crashes"),
});

/** A visit of an agent goes on to all its `edges`, `hops` times over. Without cycles, edges lead only upward. */
const workloads = fc
  .record({
    edges: fc.array(fc.array(fc.nat(), { minLength: 1, maxLength: 3 }), {
      minLength: 2,
      maxLength: 24,
      size: "max",
    }),
    hasCycles: fc.boolean(),
    hops: fc.integer({ min: 1, max: 4 }),
    bytes: fc.constantFrom(0, 500, 9_000, 48_000),
    awaits: fc.boolean(),
  })
  .map(({ edges: raw, hasCycles, ...rest }) => {
    const edges = raw.map((targets, from) =>
      targets.map((to) => to % raw.length).filter((to) => hasCycles || to > from),
    );
    const visits = raw.map(() => 0);
    const visit = (agent, hops) => {
      visits[agent]++;
      if (hops > 0) for (const next of edges[agent]) visit(next, hops - 1);
    };
    const total = () => visits.reduce((sum, each) => sum + each);
    const starts = [];
    while (total() < (rest.bytes > 10_000 ? 600 : 2_000))
      visit(starts[starts.push(starts.length % raw.length) - 1], rest.hops);
    return { ...rest, edges, visits, starts };
  });

async function withMesh(options, run) {
  // Random kills would otherwise make poison of whatever message they meet three times.
  const mesh = await testMesh({ realWaitMs: 0, log: "silent", maxDeliveries: 100, ...options });
  try {
    await run(mesh);
  } finally {
    await mesh.stop();
  }
}

async function expectDrained(mesh) {
  await mesh.settle(HOUR_MS);
  await mesh.endFaults();
  await mesh.advance(2_000);
  const { messages, lost, overflow, stalled } = mesh.status();
  expect({ ...messages, lost, overflow, stalled }).toMatchObject({
    inFlight: 0,
    deadLettered: 0,
    lost: 0,
    overflow: undefined,
    stalled: undefined,
  });
}

describe("every finite workload finishes, and takes effect once", {
  timeout: RUNS * 20_000,
}, () => {
  test("among named agents", async () => {
    const rows = fc.constantFrom(8, 300);
    const run = ({ edges, hops, bytes, awaits, visits, starts }, options, maxActive) => {
      const text = "x".repeat(bytes);
      const node = defineKind({
        state: () => ({ visits: 0 }),
        actions: {
          async visit(ctx, left, text) {
            ctx.state.visits++;
            if (awaits) await ctx.sleep(1);
            for (const next of left > 0 ? edges[Number(ctx.key)] : [])
              ctx.get("node", String(next), { oneWay: true }).visit(left - 1, text);
          },
          visits: (ctx) => ctx.state.visits,
        },
      });
      return withMesh({ ...options, maxActive, kinds: { node } }, async (mesh) => {
        await Promise.all(
          starts.map((key) => mesh.get("node", String(key), { oneWay: true }).visit(hops, text)),
        );
        await expectDrained(mesh);
        const seen = await Promise.all(
          edges.map((_, key) => mesh.get("node", String(key)).visits()),
        );
        expect(seen).toEqual(visits);
      });
    };
    await fc.assert(fc.asyncProperty(workloads, meshes, rows, run), {
      numRuns: RUNS,
      endOnFailure: true,
    });
  });

  test("among fixed agents, whether or not they await their receipts", async () => {
    const topology = { sectors: 3, clustersPerSector: 2, agentsPerCluster: 4 };
    const run = ({ edges, hops, bytes, awaits, visits, starts }, options) => {
      // The sends of a handler that awaits may be repeated after a kill, unless they are durable.
      const sending = awaits && options.faults !== "none" ? { durable: true } : undefined;
      const agent = defineAgent({
        init: () => ({ visits: 0 }),
        snapshot: (state) => state,
        restore: (state) => state,
        receive(state, { left, text }, ctx) {
          if (left === undefined) return ready(state.visits);
          state.visits++;
          const tell = (next) => ctx.tell(next, { left: left - 1, text }, sending);
          const targets = left > 0 ? edges[ctx.self] : [];
          if (!awaits) return void targets.forEach(tell);
          return (async () => {
            for (const next of targets) await tell(next);
          })();
        },
      });
      return withMesh({ ...options, topology, agent }, async (mesh) => {
        const message = { left: hops, text: "x".repeat(bytes) };
        const statuses = await Promise.all(starts.map((to) => mesh.tell(to, message, sending)));
        expect(new Set(statuses)).toEqual(new Set(["accepted"]));
        await expectDrained(mesh);
        const seen = await Promise.all(edges.map((_, to) => mesh.ask(to, {})));
        expect(seen.map(({ value }) => value)).toEqual(visits);
      });
    };
    await fc.assert(fc.asyncProperty(workloads, meshes, run), {
      numRuns: RUNS,
      endOnFailure: true,
    });
  });
});

test("an agent's backlog does not delay an unrelated agent", {
  timeout: RUNS * 20_000,
}, async () => {
  const backlogs = fc.record({
    bytes: fc.constantFrom(10, 3_000, 48_000),
    isFromOutside: fc.boolean(),
  });
  const run = ({ bytes, isFromOutside }, options) => {
    const calls = Math.min(4_000, Math.floor((16 * MIB) / bytes / 20) * 20);
    const text = "x".repeat(bytes);
    const kinds = {
      slow: defineKind({
        state: () => ({ next: 0 }),
        actions: {
          async take(ctx, number) {
            if (number === 0) await ctx.sleep(60_000);
            if (number === ctx.state.next) ctx.state.next++;
          },
          next: (ctx) => ctx.state.next,
        },
      }),
      other: defineKind({
        state: () => ({}),
        actions: {
          feed(ctx, from) {
            for (let i = from; i < from + 20; i++)
              ctx.get("slow", "a", { oneWay: true }).take(i, text);
          },
          relay: (ctx, text) => ctx.get("other", `${ctx.key}+`).size(text),
          size: (_, text) => text.length,
        },
      }),
    };
    return withMesh({ ...options, faults: "none", kinds }, async (mesh) => {
      const sent = [];
      for (let i = 0; i < calls; i += isFromOutside ? 1 : 20) {
        if (isFromOutside) sent.push(mesh.get("slow", "a", { oneWay: true }).take(i, text));
        else await mesh.get("other", "feeder").feed(i);
      }
      await mesh.advance(1_000);
      const beforeMs = mesh.nowMs;
      const others = Array.from({ length: 40 }, (_, i) => mesh.get("other", `u${i}`).relay(text));
      expect(new Set(await Promise.all(others))).toEqual(new Set([bytes]));
      expect(mesh.nowMs - beforeMs).toBeLessThan(50);
      await mesh.advance(60_000);
      await Promise.all(sent);
      await expectDrained(mesh);
      expect(await mesh.get("slow", "a").next(), "all calls, in order").toBe(calls);
    });
  };
  await fc.assert(fc.asyncProperty(backlogs, meshes, run), {
    numRuns: RUNS / 2,
    endOnFailure: true,
  });
});

test.each([1, 20])(
  "producers without end settle near the mailbox limit, and starve no caller, with %i sends a turn",
  async (each) => {
    const agent = defineAgent({
      init: () => null,
      receive(_, to, ctx) {
        if (to === null) return ctx.timers.sleep(5);
        if (to === "await") return Promise.resolve(ctx.tell(0, null)).then(ready);
        for (let i = 0; i < each; i++) ctx.tell(to, null);
        // Five times as fast as the receiver, and more.
        ctx.timers.once(1, to);
      },
    });
    const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };
    const mailbox = { maxMessages: 64 };
    const mesh = await testMesh({ realWaitMs: 0, log: "silent", agent, topology, mailbox });
    await mesh.ask(0, null);
    for (const producer of [1, 2]) mesh.tell(producer, 0);
    await mesh.advance(10_000);
    const { messages, overflow } = mesh.status();
    expect(messages.handled).toBeGreaterThan(1_500);
    expect(overflow.messages).toBeLessThan(5 * mailbox.maxMessages);
    const calls = Array.from({ length: 20 }, () => mesh.ask(0, null, { timeoutMs: 10_000 }));
    const receipt = mesh.ask(3, "await", { timeoutMs: 10_000 });
    expect(new Set((await Promise.all(calls)).map(({ state }) => state))).toEqual(new Set([1]));
    expect(await receipt).toMatchObject({ value: "accepted" });
    await mesh.stop({ deadlineMs: 0 });
  },
);
