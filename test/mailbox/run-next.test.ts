// Tells between the agents of one thread, which may get their turns ahead of the run queue.
import { expect, test } from "vitest";
import { DeadLetterCode } from "../../actors/sending/dead-letter-code.ts";
import { viewMemory } from "../../actors/thread/memory.ts";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { CONTROL_CURRENT, CONTROL_EPOCH, Count } from "../../mailbox/layout.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { bootWorker } from "../../runtime/workers/worker-boot.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { twoThreads } from "../support/two-threads.ts";

const AGENTS = 400;
const HELLO = { hello: true };

/** Makes all agents known as brief, which those that run next have to be. */
function greet({ main, settle }, worker) {
  for (let agent = 0; agent < AGENTS; agent++) tell(main, agent, HELLO);
  settle([main, worker]);
}

function tell(main, agent, message) {
  main.outbox.tell(main.view.topology.orchestrator, agent, message, undefined, undefined);
}

/** One worker with 400 agents, whose turns take a microsecond. */
async function start(receive, more = {}, heard = {}) {
  const behavior = {
    init: () => ({}),
    receive: (_state, message, ctx) => (message?.hello ? undefined : receive(message, ctx)),
  };
  const threads = await twoThreads(behavior, heard, 1, undefined, 2 ** 23, AGENTS / 4, more);
  threads.worker.ports.clock.nowMs = () => (threads.clock.nowMs += 0.001);
  greet(threads, threads.worker);
  return { ...threads, behavior };
}

test("receivers run ahead of other woken agents, but only for a while", async () => {
  const order = [];
  const { main, settle } = await start((message, ctx) => {
    const { hops = message } = message;
    order.push(ctx.self);
    // A number goes into the mailbox.
    if (ctx.self === 0) for (const agent of [2, 4]) ctx.tell(agent, 2000);
    else if (ctx.self < 4 && hops > 0) ctx.tell(5 - ctx.self, { hops: hops - 1 });
  });
  tell(main, 0, {});
  settle();
  expect(order).toHaveLength(2003);
  expect(order.indexOf(4)).toBeGreaterThan(100);
  expect(order.indexOf(4)).toBeLessThan(300);
});

test("a tell from outside waits for no chain of turns that began before it", async () => {
  let turns = 0;
  let waited = Number.NaN;
  const { main, worker } = await start(({ probe }, ctx) => {
    if (probe) waited = turns;
    else ctx.tell(ctx.self ^ 1, { turn: ++turns });
  });
  for (let agent = 2; agent < AGENTS; agent += 2) tell(main, agent, {});
  for (let i = 0; i < 20; i++) for (const thread of [main, worker]) thread.cycle();
  expect(turns).toBeGreaterThan(10_000);
  tell(main, 0, { probe: true });
  main.cycle();
  turns = 0;
  worker.cycle();
  expect(waited).toBeLessThan(5);
});

test("each receiver gets each sender's messages once and in order, on any mix of paths", async () => {
  const random = randomOf(printedSeed());
  const [sent, got] = [new Map(), new Map()];
  const next = (counts, pair) => counts.set(pair, (counts.get(pair) ?? 0) + 1).get(pair);
  let left = 30_000;
  const disordered = [];
  const { main, worker, settle } = await start(({ from, n }, ctx) => {
    const pair = `${from} ${ctx.self}`;
    if (from !== undefined && n !== next(got, pair)) disordered.push(pair);
    const count =
      random() < 0.002 ? 200 : [0, 1, 1, 2][Math.floor(random() * 4)] || Number(left > 29_000);
    for (let i = 0; i < count && left-- > 0; i++) {
      const to = Math.floor(random() * (random() < 0.5 ? 4 : AGENTS));
      const message = { from: ctx.self, n: next(sent, `${ctx.self} ${to}`) };
      const path = random();
      if (path < 0.03) ctx.tell(to, message, {});
      else if (path < 0.06) ctx.tell(to, { ...message, text: "x".repeat(600) });
      else if (path < 0.08 && to !== ctx.self) ctx.ask(to, message).catch(() => {});
      else ctx.tell(to, message);
    }
  });
  while (left > 0) {
    tell(main, 0, {});
    settle();
  }
  expect(disordered).toEqual([]);
  expect(got).toEqual(sent);
  expect(worker.thread.counters.counts[Count.IN_FLIGHT]).toBe(0);
});

test("a mailbox's limit counts the messages that would run next", async () => {
  const statuses = [];
  const bounds = { maxMessages: 5, maxBytes: 2 ** 20, overflow: Array(4).fill("reject") };
  const { main, settle } = await start(
    (_message, ctx) => {
      if (ctx.self === 0) for (let i = 0; i < 7; i++) statuses.push(ctx.tell(1, { i }).status);
    },
    { bounds },
  );
  tell(main, 0, {});
  settle();
  expect(statuses).toEqual([...Array(5).fill("accepted"), "rejected", "rejected"]);
});

test.each([1, 3])(
  "a message that kills its worker in the cycle that sent it is poison after %i deaths",
  async (maxDeliveries) => {
    const letters = [];
    let isDying = false;
    const threads = await start(
      ({ hops }, ctx) => {
        if (hops === 0) isDying = true;
        else ctx.tell(1 - ctx.self, { hops: hops - 1 });
      },
      { maxDeliveries },
      { onDeadLetter: (_words, doubles, word) => letters.push(Frame.operation(doubles, word)) },
    );
    const { main, behavior } = threads;
    let { worker } = threads;
    const { ports, plan } = worker;
    const blamed = [];
    ports.failpoint = () => {
      if (isDying) throw new Error("died");
    };
    tell(main, 0, { hops: 21 });
    for (let epoch = 2; epoch < 10 && letters.length === 0; epoch++) {
      try {
        for (let i = 0; i < 10; i++) {
          threads.settle([main, worker]);
          threads.clock.nowMs += 100;
        }
      } catch {
        isDying = false;
        const current = worker.view.control[CONTROL_CURRENT];
        blamed.push(current - 1);
        const view = viewMemory(plan, 1, epoch);
        view.control[CONTROL_EPOCH] = epoch;
        worker = new Dispatcher(plan, view, ports);
        await bootWorker(worker, [defineAgent(behavior)], { blameless: false, current });
      }
    }
    expect(blamed).toEqual(Array(maxDeliveries).fill(1));
    expect(letters).toEqual([DeadLetterCode.POISON]);
  },
);
