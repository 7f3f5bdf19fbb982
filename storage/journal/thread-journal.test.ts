// A thread's durability guarantees, with a disk whose speed and free space the test controls.
import { describe, expect, test } from "vitest";
import { journalBytes, journalControl, journalRing } from "../../actors/thread/journal-memory.ts";
import { type JournalPlan, viewMemory } from "../../actors/thread/memory.ts";
import { RetryLock, releaseRetryLock, tryRetryLock } from "../../actors/thread/retry-lock.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { type Answer, ready } from "../../base/api/actor/result.ts";
import {
  Count,
  EVERYTHING,
  JOURNAL_BATCHES,
  JOURNAL_ERRNO,
  JOURNAL_STATE,
  JournalState,
} from "../../mailbox/layout.ts";
import { recoverThread } from "../../runtime/dispatch/crash-recovery.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { MemoryJournal } from "../../test/support/memory-journal.ts";
import { type TwoThreads, twoThreads } from "../../test/support/two-threads.ts";
import { LiveEntries } from "./journal-live.ts";
import { type RecoveredJournal, recoverJournal } from "./journal-recovery.ts";
import { JournalWriter } from "./journal-writer.ts";
import type { ThreadJournal } from "./thread-journal.ts";

const RING_BYTES = 1024 * 1024;
const ORIGIN = 256;

interface Harness extends TwoThreads {
  readonly files: MemoryJournal;
  readonly control: Int32Array;
  /** Completes the pending disk writes and notifies the threads. */
  write(): void;
  found(): RecoveredJournal;
}

async function harness(behavior: Partial<Behavior>, checkpointMs = 1_000_000): Promise<Harness> {
  const memory = new SharedArrayBuffer(journalBytes(2, RING_BYTES));
  const plan: JournalPlan = {
    run: 1,
    restored: false,
    ringBytes: RING_BYTES,
    checkpointMs,
    memory,
  };
  const threads = await twoThreads(behavior, {}, 1, plan, 16 * 1024 * 1024);
  const files = new MemoryJournal();
  const writer = new JournalWriter(
    {
      files,
      rings: [journalRing(plan, 0), journalRing(plan, 1)],
      control: journalControl(plan),
      mesh: () => "{}",
      shapes: () => threads.main.view.shapes.text(),
      wake() {},
      segmentBytes: 1 << 20,
    },
    { run: 1, segments: [], sequence: 1, ordinal: 1, live: new LiveEntries() },
  );
  const write = (): void => {
    while (writer.serve());
    threads.settle();
  };
  return {
    ...threads,
    files,
    control: journalControl(plan),
    write,
    found: () => recoverJournal(files),
  };
}

/** A counter that survives a process restart. */
const counter: Partial<Behavior<{ n: number }, number>> = {
  init: () => ({ n: 0 }),
  receive(state, add) {
    state.n += add;
    return ready(state.n);
  },
  snapshot: ({ n }) => n,
  restore: (n) => ({ n: n as number }),
};
const COUNTER = counter as Partial<Behavior>;

/** Lets a checkpoint period of 50 ms pass. */
function passCheckpoint(settle: () => void, clock: { nowMs: number }): void {
  for (let i = 0; i < 6; i++, clock.nowMs += 10) settle();
}

function stateOf(found: RecoveredJournal, agent: number): unknown {
  // Decodes one msgpack number.
  const bytes = found.live.states.get(agent)?.value as Uint8Array | undefined;
  return bytes?.[0];
}

