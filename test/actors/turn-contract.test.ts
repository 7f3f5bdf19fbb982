// What holds for a turn, whichever way it is run.

import { describe, expect, test } from "vitest";
import { refuse } from "../../base/api/actor/refusal.ts";
import { RouteMark } from "../../base/coordination/routing/routes.ts";
import { CONTROL_CURRENT, Count } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { operationPlan, twoThreads } from "../support/two-threads.ts";

const AGENT = 1;
const SENDER = 2;
const RECEIVER = 5;
const UNENCODABLE = { id: Symbol("local") };

function operate({ gathers, clock }, fields = {}) {
  const plan = operationPlan(clock.nowMs, "work", 60_000, fields);
  const shares = gathers.sharesOf(Int32Array.of(AGENT));
  gathers.scatter(gathers.nextOperation(), plan, shares, { onEnd() {} });
}

/** Each way prepares what it needs, and returns the step that gives `AGENT` one turn of work. */
const WAYS = {
  "a plain tell":
    ({ main }) =>
    () =>
      main.outbox.tell(0, AGENT, "work", undefined, undefined),
  "a tell that runs next": ({ main, settle }) => {
    // Only agents whose turns have been brief bypass the mailbox.
    for (let i = 0; i < 100; i++) {
      main.outbox.tell(0, SENDER, { pass: "nothing" }, undefined, undefined);
      settle();
    }
    return () => main.outbox.tell(0, SENDER, { pass: "work" }, undefined, undefined);
  },
  "a plain operation": (threads) => () => operate(threads),
  "a tell with a deadline":
    ({ main }) =>
    () =>
      main.outbox.tell(0, AGENT, "work", { ttlMs: 60_000 }, undefined),
  "an operation with a T": (threads) => () =>
    operate(threads, { arrivalMs: threads.clock.nowMs + 1 }),
  "an act at T": (threads) => {
    const arrivalMs = threads.clock.nowMs + 2000;
    operate(threads, {
      arrivalMs,
      flags: OperationFlag.ROWS | OperationFlag.HOLD,
      payload: "prepare",
    });
    threads.settle();
    threads.clock.nowMs = arrivalMs - 2;
    threads.settle();
    return () => (threads.clock.nowMs = arrivalMs + 1);
  },
};

