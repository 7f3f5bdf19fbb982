import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { type Result, ready } from "../../base/api/actor/result.ts";

/** Range of work times of the warm-up agents that answer asynchronously, ms. */
const MIN_WORK_MS = 5;
const MAX_WORK_MS = 50;

/**
 * The behaviors that the JIT warm-up uses in turn. V8 optimizes for the functions and object shapes it has seen and
 * deoptimizes on the first that differs, so several kinds prepare the code for the user's behaviors.
 *
 * The field names are deliberately unusual. V8 shares a field's representation among objects that start with the same
 * fields, so a field seen here as a double would force a user's states to migrate on their first message.
 */
export const BEHAVIORS: readonly Behavior[] = [
  /** Even-numbered agents answer at once. The others take a different time for each message. */
  defineAgent({
    init: () => ({ asked: 0 }),
    receive(state, _message: unknown, ctx: ActorContext) {
      const workMs = MIN_WORK_MS + ((state.asked++ * 7 + ctx.self) % (MAX_WORK_MS - MIN_WORK_MS));
      return ctx.self % 2 === 0 ? ready({ workMs: 0 }) : work(workMs, ctx);
    },
    snapshot: ({ asked }: { asked: number }) => [asked],
    restore: (snapshot) => ({ asked: first(snapshot) }),
  }),
  /** An object as state, the common case. */
  defineAgent({
    durable: false,
    init: () => ({ cues: 0, applause: 0.5, last: "" }),
    receive(state, message: unknown) {
      state.cues++;
      state.applause += state.cues * 70_000;
      state.last = typeof message;
      return ready();
    },
    snapshot: (state: { cues: number; applause: number; last: string }) => state,
    restore: () => ({ cues: 1, applause: 0.5, last: "" }),
  }),
  /** Returns no answer, and has an `act` hook. */
  defineAgent({
    capabilities: [],
    init: () => new Map<string, number>(),
    receive(state, message: unknown) {
      state.set(typeof message, state.size);
    },
    act: () => ready(1.5),
    snapshot: (state: Map<string, number>) => state.size * 1e10,
    restore: () => new Map<string, number>(),
  }),
  /** No snapshot, so it starts from scratch after each worker loss. */
  defineAgent({
    init: () => [0],
    receive(state, _message: unknown) {
      state[0] += 300;
      return ready(state[0]);
    },
    signal() {},
  }),
  /** A primitive state, and answers of a different shape. */
  defineAgent({
    restore: (snapshot) => String(snapshot),
    snapshot: (state: string) => state,
    receive: (_state, message: unknown) => ({ value: message, state: 1 }) as const,
    init: (ctx: ActorContext) => ctx.address,
  }),
] as unknown as Behavior[];

/** The warm-up messages, varied so that V8 sees many value types. */
export const MESSAGES: readonly unknown[] = [
  { cue: 1 },
  { cue: 70_000 },
  { cue: 1e10 },
  { scene: "order", props: ["a", "b"], applause: 12.5 },
  { line: "how are you?", by: { role: "somebody", since: -300, isNew: true } },
  "a word",
  "a sentence that is longer than most",
  12,
  50,
  200,
  undefined,
  [1, 300, 70_000, 0.5],
  null,
  true,
];

/** The snapshot may have been written by a different warm-up behavior. */
function first(snapshot: unknown): number {
  return Array.isArray(snapshot) ? (snapshot[0] as number) : 0;
}

async function work(workMs: number, ctx: ActorContext): Promise<Result> {
  await ctx.timers.sleep(ctx.envelope.operation === undefined ? workMs : workMs + 0.5);
  ctx.measured(workMs, 1);
  return ready({ workMs });
}
