// An ordinary action that awaits calls is cancelled like a run, and learns whether each call had an effect.
import { describe, expect, test } from "vitest";
import { defineKind, refuse, signal } from "../../dist/index.js";
import { account, start } from "../support/runs.ts";

let finishWaiting = () => {};

const hotel = defineKind({
  state: () => ({ booked: 0 }),
  signals: { approve: signal() },
  actions: {
    book: (ctx) => ctx.sleep(2000).then(() => ++ctx.state.booked),
    undo: (ctx) =>
      ctx.sleep(2000).then(
        () => ++ctx.state.booked,
        () => 0,
      ),
    // A cancellation does not reach an action that waits outside `ctx`.
    async insist(ctx) {
      await new Promise((resolve) => (finishWaiting = resolve));
      return ++ctx.state.booked;
    },
    giveUp: (ctx) =>
      new Promise((resolve) => ctx.signal.addEventListener("abort", () => resolve(0))),
    confirm: (ctx) =>
      ctx
        .receive("approve")
        .finally(() => ++ctx.state.booked)
        .catch(() => {}),
    async reserve(ctx) {
      await ctx.step("check", () => {});
      await ctx.sleep(100_000);
      ctx.state.booked++;
    },
    async bookOutside(ctx) {
      await new Promise((resolve) => ctx.signal.addEventListener("abort", resolve));
      await ctx.get(hotel, "other").book();
      ctx.state.booked++;
    },
    async askFirst(ctx) {
      await new Promise((resolve) => (finishWaiting = resolve));
      await ctx.get(hotel, "other").book();
      ctx.state.booked++;
    },
    async bookLate(ctx) {
      await new Promise((resolve) => (finishWaiting = resolve));
      void ctx.get(account, "b").debit(5);
      return ++ctx.state.booked;
    },
    async forward(ctx) {
      await new Promise((resolve) => (finishWaiting = resolve));
      void ctx.get(account, "b").debit(5);
    },
    async forwardAfter(ctx, microtasks) {
      await new Promise((resolve) => (finishWaiting = resolve));
      const charge = async () => {
        for (let i = 0; i < microtasks; i++) await 0;
        await ctx.get(account, "b").debit(5);
      };
      charge().catch(() => {});
    },
    close: { interrupts: true, run() {} },
    look: { read: (ctx) => ctx.state.booked },
    full: () => refuse("FULL"),
    rest: (ctx, restMs = 5000) => ctx.sleep(restMs),
    bookAfter: (ctx, delayMs) =>
      ctx.step("ask", () => ctx.sleep(delayMs)).then(() => ++ctx.state.booked),
    bookElsewhere: (ctx, delayMs) => ctx.get(hotel, "other").bookAfter(delayMs),
    undoSlowly: (ctx) => ctx.sleep(2000).catch(() => ctx.sleep(1000)),
    booked: (ctx) => ctx.state.booked,
  },
});

const catchRefusal = (ctx, key = "h") =>
  ctx
    .get(hotel, key)
    .full()
    .catch(() => {});

const trip = (book) => async (ctx) => {
  await ctx.get(account, "b").debit(30);
  try {
    await book(ctx);
    return "booked";
  } catch (error) {
    await ctx.get(account, "b").debit(-30);
    return error.code ?? error.name;
  }
};

const PASSWORD = "made-up password";
const TICKET = { session: "tab", number: 1, settled: 0 };
const CALLERS = {
  directly: (mesh, signal, args = []) => mesh.get("job", "a", { signal }).work(...args),
  "by a client": (mesh, signal, args = []) =>
    mesh.named.port.call("job", "a", "work", args, { signal }, { ticket: TICKET }),
};
const STOPS = {
  "its caller's abort": (_, abort) => abort.abort(),
  "an interrupting call": (mesh) => void mesh.get("job", "a").cancel(),
};
const BOOKINGS = {
  call: (ctx) => ctx.get(hotel, "h").book(),
  "call with ctx.signal": (ctx) => ctx.get(hotel, "h", { signal: ctx.signal }).book(),
  "call that catches the cancellation and returns": (ctx) => ctx.get(hotel, "h").undo(),
  "call that returns when its signal aborts": (ctx) => ctx.get(hotel, "h").giveUp(),
  task: (ctx) => ctx.delegate(hotel).book(),
  sleep: (ctx) => ctx.sleep(2000),
};

