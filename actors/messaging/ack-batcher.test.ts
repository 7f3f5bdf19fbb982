import { expect, test } from "vitest";
import { FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import { emptyHeader } from "../../mailbox/header.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { recoverThread } from "../../runtime/dispatch/crash-recovery.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { twoThreads } from "../../test/support/two-threads.ts";
import { FrameRouter } from "../sending/frame-router.ts";
import { viewMemory } from "../thread/memory.ts";

const RECEIPTS = [1, 2, 3];

/** Main has delivered messages from other nodes to an agent on the worker, with these receipts. */
async function told() {
  const threads = await twoThreads({});
  const { main } = threads;
  const finished: number[] = [];
  const gateway = {
    take: () => false,
    answered: () => false,
    finished: (receipt) => finished.push(receipt),
    departures: { holdsBack: () => false, keep: () => false },
  };
  main.hooks.bind({ gateway });
  const frames = new FrameRouter(main.thread, main.hooks);
  for (const receipt of RECEIPTS) {
    const sequence = main.outbox.nextSequence();
    const header = { ...emptyHeader(), kind: FrameKind.TELL, target: 1, source: -1, sequence };
    const length = frames.encode(header, { receipt });
    header.flags |= FrameFlag.RECEIPT;
    header.operation = receipt;
    expect(frames.place(header, length)).toBe(true);
  }
  main.commitCycle();
  return { ...threads, finished };
}

function fillLaneToMain(worker: Dispatcher): void {
  while (worker.outbox.waiting === 0) {
    worker.outbox.posts.incidents(["x".repeat(500)]);
    worker.commitCycle();
  }
}

function successorOf(main: Dispatcher, { ports }: Dispatcher): Dispatcher {
  const view = viewMemory(main.plan, 1, 2);
  view.control[CONTROL_EPOCH] = 2;
  const successor = new Dispatcher(main.plan, view, ports);
  recoverThread(successor, { blameless: true, current: 0 }).redeliver();
  return successor;
}

test("receipts waiting for capacity on the lane to main are sent by their thread's successor", async () => {
  const { main, worker, settle, finished } = await told();
  fillLaneToMain(worker);
  for (let cycle = 0; cycle < 5; cycle++) worker.cycle();
  expect(worker.thread.counters.counts[0]).toBe(RECEIPTS.length);
  settle([main, successorOf(main, worker)]);
  expect(finished).toEqual(RECEIPTS);
});

test("a waiting answer is sent by the thread's successor, and the asker receives it", async () => {
  const { main, worker, settle } = await twoThreads({
    receive: () => ({ state: 1 as const, value: "done" }),
  });
  const { orchestrator } = main.view.topology;
  const asked = new Promise((resolve, reject) => {
    const id = main.asks.open(-1, -1, 0, 0, resolve, reject);
    main.outbox.ask(orchestrator, 1, "do it", 1, id, 0, undefined, -1);
  });
  main.commitCycle();
  fillLaneToMain(worker);
  for (let cycle = 0; cycle < 5; cycle++) worker.cycle();
  expect(worker.thread.counters.counts[0]).toBe(1);
  settle([main, successorOf(main, worker)]);
  expect(await asked).toMatchObject({ state: 1, value: "done" });
});

test("a thread that survives sends each waiting receipt once", async () => {
  const { main, worker, settle, finished } = await told();
  fillLaneToMain(worker);
  for (let cycle = 0; cycle < 5; cycle++) worker.cycle();
  expect(finished).toEqual([]);
  settle([main, worker]);
  expect(finished).toEqual(RECEIPTS);
  expect(worker.outbox.waiting).toBe(0);
});
