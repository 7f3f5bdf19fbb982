import assert from "node:assert/strict";
import { dispatch, query, type Ref, spawn, start, stop } from "nact";

/*
 * nact has no threads: its figures are those of actors of one process. Its dispatch hands over references,
 * so nothing is copied and nothing survives a crash.
 */

const QUERY_LIMIT_MS = 60_000;

/** Runs `work` in a fresh actor system. */
async function inSystem<Result>(work: (system: Ref<never>) => Promise<Result>): Promise<Result> {
  const system = start();
  try {
    return await work(system);
  } finally {
    stop(system);
  }
}

/** Time until `count` new actors have each handled a message, ms, and heap bytes per actor. */
export function spawnByNact(count: number): Promise<{ ms: number; bytes: number }> {
  globalThis.gc?.();
  const before = process.memoryUsage().heapUsed;
  return inSystem(async (system) => {
    const startMs = performance.now();
    await new Promise<void>((resolve) => {
      let here = 0;
      const greet = (state: undefined): undefined => {
        if (++here === count) resolve();
        return state;
      };
      for (let i = 0; i < count; i++) dispatch(spawn(system, greet, `agent-${i}`), undefined);
    });
    const ms = performance.now() - startMs;
    globalThis.gc?.();
    return { ms, bytes: (process.memoryUsage().heapUsed - before) / count };
  });
}

/** Milliseconds from the first of the crashes until each crashed actor has answered from a new state. */
export function restartByNact(agents: number, crashes: number): Promise<number> {
  return inSystem(async (system) => {
    type Message = { readonly crash: true } | { readonly from: Ref<number> };
    const receive = (handled: number, message: Message): number => {
      if ("crash" in message) throw new Error("crash");
      dispatch(message.from, handled);
      return handled + 1;
    };
    const refs = Array.from({ length: agents }, (_, i) =>
      spawn(system, receive, `agent-${i}`, {
        initialState: 0,
        onCrash: (_message: Message | undefined, _error, ctx) => ctx.reset,
      }),
    );
    const which = (ref: Ref<Message>): Promise<number> =>
      query(ref, (from: Ref<number>) => ({ from }), QUERY_LIMIT_MS);
    const handled = await Promise.all(refs.map(which));
    assert.ok(handled.every((count) => count === 0));
    const step = Math.floor(agents / crashes);
    const victims = Array.from({ length: crashes }, (_, i) => refs[i * step]);
    const startMs = performance.now();
    for (const ref of victims) dispatch(ref, { crash: true });
    const fresh = await Promise.all(victims.map(which));
    const ms = performance.now() - startMs;
    assert.ok(
      fresh.every((count) => count === 0),
      "an actor kept its state over its crash",
    );
    return ms;
  });
}