describe.each(Object.keys(CALLERS))("an ordinary action that is called %s", (caller) => {
  /** The action's result, the balance and the bookings, if `stop` comes after 500 ms. */
  async function stopped(book, stop, { isHotelBusy = false, workers = 2 } = {}) {
    const { mesh, job, balance, runs } = await start(trip(book), { kinds: { hotel }, workers });
    await mesh.get("hotel", "h").booked();
    if (isHotelBusy) await mesh.get("hotel", "h", { oneWay: true }).rest();
    const abort = new AbortController();
    CALLERS[caller](mesh, abort.signal).catch(() => {});
    await mesh.advance(500);
    stop(mesh, abort);
    await mesh.advance(250);
    finishWaiting();
    await mesh.advance(250);
    const outcome = [await job.result(), await balance()];
    await mesh.advance(10_000);
    expect([await runs(), await mesh.deadLetters.list()]).toEqual([[], []]);
    return [...outcome, await mesh.get("hotel", "h").booked()];
  }

  describe.each(Object.keys(STOPS))("and stopped by %s", (way) => {
    test.each(Object.keys(BOOKINGS))("cancels its %s, and compensates", async (name) => {
      expect(await stopped(BOOKINGS[name], STOPS[way])).toEqual(["MESH_CANCELLED", 100, 0]);
    });

    test.each([1, 2])("drops a call that has not begun, with %i workers", async (workers) => {
      const outcome = await stopped(BOOKINGS.call, STOPS[way], { isHotelBusy: true, workers });
      expect(outcome).toEqual(["MESH_CANCELLED", 100, 0]);
    });

    test.each(Object.keys(BOOKINGS))("cancels a %s that follows a caught error", async (name) => {
      const book = (ctx) => catchRefusal(ctx).then(() => BOOKINGS[name](ctx));
      expect(await stopped(book, STOPS[way])).toEqual(["MESH_CANCELLED", 100, 0]);
    });

    describe("during a refund", () => {
      async function cutOff(refund) {
        const work = async (ctx, _step, password) => {
          await ctx.get(account, "b").debit(30);
          await catchRefusal(ctx);
          await refund(ctx);
          await ctx.get(account, "b").debit(-30);
          return password;
        };
        const started = await start(work, { kinds: { hotel } });
        const { mesh } = started;
        await mesh.get("hotel", "h").booked();
        const abort = new AbortController();
        CALLERS[caller](mesh, abort.signal, [PASSWORD]).catch(() => {});
        await mesh.advance(500);
        STOPS[way](mesh, abort);
        await mesh.advance(10_000);
        const [run] = await started.runs();
        expect(run).toMatchObject({ status: "failed", error: expect.stringContaining("a refund") });
        expect(await started.balance()).toBe(70);
        const replay = async () => {
          await mesh.named.runs.replay("job:a", run.id);
          await mesh.advance(10_000);
        };
        return { ...started, run, replay };
      }

      test.each([
        ["call", BOOKINGS.call],
        ["call of a run", (ctx) => ctx.get(hotel, "h").bookAfter(2000)],
        ["task", BOOKINGS.task],
        ["idempotent task", (ctx) => ctx.delegate(hotel, { idempotent: true }).book()],
      ])("is kept as a failed run, whose replay finishes the %s", async (_, refund) => {
        const { mesh, job, balance, replay } = await cutOff(refund);
        await mesh.crashWorker("job:a");
        await replay();
        const booked = await mesh.get("hotel", "h").booked();
        expect([await job.result(), await balance(), booked]).toEqual([PASSWORD, 100, 1]);
        const left = await mesh.named.runs.list({ agent: "job" });
        expect([left, await mesh.deadLetters.list()]).toEqual([[], []]);
      });

      test("stores its arguments only encrypted", async () => {
        const { mesh, run } = await cutOff(BOOKINGS.call);
        await mesh.named.flush();
        const range = { from: "", to: "\xff", reverse: false, limit: 100 };
        const stored = Buffer.from(await mesh.named.store.rows("job:a", range));
        expect([stored.includes("hotel:h.book"), stored.includes(PASSWORD)]).toEqual([true, false]);
        const letters = await mesh.deadLetters.list();
        expect(letters).toMatchObject([{ run: run.id }]);
        expect(JSON.stringify(letters)).not.toContain(PASSWORD);
        expect((await mesh.named.runs.show("job:a", run.id)).args).toBe("[encrypted]");
      });

      test("passes them on in its replay to no run, which would store them", async () => {
        const { mesh, run } = await cutOff(BOOKINGS.call);
        await mesh.named.runs.replay("job:a", run.id);
        await mesh.advance(1000);
        const open = await mesh.named.runs.list({ status: "open" });
        expect(open.map(({ agent }) => agent)).toEqual(["job:a"]);
      });

      test("stops a call of its replay at the timeout of a step around it", async () => {
        const refund = async (ctx) => {
          await ctx.get(hotel, "other").book();
          await ctx.step("book", () => ctx.get(hotel, "h").book(), { timeoutMs: 500, attempts: 1 });
        };
        const { mesh, replay } = await cutOff(refund);
        await replay();
        const booked = ["other", "h"].map((key) => mesh.get("hotel", key).booked());
        expect(await Promise.all(booked)).toEqual([1, 0]);
      });

      test("stays failed if the called agent remembers the cancellation", async () => {
        const refund = (ctx) => ctx.get(hotel, "h", { idempotencyKey: "k" }).book();
        const { mesh, replay } = await cutOff(refund);
        await replay();
        await replay();
        expect(await mesh.named.runs.list({ agent: "job" })).toMatchObject([{ status: "failed" }]);
        expect(await mesh.deadLetters.list()).toHaveLength(1);
      });

      test("refuses its replay after a restart, and stays until it is cancelled", async () => {
        const { mesh, run, runs, balance, replay } = await cutOff(BOOKINGS.call);
        await mesh.crash();
        await replay();
        await replay();
        const error = expect.stringContaining("cannot be replayed");
        expect(await runs()).toMatchObject([{ status: "failed", error }]);
        expect([await balance(), (await mesh.deadLetters.list()).length]).toEqual([70, 1]);
        const { history } = await mesh.named.runs.show("job:a", run.id);
        expect(history[0]).toMatchObject({ name: "account:b.debit", isKept: true });
        await mesh.named.runs.cancel("job:a", run.id);
        await mesh.advance(1000);
        expect([await runs(), await mesh.deadLetters.list()]).toEqual([[], []]);
      });
    });

    test.each(["no fault", "crashWorker", "crash"])(
      "refunds once in its first step: %s",
      async (fault) => {
        const work = async (ctx) => {
          await ctx.get(account, "b").debit(30);
          const refund = () => ctx.sleep(500).then(() => ctx.get(account, "b").debit(-30));
          await ctx.sleep(2000).catch(() => ctx.step("refund", refund, { cancellable: false }));
          return "ended";
        };
        const { mesh, job, balance } = await start(work);
        const abort = new AbortController();
        CALLERS[caller](mesh, abort.signal).catch(() => {});
        await mesh.advance(500);
        STOPS[way](mesh, abort);
        await mesh.advance(250);
        if (fault === "crash") await mesh.crash();
        if (fault === "crashWorker") await mesh.crashWorker("job:a");
        await mesh.advance(10_000);
        expect([await job.result(), await balance()]).toEqual(["ended", 100]);
      },
    );

    test("lets the called action finish a refund that takes long", async () => {
      const [, , refunds] = await stopped((ctx) => ctx.get(hotel, "h").bookOutside(), STOPS[way]);
      expect(refunds).toBe(1);
    });

    test.each([
      ["call", (ctx) => ctx.get(hotel, "h").undo()],
      ["task", (ctx) => ctx.delegate(hotel, { idempotent: true }).book()],
    ])("cancels a %s that follows an error, once the action is a run", async (_, begin) => {
      const book = async (ctx) => {
        await catchRefusal(ctx);
        await Promise.all([begin(ctx), ctx.step("wait", () => ctx.sleep(3000))]);
      };
      expect(await stopped(book, STOPS[way])).toEqual(["MESH_CANCELLED", 100, 0]);
    });

    test("cancels a called action that has only waited outside ctx at its first call", async () => {
      const book = (ctx) => ctx.get(hotel, "h").askFirst();
      expect(await stopped(book, STOPS[way])).toEqual(["MESH_CANCELLED", 100, 0]);
    });

    test("has the unawaited call of an action that has finished anyway", async () => {
      const book = (ctx) => ctx.get(hotel, "h").bookLate();
      expect(await stopped(book, STOPS[way])).toEqual(["booked", 65, 1]);
    });

    test("as a run, gets the result of a child whose only effect is such a call", async () => {
      const book = (ctx) => ctx.step("check", () => {}).then(() => ctx.get(hotel, "h").forward());
      expect(await stopped(book, STOPS[way])).toEqual(["booked", 65, 0]);
    });

    test("as a run, has a child's last call only together with its result", async () => {
      for (let microtasks = 1; microtasks <= 6; microtasks++) {
        const book = (ctx) =>
          ctx.step("check", () => {}).then(() => ctx.get(hotel, "h").forwardAfter(microtasks));
        const [result, balance] = await stopped(book, STOPS[way]);
        expect(["booked 65", "MESH_CANCELLED 100"]).toContain(`${result} ${balance}`);
      }
    });

    test("gets the result of a call that has finished anyway", async () => {
      const insist = (ctx) => ctx.get(hotel, "h").insist();
      expect(await stopped(insist, STOPS[way])).toEqual(["booked", 70, 1]);
    });
  });

  test.each([
    ["book", false, ["gave up", 100, 0]],
    ["book", true, ["gave up", 100, 0]],
    ["undo", false, ["gave up", 100, 0]],
    ["insist", false, ["booked", 70, 1]],
  ])("aborts %s by the call's own signal; busy: %s", async (action, isHotelBusy, expected) => {
    const own = new AbortController();
    const book = (ctx) => ctx.get(hotel, "h", { signal: own.signal })[action]();
    const stop = () => own.abort({ code: "gave up" });
    expect(await stopped(book, stop, { isHotelBusy })).toEqual(expected);
  });

  test.each([
    ["book", false, ["MESH_TIMEOUT", 100, 0]],
    ["book", true, ["MESH_TIMEOUT", 100, 0]],
    ["undo", false, ["MESH_TIMEOUT", 100, 0]],
    ["insist", false, ["booked", 70, 1]],
  ])("ends %s at the call's timeoutMs; busy: %s", async (action, isHotelBusy, expected) => {
    const book = (ctx) => ctx.get(hotel, "h", { timeoutMs: 500 })[action]();
    expect(await stopped(book, () => {}, { isHotelBusy })).toEqual(expected);
  });

  test.each([
    ["timeoutMs", { timeoutMs: 500 }],
    ["signal", {}],
  ])("knows in a rerun that its %s has stopped a call", async (limit, options) => {
    let own = new AbortController();
    const book = (ctx) => {
      own = new AbortController();
      return ctx.get(hotel, "h", { ...options, signal: own.signal }).undoSlowly();
    };
    const { mesh, job, balance } = await start(trip(book), { kinds: { hotel }, workers: 3 });
    void CALLERS[caller](mesh);
    await mesh.advance(500);
    if (limit === "signal") own.abort();
    await mesh.advance(400);
    await mesh.crashWorker("job:a");
    await mesh.advance(10_000);
    expect([await job.result(), await balance()]).toEqual(["MESH_TIMEOUT", 100]);
  });

  test("refunds nothing if an action that it calls is abandoned during a call", async () => {
    const go = (ctx) => ctx.get(hotel, "h").bookAfter(100_000);
    const broker = defineKind({ deadlineMs: 60_000, actions: { go } });
    const book = (ctx) => ctx.get(broker, "b").go();
    const { mesh, balance } = await start(trip(book), { kinds: { hotel, broker } });
    CALLERS[caller](mesh).catch(() => {});
    await mesh.advance(200_000);
    expect([await balance(), await mesh.get("hotel", "h").booked()]).toEqual([70, 1]);
  });

  test("runs again on a replaced worker, although its caller has timed out", async () => {
    const book = (ctx) =>
      ctx
        .get(hotel, "h")
        .rest(50_000)
        .then(() => ctx.get(hotel, "h").full());
    const { mesh, job, balance } = await start(trip(book), { kinds: { hotel }, workers: 3 });
    CALLERS[caller](mesh).catch(() => {});
    await mesh.advance(40_000);
    await mesh.crashWorker("job:a");
    await mesh.advance(100_000);
    expect([await job.result(), await balance()]).toEqual(["FULL", 100]);
  });

  test("does not begin again after that timeout if it has called nobody", async () => {
    let attempts = 0;
    const { mesh, job } = await start(() => ++attempts > 1 || new Promise(() => {}));
    CALLERS[caller](mesh).catch(() => {});
    await mesh.advance(40_000);
    await mesh.crashWorker("job:a");
    await mesh.advance(1000);
    expect([attempts, await job.result()]).toEqual([1, "none"]);
    expect(await mesh.deadLetters.list()).toMatchObject([{ reason: "expired" }]);
  });

  test("refunds nothing if an action that it calls gives up", async () => {
    const book = (ctx) => ctx.get(hotel, "h", { timeoutMs: 7_200_000 }).bookElsewhere(3_600_000);
    const { mesh, balance } = await start(trip(book), { kinds: { hotel } });
    CALLERS[caller](mesh).catch(() => {});
    await mesh.advance(3_700_000);
    expect([await balance(), await mesh.get("hotel", "other").booked()]).toEqual([70, 1]);
  });

  test("runs no catch if a stop suspends the run that it calls", async () => {
    const caught = [];
    const book = (ctx) =>
      ctx
        .get(hotel, "h")
        .reserve()
        .catch((error) => caught.push(error));
    const { mesh } = await start(book, { kinds: { hotel } });
    const outcome = CALLERS[caller](mesh).catch((error) => error.code);
    await mesh.advance(500);
    await mesh.stop();
    expect([await outcome, caught]).toEqual(["MESH_STOPPED", []]);
  });

  describe("with the default timeout", () => {
    async function booking(takesMs, { busyMs = 0, during = () => {} } = {}) {
      const book = (ctx) => ctx.get(hotel, "h").bookAfter(takesMs);
      const { mesh, job, balance } = await start(trip(book), { kinds: { hotel }, workers: 3 });
      await mesh.get("hotel", "h", { oneWay: true }).rest(busyMs);
      CALLERS[caller](mesh).catch(() => {});
      await mesh.advance(20_000);
      await during(mesh);
      await mesh.advance(takesMs + busyMs + 30_000);
      const outcome = [await job.result(), await balance(), await mesh.get("hotel", "h").booked()];
      return { mesh, outcome };
    }

    test.each([undefined, "hotel:h", "job:a"])(
      "waits for a call that has begun; the worker of %s is replaced",
      async (agent) => {
        const during = (mesh) => agent && mesh.crashWorker(agent);
        expect((await booking(55_000, { during })).outcome).toEqual(["booked", 70, 1]);
      },
    );

    const replaceIf = (isReplaced) => (mesh) => isReplaced && mesh.crashWorker("job:a");

    test.each([false, true])("withdraws a call that has not begun; rerun: %s", async (isRerun) => {
      const { outcome } = await booking(1000, { busyMs: 59_000, during: replaceIf(isRerun) });
      expect(outcome).toEqual(["MESH_TIMEOUT", 100, 0]);
    });

    test.each([false, true])(
      "gives up on an hour's call, without a refund; rerun: %s",
      async (isRerun) => {
        const { mesh, outcome } = await booking(3_600_000, { during: replaceIf(isRerun) });
        expect(outcome).toEqual(["none", 70, 1]);
        expect(JSON.stringify(await mesh.incidents())).toContain("has got no outcome of its call");
      },
    );
  });
});

