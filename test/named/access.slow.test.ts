// A kind's `allow`, the limits on one user, and the audience of errors, in virtual time.
import { describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { defineKind, event, RefusalError, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import * as boards from "../agents/access-kinds.mjs";

const [ada, bob] = [{ id: "ada" }, { id: "bob" }];
const numbers = (length) => Array.from({ length }, (_, i) => i + 1);
const errorOf = (promise) =>
  promise.then(
    () => ({ code: "fulfilled" }),
    (error) => error,
  );
const codeOf = async (promise) => (await errorOf(promise)).code;

async function listOf(values) {
  const list = [];
  for await (const value of values) list.push(value);
  return list;
}
const keysOf = async (matches) => (await listOf(matches)).map(({ key }) => key);

async function start(kinds = boards, clients = { allow: undefined }) {
  const mesh = await testMesh({ kinds, log: "silent", clients });
  const warn = vi.spyOn(mesh.named.port.log, "warn");
  return { mesh, warn, client: await mesh.connect({ user: ada, latencyMs: 10 }) };
}

async function listen(client, key, options = {}) {
  const seen = [];
  const onError = ({ code }) => seen.push(code);
  await client.subscribe(
    "board",
    key,
    { changed: ({ cards }) => seen.push(cards) },
    { onError, ...options },
  );
  return seen;
}

describe("a kind's allow", () => {
  test("opens only its kind, and a refused call creates nothing and leaves no dead letter", async () => {
    const { mesh, client } = await start();
    expect(await codeOf(client.get("ledger", "main").read())).toBe("MESH_FORBIDDEN");
    for (const options of [{}, { create: false }, { idempotencyKey: "k" }])
      expect(await codeOf(client.get("board", "a", options).add())).toBe("MESH_FORBIDDEN");
    await client.get("board", "a", { oneWay: true }).add();
    await mesh.settle();
    await mesh.crashWorker();
    expect((await mesh.all("board", { stored: true }).add()).selected).toBe(0);
    expect([await keysOf(mesh.find("board")), mesh.deadLetters.list()]).toEqual([[], []]);
    await client.get("board", "a").create();
    expect(await client.get("board", "a").add()).toEqual({ members: ["ada"] });
  });

  test("gets the action and its arguments, and is not asked without a user", async () => {
    const allow = vi.fn((ctx, request) => Boolean(asked.push([ctx.caller.user, ctx.key, request])));
    const asked = [];
    const actions = { run: () => 1, async *count() {} };
    const { mesh, client } = await start({
      any: defineKind({ state: () => ({}), index: () => ({}), allow, actions }),
    });
    await mesh.get("any", "a").run();
    await client.get("any", "a").run(1, 2);
    await listOf(client.get("any", "a").count(3));
    await client.subscribe("any", "a", {});
    await listOf(client.find("any"));
    await mesh.get("any", "a", { user: undefined }).run();
    expect(asked).toEqual([
      [ada, "a", { action: "run", args: [1, 2] }],
      [ada, "a", { action: "count", args: [3] }],
      [ada, "a", {}],
      [ada, "a", {}],
      [undefined, "a", { action: "run", args: [] }],
    ]);
  });

  test.each([
    ["returns 1", () => 1],
    ["returns a promise", () => Promise.resolve(true)],
    ["throws", (ctx) => ctx.caller.user.no.id],
    ["assigns a field", (ctx) => Boolean(++ctx.state.deep.count)],
    ["pushes", (ctx) => Boolean(ctx.state.list.push(1))],
    ["changes a row", (ctx) => delete ctx.state.rows[0].id],
    ["clears a Set", (ctx) => ctx.state.set.clear()],
  ])("refuses and changes nothing if it %s", async (_, allow) => {
    const state = () => ({ deep: { count: 0 }, list: [], rows: [{ id: 1 }], set: new Set([1]) });
    const { mesh, client } = await start({
      any: defineKind({ state, allow, actions: { get: (ctx) => ctx.state } }),
    });
    await mesh.get("any", "a").get();
    expect(await codeOf(client.get("any", "a").get())).toBe("MESH_FORBIDDEN");
    expect(await mesh.get("any", "a").get()).toEqual(state());
  });

  test("must not be async", () => {
    expect(() => defineKind({ state: () => ({}), actions: {}, allow: async () => true })).toThrow(
      /allow: .*not async/,
    );
  });

  test("does not see what a running action has not committed, and a busy agent does not hold up find or all", async () => {
    const { mesh, client } = await start();
    await mesh.get("board", "a").setMembers(["bob"]);
    const teased = codeOf(mesh.get("board", "a").tease("ada", 20_000));
    const startMs = mesh.nowMs;
    expect(await codeOf(client.get("board", "a").state())).toBe("MESH_FORBIDDEN");
    expect(await keysOf(client.find("board"))).toEqual([]);
    expect((await client.all("board").add()).selected).toBe(0);
    expect(await keysOf(mesh.find("board", {}, { user: bob }))).toEqual(["a"]);
    expect(mesh.nowMs - startMs).toBeLessThan(1000);
    await teased;
  });

  test("applies to a server route, whose users have separate idempotency keys", async () => {
    const { mesh, client } = await start();
    await mesh.get("board", "a").setMembers(["ada", "bob"]);
    const add = (user) => mesh.get("board", "a", { user, idempotencyKey: "k" }).add();
    for (const user of [ada, bob, ada]) await add(user);
    await client.get("board", "a", { idempotencyKey: "k" }).add();
    expect((await mesh.get("board", "a").state()).cards).toBe(2);
    await mesh.get("board", "a").setMembers(["ada"]);
    expect(await codeOf(add(bob))).toBe("MESH_FORBIDDEN");
    expect(await codeOf(mesh.get("board", "a", { user: undefined }).add())).toBe("MESH_FORBIDDEN");
    expect(() => add(undefined)).toThrow(/each user has separate idempotency keys/);
    expect(await codeOf(client.get("board", "a", { user: bob }).add())).toBe("MESH_INVALID_OPTION");
  });

  test("gives a resent call its result, although that call has removed its user", async () => {
    const { mesh, client } = await start();
    await client.get("board", "a").create();
    const left = client.get("board", "a").setMembers(["bob"]);
    await mesh.advance(15);
    await mesh.crash();
    expect(await left).toEqual({ members: ["ada"] });
  });

  test("ends a stream at the next step", async () => {
    const { mesh } = await start();
    await mesh.get("board", "a").setMembers(["ada"]);
    const stream = mesh.get("board", "a", { user: ada }).follow(9);
    await stream.next();
    await mesh.get("board", "a").setMembers(["bob"]);
    expect(await codeOf(stream.next())).toBe("MESH_FORBIDDEN");
  });
});

describe("a run", () => {
  const trip = defineKind({
    state: () => ({ status: "new" }),
    events: { status: event() },
    allow: (ctx, { action }) =>
      ctx.caller.user.id === "ada" &&
      (action !== "book" || ctx.clock.nowMs() < ctx.caller.user.untilMs),
    actions: {
      async book(ctx) {
        await ctx.step("charge", () => 1);
        ctx.state.status = await ctx.sleep(5000).then(
          () => "booked",
          () => "cancelled",
        );
        ctx.emit("status", ctx.state.status);
        return ctx.state.status;
      },
      cancel: { interrupts: true, run: (ctx) => ctx.state.status },
    },
  });

  async function booking() {
    const { mesh } = await start({ trip });
    const client = await mesh.connect({ user: { ...ada, untilMs: mesh.nowMs + 1000 } });
    const booked = client.get("trip", "a").book();
    await mesh.advance(2000);
    return { mesh, client, booked };
  }

  test.each([
    [bob, "MESH_FORBIDDEN", "booked"],
    [ada, "fulfilled", "cancelled"],
  ])("is joined and interrupted only by an allowed user: %j", async (user, code, status) => {
    const { mesh, booked } = await booking();
    const startMs = mesh.nowMs;
    expect(await codeOf(mesh.subscribe("trip", "a", {}, { user }))).toBe(code);
    expect(mesh.nowMs - startMs).toBeLessThan(1000);
    expect([await codeOf(mesh.get("trip", "a", { user }).cancel()), await booked]).toEqual([
      code,
      status,
    ]);
  });

  test.each(["crash", "crashWorker"])("is not refused halfway after a %s", async (crash) => {
    const { mesh, client, booked } = await booking();
    await mesh[crash]();
    expect(await booked).toBe("booked");
    expect(await codeOf(client.get("trip", "a").book())).toBe("MESH_FORBIDDEN");
  });
});

describe("all and find", () => {
  test("reach only the agents that pass both rules, and find activates none", async () => {
    const allow = vi.fn(async ({ key }) => key !== "3");
    const { mesh, client } = await start(boards, { allow });
    for (const n of numbers(600))
      await mesh.get("board", `${n}`).setMembers([n < 4 ? "ada" : "bob"]);
    await mesh.advance(10_000);
    expect((await keysOf(client.find("board", { cards: 0 }))).sort()).toEqual(["1", "2"]);
    expect((await mesh.named.counts()).board.active).toBe(0);
    expect(allow.mock.calls.slice(0, 2).flat()).toEqual([
      { user: ada, type: "find", kind: "board", where: { cards: 0 } },
      { user: ada, type: "match", kind: "board", key: expect.any(String) },
    ]);
    await mesh.get("board", "9").add();
    for (const options of [
      { stored: true },
      {},
      { at: "in 1s" },
      { where: {} },
      { where: {}, at: "in 1s" },
    ]) {
      const result = await client.all("board", options).add();
      expect([result.selected, result.ready, [...result.outcomes.keys()].sort()]).toEqual([
        2,
        2,
        ["1", "2"],
      ]);
    }
    expect((await mesh.all("board", { user: ada, stored: true }).add()).selected).toBe(3);
  });

  test("ask again at T", async () => {
    const { mesh, client } = await start();
    for (const key of ["a", "b"]) await mesh.get("board", key).setMembers(["ada"]);
    const result = client.all("board", { at: "in 1s" }).add();
    await mesh.advance(500);
    await mesh.get("board", "b").setMembers(["bob"]);
    expect(await result).toMatchObject({ status: "SUCCESS", selected: 1, ready: 1 });
    expect((await mesh.get("board", "b").state()).cards).toBe(0);
  });

  test.each([
    [{}, false],
    [{}, true],
    [{ members: "ada" }, false],
    [{ members: "ada" }, true],
    [{ cards: { in: [0, 1] } }, true],
  ])("pages over equal values without a miss: %j, reverse %s", async (where, reverse) => {
    const { mesh, client } = await start();
    for (const n of numbers(14)) {
      await mesh.get("board", `é${n}`).setMembers([n % 7 ? "ada" : "bob"]);
      if (n % 3 === 0) await mesh.get("board", `é${n}`).add();
    }
    const options = { orderBy: "cards", reverse };
    for (const source of [client, mesh]) {
      const paged = [];
      for (let page = [0]; page.length > 0; paged.push(...page))
        page = await listOf(
          source.find("board", where, { ...options, limit: 5, after: paged.at(-1) }),
        );
      expect(paged.length).toBeGreaterThanOrEqual(12);
      expect(paged).toEqual(await listOf(source.find("board", where, options)));
    }
    await expect(
      listOf(mesh.find("board", {}, { after: { key: "a", fields: {} } })),
    ).rejects.toThrow(/^orderBy: /);
  });

  test("count a timeout alike, with and without where", async () => {
    const actions = {
      touch() {},
      wait: (ctx) => (Number(ctx.key) > 100 ? ctx.sleep(60_000) : undefined),
    };
    const slow = () => defineKind({ state: () => ({}), index: () => ({}), actions });
    const mesh = await testMesh({
      kinds: { one: slow(), two: slow() },
      log: "silent",
      maxActive: 4000,
    });
    const counts = async (kind, options) => {
      await Promise.all(numbers(800).map((n) => mesh.get(kind, `${n}`).touch()));
      const { status, selected, ready, failed, transit, skipped } = await mesh
        .all(kind, { timeoutMs: 2000, ...options })
        .wait();
      return { status, selected, failed, skipped, unfinished: transit + ready };
    };
    const expected = { status: "PARTIAL", selected: 800, failed: 0, skipped: 0, unfinished: 800 };
    expect([await counts("one", { where: {} }), await counts("two", {})]).toEqual([
      expected,
      expected,
    ]);
  });
});

describe("a subscription", () => {
  test("ends before the events of the commit that removes its user, and has its onUnsubscribe", async () => {
    const { mesh, client } = await start();
    const board = mesh.get("board", "a");
    await board.setMembers(["ada", "bob"]);
    const [own, other, server] = [
      await listen(client, "a"),
      await listen(mesh, "a", { user: bob }),
      await listen(mesh, "a"),
    ];
    await Promise.all([
      board.add(),
      board.setMembers(["bob"]),
      board.add(),
      board.setMembers(["ada", "bob"]),
      board.add(),
    ]);
    await mesh.advance(100);
    expect([own, other]).toEqual([
      [1, "MESH_FORBIDDEN"],
      [1, undefined, 2, undefined, 3],
    ]);
    expect([server, (await board.state()).online]).toEqual([other, 2]);
  });

  test("is asked about once for each user, and only when the state changes", async () => {
    const allow = vi.fn(() => true);
    const actions = { add: (ctx) => ++ctx.state.n, look: (ctx) => ctx.state.n };
    const { mesh } = await start({ any: defineKind({ state: () => ({ n: 0 }), allow, actions }) });
    for (const user of [ada, ada, bob, ada]) await mesh.subscribe("any", "a", {}, { user });
    allow.mockClear();
    await mesh.get("any", "a").look();
    await mesh.get("any", "a").add();
    expect(allow).toHaveBeenCalledTimes(2);
  });

  test.each([
    [
      "its user is removed for a while",
      "MESH_FORBIDDEN",
      1000,
      async (board) => [await board.setMembers([]), await board.add()],
    ],
    ["its agent is destroyed and made again", "MESH_DESTROYED", 1000, (board) => board.remove()],
  ])("ends if %s while it is offline", async (_, code, ms, act) => {
    const { mesh, client } = await start();
    const board = mesh.get("board", "a");
    await board.setMembers(["ada"]);
    const seen = await listen(client, "a");
    client.cut();
    await act(board);
    await board.setMembers(["ada"]);
    await mesh.advance(ms);
    client.restore();
    await mesh.advance(20_000);
    expect([seen, (await board.state()).online]).toEqual([[code], 0]);
  });

  test("does not create a destroyed agent again, even after a crash", async () => {
    const { allow, ...open } = boards.board;
    const { mesh, client } = await start({ board: defineKind(open) }, {});
    await mesh.get("board", "a").add();
    const seen = await listen(client, "a");
    client.cut();
    await mesh.get("board", "a").remove();
    await mesh.crash();
    client.restore();
    await mesh.advance(20_000);
    expect([seen, await keysOf(mesh.find("board"))]).toEqual([["MESH_DESTROYED"], []]);
  });

  test("has its onUnsubscribe after an outage, which is no fault of the hook", async () => {
    let outages = 2;
    const onUnsubscribe = (ctx) => {
      if (outages-- > 0)
        throw Object.assign(new Error("the disk is full"), { code: "MESH_JOURNAL_DISK" });
      ctx.state.online--;
    };
    const { mesh } = await start({ board: defineKind({ ...boards.board, onUnsubscribe }) });
    await (await mesh.subscribe("board", "a", {})).close();
    await mesh.advance(5000);
    expect([outages, (await mesh.get("board", "a").state()).online]).toEqual([-1, 0]);
  });

  test("resumes as the user that the new login gives, and an undefined `to` reaches no one", async () => {
    let role = "admin";
    const actions = {
      tell: (ctx, text) => ctx.emit("line", text, { to: ({ user }) => user.role === "admin" }),
      lose: (ctx) => ctx.emit("line", "lost", { to: undefined }),
    };
    const kinds = { room: defineKind({ state: () => ({}), events: { line: event() }, actions }) };
    const { mesh } = await start(kinds, { authenticate: () => ({ id: "ada", role }) });
    const [client, line] = [await mesh.connect({ token: "any" }), vi.fn()];
    await client.subscribe("room", "a", { line });
    await client.get("room", "a").lose();
    await client.get("room", "a").tell("before");
    role = "guest";
    client.cut();
    client.restore();
    await client.get("room", "a").tell("after");
    expect(line.mock.calls).toEqual([["before"]]);
  });
});

describe("one user", () => {
  const actions = {
    add: (ctx) => ++ctx.state.n,
    text: (_, length) => "x".repeat(length),
    wait: (ctx, ms) => ctx.sleep(ms),
  };
  const kinds = { any: defineKind({ state: () => ({ n: 0 }), actions }) };

  test("cannot use up the operations", async () => {
    const { mesh, client } = await start(kinds, { limits: { maxOperations: 2 } });
    await mesh.get("any", "a").add();
    await expect(client.all("any", { at: "in 11m" }).add()).rejects.toThrow(/^at: .*maxTimeoutMs/);
    const [tab, other] = [
      await mesh.connect({ user: ada, latencyMs: 20 }),
      await mesh.connect({ user: bob }),
    ];
    const results = [client, client, tab, other].map((each) =>
      codeOf(each.all("any", { at: "in 1s" }).add()),
    );
    expect(await Promise.all(results)).toEqual([
      "fulfilled",
      "fulfilled",
      "MESH_CALL_LIMIT",
      "fulfilled",
    ]);
    expect((await tab.all("any").add()).ready).toBe(1);
  });

  test("cannot store results without end", async () => {
    const { mesh, client } = await start(kinds, { limits: { maxResultBytes: 2000 } });
    const text = (from, idempotencyKey) =>
      codeOf(from.get("any", "a", { idempotencyKey }).text(1000));
    const codes = [];
    for (const key of ["1", "2", "3", "1"]) codes.push(await text(client, key));
    expect(codes).toEqual(["fulfilled", "fulfilled", "MESH_CLIENT_LIMIT", "fulfilled"]);
    expect(await text(await mesh.connect({ user: bob }), "3")).toBe("fulfilled");
    mesh.stepWallClock(86_400_000);
    expect(await text(client, "3")).toBe("fulfilled");
  });

  test("cannot fill a slow agent's mailbox with one-way calls, and is only slowed by a fast one", async () => {
    const { mesh, client } = await start(kinds, {});
    const send = (ms) =>
      codeOf(client.get("any", "a", { oneWay: true, timeoutMs: 600_000 }).wait(ms));
    expect(new Set(await Promise.all(numbers(1500).map(() => send(1))))).toEqual(
      new Set(["fulfilled"]),
    );
    await mesh.advance(5000);
    const codes = await Promise.all(numbers(1200).map(() => send(60_000)));
    expect(codes.filter((code) => code === "fulfilled")).toHaveLength(512);
    expect(codes.at(-1)).toBe("MESH_CALL_LIMIT");
    const other = await mesh.connect({ user: bob });
    expect(await codeOf(other.get("any", "a", { oneWay: true }).add())).toBe("fulfilled");
  });

  test("cannot do so with subscriptions or streams, while guests without an identity are not one user", async () => {
    const slow = defineKind({
      state: () => ({}),
      onSubscribe() {},
      actions: { ...actions, async *count() {} },
    });
    const { mesh, client } = await start({ slow }, { limits: { maxQueuedCalls: 2 } });
    const guests = [await mesh.connect({ user: {} }), await mesh.connect({ user: {} })];
    await mesh.get("slow", "a", { oneWay: true }).wait(5000);
    const open = (from) => [from.subscribe("slow", "a", {}), from.get("slow", "a").count().next()];
    const codes = await Promise.all([client, client, ...guests].flatMap(open).map(codeOf));
    expect(codes.filter((code) => code !== "fulfilled")).toEqual([
      "MESH_CALL_LIMIT",
      "MESH_CALL_LIMIT",
    ]);
  });

  test("cannot do so with calls that it gives up, either", async () => {
    const { mesh, client } = await start(kinds, { limits: { maxQueuedCalls: 4 } });
    // Behind one long sleep, the agent would take the calls out of its mailbox at their timeouts.
    for (const _ of numbers(10)) await mesh.get("any", "a", { oneWay: true }).wait(500);
    const codes = [];
    for (const _ of numbers(5))
      codes.push(await codeOf(client.get("any", "a", { timeoutMs: 100 }).add()));
    expect(codes).toEqual([...Array(4).fill("MESH_TIMEOUT"), "MESH_CALL_LIMIT"]);
    await mesh.advance(6000);
    expect(await codeOf(client.get("any", "a").add())).toBe("fulfilled");
  });
});

describe("an error", () => {
  const data = { left: 3n, at: new Date(5), seats: new Set(["a"]) };
  const code = "C".repeat(100);
  const fail = (message, fields) => () => {
    throw Object.assign(new Error(message), fields);
  };
  const shop = defineKind({
    state: () => ({}),
    index: () => ({}),
    actions: {
      touch() {},
      refuse: () => refuse(code, "sold out", data),
      relay: (ctx) => ctx.get(shop, "other").refuse(),
      check: { input: z.object({ seats: z.array(z.number()) }), run() {} },
      bug: (ctx) => ctx.state.no.field,
      file: fail("ENOENT: open '/srv/app/secret'", { code: "ENOENT", syscall: "open" }),
      store: fail("cannot reach db.internal:5432", { code: "MESH_STORE" }),
    },
  });
  const NEUTRAL = "the server could not complete the request";

  test("that is a refusal arrives whole, by every way, and is not logged", async () => {
    const { mesh, client, warn } = await start({ shop }, { errors: "refusals" });
    const expected = { code, message: "sold out", data };
    await mesh.get("shop", "a").touch();
    for (const source of [client, mesh]) {
      for (const options of [{}, { where: {} }])
        expect((await source.all("shop", options).refuse()).outcomes.get("a").error).toEqual(
          expected,
        );
      for (const action of ["refuse", "relay"])
        expect(await errorOf(source.get("shop", "a")[action]())).toMatchObject(expected);
    }
    expect(await errorOf(mesh.get("shop", "a").refuse())).toBeInstanceOf(RefusalError);
    expect(await errorOf(client.get("shop", "a").check({ seats: [1, "2"] }))).toMatchObject({
      code: "MESH_INVALID_INPUT",
      data: { issues: [{ path: ["seats", 1], message: expect.stringContaining("number") }] },
    });
    expect(warn).not.toHaveBeenCalled();
    expect(() => refuse("NO", "no", { run() {} })).toThrow(/^refuse: data/);
  });

  test.each([
    ["actions", "bug", /reading 'field'/],
    ["refusals", "bug", NEUTRAL],
    ["actions", "file", NEUTRAL],
    ["actions", "store", NEUTRAL],
  ])(
    "with errors: %s, %s shows %s, and is logged at a limited rate",
    async (errors, action, message) => {
      const { mesh, client, warn } = await start({ shop }, { errors });
      await mesh.get("shop", "a").touch();
      expect((await client.all("shop")[action]()).outcomes.get("a").error.message).toMatch(message);
      for (const _ of numbers(5))
        await expect(client.get("shop", "a")[action]()).rejects.toThrow(message);
      await mesh.advance(10_000);
      await errorOf(client.get("shop", "a")[action]());
      const entry = {
        actor: "shop:a",
        action,
        stack: expect.stringContaining("access.slow.test.ts"),
      };
      expect(warn.mock.calls.map(([fields]) => fields)).toMatchObject([
        entry,
        { ...entry, omitted: 5 },
      ]);
    },
  );
});
