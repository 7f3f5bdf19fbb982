// What an import and a reset leave alone.
import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { defineKind, event } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const DAY_MS = 86_400_000;
const memberOf = (state, definition = {}) =>
  defineKind({
    state,
    events: { said: event() },
    actions: {
      read: { read: (ctx) => ctx.state.credit },
      add: (ctx, cents) => (ctx.state.credit += cents),
      fail: (ctx) => ctx.step("fail", () => Promise.reject(new Error("down"))),
    },
    ...definition,
  });
const usual = () => ({ id: "", credit: 0 });
const line = (key, state = { id: key, credit: 5 }) => ({ kind: "member", key, state });

async function start(state = usual, options = {}) {
  const mesh = await testMesh({ kinds: { member: memberOf(state) }, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  return { mesh, get: (key, settings) => mesh.get("member", key, settings) };
}

test.each([
  ["the same for all", usual],
  ["random", () => ({ id: randomUUID(), credit: 0 })],
])("an import overwrites only agents that no action has changed (state: %s)", async (_, state) => {
  const { mesh, get } = await start(state);
  await get("read").read();
  await get("idle").add(0);
  await mesh.subscribe("member", "heard", { said() {} });
  await get("failed", { idempotencyKey: "k" }).fail().catch(String);
  await get("failed").read();
  await get("heard").read();
  await get("spent").add(5);
  await get("spent").add(-5);
  await mesh.named.import([line("imported", usual())]);
  await mesh.advance(180_000);
  await get("active").read();

  for (const key of ["spent", "imported"])
    await expect(mesh.named.import([line(key)])).rejects.toThrow(/exists.*rows and schedule/);
  const keys = ["read", "idle", "heard", "failed", "active"];
  expect(await mesh.named.import(keys.map((key) => line(key)))).toEqual({
    agents: 5,
    rows: 0,
    replaced: 0,
  });
  await mesh.crash();
  expect(await Promise.all(keys.map((key) => get(key).read()))).toEqual([5, 5, 5, 5, 5]);
});

test("a migration is no change for an import", async () => {
  const { mesh, get } = await start();
  await get("ada").read();
  await mesh.advance(180_000);
  await mesh.redeploy({
    kinds: { member: memberOf(usual, { version: 2, migrate: (old) => old }) },
  });
  await mesh.named.import([line("ada")]);
  expect(await get("ada").read()).toBe(5);
});

test("an import refuses a state that lacks a field, unless its line lists the deleted ones", async () => {
  const { mesh } = await start();
  const short = line("bob", { id: "" });
  for (const dryRun of [true, false])
    await expect(mesh.named.import([line("ada"), short], { dryRun })).rejects.toThrow(
      /line 2.*lacks credit.*"deleted"/,
    );
  await mesh.named.import([{ ...short, deleted: ["credit"] }]);
  const exported = [];
  for await (const text of mesh.named.export("member")) exported.push(JSON.parse(text));
  expect(exported).toMatchObject([{ key: "bob", deleted: ["credit"] }]);
});

test.each([
  "key,credit\nada,5",
  '\ufeff"key";"credit"\r\n',
  Buffer.from("größe\tname\n", "latin1"),
])("a CSV file is called one: %j", async (text) => {
  const { mesh } = await start();
  await expect(mesh.named.import([text])).rejects.toThrow(/line 1: .*CSV.*#import-a-spreadsheet/);
});

test("a reset agent is gone, but its keys last as long as before", async () => {
  const { mesh, get } = await start();
  const pay = (i) => get("ada", { idempotencyKey: `payment ${i}` }).add(1);
  const payAll = () => Promise.all(Array.from({ length: 1100 }, (_, i) => pay(i)));
  await payAll();
  await get("bob", { idempotencyKey: "payment" }).add(1);
  await mesh.restart("member:*", { keepState: false });
  await mesh.restart("member:ada", { keepState: false });
  await expect(get("ada").fail()).rejects.toThrow("down");
  await mesh.crash();
  await mesh.advance(DAY_MS);
  await expect(get("ada", { create: false }).read()).rejects.toMatchObject({
    code: "MESH_NOT_FOUND",
  });
  await payAll();
  expect(await get("ada").read()).toBe(0);
  await mesh.advance(2 * DAY_MS);
  await expect(mesh.inspect("member:bob")).rejects.toThrow(/active or stored/);
});

test("destroy erases the keys that a reset has kept", async () => {
  const { mesh, get } = await start();
  const pay = () => get("ada", { idempotencyKey: "payment" }).add(1);
  await pay();
  await mesh.restart("member:ada", { keepState: false });
  await mesh.named.destroy("member:ada");
  await pay();
  expect(await get("ada").read()).toBe(1);
});

test("a subscription after a reset is no change that an undo skips", async () => {
  const { mesh, get } = await start();
  for (const key of ["ada", "bob"]) await get(key, { idempotencyKey: "payment" }).add(5);
  const { resetId } = await mesh.restart("member:*", { keepState: false });
  await mesh.subscribe("member", "ada", { said() {} });
  await get("bob").add(1);
  expect(await mesh.restart("member:*", { restore: resetId, skipChanged: true })).toEqual({
    restarted: 1,
    statesRestored: 1,
    skipped: ["member:bob"],
  });
  expect([await get("ada").read(), await get("bob").read()]).toEqual([5, 1]);
});

test("an undone agent counts as changed, and has no runs", async () => {
  const { mesh, get } = await start(() => ({ id: randomUUID(), credit: 0 }));
  await get("ada").read();
  await mesh.named.import([{ ...line("ada"), lastScheduleId: 1 }]);
  await get("bob", { idempotencyKey: "payment" }).add(5);
  const { resetId } = await mesh.restart("member:*", { keepState: false });
  await mesh.advance(180_000);
  await mesh.restart("member:*", { restore: resetId });
  await expect(mesh.named.import([line("ada")])).rejects.toThrow("exists");
  let progress: unknown;
  const onProgress = (now) => (progress = now);
  for await (const _ of mesh.named.export("member", { onProgress }));
  expect(progress).toEqual({ agents: 2, rows: 0, withRuns: 0 });
});
