// Backlogs behind a full lane. Both dispatchers run on one thread, so that main can be arbitrarily slow.
import { expect, test } from "vitest";
import { STOPPED } from "../../base/coordination/registry/agent-state.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { DEFAULT_BOUNDS } from "../../mailbox/overflow.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { planThreads } from "../../test/support/two-threads.ts";
import { framesPerCommit } from "../thread/commit-size.ts";
import type { MainSink } from "../thread/main-sink.ts";
import { viewMemory } from "../thread/memory.ts";

const silent = { debug() {}, info() {}, warn() {}, error() {} };

/** Main and one worker, which run only when `cycle` is called. */
function twoThreads(
  sink: Partial<MainSink> = {},
  clock: { nowMs: number } = { nowMs: 0 },
): { main: Dispatcher; worker: Dispatcher } {
  const options = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 100, spawnCapacity: 0 };
  const plan = planThreads(options, 1, 1024 * 1024);
  const dispatcherOf = (thread: number): Dispatcher => {
    const view = viewMemory(plan, thread, 1);
    view.control[CONTROL_EPOCH] = 1;
    return new Dispatcher(plan, view, {
      clock: { nowMs: () => ++clock.nowMs },
      random: seededRandom(1),
      log: silent,
      sink: {
        onReport() {},
        onResponse() {},
        onIncidents() {},
        onDeadLetter() {},
        onConflict() {},
        ...sink,
      },
    });
  };
  return { main: dispatcherOf(0), worker: dispatcherOf(1) };
}

/** Cycles both until the worker's backlog is empty. */
function runOut(main: Dispatcher, worker: Dispatcher): void {
  for (let i = 0; i < 100_000 && (worker.outbox.waiting > 0 || main.busy); i++) {
    worker.cycle();
    // Drain the whole lane, because each cycle of the worker scans its whole backlog.
    while (main.cycle());
  }
  expect(worker.outbox.waiting).toBe(0);
}

test("incidents that find the lane full all arrive in order, however many are queued", () => {
  const heard: unknown[] = [];
  const { main, worker } = twoThreads({ onIncidents: (values) => heard.push(...values) });
  const count = 100_000;
  for (let id = 0; id < count; id++) worker.outbox.posts.incidents([id]);
  expect(worker.outbox.waiting).toBeGreaterThan(65_536);
  runOut(main, worker);
  expect(heard).toEqual([...Array(count).keys()]);
});

test("when answers exceed the backlog limit, every ask still gets its value or an error", async () => {
  const { main, worker } = twoThreads();
  const { orchestrator } = main.view.topology;
  const value = "x".repeat(60_000);
  const asked = Array.from({ length: 1300 }, () => {
    return new Promise((resolve, reject) => {
      const id = main.asks.open(-1, -1, 0, 0, resolve, reject);
      worker.outbox.posts.sendAnswer(0, orchestrator, id, value, 2 << 2, 0);
    }).then(
      (answer) => ((answer as { value: string }).value === value ? "answered" : "wrong"),
      (error) => (error as { code: string }).code,
    );
  });
  runOut(main, worker);
  const outcomes = await Promise.all(asked);
  const answered = outcomes.filter((outcome) => outcome === "answered").length;
  const refused = outcomes.filter((outcome) => outcome === "MESH_UNDELIVERABLE").length;
  expect(answered + refused).toBe(1300);
  // The backlog is limited to 64 MiB.
  expect(answered).toBeGreaterThan(1100);
  expect(refused).toBeGreaterThan(100);
});

test("an answer does not wait behind a message to the same agent whose mailbox is full", async () => {
  const { main, worker } = twoThreads();
  const agent = 0;
  // Messages for a stopped agent are dead-lettered, so the lane drains.
  main.view.registry.state[agent] = STOPPED;
  for (let id = 0; id < 100_000 && main.outbox.waiting === 0; id++) {
    main.outbox.tell(main.view.topology.orchestrator, agent, id, undefined, undefined);
  }
  main.view.registry.queueDepth[agent] = DEFAULT_BOUNDS.maxMessages;
  let answered: unknown;
  const id = worker.asks.open(
    agent,
    -1,
    0,
    0,
    (answer) => (answered = answer),
    () => {},
  );
  main.outbox.posts.sendAnswer(agent + 1, agent, id, "at last", 2 << 2, 0);
  expect(main.outbox.waiting).toBe(2);
  for (let i = 0; i < 10_000 && answered === undefined; i++) {
    main.cycle();
    worker.cycle();
    main.view.registry.queueDepth[agent] = DEFAULT_BOUNDS.maxMessages;
  }
  expect(answered).toEqual({ state: 1, value: "at last" });
  expect(main.outbox.waiting).toBe(1);
});

test("a backlog that is slow to scan leaves half of the time for turns", () => {
  const clock = { nowMs: 0 };
  const { main } = twoThreads({}, clock);
  const { registry, topology } = main.view;
  registry.queueDepth.fill(DEFAULT_BOUNDS.maxMessages);
  for (let id = 0; id < 1000; id++) {
    main.outbox.tell(topology.orchestrator, id % 100, id, undefined, undefined);
  }
  expect(main.outbox.waiting).toBe(1000);
  let triedMs = 0;
  const adopt = main.thread.codec.adopt.bind(main.thread.codec);
  main.thread.codec.adopt = (...given) => {
    triedMs += 10;
    clock.nowMs += 10;
    return adopt(...given);
  };
  const beganMs = clock.nowMs;
  for (let i = 0; i < 10_000; i++) main.cycle();
  expect(triedMs).toBeGreaterThan(1000);
  expect(triedMs / (clock.nowMs - beganMs)).toBeLessThan(0.55);
});

test("messages sent between cycles are committed in whole batches, counted from the last commit of any kind", () => {
  const { main } = twoThreads();
  const batch = framesPerCommit(main.thread.trust);
  const tell = (count: number): void => {
    for (let i = 0; i < count; i++) main.outbox.tell(0, 1, i, undefined, undefined);
  };
  tell(batch / 2);
  main.commitCycle();
  const { cycle } = main.thread.counters;
  tell(batch - 1);
  expect(main.thread.counters.cycle).toBe(cycle);
  tell(1);
  expect(main.thread.counters.cycle).toBe(cycle + 1);
});