describe("a client's ordinary action that runs again on a replaced worker", () => {
  test.each(["approve", "close"])("does not send the aborted call %s after all", async (action) => {
    const work = async (ctx) => {
      const aborted = ctx.get(hotel, "h", { signal: AbortSignal.abort() });
      const outcome = await aborted[action]().catch((error) => error.name);
      await ctx.sleep(900);
      return outcome;
    };
    const { mesh, job } = await start(work, { kinds: { hotel }, workers: 3 });
    await mesh.get("hotel", "h", { oneWay: true }).confirm();
    await mesh.advance(100);
    void CALLERS["by a client"](mesh);
    await mesh.advance(500);
    await mesh.crashWorker("job:a");
    await mesh.advance(5000);
    expect([await job.result(), await mesh.get("hotel", "h").look()]).toEqual(["AbortError", 0]);
  });

  test("is cancelled as it resumes a task that main has sent", async () => {
    const abort = new AbortController();
    let attempts = 0;
    const work = (ctx) => {
      if (++attempts === 2) queueMicrotask(() => abort.abort());
      return ctx.delegate(["hotel", "rest"], { to: "hotel:*" }).then(
        () => "done",
        (error) => error.code,
      );
    };
    const { mesh, job } = await start(work, { kinds: { hotel }, workers: 3 });
    await mesh.get("hotel", "h").booked();
    CALLERS["by a client"](mesh, abort.signal).catch(() => {});
    await mesh.advance(500);
    await mesh.crashWorker("job:a");
    await mesh.advance(20_000);
    expect([attempts, await job.result()]).toEqual([2, "MESH_CANCELLED"]);
  });
});

