import { expect, test } from "vitest";
import { type TwoThreads, twoThreads } from "../../test/support/two-threads.ts";

test("a release is not kept waiting by thousands of timers that are due at the same moment", async () => {
  const { worker, clock } = await twoThreads({});
  const order: string[] = [];
  const dueMs = clock.nowMs + 50;
  for (let i = 0; i < 1000; i++)
    worker.thread.wheel.schedule(dueMs, { onTimer: () => void order.push("timer") }, 0);
  for (let i = 0; i < 3; i++)
    worker.thread.releases.schedule(dueMs + i, { onTimer: () => void order.push("release") }, 0);
  clock.nowMs = dueMs + 1;
  let cycles = 0;
  for (; order.length < 1003; cycles++) worker.cycle();
  // The clock advances 0.1 ms with each reading, so the last release is due after a few cycles.
  expect(order.lastIndexOf("release")).toBeLessThan(1000 - 32);
  expect(cycles).toBeGreaterThanOrEqual(Math.floor(1000 / 32));
});

test("a control request is committed before the next turn, which may kill the thread", async () => {
  let threads: TwoThreads | undefined;
  let answers = 0;
  const answersInTurn: number[] = [];
  threads = await twoThreads({
    receive() {
      threads?.main.cycle();
      answersInTurn.push(answers);
    },
  });
  const { main, clock, settle } = threads;
  const { orchestrator } = main.view.topology;
  const answered = (): void => void answers++;
  const id = main.asks.open(-1, -1, clock.nowMs, 0, answered, () => {});
  main.outbox.tell(orchestrator, 0, "work", {}, undefined);
  main.outbox.posts.control(1, id, { verb: "inspect" });
  settle();
  expect(answersInTurn).toEqual([1]);
});