describe.each(Object.keys(WAYS))("%s", (way) => {
  /** `work` is the handler of that turn. */
  async function prepared(work = (_state, _ctx) => {}, more = {}) {
    const log = [];
    let release: () => void;
    const turn = (state, _message, ctx) => {
      log.push("work");
      return work(state, ctx);
    };
    const threads = await twoThreads(
      {
        init(ctx) {
          if (ctx.self === AGENT) log.push("init");
          return { count: 0 };
        },
        receive(state, message, ctx) {
          if (message === "work") return turn(state, message, ctx);
          if (message === "hang") return new Promise((resolve) => (release = resolve));
          if (message === "other") log.push("other");
          if (message?.got !== undefined) log.push(message.got);
          if (message.pass) ctx.tell(AGENT, message.pass);
        },
        act: turn,
        ...more,
      },
      {},
      1,
      undefined,
      undefined,
      undefined,
    );
    const { main, worker, clock } = threads;
    for (const { ports } of [main, worker]) ports.clock.nowMs = () => (clock.nowMs += 0.001);
    const begin = WAYS[way](threads);
    const settle = async () => {
      for (let i = 0; i < 5; i++, clock.nowMs += 20) {
        threads.settle();
        await new Promise(setImmediate);
      }
    };
    const run = async () => {
      begin();
      await settle();
    };
    const tell = (message) => {
      main.outbox.tell(0, AGENT, message, undefined, undefined);
      threads.settle();
    };
    log.length = 0;
    return { worker, log, run, settle, tell, release: () => release() };
  }

  test("runs once, in sight of the watchdog, and leaves nothing in flight", async () => {
    const seen = [];
    const { worker, log, run } = await prepared(
      () => void seen.push(worker.view.control[CONTROL_CURRENT]),
    );
    await run();
    expect([log, seen, worker.view.control[CONTROL_CURRENT]]).toEqual([["work"], [AGENT + 1], 0]);
    expect(worker.thread.counters.counts[Count.IN_FLIGHT]).toBe(0);
  });

  test("waits for the agent's open turn", async () => {
    const { log, run, tell, release, settle } = await prepared();
    tell("hang");
    await run();
    expect(log).toEqual([]);
    release();
    await settle();
    expect(log).toEqual(["work"]);
  });

  test("holds the agent's other messages while it awaits", async () => {
    let finish: () => void;
    const { log, run, tell, settle } = await prepared(
      () => new Promise((resolve) => (finish = resolve)),
    );
    await run();
    tell("other");
    expect(log).toEqual(["work"]);
    finish();
    await settle();
    expect(log).toEqual(["work", "other"]);
  });

  test("waits while the agent is frozen", async () => {
    const { worker, log, run, settle } = await prepared();
    worker.view.routes.marks[AGENT] |= RouteMark.NAME_FROZEN;
    await run();
    expect(log).toEqual([]);
    worker.view.routes.marks[AGENT] = 0;
    worker.turnRunner.wake(AGENT);
    await settle();
    expect(log).toEqual(["work"]);
  });

  test("restarts the agent if it throws, and is not repeated", async () => {
    const { worker, log, run } = await prepared(() => {
      throw new Error("broken");
    });
    await run();
    expect(log).toEqual(["work", "init"]);
    expect(worker.thread.counters.counts[Count.IN_FLIGHT]).toBe(0);
  });

  test("sends copies, in order whatever their options, and gives true receipts", async () => {
    const statuses = [];
    const { log, run } = await prepared((_state, ctx) => {
      const message = { got: 0 };
      for (const options of [undefined, undefined, { ttlMs: 60_000 }, undefined]) {
        message.got++;
        statuses.push(ctx.tell(RECEIVER, message, options).status);
      }
      message.got = "changed";
    });
    await run();
    expect([log, statuses]).toEqual([["work", 1, 2, 3, 4], Array(4).fill("accepted")]);
  });

  test.each([
    ["asks", (ctx) => void ctx.ask(RECEIVER, { got: 2 }), [1, 2]],
    ["awaits", (ctx) => Promise.resolve().then(() => void ctx.tell(RECEIVER, { got: 2 })), [1, 2]],
    ["stops", (ctx) => ctx.stop(), [1]],
    ["throws", () => JSON.parse("{"), [1]],
  ])("has sent its tell before it %s", async (_name, next, expected) => {
    const { log, run } = await prepared((_state, ctx) => {
      ctx.tell(RECEIVER, { got: 1 });
      return next(ctx);
    });
    await run();
    expect(log.filter(Number.isInteger)).toEqual(expected);
  });

  test("gets the error of a message that cannot be sent at the call", async () => {
    const codes = [];
    const { run } = await prepared((_state, ctx) => {
      for (const message of [UNENCODABLE, { text: "x".repeat(2 ** 21) }])
        try {
          ctx.tell(RECEIVER, message);
        } catch ({ code }) {
          codes.push(code);
        }
    });
    await run();
    expect(codes).toEqual(["MESH_UNSUPPORTED_VALUE", "MESH_PAYLOAD_TOO_LARGE"]);
  });

  const saved = { snapshot: ({ count }) => count, restore: (count) => ({ count }) };

  test("keeps the earlier state if its snapshot cannot be encoded, without a restart", async () => {
    const snapshot = ({ count }) => (count === 0 ? count : UNENCODABLE);
    const { worker, log, run, tell } = await prepared((state) => void state.count++, {
      ...saved,
      snapshot,
    });
    tell("nothing");
    await run();
    expect([log, worker.cells.cellOf(AGENT).state]).toEqual([["work"], { count: 0 }]);
    expect(worker.thread.counters.counts[Count.IN_FLIGHT]).toBe(0);
  });

  test("restarts the agent if its snapshot throws", async () => {
    const snapshot = ({ count }) => (count === 0 ? count : JSON.parse("{"));
    const { worker, log, run } = await prepared((state) => void state.count++, {
      ...saved,
      snapshot,
    });
    await run();
    expect(log).toEqual(["work", "init"]);
    expect(worker.thread.counters.counts[Count.IN_FLIGHT]).toBe(0);
  });

  test("keeps its timer when a later turn is rolled back", async () => {
    const refuses = (_state, message, ctx) => {
      if (message === "work") ctx.timers.once(60_000, "due");
      if (message === "refuse") throw refuse("NO", "no");
      if (message.pass) ctx.tell(AGENT, message.pass);
    };
    const act = (state, _message, ctx) => refuses(state, "work", ctx);
    const { worker, run, tell } = await prepared(undefined, { ...saved, receive: refuses, act });
    await run();
    tell("refuse");
    expect(worker.cells.cellOf(AGENT).timers.waiting()).toMatchObject([{ message: "due" }]);
  });

  test("saves the state that it has changed", async () => {
    const { worker, run } = await prepared((state) => void state.count++, saved);
    await run();
    expect(worker.checkpoints.statesOf(AGENT, AGENT + 1)).toEqual([[AGENT, 1]]);
  });
});

test("a read-only operation saves nothing", async () => {
  const threads = await twoThreads({
    init: () => ({ count: 0 }),
    receive: (state) => void state.count++,
    snapshot: ({ count }) => count,
    restore: (count) => ({ count }),
  });
  const before = threads.worker.checkpoints.statesOf(AGENT, AGENT + 1);
  operate(threads, { flags: OperationFlag.ROWS | OperationFlag.LOOKS });
  threads.settle();
  expect(threads.worker.cells.cellOf(AGENT).state).toEqual({ count: 1 });
  expect(threads.worker.checkpoints.statesOf(AGENT, AGENT + 1)).toEqual(before);
});
