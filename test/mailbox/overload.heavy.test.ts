// Agents forward their messages while more arrive from outside than there is capacity for: the run still finishes.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { twoThreads } from "../support/two-threads.ts";

const AGENTS = 8;
const MESSAGES = 4_000;

interface Passed {
  /** The remaining targets, in order. */
  readonly route: readonly number[];
  readonly text: string;
}

/** Returns how many of the expected messages were handled. */
async function flood(
  kinds: readonly { readonly route: readonly number[]; readonly length: number }[],
  workers: number,
  custodyKib: number,
): Promise<[handled: number, expected: number]> {
  let handled = 0;
  const passing = defineAgent({
    init: () => null,
    receive: (_: null, { route: [next, ...rest], text }: Passed, ctx) => {
      handled++;
      if (next !== undefined) ctx.tell(next as ActorRef<Passed>, { route: rest, text });
    },
  }) as unknown as Behavior;
  const { main, settle } = await twoThreads(passing, {}, workers, undefined, custodyKib * 1024);
  const { orchestrator } = main.view.topology;
  let expected = 0;
  for (let i = 0; i < MESSAGES; i++) {
    const { route, length } = kinds[i % kinds.length];
    const [first, ...rest] = route;
    expected += route.length;
    const message = { route: rest, text: "x".repeat(length) };
    main.outbox.tell(orchestrator, first, message, undefined, undefined);
  }
  for (let idle = 0, last = -1; handled < expected && idle < 100; last = handled) {
    settle();
    idle = handled === last ? idle + 1 : 0;
  }
  return [handled, expected];
}

test("all messages that agents forward to each other under a flood are handled", async () => {
  const route = fc.array(fc.nat(AGENTS - 1), { minLength: 1, maxLength: 6 });
  const kinds = fc.array(fc.record({ route, length: fc.nat(8_000) }), {
    minLength: 1,
    maxLength: 20,
  });
  const workers = fc.constantFrom(1, 2);
  const custodyKib = fc.constantFrom(1_024, 4_096, 16_384, 65_536);
  await fc.assert(
    fc.asyncProperty(kinds, workers, custodyKib, async (...given) => {
      const [handled, expected] = await flood(...given);
      expect(handled).toBe(expected);
    }),
    { numRuns: 12, endOnFailure: true },
  );
});