describe.each(Object.keys(CALLERS))(
  "a cancellation stops the open call of an action called %s",
  (caller) => {
    const CALLS = {
      queued: (ctx) => ctx.get(hotel, "h").book(),
      "queued, with its own key": (ctx) => ctx.get(hotel, "h", { idempotencyKey: "k" }).book(),
      running: (ctx) => ctx.get(hotel, "h").book(),
      "that is a run": (ctx) => ctx.get(hotel, "h", { timeoutMs: Infinity }).reserve(),
    };
    const cases = Object.keys(CALLS).flatMap((call) =>
      ["job:a", "hotel:h"].flatMap((agent) =>
        ["during", "after"].map((when) => [call, when, agent]),
      ),
    );

    test.each(cases)("%s, %s the replacement of the worker of %s", async (call, when, agent) => {
      const { mesh, job, balance } = await start(trip(CALLS[call]), {
        kinds: { hotel },
        workers: 3,
      });
      if (call.startsWith("queued")) await mesh.get("hotel", "h", { oneWay: true }).rest();
      const abort = new AbortController();
      CALLERS[caller](mesh, abort.signal).catch(() => {});
      await mesh.advance(500);
      const crashed = mesh.crashWorker(agent);
      if (when === "after") await crashed.then(() => mesh.advance(250));
      abort.abort();
      await crashed;
      await mesh.advance(6000);
      expect([await job.result(), await balance()]).toEqual(["MESH_CANCELLED", 100]);
      await mesh.advance(200_000);
      expect(await mesh.get("hotel", "h").look()).toBe(0);
    });
  },
);

