// A worker that has sent more messages than its epoch has sequence numbers.
import { expect, test } from "vitest";
import { SEQUENCES_AN_EPOCH } from "../../actors/thread/epoch-ids.ts";
import { profileNamed } from "../../testing/simulator/faults.ts";
import { simulateSmall } from "../support/simulated.ts";

test("its successor repeats none of its numbers", async () => {
  const incarnations = [];
  const { violation } = await simulateSmall(1, {
    forMs: 2000,
    faults: profileNamed("none"),
    script: [{ atMs: 1000, fault: { kind: "kill-worker", thread: 1, blameless: true } }],
    sabotage: {
      thread({ thread, view }) {
        if (view.thread !== 1) return;
        if (incarnations.length === 0) thread.sequence += 2.5 * SEQUENCES_AN_EPOCH;
        incarnations.push({ thread, firstSequence: thread.sequence });
      },
    },
  });
  expect(violation).toBeUndefined();
  const [first, second] = incarnations;
  expect(second.firstSequence).toBeGreaterThan(first.thread.sequence);
});
