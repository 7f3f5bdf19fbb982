import { expect, test } from "vitest";
import { kindsModule, startNamed, temporaryDirectory } from "../support/named.ts";

const orders = (index = "(state) => state", factor = 1) =>
  kindsModule(`const scaled = (n) => n * ${factor};
    export const order = defineKind({
      state: () => ({ status: "new", n: 0 }),
      index: ${index},
      actions: {
        set(ctx, status, n) { ctx.state = { status, n }; },
        add: (ctx) => ++ctx.state.n,
        peek: (ctx) => ctx.state.n,
        destroy: (ctx) => ctx.destroy(),
      },
    });`);

async function keysOf(mesh, where, options) {
  const keys = [];
  for await (const { key } of mesh.find("order", where, options)) keys.push(key);
  return keys;
}

const fill = (mesh, length) =>
  Promise.all(
    Array.from({ length }, (_, n) => mesh.get("order", `k${n}`).set(n % 2 ? "paid" : "open", n)),
  );

test("an index value may end in half a character", async () => {
  await using mesh = await startNamed({ kinds: orders(), workers: 1 });
  const status = "cake 🎂".slice(0, 6);
  await mesh.get("order", "k").set(status, 1);
  expect(await keysOf(mesh, { status })).toEqual(["k"]);
});

test("find sees every answered call, of active and stored agents", async () => {
  await using mesh = await startNamed({ kinds: orders() });
  await fill(mesh, 1100);
  const byN = { orderBy: "n" };
  expect(await keysOf(mesh, { status: "open" })).toHaveLength(550);
  expect(await keysOf(mesh, { status: "open", n: { gt: 6, lte: 12 } }, byN)).toEqual([
    "k8",
    "k10",
    "k12",
  ]);
  expect(await keysOf(mesh, { status: "paid" }, { ...byN, reverse: true, limit: 2 })).toEqual([
    "k1099",
    "k1097",
  ]);
  expect(await keysOf(mesh, { n: { in: [9, 1, "2", 3, 3], gte: 3 } }, byN)).toEqual(["k3", "k9"]);
  await mesh.get("order", "k0").destroy();
  await mesh.get("order", "k1").set("'; --\0", new Date(-5));
  await mesh.get("order", "k2").set("'; --", undefined);
  await mesh.get("order", "only read").peek();
  await expect(mesh.get("order", "k3").set([], 0)).rejects.toThrow("order.index.status");
  expect(await keysOf(mesh, { n: { lt: 3 } }, byN)).toEqual(["k1", "only read"]);
  expect(await keysOf(mesh, { status: "'; --" })).toEqual(["k2"]);
  expect((await mesh.find("order", { n: null }).next()).value).toEqual({
    key: "k2",
    fields: { status: "'; --", n: null },
  });
  await expect(keysOf(mesh, { staus: "open" })).rejects.toThrow("(status, n)");
  await expect(keysOf(mesh, { status: undefined })).rejects.toThrow("where.status");
  await expect(keysOf(mesh, { n: { ne: 1 } })).rejects.toThrow("in, gt, gte, lt, lte");
});

test("where calls more matches than can be active, or loads them for a T; create: false creates nothing", async () => {
  await using mesh = await startNamed({ kinds: orders() });
  await fill(mesh, 400);
  const all = await mesh.all("order", { where: { status: "open" } }).add();
  expect([all.status, all.selected, all.ready, all.values.get("k8")]).toEqual([
    "SUCCESS",
    200,
    200,
    9,
  ]);
  const timed = await mesh.all("order", { where: { n: 3 }, at: "in 1s" }).add();
  expect([...timed.outcomes.keys()].sort()).toEqual(["k2", "k3"]);
  const existing = (key) => mesh.get("order", key, { create: false }).peek();
  await expect(mesh.get("order", "failed").set([], 0)).rejects.toThrow();
  await mesh.get("order", "k5").destroy();
  for (const key of ["none", "failed", "k5"])
    await expect(existing(key)).rejects.toMatchObject({ code: "MESH_NOT_FOUND" });
  expect([await existing("k7"), (await keysOf(mesh)).length]).toEqual([7, 399]);
});

test("an index that is added or changed is built for the stored agents", async () => {
  const options = { dataDir: temporaryDirectory(), maxActive: 1000 };
  {
    await using mesh = await startNamed({ ...options, kinds: orders("undefined") });
    await fill(mesh, 600);
    await expect(keysOf(mesh)).rejects.toMatchObject({ code: "MESH_NO_INDEX" });
  }
  for (const factor of [1, 2]) {
    await using mesh = await startNamed({
      ...options,
      kinds: orders("({ n }) => ({ n: scaled(n) })", factor),
    });
    expect(await keysOf(mesh, { n: { gte: 100 } })).toHaveLength(600 - 100 / factor);
  }
});
