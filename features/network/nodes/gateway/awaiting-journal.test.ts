import * as fc from "fast-check";
import { assert, test } from "vitest";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { journalBytes, journalRing } from "../../../../actors/thread/journal-memory.ts";
import type { ThreadJournal } from "../../../../storage/journal/thread-journal.ts";
import { AwaitingJournal } from "./awaiting-journal.ts";

const WORKERS = 2;
const RING_BYTES = 65_536;

/** The gateway's view of a journal that is flushed on demand. */
function gateway() {
  const memory = new SharedArrayBuffer(journalBytes(WORKERS + 1, RING_BYTES));
  const plan = { run: 1, ringBytes: RING_BYTES, restored: true, checkpointMs: 1, memory };
  const rings = Array.from({ length: WORKERS }, (_, worker) => journalRing(plan, worker + 1));
  const timers: { onTimer(): void }[] = [];
  const wheel = { schedule: (_atMs: number, timer: { onTimer(): void }) => timers.push(timer) };
  const thread = { plan: { threads: WORKERS + 1, journal: plan }, wheel, nowMs: 0 };
  const journal: { fault?: string } = {};
  const gone: number[] = [];
  const sends = new AwaitingJournal(
    thread as unknown as ThreadContext,
    journal as unknown as ThreadJournal,
    () => true,
    (id) => gone.push(id),
  );
  return {
    rings,
    journal,
    gone,
    send(id: number, sender: number, isOfTurn: boolean): void {
      if (isOfTurn) {
        rings[sender % WORKERS].tryClaim(64);
        rings[sender % WORKERS].publish();
      }
      if (!sends.keeps(id, sender, isOfTurn)) gone.push(id);
    },
    write: (worker: number): void => {
      rings[worker].release(rings[worker].tail);
      rings[worker].markSynced(rings[worker].tail, 0);
    },
    poll(): void {
      for (const timer of timers.splice(0)) timer.onTimer();
    },
    isLooking: (): boolean => timers.length > 0,
  };
}

const step = fc.oneof(
  fc.record({ sender: fc.nat(3), isOfTurn: fc.boolean() }),
  fc.record({ written: fc.nat(WORKERS - 1) }),
  fc.constant("look" as const),
);

test("a turn's messages are sent only after the turn is on disk, once each and in sender order", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
      const node = gateway();
      const sent: { readonly sender: number; readonly onDiskAt: number }[] = [];
      for (const next of steps) {
        if (next === "look") node.poll();
        else if ("written" in next) node.write(next.written);
        else {
          const { sender, isOfTurn } = next;
          node.send(sent.length, sender, isOfTurn);
          sent.push({ sender, onDiskAt: isOfTurn ? node.rings[sender % WORKERS].tail : 0 });
        }
        for (const { sender, onDiskAt } of node.gone.map((id) => sent[id]))
          assert.isAtLeast(node.rings[sender % WORKERS].synced, onDiskAt);
      }
      for (let worker = 0; worker < WORKERS; worker++) node.write(worker);
      node.poll();
      assert.isFalse(node.isLooking());
      const bySender = (ids: number[]) => ids.sort((a, b) => sent[a].sender - sent[b].sender);
      assert.deepEqual(bySender(node.gone), bySender([...sent.keys()]));
    }),
  );
});

test("messages do not wait for a failed disk", () => {
  const node = gateway();
  node.send(7, 0, true);
  node.poll();
  assert.isEmpty(node.gone);
  node.journal.fault = "no space left on device";
  node.poll();
  assert.deepEqual(node.gone, [7]);
});