describe("a durable tell", () => {
  test("is accepted when it is on disk, and is not handled before", async () => {
    const { main, worker, settle, write, found } = await harness(COUNTER);
    const receipt = main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    expect(receipt.status).toBe("waiting");
    settle();
    expect(worker.thread.counters.counts[Count.HANDLED]).toBe(0);
    expect(receipt.status).toBe("waiting");
    write();
    expect(await receipt).toBe("accepted");
    write();
    // The message was handled, so the journal has the state but no longer the message.
    expect(found().live.messageCount).toBe(0);
    expect(stateOf(found(), 1)).toBe(5);
  });

  test("that was not handled is recovered intact", async () => {
    const never = new Promise<void>(() => {});
    const { main, write, settle, found, clock } = await harness({ receive: () => never });
    const options = { durable: true, priority: 2, ttlMs: 5000 } as const;
    main.outbox.tell(3, 1, 42, options, undefined);
    settle();
    write();
    const [message] = [...(found().live.messages.get(ORIGIN)?.values() ?? [])];
    expect(message.value).toMatchObject({
      kind: "tell",
      target: 1,
      sender: 3,
      priority: 2,
      origin: ORIGIN,
      payload: { number: 42 },
      redelivered: true,
    });
    expect((message.value as { leftMs: number }).leftMs).toBeGreaterThan(clock.nowMs);
  });

  test("whose journal cannot be written is rejected and never applied, and the mesh keeps running", async () => {
    const { main, worker, settle, files, write, control, found } = await harness(COUNTER);
    files.fault = (step) => (step.do === "append" ? { errno: 28 } : undefined);
    const first = main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    settle();
    write();
    await expect(first).rejects.toMatchObject({
      code: "MESH_JOURNAL_DISK",
      message: expect.stringContaining("no space is left on the disk (ENOSPC)"),
    });
    expect(first.status).toBe("rejected");
    const second = main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    expect(second.status).toBe("rejected");
    await expect(second).rejects.toMatchObject({ code: "MESH_JOURNAL_DISK" });
    expect(main.outbox.tell(0, 1, 7, undefined, undefined).status).toBe("accepted");
    settle();
    expect(worker.thread.counters.counts[Count.HANDLED]).toBe(1);
    expect(control[JOURNAL_ERRNO]).toBe(28);
    files.fault = () => undefined;
    write();
    expect(control[JOURNAL_STATE]).toBe(JournalState.RUNNING);
    expect(found().live.messageCount).toBe(0);
    const third = main.outbox.tell(0, 1, 1, { durable: true }, undefined);
    settle();
    write();
    expect(await third).toBe("accepted");
    // A handler's first message from an agent waits for the disk.
    write();
    write();
    expect(stateOf(found(), 1)).toBe(7 + 1);
  });

  test("that was written but not synced is rejected, and a crash does not bring it back", async () => {
    const { main, settle, files, write, found } = await harness({ receive() {} });
    main.outbox.tell(0, 1, 1, { durable: true }, undefined);
    settle();
    write();
    write();
    files.fault = (step) => (step.do === "sync" ? { errno: 5 } : undefined);
    const receipt = main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    settle();
    write();
    expect(receipt.status).toBe("rejected");
    expect(found().live.messageCount).toBe(0);
  });

  test("is accepted when the writer's retry succeeds before main has withdrawn it", async () => {
    const { main, worker, settle, files, write, control } = await harness(COUNTER);
    files.fault = (step) => (step.do === "append" ? { errno: 28 } : undefined);
    const receipt = main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    settle();
    const { cycle } = main;
    main.cycle = () => false;
    write();
    main.cycle = cycle;
    expect(tryRetryLock(control, RetryLock.WRITER)).toBe(true);
    settle();
    expect(receipt.status).toBe("waiting");
    releaseRetryLock(control, RetryLock.WRITER);
    files.fault = () => undefined;
    write();
    expect(await receipt).toBe("accepted");
    expect(worker.thread.counters.counts[Count.HANDLED]).toBe(1);
  });

  test("from the turn of a durable message waits for a failing disk, and is stored with that turn", async () => {
    const receipts = [];
    const { main, settle, files, write, found } = await harness({
      ...COUNTER,
      receive(state, add, ctx) {
        state.n += add;
        if (add === 5) receipts.push(ctx.tell(2, 3, { durable: true }));
      },
    });
    // A handler's first message from an agent waits for the disk.
    main.outbox.tell(0, 1, 0, { durable: true }, undefined);
    write();
    write();
    main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    settle();
    const { cycle } = main;
    main.cycle = () => false;
    write();
    // The message is on disk and not delivered yet when the next write fails.
    files.fault = (step) => (step.do === "append" ? { errno: 28 } : undefined);
    main.outbox.tell(0, 3, 1, { durable: true }, undefined);
    main.commitCycle();
    write();
    main.cycle = cycle;
    write();
    expect(receipts.map(({ status }) => status)).toEqual(["waiting"]);
    files.fault = () => undefined;
    write();
    expect(await receipts[0]).toBe("accepted");
    expect([1, 2, 3].map((agent) => stateOf(found(), agent))).toEqual([5, 3, undefined]);
  });

  test("waits when the journal is full, and all such tells arrive in order", async () => {
    const seen: number[] = [];
    const { main, write, settle, found } = await harness({
      receive(_state, message) {
        seen.push((message as { id: number }).id);
      },
    });
    const text = "x".repeat(1000);
    const receipts = [...Array(3000).keys()].map((id) =>
      main.outbox.tell(0, 1, { id, text }, { durable: true }, undefined),
    );
    settle();
    expect(main.outbox.waiting).toBeGreaterThan(0);
    for (let i = 0; i < 1000 && seen.length < 3000; i++) write();
    write();
    expect(seen).toEqual([...Array(3000).keys()]);
    expect(receipts.every(({ status }) => status === "accepted")).toBe(true);
    expect(found().live.messageCount).toBe(0);
  });
});