test.each([{}, { idempotencyKey: "k" }])(
  "a call that is aborted while its agent loads never begins: %o",
  async (options) => {
    const abort = new AbortController();
    let hasBegun = false;
    const guest = defineKind({
      async onLoad() {
        abort.abort();
        await new Promise((resolve) => (finishWaiting = resolve));
      },
      actions: { enter: () => (hasBegun = true) },
    });
    const enter = (ctx) =>
      ctx
        .get(guest, "g", { ...options, signal: abort.signal })
        .enter()
        .catch(({ name }) => name);
    const { mesh, job } = await start(enter, { kinds: { guest } });
    const outcome = job.work();
    await mesh.advance(500);
    finishWaiting();
    await mesh.advance(500);
    expect([await outcome, hasBegun]).toEqual(["AbortError", false]);
  },
);

describe("an action that is cancelled while the agent that it calls is loading", () => {
  async function cancelled(options, { key = "g", isKnown = false, isReplaced = false } = {}) {
    let isHeld = !isKnown;
    const guest = defineKind({
      state: () => ({ visits: 0 }),
      onLoad: () => isHeld && new Promise((resolve) => (finishWaiting = resolve)),
      actions: {
        stay: (ctx) => ctx.sleep(20_000).then(() => ++ctx.state.visits),
        greet() {},
        visit: (ctx) => ++ctx.state.visits,
      },
    });
    const stay = (ctx) =>
      ctx
        .get(guest, key)
        .stay()
        .catch(({ code }) => code);
    const { mesh, job, get } = await start(stay, { kinds: { guest }, workers: 3 });
    if (isKnown) {
      await mesh.get("guest", key).greet();
      isHeld = true;
      await mesh.crashWorker(`guest:${key}`);
    }
    const outcome = get(options).work();
    await mesh.advance(300);
    if (isReplaced) await mesh.crashWorker(`guest:${key}`).then(() => mesh.advance(300));
    void job.cancel();
    await mesh.advance(200);
    isHeld = false;
    return { mesh, outcome };
  }

  test("leaves that agent to be selected after its next call", async () => {
    const { mesh, outcome } = await cancelled({ idempotencyKey: "k" });
    finishWaiting();
    await mesh.advance(3000);
    expect([await outcome, await mesh.get("guest", "g").visit()]).toEqual(["MESH_CANCELLED", 1]);
    expect((await mesh.all("guest").visit()).ready).toBe(1);
  });

  test("leaves an agent that has stored nothing to be selected", async () => {
    const { mesh, outcome } = await cancelled({ idempotencyKey: "k" }, { isKnown: true });
    finishWaiting();
    await mesh.advance(3000);
    expect([await outcome, (await mesh.all("guest").visit()).ready]).toEqual(["MESH_CANCELLED", 1]);
  });

  test.each([false, true])("creates no agent; its worker is replaced: %s", async (isReplaced) => {
    const { mesh, outcome } = await cancelled({ idempotencyKey: "k" }, { isReplaced });
    finishWaiting();
    await mesh.advance(3000);
    expect([await outcome, (await mesh.all("guest").visit()).ready]).toEqual(["MESH_CANCELLED", 0]);
  });

  // Some of these agents are on another worker than their caller.
  test.each(["g", "h", "i"])(
    "stops the call although the worker of %s is replaced",
    async (key) => {
      const { mesh, outcome } = await cancelled({}, { key });
      await mesh.crashWorker(`guest:${key}`);
      await mesh.advance(25_000);
      expect([await outcome, await mesh.get("guest", key).visit()]).toEqual(["MESH_CANCELLED", 1]);
    },
  );
});
