// Instances of classes on each path by which a value travels.
import { describe, expect, onTestFinished, test } from "vitest";
import { defineAgent, defineKind, event, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

class DateTime {
  ts = 0;
  valueOf(): number {
    return this.ts;
  }
  toJSDate(): Date {
    return new Date(this.ts);
  }
}
class ObjectId {
  i0 = 1;
  toString(): string {
    return "01";
  }
  toJSON(): string {
    return "01";
  }
}
/** As in big.js, the prototype is a literal without a `constructor`. */
const big = () => Object.assign(Object.create({ valueOf: () => "1" }), { c: [1] });

class Cart {
  cents = 500;
  get total(): number {
    return this.cents / 100;
  }
  toString(): string {
    return "a cart";
  }
  toJSON(): object {
    return { total: this.total };
  }
}

async function start(make: () => unknown) {
  const shop = defineKind({
    state: () => ({ kept: {} }),
    events: { made: event() },
    actions: {
      echo: (_, value) => value,
      total: (_, { value }) => value.total,
      give: () => ({ value: make() }),
      keep: (ctx, { value }) => void Object.assign(ctx.state, { kept: value }),
      kept: (ctx, field) => ctx.state.kept[field],
      store: (ctx) => void Object.assign(ctx.state, { kept: { value: make() } }),
      call: (ctx) => ctx.get(shop, "b").echo({ value: make() }),
      tell: (ctx) => ctx.get(shop, "b", { oneWay: true }).echo({ value: make() }),
      schedule: (ctx) => ctx.schedule.after(1, "echo", { value: make() }),
      emit: (ctx) => ctx.emit("made", { value: make() }),
    },
  });
  const till = defineAgent({
    init: () => ({}),
    receive(state, message) {
      if (message === "keep") state.value = make();
      return ready(message === "give" ? { value: make() } : state.value?.total);
    },
    snapshot: (state) => state,
    restore: ({ value }) => ({ value: value && Object.assign(new Cart(), value) }),
  });
  const tree = { hall: { agents: { till: 1 } } };
  const mesh = await testMesh({ kinds: { shop }, agent: { till }, tree, log: "silent" });
  onTestFinished(() => mesh.stop());
  const client = await mesh.connect();
  return { mesh, shop: mesh.get("shop", "a"), remote: client.get("shop", "a") };
}

const PATHS = {
  "an argument": ({ shop }, value) => shop.echo({ value }),
  "a one-way call": ({ mesh }, value) => mesh.get("shop", "a", { oneWay: true }).echo({ value }),
  "a client's argument": ({ remote }, value) => remote.echo({ value }),
  "a result": ({ shop }) => shop.give(),
  "a state": ({ shop }) => shop.store(),
  "an agent's call": ({ shop }) => shop.call(),
  "an agent's one-way call": ({ shop }) => shop.tell(),
  "a scheduled call": ({ shop }) => shop.schedule(),
  "an event": ({ shop }) => shop.emit(),
  "a tell": ({ mesh }, value) => mesh.tell("hall/till", { value }),
  "a broadcast": ({ mesh }, value) => mesh.broadcast({ payload: { value } }),
  "an answer": ({ mesh }) => mesh.ask("hall/till", "give"),
  "a snapshot": ({ mesh }) => mesh.ask("hall/till", "keep"),
};

describe.each([
  [
    "date",
    () => new DateTime(),
    /\.value is an instance of DateTime.*convert it with toJSDate\(\)/,
  ],
  ["id", () => new ObjectId(), /\.value is an instance of ObjectId.*convert it with toString\(\)/],
  ["decimal", big, /\.value is an instance of .*convert it to a number/],
])("a library's %s", (_, make, problem) => {
  test.each(Object.keys(PATHS))("is refused in %s", async (path) => {
    const parts = await start(make);
    await expect((async () => PATHS[path](parts, make()))()).rejects.toThrow(problem);
  });
});

describe("an instance with a getter", () => {
  const LOST = /total is a getter/;

  test("arrives as its data", async () => {
    const { shop, remote } = await start(() => new Cart());
    for (const agent of [shop, remote]) {
      const { value } = await agent.echo({ value: new Cart() });
      expect([{ ...value }, JSON.stringify(value)]).toEqual([{ cents: 500 }, '{"cents":500}']);
      expect(Object.assign(new Cart(), value).total).toBe(5);
      expect(Object.setPrototypeOf(value, Cart.prototype).total).toBe(5);
    }
  });

  test("throws when that getter is read, also after further copies", async () => {
    const { mesh, shop, remote } = await start(() => new Cart());
    await expect(shop.total({ value: new Cart() })).rejects.toThrow(LOST);
    await expect(remote.total({ value: new Cart() })).rejects.toThrow();
    for (const { value } of [await shop.call(), await remote.echo({ value: new Cart() })])
      expect(() => value.total).toThrow(LOST);
    const many = await shop.echo([new Cart(), new Cart()]);
    expect(() => many[1].total).toThrow(LOST);
    await shop.keep({ value: new Cart() });
    await mesh.crash();
    expect(await shop.kept("cents")).toBe(500);
    await expect(shop.kept("total")).rejects.toThrow(LOST);
  });

  test("is restored from a snapshot by Object.assign", async () => {
    const { mesh } = await start(() => new Cart());
    await mesh.ask("hall/till", "keep");
    await mesh.crash();
    expect((await mesh.ask("hall/till", "total")).value).toBe(5);
  });
});
