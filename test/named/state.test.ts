// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { format, inspect } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { defineKind, table } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { kindsModule, startNamed } from "../support/named.ts";

/** A mesh whose `box` agents run the function that the test gives them. */
async function startBoxes() {
  const functions = [];
  const box = defineKind({
    state: () => ({}),
    tables: { prices: table() },
    actions: { run: (ctx, at) => functions[at](ctx), read: (ctx) => ctx.state },
  });
  const mesh = await testMesh({ kinds: { box }, log: "silent" });
  onTestFinished(() => mesh.stop());
  const run = (key, action) => mesh.get("box", key).run(functions.push(action) - 1);
  return { mesh, run, read: (key) => mesh.get("box", key).read() };
}

describe("the state", () => {
  class Secret {
    #value = 1;
    get value() {
      return this.#value;
    }
  }
  class Subclass extends Secret {}
  class Money {
    cents = 250;
    get euros() {
      return this.cents / 100;
    }
  }

  test.each([
    [() => new Secret(), /state\.items\[0\] is an instance of Secret, whose private fields/],
    [
      () => new Map([["a", new Subclass()]]),
      /state\.items\[0\]\.get\("a"\) is an instance of Subclass/,
    ],
    [() => new Money(), /state\.items\[0\] is an instance of Money, whose methods/],
    [(ctx) => ctx.get("box", "b"), /state\.items\[0\] is a handle.*store the key/],
    [(ctx) => ctx.all("box"), /state\.items\[0\] is a handle/],
  ])("refuses a value that would lose data: %#", async (make, message) => {
    const { run, read } = await startBoxes();
    await expect(run("a", (ctx) => void (ctx.state.items = [make(ctx)]))).rejects.toMatchObject({
      code: "MESH_UNSUPPORTED_VALUE",
      message: expect.stringMatching(message),
    });
    expect(await read("a")).toEqual({});
  });

  test("refuses methods also in a large state and in a row, but not in a result", async () => {
    const { run } = await startBoxes();
    await run("a", (ctx) => void (ctx.state.lines = Array(5000).fill("a long line")));
    const refused = { code: "MESH_UNSUPPORTED_VALUE", message: expect.stringContaining("Money") };
    expect(await run("a", () => new Money())).toStrictEqual({ cents: 250 });
    const add = (ctx) => void ctx.state.lines.push(new Money());
    await expect(run("a", add)).rejects.toMatchObject(refused);
    const set = (ctx) => ctx.tables.prices.set("tea", new Money());
    await expect(run("a", set)).rejects.toMatchObject(refused);
  });

  test("keeps the properties of other instances", async () => {
    class Point {
      static #made = 0;
      tag = "this.#tag";
      constructor() {
        this.#count();
      }
      #count() {
        return ++Point.#made;
      }
    }
    const { run, read } = await startBoxes();
    await run("f", (ctx) => void Object.assign(ctx.state, { at: new Point(), set: new Set() }));
    expect(await read("f")).toStrictEqual({ at: { tag: "this.#tag" }, set: new Set() });
  });

  test("is copied when it is assigned, and the test kit reports other shared objects", async () => {
    const { mesh, run, read } = await startBoxes();
    const [empty, frozen] = [{ items: [] }, Object.freeze({ size: 1 })];
    for (const key of "ab")
      await run(key, (ctx) => {
        ctx.state = { ...empty };
        ctx.state.items.push(key);
        ctx.state.frozen = frozen;
      });
    expect([empty.items, (await read("b")).items, mesh.incidents()]).toEqual([[], ["b"], []]);
    for (const key of "abc") await run(key, (ctx) => void (ctx.state.cart = empty));
    expect(mesh.incidents()).toMatchObject([
      { subject: "box:b", error: expect.stringMatching(/state\.cart of box:b .* box:a/) },
    ]);
  });

  test.each([{ n: 0 }, { n: 0, list: [] }, { n: 0, list: ["x".repeat(100_000)] }])(
    "ignores a change after the action has returned, also during the next one: %#",
    async (first) => {
      const { run } = await startBoxes();
      let kept = first;
      await run("a", (ctx) => void (kept = Object.assign(ctx.state, structuredClone(first))));
      kept.n++;
      await run("a", async (ctx) => {
        ctx.state.other = true;
        await ctx.sleep(1);
        kept.list?.push("late");
      });
      const seen = await run("a", ({ state }) => [state.n, state.list?.length, state.other]);
      expect(seen).toEqual([0, first.list?.length, true]);
    },
  );

  test("stays the one that `prepare` has seen until its `act`", async () => {
    const task = defineKind({
      state: () => ({ items: [{ done: false }], reads: 0 }),
      actions: {
        read: (ctx) => ++ctx.state.reads && ctx.state.items,
        finish: {
          prepare: (ctx) => ctx.state.items[0],
          act: (ctx, item) => (item.done = ctx.state.reads > 0),
        },
      },
    });
    const mesh = await testMesh({ kinds: { task }, log: "silent" });
    await mesh.get("task", "a").read();
    expect((await mesh.all("task", { at: "in 2s" }).finish()).ready).toBe(1);
    expect(await mesh.get("task", "a").read()).toEqual([{ done: true }]);
  });
});

test("logging a handle runs no action, whatever the actions are called", async () => {
  const kinds = kindsModule(`const count = (ctx) => ++ctx.state.runs;
    export const odd = defineKind({ state: () => ({ runs: 0 }),
      actions: { toJSON: count, toString: count, valueOf: count, inspect: count } });
    export const plain = defineKind({ state: () => ({}), actions: {} });`);
  const mesh = await startNamed({
    kinds,
    workers: 1,
    remoteKinds: { lamp: { joinToken: "x".repeat(32) } },
  });
  const odd = mesh.get("odd", "a");
  expect(await odd.inspect()).toBe(1);
  for (const kind of ["odd", "plain", "lamp"])
    for (const [handle, name] of [
      [mesh.get(kind, "a"), `${kind}:a`],
      [mesh.all(kind), `${kind}:*`],
    ]) {
      expect([JSON.stringify({ handle }), `${handle}`]).toEqual([`{"handle":"${name}"}`, name]);
      expect([inspect(handle), format("%s %o", handle, handle)].join()).toContain(name);
    }
  expect([await odd.toJSON(), await odd.toString()]).toEqual([2, 3]);
  expect(await mesh.named.call("odd:a", "toJSON")).toBe(4);
});
