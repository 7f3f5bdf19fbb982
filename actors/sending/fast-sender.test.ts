import { describe, expect, test } from "vitest";
import type { TellOptions } from "../../base/api/actor/context.ts";
import { Custody } from "../../mailbox/custody.ts";
import { FRAME_LENGTH, FRAME_TYPE, FrameFlag, frameFlags } from "../../mailbox/frame.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { twoThreads } from "../../test/support/two-threads.ts";

/** With two workers: an agent on the sender's thread, and one on the other. */
const NEAR = 1;
const FAR = 7;

/** Takes the agent's next message out of its mailbox, and returns its frame. */
function takeFrame({ thread }: Dispatcher, agent: number): Uint8Array {
  const { words, bytes } = thread.view.custody;
  const at = thread.mailboxes.pop(agent) + SLOT_FRAME;
  return bytes.slice(at * 4, at * 4 + words[at + FRAME_LENGTH]);
}

describe("the fast path", () => {
  test.each([NEAR, FAR])("writes the frames of the general path, for agent %i", async (target) => {
    const messages = [undefined, 7.5, -0, "text", { t: "a", n: 1 }, new Date(5), "é".repeat(900)];
    const framesOf = async (options: TellOptions | undefined): Promise<unknown[]> => {
      const { workers } = await twoThreads({}, {}, 2);
      const host = workers[target === NEAR ? 0 : 1];
      return messages.map((message) => {
        workers[0].outbox.tell(0, target, message, options, undefined);
        workers[0].commitCycle();
        host.drainLanes();
        const { traces } = host.view;
        const { counts } = workers[0].thread.counters;
        return [takeFrame(host, target), traces.lastTo(target), counts.slice()];
      });
    };
    // Any options take the general path.
    expect(await framesOf(undefined)).toEqual(await framesOf({}));
  });

  test("lets no message overtake one that has overflowed", async () => {
    const got: unknown[] = [];
    const { worker, settle } = await twoThreads({
      receive: (_, message) => void got.push(message),
    });
    const { maxMessages } = worker.plan.bounds;
    const tell = (n: number) => worker.outbox.tell(0, NEAR, n, undefined, undefined).status;
    for (let n = 0; n < maxMessages; n++) expect(tell(n)).toBe("accepted");
    tell(maxMessages);
    expect(worker.view.gauge.messages).toBe(1);
    worker.turnRunner.run();
    expect(got.length).toBeGreaterThan(0);
    tell(maxMessages + 1);
    settle();
    expect(got).toEqual(Array.from({ length: maxMessages + 2 }, (_, n) => n));
  });

  test("leaves a successor the last committed message of a chain, whichever slots it has reused", async () => {
    let last = 0;
    const { main, worker } = await twoThreads({
      receive(_, message, ctx) {
        last = (message as { n: number }).n;
        ctx.tell(1 - ctx.self, { n: last + 1 });
      },
    });
    main.outbox.tell(main.view.topology.orchestrator, 0, { n: 1 }, undefined, undefined);
    main.commitCycle();
    for (let cycle = 0; cycle < 3; cycle++) worker.cycle();
    const committed = last;
    worker.turnRunner.run();
    expect(last).toBeGreaterThan(committed + 3);
    expect(worker.thread.counters.counts[Count.IN_FLIGHT]).toBe(1);

    const successor = new Custody(worker.plan.memory.custody[1]);
    const { messages } = successor.recover(worker.thread.counters.committed);
    expect(messages.map((slot) => worker.payloadReader.decodeSlot(slot))).toEqual([
      { n: committed + 1 },
    ]);
  });

  test("keeps no slot once its messages are done", async () => {
    const { worker, settle } = await twoThreads({
      receive: (_, n, ctx) => void (n !== 0 && ctx.tell(1 - ctx.self, (n as number) - 1)),
    });
    worker.outbox.tell(0, 0, 100, undefined, undefined);
    settle();
    expect(worker.thread.counters.counts[Count.HANDLED]).toBe(101);
    expect(worker.view.custody.usedBytes).toBe(0);
  });
});

test("a tell that is shed does not pass its delivery mode on to the next message", async () => {
  const { worker } = await twoThreads({});
  const tell = (agent: number, options: TellOptions) =>
    worker.outbox.tell(0, agent, 1, options, undefined).status;
  tell(NEAR, {});
  worker.view.gauge.setUsage(1, worker.view.gauge.limitBytes, 1);
  expect(tell(NEAR, { volatile: true })).toBe("rejected");
  expect(tell(FAR, { priority: 3 })).toBe("accepted");
  const words = new Int32Array(takeFrame(worker, FAR).buffer);
  expect(frameFlags(words[FRAME_TYPE]) & FrameFlag.VOLATILE).toBe(0);
});
