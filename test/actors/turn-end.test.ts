// What a turn changes, tells and emits takes effect together, and in the order of its calls.
import { describe, expect, onTestFinished, test } from "vitest";
import { defineAgent, later, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const STORED = { snapshot: (state) => state, restore: (state) => state };

/** A mesh with one agent for each role, in `shop`. */
async function start(agent, options = {}) {
  const agents = Object.fromEntries(Object.keys(agent).map((role) => [role, 1]));
  const tree = { shop: { agents } };
  const mesh = await testMesh({ agent, tree, workers: 1, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  const read = async (role) => (await mesh.ask(`shop/${role}`, "read")).value;
  const reasons = () => mesh.deadLetters.list().map(({ reason }) => reason);
  return { mesh, read, reasons };
}

/** A stored agent that answers "read" with its state, and passes other messages to `receive`. */
const stored = (first, receive) =>
  defineAgent({
    init: () => structuredClone(first),
    receive: (state, message, ctx) =>
      message === "read" ? ready(state) : receive(state, message, ctx),
    ...STORED,
  });

const notebook = () => stored([], (notes, note) => void notes.push(note));

describe("a turn's tells leave before", () => {
  const TELLS = { plain: undefined, "with a ttl": { ttlMs: 9000 }, durable: { durable: true } };
  const REQUESTS = {
    "its ask": (ctx) => ctx.ask("shop/till", "quote").then(({ value }) => value),
    "its task": (ctx) =>
      ctx.delegate("quote", { to: "shop/till" }).then(({ answer }) => answer.value),
  };
  const till = defineAgent({
    init: () => ({}),
    receive: (_, __, ctx) => ctx.ask("shop/prices", "read"),
  });

  describe.each(Object.keys(REQUESTS))("%s", (request) => {
    test.each(Object.keys(TELLS))("if they are %s", async (how) => {
      const clerk = stored({}, async (_, cents, ctx) => {
        ctx.tell("shop/prices", cents, TELLS[how]);
        return ready(await REQUESTS[request](ctx));
      });
      const { mesh } = await start({ clerk, till, prices: notebook() });
      expect((await mesh.ask("shop/clerk", 5)).value).toEqual([5]);
    });

    test("and are still taken back if the turn then throws", async () => {
      let quote: Promise<unknown> | undefined;
      const clerk = stored({}, (_, cents, ctx) => {
        ctx.tell("shop/prices", cents);
        quote = REQUESTS[request](ctx);
        throw refuse("NO");
      });
      const { mesh, read } = await start({ clerk, till, prices: notebook() });
      await expect(mesh.ask("shop/clerk", 5)).rejects.toMatchObject({ code: "NO" });
      await mesh.advance(100);
      expect([await quote, await read("prices")]).toEqual([[], []]);
    });
  });

  test("its later tells, with or without options", async () => {
    const clerk = stored({}, (_, __, ctx) => {
      for (let i = 0; i < 6; i++) ctx.tell("shop/prices", i, i % 2 ? undefined : { ttlMs: 9000 });
    });
    const { mesh, read } = await start({ clerk, prices: notebook() });
    await mesh.ask("shop/clerk", "go");
    expect(await read("prices")).toEqual([0, 1, 2, 3, 4, 5]);
  });
});

test("a continuation's tell does not make a failing turn's tell leave", async () => {
  const bank = stored({}, (_, message, ctx) => {
    const due = ctx.timers.sleep(10);
    if (message === "note")
      return later(due.then(() => {}).then(() => void ctx.tell("shop/payee", "note")));
    return (async () => {
      await due;
      ctx.tell("shop/payee", "credit");
      throw refuse("NO");
    })();
  });
  const { mesh, read } = await start({ bank, payee: notebook() });
  for (const message of ["note", "pay"]) mesh.tell("shop/bank", message);
  await mesh.advance(500);
  expect(await read("payee")).toEqual(["note"]);
});

describe("a turn that stashes", () => {
  const till = stored({ borrowed: 0 }, (state, cents, ctx) => {
    if (cents < 0) throw refuse("NO");
    if (state.borrowed >= cents) return;
    state.borrowed = cents;
    ctx.tell("shop/safe", cents);
    ctx.stash();
  });
  const TROUBLES = {
    "another turn's rollback": (mesh) => mesh.ask("shop/till", -1).catch(() => {}),
    "its worker's death": (mesh) => mesh.crashWorker(),
    "a crash": (mesh) => mesh.crash(),
  };

  test.each(Object.keys(TROUBLES))("keeps its change with its tell after %s", async (trouble) => {
    const { mesh, read } = await start({ till, safe: notebook() });
    mesh.tell("shop/till", 100, { durable: true });
    await mesh.advance(2000);
    await TROUBLES[trouble](mesh);
    await mesh.advance(2000);
    expect([await read("till"), await read("safe")]).toEqual([{ borrowed: 100 }, [100]]);
  });
});

describe("no crash undoes a total that has reached the app", () => {
  const REPORTS = {
    "a tell": (ctx, total) => void ctx.tell("shop/relay", total),
    "a tell with options": (ctx, total) => void ctx.tell("shop/relay", total, { priority: 2 }),
    "a volatile tell": (ctx, total) => void ctx.tell("shop/relay", total, { volatile: true }),
    "an ask": (ctx, total) => ctx.ask("shop/relay", total),
  };
  // It passes the total on from a turn of its own.
  const relay = defineAgent({
    init: () => ({}),
    receive(_, message, ctx) {
      if (typeof message === "number") ctx.timers.once(5, { total: message });
      else ctx.tell("shop/gateway", message.total);
    },
  });
  const gateway = defineAgent({
    init: () => ({}),
    receive: (_, total, ctx) => void ctx.emit("total", total),
  });

  test.each(Object.keys(REPORTS))("through %s of a turn that only reads", async (how) => {
    const meter = stored({ total: 0 }, (state, message, ctx) => {
      if (message === "report") return REPORTS[how](ctx, state.total);
      state.total += message;
      ctx.timers.once(5, "report");
    });
    const { mesh, read } = await start({ meter, relay, gateway });
    await read("meter");
    await mesh.advance(2000);
    const seen = [];
    mesh.on("emit", ({ value }) => seen.push(value));
    mesh.tell("shop/meter", 10);
    while (seen.length === 0) await mesh.advance(1);
    await mesh.crash();
    expect([seen[0], await read("meter")]).toEqual([10, { total: 10 }]);
  });
});

describe("a stored turn's tell keeps its originId through a crash", () => {
  const keyOf = (ctx) => ctx.envelope.originId;
  const CASHIERS = {
    "in the handler": (charge) => (_, __, ctx) => charge(ctx.envelope.originId),
    "in a helper": (charge) => (_, __, ctx) => charge(keyOf(ctx)),
  };

  test.each(Object.keys(CASHIERS))("if it is read %s", async (where) => {
    const keys = [];
    const charge = (key) => void keys.push(key);
    const cashier = defineAgent({ init: () => ({}), receive: CASHIERS[where](charge) });
    const desk = stored({ orders: 0 }, (state, _, ctx) => {
      state.orders++;
      ctx.tell("shop/cashier", "charge");
    });
    const { mesh, read } = await start({ desk, cashier });
    for (let order = 1; order <= 3; order++) {
      mesh.tell("shop/desk", "order");
      while (new Set(keys).size < order) await mesh.advance(1);
      await mesh.crash();
      await mesh.advance(100);
    }
    expect([new Set(keys).size, await read("desk")]).toEqual([3, { orders: 3 }]);
  });
});

test("a child's tell keeps its originId through a crash", async () => {
  const ids = [];
  const child = stored({}, (_, order, ctx) => void ctx.tell("shop/cashier", order));
  const desk = stored({}, (_, order, ctx) => void ctx.tell(ctx.spawn(child), order));
  const cashier = stored({}, (_, __, ctx) => {
    ids.push(ctx.envelope.originId);
    return ctx.timers.sleep(1000);
  });
  const { mesh } = await start({ desk, cashier });
  mesh.tell("shop/desk", 1, { durable: true });
  await mesh.advance(100);
  await mesh.crash();
  await mesh.advance(2000);
  expect(ids).toEqual([ids[0], ids[0]]);
});

describe("a message that is answered with later", () => {
  const ledger = (begin = (_state, _ctx) => {}) =>
    stored({ begun: 0, cents: 0 }, (state, cents, ctx) => {
      if (cents === "fail") throw new Error("failed");
      begin(state, ctx);
      const book = () => {
        state.cents += cents;
      };
      return later(ctx.timers.sleep(3000).then(book));
    });
  const desk = stored({ orders: 0 }, (state, cents, ctx) => {
    state.orders++;
    ctx.tell("shop/ledger", cents);
  });
  const SENDS = {
    durable: (mesh) => mesh.tell("shop/ledger", 500, { durable: true }),
    "a stored turn's": (mesh) => mesh.tell("shop/desk", 500),
  };
  const ENDS = {
    "a crash": (mesh) => mesh.crash(),
    "its worker's death": (mesh) => mesh.crashWorker(),
  };

  async function interrupted(send, end, begin = undefined, afterMs = 1500) {
    const started = await start({ ledger: ledger(begin), desk, audit: notebook() });
    const { mesh, read, reasons } = started;
    await read("ledger");
    SENDS[send](mesh);
    await mesh.advance(afterMs);
    await end(mesh);
    await mesh.advance(6000);
    expect(mesh.status().messages.inFlight).toBe(0);
    const outcome = [await read("ledger"), await read("audit"), reasons()];
    await mesh.crash();
    await mesh.advance(6000);
    expect([await read("ledger"), await read("audit"), reasons()]).toEqual(outcome);
    return outcome;
  }

  describe.each(Object.keys(SENDS))("and is %s", (send) => {
    describe.each(Object.keys(ENDS))("after %s", (end) => {
      test("is redelivered while its promise was open", async () => {
        expect(await interrupted(send, ENDS[end])).toEqual([{ begun: 0, cents: 500 }, [], []]);
      });

      test("is not redelivered once its promise has settled", async () => {
        const outcome = await interrupted(send, ENDS[end], (state) => state.begun++, 5000);
        expect(outcome).toEqual([{ begun: 1, cents: 500 }, [], []]);
      });

      test("is a dead letter if its turn has changed the state", async () => {
        const outcome = await interrupted(send, ENDS[end], (state) => state.begun++);
        expect(outcome).toEqual([{ begun: 1, cents: 0 }, [], ["uncertain"]]);
      });

      test("is a dead letter if its turn has sent a tell", async () => {
        const outcome = await interrupted(send, ENDS[end], (_, ctx) => ctx.tell("shop/audit", 1));
        expect(outcome).toEqual([{ begun: 0, cents: 0 }, [1], ["uncertain"]]);
      });
    });

    test("is a dead letter if its agent restarts", async () => {
      const restart = (mesh) => mesh.ask("shop/ledger", "fail").catch(() => {});
      expect(await interrupted(send, restart)).toEqual([{ begun: 0, cents: 0 }, [], ["failed"]]);
    });
  });

  test.each([
    ["failed", () => Promise.reject(new Error("down"))],
    ["refused", () => Promise.reject(refuse("NO"))],
    ["refused", () => Promise.resolve(refuse("NO"))],
  ])("is the dead letter %s if its promise ends so", async (reason, book) => {
    const { mesh, reasons } = await start({ ledger: stored({}, () => later(book())) });
    SENDS.durable(mesh);
    await mesh.advance(100);
    await mesh.crash();
    await mesh.advance(100);
    expect(reasons()).toEqual([reason]);
  });

  /** An agent whose hooks begin a loop. Each round calls `begin`, and `end` three seconds later. */
  function poller(begin, end) {
    const startLoop = (state, ctx) => {
      ctx.tell(ctx.self, "poll");
      return state;
    };
    return defineAgent({
      ...stored({}, (state, message, ctx) => {
        if (message === "refuse") {
          state.polls = -1;
          throw refuse("NO");
        }
        begin(state);
        const again = () => {
          end(state);
          ctx.tell(ctx.self, "poll");
        };
        return later(ctx.timers.sleep(3000).then(again));
      }),
      init: (ctx) => startLoop({ polls: 0 }, ctx),
      restore: startLoop,
    });
  }
  const count = (state) => state.polls++;
  const nothing = () => {};

  test("does not keep restore from starting its loop again", async () => {
    const { mesh, read } = await start({ poller: poller(count, nothing) });
    await mesh.advance(8000);
    await mesh.crash();
    await mesh.advance(8000);
    expect(await read("poller")).toEqual({ polls: 6 });
  });

  test.each([
    ["leaves the state alone", nothing],
    ["changes the replaced state", count],
  ])("stays one loop through rollbacks if its continuation %s", async (_, end) => {
    let rounds = 0;
    const { mesh } = await start({ poller: poller(() => rounds++, end) });
    for (let i = 0; i < 3; i++) {
      await mesh.advance(700);
      await mesh.ask("shop/poller", "refuse").catch(() => {});
    }
    await mesh.advance(5000);
    rounds = 0;
    await mesh.advance(9000);
    expect(rounds).toBe(3);
  });

  test.each(Object.keys(SENDS))(
    "is redelivered if it is its agent's first, and %s",
    async (send) => {
      const { mesh, read } = await start({ ledger: ledger(), desk });
      for (let i = 0; i < 50; i++) SENDS[send](mesh);
      await mesh.advance(1500);
      await mesh.crash();
      await mesh.advance(6000);
      expect(await read("ledger")).toEqual({ begun: 0, cents: 50 * 500 });
    },
  );
});
