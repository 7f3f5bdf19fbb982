// A ref to a stopped child never reaches the child that reuses its slot.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { call, createMesh, SMALL, settled, until } from "../support/mesh.ts";

const directory = mkdtempSync(join(tmpdir(), "mesh-child-refs-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const agent = join(directory, "agent.mjs");
writeFileSync(
  agent,
  `const ready = (value) => ({ state: 1, value });
  export const child = {
    init: () => ({ got: [] }),
    receive(state, message, ctx) {
      if (message === "who") return ready({ self: ctx.self, got: state.got });
      if (message.greet !== undefined) return void ctx.tell(message.greet, { do: "noteSender" });
      state.got.push(message);
    },
  };
  const verbs = {
    spawn: (state, _, ctx) => ready((state.child = ctx.spawn(child))),
    replace(state, { first }, ctx) {
      if (first !== undefined) ctx.tell(state.child, first);
      ctx.stop(state.child);
      return verbs.spawn(state, {}, ctx);
    },
    stop: (_, { ref }, ctx) => { try { ctx.stop(ref); } catch (error) { return ready(error.code); } },
    ask: (state, { ref = state.child }, ctx) => ctx.ask(ref, "who").catch((error) => ready(error.code)),
    flood(_, { ref, count }, ctx) { for (let i = 0; i < count; i++) ctx.tell(ref, i); },
    watch: (_, { ref }, ctx) => void ctx.watch(ref),
    stashing: (state, { on }, ctx) => { state.stashing = on; if (!on) ctx.unstashAll(); },
    noteSender: (state, _, ctx) => state.stashing ? ctx.stash() : void state.senders.push(ctx.envelope.sender),
    state: (state) => ready(state),
  };
  export default {
    init: () => ({ signals: [], senders: [] }),
    receive: (state, message, ctx) => verbs[message.do](state, message, ctx),
    signal: (state, signal) => void state.signals.push(signal),
    snapshot: (state) => state,
    restore: (state) => state,
  };`,
);
// One child slot per worker, so that every spawn reuses it.
const options = { ...SMALL, agent, topology: { ...SMALL.topology, spawnCapacity: 2 }, seed: 1 };
const [PARENT, NEIGHBOUR, FAR] = [0, 1, 39];
const UNDELIVERABLE = "MESH_UNDELIVERABLE";

test("after any number of spawns, old refs reach no child and the new one works", async () => {
  await using mesh = await createMesh(options);
  const refs = [await call(mesh, PARENT, { do: "spawn" })];
  for (let time = 0; time < 40; time++) refs.push(await call(mesh, PARENT, { do: "replace" }));
  expect(new Set(refs).size).toBe(refs.length);
  const newest = refs.pop();
  for (const ref of refs) {
    mesh.tell(ref, 7);
    await expect(mesh.ask(ref, "who")).rejects.toMatchObject({ code: UNDELIVERABLE });
    for (const asker of [PARENT, FAR])
      expect(await call(mesh, asker, { do: "ask", ref })).toBe(UNDELIVERABLE);
  }
  expect(await call(mesh, PARENT, { do: "stop", ref: refs[0] })).toBe("MESH_NOT_A_CHILD");
  mesh.tell(newest, 8);
  expect(await call(mesh, newest, "who")).toEqual({ self: newest, got: [8] });
  expect([mesh.address(newest), mesh.ref("spawned-1")]).toEqual(["spawned-1", newest]);
  const [letter] = mesh.deadLetters.list({ target: "spawned-1" });
  await mesh.deadLetters.replay(letter.id);
  await settled(mesh);
  expect(await call(mesh, newest, "who")).toEqual({ self: newest, got: [8] });
});

test("messages that wait for a child's mailbox do not go to the next child", async () => {
  await using mesh = await createMesh({ ...options, mailbox: { maxMessages: 2 } });
  const ref = await call(mesh, PARENT, { do: "spawn" });
  mesh.tell(FAR, { do: "flood", ref, count: 500 });
  await until("the flood has begun", async () => (await call(mesh, ref, "who")).got.length > 0);
  const next = await call(mesh, PARENT, { do: "replace" });
  await settled(mesh);
  expect((await call(mesh, next, "who")).got).toEqual([]);
});

test("senders and death watches identify the intended child", async () => {
  await using mesh = await createMesh(options);
  const stateOf = (who) => call(mesh, who, { do: "state" });
  const old = await call(mesh, PARENT, { do: "spawn" });
  await call(mesh, old, { greet: FAR });
  await call(mesh, NEIGHBOUR, { do: "stashing", on: true });
  await call(mesh, old, { greet: NEIGHBOUR });
  await call(mesh, FAR, { do: "watch", ref: old });
  expect((await stateOf(FAR)).senders).toEqual([old]);
  await call(mesh, PARENT, { do: "replace" });
  await call(mesh, NEIGHBOUR, { do: "stashing", on: false });
  const [sender] = (await stateOf(NEIGHBOUR)).senders;
  await expect(mesh.ask(sender, "who")).rejects.toMatchObject({ code: UNDELIVERABLE });
  await call(mesh, NEIGHBOUR, { do: "watch", ref: old });
  for (const watcher of [FAR, NEIGHBOUR]) {
    const signal = await until("told", async () => (await stateOf(watcher)).signals[0]);
    expect(signal).toEqual({ type: "terminated", actor: old, reason: "stopped" });
  }
});

test("a stored ref reaches no other child after a restart of the worker or the process", async () => {
  const durable = { ...options, dataDir: join(directory, "data") };
  {
    await using mesh = await createMesh(durable);
    await call(mesh, PARENT, { do: "spawn" });
    await mesh.kill("worker-1");
    await call(mesh, NEIGHBOUR, { do: "spawn" });
    expect(await call(mesh, PARENT, { do: "ask" })).toBe(UNDELIVERABLE);
  }
  await using mesh = await createMesh(durable);
  await call(mesh, 2, { do: "spawn" });
  for (const parent of [PARENT, NEIGHBOUR])
    expect(await call(mesh, parent, { do: "ask" })).toBe(UNDELIVERABLE);
  // A stored ref without a tag is the bare row.
  expect(await call(mesh, PARENT, { do: "ask", ref: mesh.topology.spawnBase })).toBe(UNDELIVERABLE);
});

test("a child included in a snapshot keeps its ref", async () => {
  await using first = await createMesh(options);
  const ref = await call(first, PARENT, { do: "spawn" });
  await first.freeze();
  await using mesh = await createMesh({ ...options, from: first.cut() });
  expect(await call(mesh, PARENT, { do: "ask" })).toEqual({ self: ref, got: [] });
});
