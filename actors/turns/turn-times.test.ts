import { describe, expect, test } from "vitest";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { twoThreads } from "../../test/support/two-threads.ts";

const BRIEF = { ms: 0.001 };

/** Agents whose turns take the message's `ms`, on a thread that has seen only brief turns. */
async function warmThread(onTurn: (ctx: ActorContext) => void = () => {}) {
  const time = { ms: 2_000_000, readings: 0 };
  const { worker } = await twoThreads({
    receive(_, message, ctx) {
      time.ms += (message as typeof BRIEF).ms;
      onTurn(ctx);
    },
  });
  worker.ports.clock.nowMs = () => {
    time.readings++;
    return time.ms;
  };
  const tell = (agent: number, message: object, ttlMs?: number): void => {
    worker.thread.refreshClock();
    worker.outbox.tell(0, agent, message, ttlMs === undefined ? undefined : { ttlMs }, undefined);
  };
  const run = (): void => {
    while (worker.cycle());
  };
  for (let i = 0; i < 200; i++) tell(i % 4, BRIEF);
  run();
  return { time, tell, run, registry: worker.view.registry };
}

describe("brief turns", () => {
  test("share their clock readings", async () => {
    const { time, tell, run, registry } = await warmThread();
    for (let i = 0; i < 800; i++) tell(i % 4, BRIEF);
    time.readings = 0;
    run();
    expect(time.readings).toBeLessThan(120);
    expect(registry.handled[0]).toBe(250);
    expect(registry.processingMs[0]).toBeCloseTo(BRIEF.ms, 4);
  });

  test("do not hide that an agent has become slow, or blame its neighbors", async () => {
    const { tell, run, registry } = await warmThread();
    for (let i = 0; i < 400; i++) tell(i % 4, i % 4 === 2 ? { ms: 5 } : BRIEF);
    run();
    expect(registry.processingMs[2]).toBeGreaterThan(4);
    for (const agent of [0, 1, 3]) expect(registry.processingMs[agent]).toBeLessThan(0.01);
  });

  test("do not hide that a message has expired during a slow turn", async () => {
    const { tell, run, registry } = await warmThread();
    tell(0, { ms: 50 });
    tell(1, BRIEF, 10);
    run();
    expect([registry.handled[0], registry.handled[1]]).toEqual([51, 50]);
  });

  test("do not shorten the TTL of messages that a slow turn sends", async () => {
    let isArmed = false;
    const { tell, run, registry } = await warmThread((ctx) => {
      if (isArmed && ctx.self === 0) ctx.tell(1, BRIEF, { ttlMs: 10 });
    });
    isArmed = true;
    tell(0, { ms: 50 });
    run();
    expect(registry.handled[1]).toBe(51);
  });
});

describe("turns of an async handler", () => {
  /** The handler computes for `ms`, and then waits for `awaitMs` if the message has one. */
  async function warmAsyncThread() {
    const time = { ms: 2_000_000 };
    const { worker } = await twoThreads({
      async receive(_, message) {
        time.ms += message.ms;
        if (message.awaitMs === undefined) return;
        await new Promise(setImmediate);
        time.ms += message.awaitMs;
      },
    });
    worker.ports.clock.nowMs = () => time.ms;
    const rounds = async (count, messageOf) => {
      for (let round = 0; round < count; round++) {
        worker.thread.refreshClock();
        for (let agent = 0; agent < 4; agent++)
          worker.outbox.tell(0, agent, messageOf(agent), undefined, undefined);
        while (worker.cycle());
        await new Promise(setImmediate);
      }
    };
    await rounds(50, () => BRIEF);
    return { rounds, registry: worker.view.registry };
  }

  test("that awaits nothing are timed without the turns that ran before their promises called back", async () => {
    const { rounds, registry } = await warmAsyncThread();
    await rounds(100, (agent) => (agent === 3 ? { ms: 5 } : BRIEF));
    expect(registry.handled[0]).toBe(150);
    expect(registry.processingMs[3]).toBeGreaterThan(4);
    for (const agent of [0, 1, 2]) expect(registry.processingMs[agent]).toBeLessThan(0.01);
  });

  test("that begins to wait are timed with their waits", async () => {
    const { rounds, registry } = await warmAsyncThread();
    await rounds(100, (agent) => (agent === 1 ? { ...BRIEF, awaitMs: 5 } : BRIEF));
    expect(registry.processingMs[1]).toBeGreaterThan(4);
  });
});