test("that waits for journal capacity is also rejected while the disk cannot be written", async () => {
  const { main, settle, files, write, clock } = await harness(COUNTER);
  files.fault = (step) => (step.do === "append" ? { errno: 28 } : undefined);
  const receipts = [...Array(2000).keys()].map(() =>
    main.outbox.tell(0, 1, "x".repeat(1000), { durable: true }, undefined),
  );
  settle();
  write();
  // A large backlog is retried once per millisecond.
  clock.nowMs += 2;
  settle();
  const ends = await Promise.allSettled(receipts);
  expect(ends.every(({ status }) => status === "rejected")).toBe(true);
  expect(main.outbox.waiting).toBe(0);
});

describe("a durable agent", () => {
  test("answers when its state is on disk", async () => {
    const { main, settle, write, found } = await harness({ ...COUNTER, durable: true });
    let answer: Answer | undefined;
    main.askSender
      .open(main.view.topology.orchestrator, 1, 5, undefined, undefined)
      .then((given) => {
        answer = given;
      });
    settle();
    await null;
    expect(answer).toBeUndefined();
    write();
    await null;
    await null;
    expect(answer).toEqual({ state: 1, value: 5 });
    expect(stateOf(found(), 1)).toBe(5);
  });

  test("is woken by its sync, although the writer spent its request on an earlier batch", async () => {
    const { main, worker, settle } = await harness({ ...COUNTER, durable: true });
    main.askSender.open(main.view.topology.orchestrator, 1, 5, undefined, undefined);
    settle();
    const ring = journalRing(main.plan.journal as JournalPlan, 1);
    expect(ring.isWaitedFor()).toBe(true);
    // The last check before the thread sleeps.
    expect(worker.busy).toBe(false);
    expect(ring.isWaitedFor()).toBe(true);
  });

  test("whose answer cannot be encoded rejects its ask, like any other agent", async () => {
    const { main, settle, write } = await harness({
      ...COUNTER,
      durable: true,
      receive: () => ready(Symbol("none")),
    });
    const asked = main.askSender.open(main.view.topology.orchestrator, 1, 5, undefined, undefined);
    settle();
    write();
    await expect(asked).rejects.toMatchObject({ code: "MESH_UNSUPPORTED_VALUE" });
  });
});

