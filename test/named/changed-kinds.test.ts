// A release changes the fields of a kind's state, or the kind's name.
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const actions = {
  fill: (ctx, text) => void Object.assign(ctx.state, { text }),
  drop(ctx) {
    delete ctx.state.coupon;
    delete ctx.state.stock.apples;
  },
  view: { read: (ctx) => ctx.state },
};
const kindsOf = (first, more = {}) => ({
  shop: defineKind({ state: () => structuredClone(first), actions, ...more }),
});
const before = { text: "", coupon: "new", stock: { apples: 1 } };
const after = { ...before, points: 0, stock: { apples: 1, pears: 2 } };

test.each([1, 100_000, 2_000_000])(
  "new fields get their first values, and deleted ones stay deleted, beside %i characters",
  async (length) => {
    const text = "x".repeat(length);
    await using mesh = await testMesh({ kinds: kindsOf(before) });
    const shop = mesh.get("shop", "a");
    await shop.fill(text);
    await shop.drop();
    await mesh.crash();
    expect(await shop.view()).toEqual({ text, stock: {} });
    await mesh.redeploy({ kinds: kindsOf(after, { index: ({ points }) => ({ points }) }) });
    const keys = [];
    for await (const { key } of mesh.find("shop", { points: 0 })) keys.push(key);
    expect(keys).toEqual(["a"]);
    expect(await shop.view()).toEqual({ text, points: 0, stock: { pears: 2 } });
    await mesh.crash();
    expect(await shop.view()).toEqual({ text, points: 0, stock: { pears: 2 } });
  },
);

test("a field that may be new or deleted fails the call, until migrate decides", async () => {
  // Too many deleted fields to list.
  const stock = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`item${i}`, 1]));
  const more = {
    actions: { ...actions, clear: (ctx) => void Object.assign(ctx.state, { stock: {} }) },
  };
  await using mesh = await testMesh({ kinds: kindsOf({ stock }, more), log: "silent" });
  const shop = mesh.get("shop", "a");
  await shop.clear();
  await mesh.redeploy();
  expect(await shop.view()).toEqual({ stock: {} });
  await mesh.redeploy({ kinds: kindsOf({ stock, points: 0 }) });
  await expect(shop.view()).rejects.toThrow(/migrate/);
  const migrate = (old) => ({ ...old, points: 7 });
  await mesh.redeploy({ kinds: kindsOf({ stock, points: 0 }, { version: 2, migrate }) });
  expect(await shop.view()).toEqual({ stock: {}, points: 7 });
});

test("a start without a stored kind is refused", async () => {
  const mesh = await testMesh({ kinds: kindsOf(before) });
  await mesh.get("shop", "a").fill("tea");
  const renamed = mesh.redeploy({ kinds: { store: kindsOf(before).shop } });
  await expect(renamed).rejects.toThrow(/export shop.*destroy shop/);
});
