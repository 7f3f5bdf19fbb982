// A flood from outside: what is rejected, in which order, and that control messages and memory are unaffected.
import { expect, test } from "vitest";
import { ready } from "../../base/api/actor/result.ts";
import { URGENT_PER_SECOND } from "../../base/coordination/safeguards/urgent-share.ts";
import { Count } from "../../mailbox/layout.ts";
import { Guarded } from "../support/guarded.ts";
import { twoThreads } from "../support/two-threads.ts";

const OFFERED = 150_000;
/** The default size: the send backlog would fill it. */
const CUSTODY_BYTES = 64 * 1024 * 1024;

test("low priorities are rejected first, all are counted, control works, and accepted messages are handled", async () => {
  const handled = [0, 0, 0, 0];
  const mesh = await Guarded.of({
    receive(_state, message) {
      const { priority } = message as { priority: number };
      handled[priority]++;
      return ready("done");
    },
  });
  const { main, worker, settle } = mesh.threads;
  const { orchestrator } = main.view.topology;
  const { counts } = main.thread.counters;
  const offered = [0, 0, 0, 0];
  const rejected = [0, 0, 0, 0];
  let mostWaiting = 0;
  for (let i = 0; i < OFFERED; i++) {
    // 1% is control messages; each priority has its share of the rest.
    const priority = i % 100 === 99 ? 3 : ((i % 3) as 0 | 1 | 2);
    main.thread.nowMs += 0.002;
    const receipt = main.outbox.tell(orchestrator, i % 8, { priority }, { priority }, undefined);
    offered[priority]++;
    if (receipt.status === "rejected") rejected[priority]++;
    mostWaiting = Math.max(mostWaiting, main.outbox.waiting);
    // The worker occasionally takes a little: a tenth of the input.
    if (i % 10_000 === 0) {
      main.cycle();
      worker.cycle();
    }
  }
  expect(mostWaiting).toBeLessThanOrEqual(65_536);
  const shed = [0, 1, 2].map((priority) => counts[Count.SHED + priority]);
  expect(shed).toEqual(rejected.slice(0, 3));
  expect(rejected[3]).toBe(0);
  const shares = shed.map((count, priority) => count / offered[priority]);
  expect(shares[0]).toBeGreaterThan(shares[1]);
  expect(shares[1]).toBeGreaterThan(shares[2]);
  expect(shares[0]).toBeGreaterThan(0.3);
  // Control messages are handled immediately, ahead of everything queued.
  const before = handled[3];
  main.outbox.tell(orchestrator, 0, { priority: 3 }, { priority: 3 }, undefined);
  for (let cycle = 0; cycle < 3; cycle++) {
    main.cycle();
    worker.cycle();
  }
  expect(handled[3]).toBeGreaterThan(before);
  // Waiting messages are abandoned, as when a mesh stops: they are dead-lettered, and so accounted for.
  main.outbox.unsent.abandon();
  settle();
  const dropped = mesh.letters.length;
  expect(handled.reduce((sum, count) => sum + count, 0) + dropped).toBe(
    OFFERED + 1 - rejected.reduce((sum, count) => sum + count, 0),
  );
}, 30_000);

test("an urgent message waits for the turns of one other agent, not of all that have messages", async () => {
  const handled: unknown[] = [];
  const mesh = await Guarded.of({
    receive(_state, message) {
      handled.push(message);
      return ready("done");
    },
  });
  const { main, worker, settle } = mesh.threads;
  const { orchestrator } = main.view.topology;
  for (let i = 0; i < 800; i++) main.outbox.tell(orchestrator, i % 8, "flood", {}, undefined);
  main.cycle();
  worker.cycle();
  const before = handled.length;
  main.outbox.tell(orchestrator, 7, "urgent", { priority: 3 }, undefined);
  settle();
  expect(handled).toHaveLength(801);
  expect(handled.indexOf("urgent") - before).toBeLessThanOrEqual(16);
}, 30_000);

test.each([1, 3] as const)(
  "an agent that sends itself more than it handles, at priority %d, does not starve other agents",
  async (priority) => {
    const text = "x".repeat(8_000);
    const handled = [0, 0, 0, 0];
    const threads = await twoThreads(
      {
        receive(_state, message, ctx) {
          if (message === "ping") return ready();
          handled[ctx.envelope.priority]++;
          for (let i = 0; i < 40; i++) ctx.tell(0, text, { priority });
          return ready();
        },
      },
      {},
      1,
      undefined,
      CUSTODY_BYTES,
    );
    const { main, worker, clock } = threads;
    const { orchestrator } = main.view.topology;
    const cycle = (times: number): void => {
      for (let i = 0; i < times; i++) {
        main.cycle();
        worker.cycle();
      }
    };
    const beganMs = clock.nowMs;
    main.outbox.tell(orchestrator, 0, "begin", {}, undefined);
    cycle(200);
    let answered = 0;
    for (let i = 0; i < 10; i++) {
      main.thread.nowMs = clock.nowMs;
      main.askSender.open(orchestrator, 5, "ping", {}, undefined).then(({ state }) => {
        answered += state;
      });
      cycle(10);
      await null;
    }
    expect(answered).toBe(10);
    const seconds = Math.ceil((clock.nowMs - beganMs) / 1000);
    expect(handled[3]).toBeLessThanOrEqual(URGENT_PER_SECOND * seconds);
    expect(handled[Math.min(priority, 2)]).toBeGreaterThan(URGENT_PER_SECOND);
  },
  60_000,
);

test("a sender that awaits its receipts is never rejected, however much it sends", async () => {
  const mesh = await Guarded.of({});
  const { main, settle, clock } = mesh.threads;
  const { orchestrator } = main.view.topology;
  for (let burst = 0; burst < 40; burst++) {
    clock.nowMs += 1;
    main.thread.nowMs = clock.nowMs;
    for (let i = 0; i < 2_000; i++) main.outbox.tell(orchestrator, i % 8, i, {}, undefined);
    for (let i = 0; i < 100 && main.outbox.waiting > 0; i++) {
      clock.nowMs += 2;
      settle();
    }
    settle();
  }
  expect([0, 1, 2].map((priority) => main.thread.counters.counts[Count.SHED + priority])).toEqual([
    0, 0, 0,
  ]);
}, 30_000);