describe("states that no caller waits for", () => {
  test("are journaled once per period, only the latest for each agent", async () => {
    const { main, settle, write, found, clock } = await harness(COUNTER, 50);
    for (const add of [1, 2, 3]) main.outbox.tell(0, 1, add, undefined, undefined);
    settle();
    write();
    expect(stateOf(found(), 1)).toBeUndefined();
    passCheckpoint(settle, clock);
    write();
    expect(stateOf(found(), 1)).toBe(6);
  });

  test("are not journaled again if a turn leaves them unchanged", async () => {
    const { main, settle, write, control, clock } = await harness(COUNTER, 50);
    const batches = [5, 0, 0, 1].map((add) => {
      main.outbox.tell(0, 1, add, undefined, undefined);
      passCheckpoint(settle, clock);
      write();
      return control[JOURNAL_BATCHES];
    });
    expect(batches).toEqual([1, 1, 1, 2]);
  });

  test("go to the disk with a durable turn that leaves them unchanged", async () => {
    const { main, settle, write, found } = await harness(COUNTER);
    main.outbox.tell(0, 1, 5, undefined, undefined);
    main.outbox.tell(0, 1, 0, { durable: true }, undefined);
    settle();
    for (let i = 0; i < 3; i++) write();
    expect([stateOf(found(), 1), found().live.messageCount]).toEqual([5, 0]);
  });

  test("wait for a slow disk outside the ring, and then only the latest is written", async () => {
    const { main, worker, settle, write, found, clock } = await harness(
      { ...COUNTER, snapshot: (state) => `${(state as { n: number }).n}`.padEnd(20_000) },
      50,
    );
    for (let round = 0; round < 20; round++) {
      for (let agent = 0; agent < 8; agent++) main.outbox.tell(0, agent, 1, undefined, undefined);
      passCheckpoint(settle, clock);
    }
    expect(worker.thread.counters.counts[Count.HANDLED]).toBe(160);
    expect(worker.journal?.hasRoomFor([RING_BYTES / 8])).toBe(true);
    write();
    passCheckpoint(settle, clock);
    write();
    const bytes = found().live.states.get(7)?.value as Uint8Array;
    expect(Buffer.from(bytes).toString("latin1")).toContain("20  ");
  });

  test("are discarded when the agent is restarted", async () => {
    const { main, worker, settle, write, found } = await harness(COUNTER);
    main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    settle();
    write();
    write();
    expect(stateOf(found(), 1)).toBe(5);
    worker.lifecycle.restart(1, "reset");
    settle();
    write();
    expect(stateOf(found(), 1)).toBeUndefined();
  });
});

test("a turn waits until the journal has capacity for its completion", async () => {
  const { worker, settle, write } = await harness({
    ...COUNTER,
    snapshot: (state) => `${(state as { n: number }).n}`.padEnd(20_000),
  });
  // A handler's first message from an agent waits for the disk.
  worker.outbox.tell(0, 1, 0, { durable: true }, undefined);
  write();
  write();
  const receipts = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10].flatMap(() => {
    settle();
    return [...Array(8).keys()].map((agent) =>
      worker.outbox.tell(0, agent, 1, { durable: true }, undefined),
    );
  });
  settle();
  const handled = worker.thread.counters.counts[Count.HANDLED];
  expect(handled).toBeGreaterThan(1);
  expect(handled).toBeLessThan(81);
  for (let i = 0; i < 100; i++) write();
  expect(worker.thread.counters.counts[Count.HANDLED]).toBe(81);
  expect(receipts.every(({ status }) => status === "accepted")).toBe(true);
});

