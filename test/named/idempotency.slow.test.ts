import * as fc from "fast-check";
import { describe, expect, onTestFinished, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const DAY_MS = 86_400_000;

const account = defineKind({
  state: () => ({ sum: 0, isLocked: false, callers: [] }),
  actions: {
    add(ctx, amount) {
      if (ctx.state.isLocked) throw new Error("locked");
      ctx.state.sum += amount;
      ctx.state.callers = [ctx.caller];
      return { sum: ctx.state.sum };
    },
    lock: (ctx, isLocked) => void Object.assign(ctx.state, { isLocked }),
    pay: (ctx, options) => ctx.get(account, "a", options).add(1),
    payAll: (ctx) =>
      ctx
        .all(account)
        .add(1)
        .then(() => {}),
    read: (ctx) => ctx.state,
    now: (ctx) => ctx.clock.nowMs(),
  },
});

async function start(options) {
  const mesh = await testMesh({ kinds: { account }, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  const keyed = (idempotencyKey, more) => mesh.get("account", "a", { idempotencyKey, ...more });
  async function ticketed(number, settled, session = "tab") {
    const call = mesh.named.port.call("account", "a", "add", [1], undefined, {
      ticket: { session, number, settled },
    });
    return (
      await Promise.all([
        call.then(
          ({ sum }) => sum,
          ({ code }) => code,
        ),
        mesh.advance(200),
      ])
    )[0];
  }
  return { mesh, plain: mesh.get("account", "a"), keyed, ticketed };
}

describe("an idempotency key", () => {
  test("gives the first result for a day, through a crash and an unloading", async () => {
    const { mesh, keyed } = await start();
    expect(await Promise.all([keyed("k").add(5), keyed("k").add(5)])).toEqual([
      { sum: 5 },
      { sum: 5 },
    ]);
    await keyed("k", { oneWay: true }).add(5);
    await mesh.crash();
    await mesh.advance(120_000);
    await mesh.advance(DAY_MS - 200_000);
    expect([await keyed("other").add(5), await keyed("k").add(5)]).toEqual([
      { sum: 10 },
      { sum: 5 },
    ]);
    await mesh.advance(2 * DAY_MS);
    expect(await keyed("k").add(5)).toEqual({ sum: 15 });
  });

  test("forgets a failure, and refuses other arguments", async () => {
    const { plain, keyed } = await start();
    await plain.lock(true);
    await expect(keyed("k").add(1)).rejects.toThrow("locked");
    await keyed("k").lock(false);
    expect(await keyed("k").add(1)).toEqual({ sum: 1 });
    await expect(keyed("k").add(2)).rejects.toMatchObject({ code: "MESH_KEY_REUSED" });
    for (const key of ["", 7, "x".repeat(513)]) expect(() => keyed(key)).toThrow(/idempotencyKey/);
  });

  test("makes retries take effect once in a storm of crashes", async () => {
    const property = fc.asyncProperty(fc.nat(), async (seed) => {
      const { mesh, plain, keyed } = await start({ seed, faults: "storm" });
      for (let sum = 1; sum <= 60; sum++) {
        let result: unknown;
        for (let answers = 0; answers < 2; answers += Number(result !== undefined)) {
          result = await keyed(`k${sum}`)
            .add(1)
            .catch(() => mesh.advance(100));
        }
        expect(result).toEqual({ sum });
      }
      await mesh.endFaults();
      expect((await plain.read()).sum).toBe(60);
    });
    await fc.assert(property, { numRuns: 5, endOnFailure: true });
  });
});

test("a client's resent call returns its first result, and a late copy runs nothing", async () => {
  const { mesh, ticketed } = await start();
  expect([await ticketed(1, 0), await ticketed(2, 0), await ticketed(1, 0, "other")]).toEqual([
    1, 2, 3,
  ]);
  await mesh.crash();
  expect([await ticketed(1, 0), await ticketed(3, 1), await ticketed(2, 1)]).toEqual([1, 4, 2]);
  expect(await ticketed(1, 0)).toBe("MESH_TIMEOUT");
  await mesh.advance(310_000);
  expect([await ticketed(4, 3), await ticketed(1, 0, "other")]).toEqual([5, 6]);
});

test("a copy that has waited an hour behind another client's call, as in a backup, runs nothing", async () => {
  const { mesh, plain } = await start();
  const sentMs = await mesh.get("account", "clock").now();
  const call = async (session) => {
    const ticket = { session, number: 1, settled: 0, sentMs };
    return (await mesh.named.port.call("account", "a", "add", [1], {}, { ticket })).sum;
  };
  expect(await call("tab")).toBe(1);
  await mesh.advance(3_600_000);
  expect([await call("other"), await call("tab")]).toEqual([2, 1]);
  expect((await plain.read()).sum).toBe(2);
});

test("a late copy of a client's call does not run again, whatever the order of the later calls", async () => {
  const { mesh, ticketed } = await start();
  // Call 5 takes the row of call 2. Call 4, which was sent before call 2 was answered, then shares that row.
  expect([await ticketed(2, 1), await ticketed(5, 3), await ticketed(4, 1)]).toEqual([1, 2, 3]);
  await mesh.crash();
  expect([await ticketed(2, 1), await ticketed(4, 1)]).toEqual(["MESH_TIMEOUT", 3]);
});

describe("a client's one-way call", () => {
  async function withOneWay() {
    const { mesh, plain } = await start();
    const now = () => mesh.get("account", "clock").now();
    const send = async (numbers, sentMs, session = "tab") => {
      for (const number of numbers) {
        // The client has had each earlier call accepted.
        const ticket = { session, number, settled: number - 1, sentMs };
        void mesh.named.port.call("account", "a", "add", [1], { oneWay: true }, { ticket });
      }
      await mesh.advance(1000);
      return (await plain.read()).sum;
    };
    return { mesh, plain, now, send };
  }

  test("runs once, whether it is overtaken or a copy follows later calls", async () => {
    const { mesh, now, send } = await withOneWay();
    const sentMs = await now();
    expect(await send([1, 3, 4, 1, 3], sentMs)).toBe(3);
    await mesh.crash();
    expect(await send([4, 2, 1, 2], sentMs)).toBe(4);
    expect(mesh.deadLetters.list()).toEqual([]);
  });

  test("is a dead letter if the agent may have forgotten it, which can be replayed", async () => {
    const { mesh, plain, now, send } = await withOneWay();
    const sentMs = await now();
    const many = Array.from({ length: 4400 }, (_, i) => i + 2);
    expect(await send(many, sentMs)).toBe(4400);
    expect(await send([2, 4401], sentMs)).toBe(4400);
    expect(mesh.deadLetters.list()).toHaveLength(1);

    await mesh.advance(700_000);
    // A backlog does not expire, and new calls purge the first client's rows.
    expect(await send([1], sentMs, "backlog")).toBe(4401);
    expect(await send(many.slice(0, 40), await now(), "other")).toBe(4441);
    await mesh.crash();
    expect(await send([4401, 4402], sentMs)).toBe(4441);
    await mesh.deadLetters.replay(mesh.deadLetters.list().at(-1).id);
    expect((await plain.read()).sum).toBe(4442);
  });
});

test("an action knows the agent that called it, also when its dead letter is replayed", async () => {
  const { mesh, plain } = await start();
  const caller = async () => (await plain.read()).callers[0].address;
  await mesh.get("account", "b").pay();
  expect(await caller()).toBe("account:b");
  await mesh.get("account", "c").payAll();
  expect(await caller()).toBe("account:c");
  await plain.add(1);
  expect(await caller()).toBeUndefined();
  await plain.lock(true);
  await mesh.get("account", "d").pay({ oneWay: true });
  await mesh.advance(100);
  const [letter] = mesh.deadLetters.list();
  expect(letter.message).toEqual(["account:a", "add", 1]);
  await plain.lock(false);
  await mesh.deadLetters.replay(letter.id);
  expect(await caller()).toBe("account:d");
});
