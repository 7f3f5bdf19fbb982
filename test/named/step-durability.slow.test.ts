import { expect, onTestFinished, test, vi } from "vitest";
import { defineAgent, defineKind } from "../../index.ts";
import { JournalWriter } from "../../storage/journal/journal-writer.ts";
import { testMesh } from "../../testing/index.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";

// The first mesh also compiles the sources that it imports lazily.
vi.setConfig({ testTimeout: 180_000 });

/** Enough agents that some share a thread with their caller, and some do not. */
const KEYS = ["a", "b", "c", "d", "e", "f"];

/** Stops all journal writes until the returned function is called. */
function holdJournal() {
  const held = vi.spyOn(JournalWriter.prototype, "pump").mockReturnValue(false);
  onTestFinished(() => held.mockRestore());
  return () => held.mockRestore();
}

/** `begin` waits for a second and runs `cause`. Every outside effect is listed in `effects`. */
async function start(cause) {
  const effects = [];
  const pay = (ctx) => ctx.step("pay", ({ id }) => effects.push(id));
  const note = (ctx) => effects.push(ctx.envelope.originId);
  const job = defineKind({
    state: () => ({}),
    actions: {
      async begin(ctx, key) {
        await ctx.sleep(1000);
        cause(ctx, key);
      },
      async pay(ctx) {
        await pay(ctx);
        ctx.schedule.cancel("pay");
      },
      note: (ctx) => effects.push(ctx.envelope.originId),
      hide: (ctx) => note(ctx),
      touch: (ctx) => void ctx.schedule.after(1e9, "touch"),
      nested: (ctx, key) => ctx.get(job, key).pay(),
      model: (ctx) => ctx.llm.complete("Pay."),
    },
  });
  const llm = { script: () => `answer ${effects.push("model")}` };
  const mesh = await testMesh({ kinds: { job }, llm, log: "silent", realWaitMs: 1 });
  onTestFinished(() => mesh.stop());
  return { mesh, effects };
}

test.each([
  ["after", (ctx) => ctx.schedule.after(0, "pay")],
  ["at", (ctx) => ctx.schedule.at(0, "pay")],
  ["every", (ctx) => ctx.schedule.every(100, "pay")],
  ["cron", (ctx) => ctx.schedule.cron("* * * * * *", "pay")],
  ["a one-way call", (ctx, key) => ctx.get("job", key, { oneWay: true }).pay()],
  ["an awaited call", (ctx, key) => ctx.schedule.after(0, "nested", key)],
  ["a model call", (ctx) => ctx.schedule.after(0, "model")],
])("a step waits until its cause is on disk: %s", async (_, cause) => {
  const { mesh, effects } = await start(cause);
  for (const key of KEYS) {
    await mesh.get("job", "first", { oneWay: true }).begin(key);
    const release = holdJournal();
    await mesh.advance(2500);
    expect(effects).toEqual([]);
    const crashed = mesh.crash();
    release();
    await crashed;
    await mesh.advance(5000);
    expect(effects.splice(0)).toHaveLength(1);
  }
});

test.each([
  ["a schedule", (ctx) => ctx.schedule.after(0, "note")],
  ["a one-way call", (ctx, key) => ctx.get("job", key, { oneWay: true }).note()],
  ["a one-way call, through a helper", (ctx, key) => ctx.get("job", key, { oneWay: true }).hide()],
])("an originId is read only when no crash can change it: %s", async (_, cause) => {
  const { mesh, effects } = await start(cause);
  for (const key of KEYS) {
    await mesh.get("job", "first", { oneWay: true }).begin(key);
    await mesh.advance(2500);
    expect(effects.splice(0)).toHaveLength(1);
    await mesh.get("job", "first", { oneWay: true }).begin(key);
    const release = holdJournal();
    await mesh.advance(2500);
    expect(effects).toEqual([]);
    release();
    await mesh.get("job", key).touch();
    await mesh.advance(100);
    expect(effects.splice(0)).toHaveLength(1);
  }
});

test("a fixed agent that reads an originId gets a durable message only when its sender's turn is on disk", async () => {
  const ids = [];
  const agent = defineAgent({
    init: () => null,
    async receive(_, message, ctx) {
      if (message === "note") return void ids.push(ctx.envelope.originId);
      await ctx.timers.sleep(1000);
      ctx.tell(1, "note", { durable: true });
    },
  });
  const mesh = await testMesh({
    agent,
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
    log: "silent",
  });
  onTestFinished(() => mesh.stop());
  await mesh.tell(0, "send", { durable: true });
  const release = holdJournal();
  await mesh.advance(2500);
  expect(ids).toEqual([]);
  const crashed = mesh.crash();
  release();
  await crashed;
  await mesh.advance(5000);
  expect(ids).toHaveLength(1);
});

test("a step waits until a one-way call from outside is on disk", async () => {
  const { mesh, effects } = await start(() => {});
  const release = holdJournal();
  const sent = mesh.get("job", "a", { oneWay: true }).pay();
  await mesh.advance(100);
  expect(effects).toEqual([]);
  release();
  await sent;
  await mesh.settle();
  expect(effects).toHaveLength(1);
});

test("a full disk does not fail a step of a one-way call that has taken effect", async () => {
  const created = vi.spyOn(JournalDisk.prototype, "create");
  onTestFinished(() => created.mockRestore());
  const setFault = (fault) => Object.assign(created.mock.contexts[0], { fault });
  const outcomes = [];
  const pay = async (ctx) =>
    outcomes.push(await ctx.step("pay", () => setFault("full") && "paid").catch(String));
  const job = defineKind({ state: () => ({}), actions: { pay } });
  const mesh = await testMesh({ kinds: { job }, log: "silent", realWaitMs: 1 });
  onTestFinished(() => mesh.stop());
  await mesh.get("job", "a", { oneWay: true }).pay();
  await mesh.advance(1000);
  setFault(undefined);
  await mesh.advance(5000);
  expect(outcomes).toEqual(["paid"]);
});