describe("a commit", () => {
  test("reaches the journal before its messages become visible", async () => {
    const { main } = await harness(COUNTER);
    const ring = journalRing(main.plan.journal as JournalPlan, 0);
    const { lanes } = main.view;
    const publish = lanes.publish.bind(lanes);
    let seen = 0;
    lanes.publish = () => {
      seen = ring.tail - ring.head;
      publish();
    };
    main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    expect(ring.tail).toBe(ring.head);
    main.commitCycle();
    expect(seen).toBeGreaterThan(0);
  });

  test("that a thread died before journaling is journaled by its successor, before the lanes are published", async () => {
    const { main, settle, write, found } = await harness(COUNTER);
    const journal = main.journal as ThreadJournal;
    journal.publish = () => {
      throw new Error("dead");
    };
    main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    expect(() => main.commitCycle()).toThrow("dead");
    main.cycle = () => false;
    settle();
    expect(found().live.isEmpty).toBe(true);
    const view = viewMemory(main.plan, 0, 2);
    const successor = new Dispatcher(main.plan, view, main.ports);
    const ring = journalRing(main.plan.journal as JournalPlan, 0);
    const recover = view.lanes.recoverProducer.bind(view.lanes);
    let seen = 0;
    view.lanes.recoverProducer = (cycle) => {
      seen = ring.tail - ring.head;
      recover(cycle);
    };
    recoverThread(successor, { blameless: true, current: 0 });
    expect(seen).toBeGreaterThan(0);
    settle();
    write();
    expect(found().live.messageCount).toBe(1);
  });

  test("that did not complete journals nothing", async () => {
    const { main, write, found } = await harness(COUNTER);
    main.outbox.tell(0, 1, 5, { durable: true }, undefined);
    const view = viewMemory(main.plan, 0, 2);
    recoverThread(new Dispatcher(main.plan, view, main.ports), { blameless: true, current: 0 });
    // Disable only the dead thread's own cycle, so that it does no further work.
    main.cycle = () => false;
    write();
    expect(found().live.isEmpty).toBe(true);
  });
});

test("a waiter is notified even if everything is already on disk", async () => {
  const { main, settle, write } = await harness(COUNTER);
  main.outbox.tell(0, 1, 5, { durable: true }, undefined);
  settle();
  write();
  write();
  let isTold = false;
  main.journal?.onDisk(() => {
    isTold = true;
  });
  settle();
  expect(isTold).toBe(true);
});

test("a message's origin identifies its thread and run", async () => {
  const { main, worker } = await harness(COUNTER);
  expect(main.journal?.origin).toBe(ORIGIN);
  expect(worker.journal?.origin).toBe(ORIGIN + 1);
});

test("outcomes that do not fit into the ring wait for the disk, and all are written", async () => {
  const { worker, settle, write, found, clock } = await harness(COUNTER, 50);
  const journal = worker.journal as ThreadJournal;
  const agents = RING_BYTES / 8;
  expect(journal.opened(7, new Uint8Array(8))).toBe(true);
  for (let agent = 0; agent < agents; agent++) journal.outcome(7, agent, 1);
  worker.commitCycle();
  expect([journal.hasRoom, journal.isWaiting]).toEqual([false, true]);
  for (let i = 0; i < 5; i++) write();
  passCheckpoint(settle, clock);
  write();
  expect(found().live.operations.get(7)?.outcomes.size).toBe(agents);
  expect([journal.hasRoom, journal.isWaiting]).toEqual([true, false]);
});

test("no batch has the number which says that no copy is awaited", async () => {
  const { main, settle, write, control, clock } = await harness(COUNTER, 50);
  control[JOURNAL_BATCHES] = EVERYTHING - 1;
  main.outbox.tell(0, 1, 1, undefined, undefined);
  passCheckpoint(settle, clock);
  write();
  expect(control[JOURNAL_BATCHES]).toBe(EVERYTHING + 1);
});

test("outcomes wait for the checkpoint, and then share one batch", async () => {
  const { worker, settle, write, found, control, clock } = await harness(COUNTER, 1000);
  const journal = worker.journal as ThreadJournal;
  journal.opened(7, new Uint8Array(8));
  worker.commitCycle();
  write();
  for (let agent = 0; agent < 8; agent++) {
    journal.outcome(7, agent, 1);
    worker.commitCycle();
    write();
  }
  expect(control[JOURNAL_BATCHES]).toBe(1);
  for (let i = 0; i < 20; i++) passCheckpoint(settle, clock);
  write();
  expect([control[JOURNAL_BATCHES], found().live.operations.get(7)?.outcomes.size]).toEqual([2, 8]);
});
