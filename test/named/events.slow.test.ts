import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, onTestFinished, test } from "vitest";
import { createMesh, defineKind, event } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

async function start({ idleMs = 60_000, ...options } = {}) {
  const room = defineKind({
    state: () => ({ joins: 0, leaves: 0, lines: 0 }),
    idleMs,
    events: { line: event(), hello: event() },
    onSubscribe(ctx) {
      ctx.state.joins++;
      if (ctx.caller.user === "banned") throw new Error("banned");
      ctx.emit("hello", ctx.caller.user, { to: ctx.caller.subscription });
    },
    onUnsubscribe(ctx) {
      ctx.state.leaves++;
      if (ctx.caller.user === "clumsy") throw new Error("broken hook");
    },
    actions: {
      emit: (ctx, ...args) => ctx.emit(...args),
      count: (ctx) => ctx.emit("line", ++ctx.state.lines),
      whisper: (ctx, name) => ctx.emit("line", name, { to: ({ user }) => user === name }),
      fail(ctx) {
        ctx.emit("line", "never");
        throw new Error("no");
      },
      end(ctx) {
        ctx.emit("line", "bye");
        ctx.destroy();
      },
      read: (ctx) => ctx.state,
      scheduled: (ctx) => ctx.schedule.list(),
    },
  });
  const mesh = await testMesh({ kinds: { room }, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  async function subscribe(user) {
    const seen = [];
    const handlers = { line: (value) => seen.push(value) };
    const onError = ({ code }) => seen.push(code);
    const subscription = await mesh.subscribe("room", "a", handlers, {
      user,
      onError,
      onGap: () => seen.push("gap"),
    });
    return { seen, subscription };
  }
  async function listen(after) {
    const seen = [];
    const listener = {
      onEvent: (each) => seen.push(each),
      onGap: () => seen.push("gap"),
      onError() {},
    };
    const opening = mesh.named.port.listen("room", "a", { id: "tab", after }, listener);
    await mesh.advance(500);
    return { seen, listening: await opening };
  }
  return { mesh, room: mesh.get("room", "a"), subscribe, listen };
}

describe("an event", () => {
  test("arrives before its call's answer, as an exact copy for each subscriber, and never after a rollback", async () => {
    const { room, subscribe } = await start();
    const [ada, bob] = [await subscribe(), await subscribe()];
    const value = new Map([[1n, new Date(5)]]);
    await expect(room.fail()).rejects.toThrow("no");
    await room.emit("line", value);
    expect([ada.seen, bob.seen]).toEqual([[value], [value]]);
    expect(ada.seen[0]).not.toBe(bob.seen[0]);
    await ada.subscription.close();
    await room.count();
    expect([ada.seen, bob.seen]).toEqual([[value], [value, 1]]);
    expect(await room.read()).toMatchObject({ joins: 2, leaves: 1 });
    expect(await room.scheduled()).toEqual([]);
  });

  test("goes to the subscribers that `to` picks, also after the agent was unloaded", async () => {
    const { mesh, room, subscribe } = await start({ idleMs: 100 });
    const hellos = [];
    await mesh.subscribe("room", "a", { hello: (user) => hellos.push(user) }, { user: "eve" });
    const [ada, bob] = [await subscribe("ada"), await subscribe("bob")];
    await mesh.advance(125_000);
    expect(mesh.named.rowOf("room:a")).toBe(-1);
    await room.whisper("bob");
    await room.count();
    expect([hellos, ada.seen, bob.seen]).toEqual([["eve"], [1], ["bob", 1]]);
    expect(await room.read()).toMatchObject({ joins: 3, leaves: 0 });
  });

  test("waits for its T, and lets later events pass", async () => {
    const { mesh, room, subscribe } = await start();
    const { seen } = await subscribe();
    const at = mesh.wallMs + 3000;
    await room.emit("line", "go", { at });
    await room.count();
    await mesh.advance(at - mesh.wallMs - 5);
    expect(seen).toEqual([1]);
    await mesh.advance(10);
    expect(seen).toEqual([1, "go"]);
  });

  test("can come from a call to all at T", async () => {
    const { mesh, subscribe } = await start();
    const { seen } = await subscribe();
    await mesh.all("room", { at: "in 1s" }).count();
    await mesh.advance(100);
    expect(seen).toEqual([1]);
  });

  test.each([
    [["lien"], /line, hello.*"lien"/],
    [["line", 1, { at: "soon" }], /emit: at.*soon/],
    [["line", 1, { to: 5 }], /emit: to/],
    [["line", 1, { too: "x" }], /emit: options/],
  ])("is checked without subscribers too: %j", async (args, error) => {
    const { room } = await start();
    await expect(room.emit(...args)).rejects.toThrow(error);
  });

  test("is seen once and in order, or reported as a gap, while workers crash", async () => {
    const property = fc.asyncProperty(fc.nat(), async (seed) => {
      const { mesh, room, subscribe } = await start({ seed, faults: "crashes" });
      const { seen } = await subscribe();
      for (let i = 0; i < 60; i++) {
        await mesh.get("room", "a", { oneWay: true }).count();
        await mesh.advance(i % 7);
        if (i % 25 === 9) await mesh.crashWorker("room:a");
      }
      await mesh.endFaults();
      await mesh.advance(25_000);
      await room.count();
      let last = 0;
      for (const [i, each] of seen.entries()) {
        if (each === "gap") continue;
        if (seen[i - 1] === "gap") expect(each).toBeGreaterThan(last);
        else expect(each).toBe(last + 1);
        last = each;
      }
      expect([last, await room.read()]).toEqual([61, { joins: 1, leaves: 0, lines: 61 }]);
    });
    await fc.assert(property, { numRuns: 8, endOnFailure: true });
  });
});

describe("a subscription", () => {
  test("is refused by a hook that throws, and ends in spite of one", async () => {
    const { mesh, room, subscribe } = await start({ idleMs: 15_000 });
    await expect(subscribe("banned")).rejects.toThrow("banned");
    await expect(mesh.subscribe("room", "a", { lien() {} })).rejects.toMatchObject({
      code: "MESH_UNKNOWN_EVENT",
    });
    await (await subscribe("clumsy")).subscription.close();
    expect(await room.read()).toMatchObject({ joins: 1, leaves: 0 });
    // An agent with subscribers would be kept awake by its sweep.
    await mesh.advance(30_000);
    expect(mesh.named.rowOf("room:a")).toBe(-1);
  });

  test("ends once after a crash, and at a clean stop", async () => {
    const { mesh, room, subscribe } = await start();
    await Promise.all(Array.from({ length: 1100 }, () => subscribe()));
    await mesh.crash();
    await mesh.advance(30_000);
    expect(await room.read()).toMatchObject({ joins: 1100, leaves: 1100 });
    await subscribe();
    await mesh.redeploy();
    expect(await room.read()).toMatchObject({ joins: 1101, leaves: 1101 });
  });

  test("ends with its agent, and does not create it again", async () => {
    const { mesh, room, subscribe } = await start();
    const { seen, subscription } = await subscribe();
    await room.end();
    await subscription.close();
    await mesh.advance(100_000);
    expect(seen).toEqual(["bye", "MESH_DESTROYED"]);
    expect((await mesh.named.counts()).room).toEqual({ active: 0, stored: 0 });
  });

  test("resumes where it was, and reports a gap for events that a crash took", async () => {
    const { mesh, room, listen } = await start();
    const first = await listen();
    first.listening.detach(5000);
    await room.count();
    const second = await listen(first.seen.at(-1).position);
    await mesh.advance(6000);
    expect(second.seen).toMatchObject([{ value: 1 }]);
    second.listening.detach(5000);
    await room.count();
    await mesh.crash();
    const third = await listen(second.seen[0].position);
    await room.count();
    await mesh.advance(60_000);
    expect(third.seen).toMatchObject(["gap", { value: 3 }]);
    expect(await room.read()).toMatchObject({ joins: 1, leaves: 0 });
  });
});

test("real threads deliver a burst of events in order", async () => {
  const directory = mkdtempSync(join(tmpdir(), "events-"));
  const kinds = join(directory, "kinds.mjs");
  writeFileSync(
    kinds,
    `import { defineKind, event } from "${new URL("../../dist/index.js", import.meta.url)}";
    export const room = defineKind({ state: () => ({ n: 0 }), events: { line: event() },
      actions: { count: (ctx) => ctx.emit("line", ctx.state.n++) } });`,
  );
  const mesh = await createMesh({ kinds, dataDir: join(directory, "data"), log: "silent" });
  onTestFinished(() => mesh.stop());
  const seen = [];
  const subscription = await mesh.subscribe("room", "a", { line: (n) => seen.push(n) });
  const numbers = Array.from({ length: 5000 }, (_, n) => n);
  await Promise.all(numbers.map(() => mesh.get("room", "a").count()));
  await expect.poll(() => seen.length, { timeout: 30_000 }).toBe(5000);
  await subscription.close();
  expect(seen).toEqual(numbers);
});
