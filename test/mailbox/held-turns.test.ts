// A turn whose send finds a full mailbox, and what a commit publishes of it.
import { expect, test } from "vitest";
import { readCounts } from "../../mailbox/cycle-counters.ts";
import { Count } from "../../mailbox/layout.ts";
import { twoThreads } from "../support/two-threads.ts";

const SENDER = 0;
const SLOW = 1;

test("a turn and its send take effect in one commit, also past the mailbox limit", async () => {
  const taken: (() => void)[] = [];
  const { main, worker } = await twoThreads({
    receive(_state, message, ctx) {
      if (ctx.self === SENDER) ctx.tell(SLOW, message);
      else return new Promise<void>((resolve) => taken.push(resolve));
    },
  });
  const { orchestrator } = main.view.topology;
  const committed = new Float64Array(16);
  const cycle = (): number => {
    main.cycle();
    worker.cycle();
    readCounts(worker.view.controlDoubles, committed);
    return committed[Count.HANDLED] - committed[Count.SENT];
  };
  for (let i = 0; i < 100; i++) {
    for (let j = 0; j < 12; j++) main.outbox.tell(orchestrator, SENDER, j, undefined, undefined);
    expect(cycle()).toBe(0);
  }
  for (let i = 0; i < 1000 && committed[Count.SENT] < 1200; i++) expect(cycle()).toBe(0);
  expect([committed[Count.SENT], worker.outbox.waiting]).toEqual([1200, 0]);
  expect(worker.view.gauge.messages).toBe(1200 - 1 - worker.plan.bounds.maxMessages);
  taken[0]();
  await new Promise(setImmediate);
  for (let i = 0; i < 10; i++) expect(cycle()).toBe(1);
});
