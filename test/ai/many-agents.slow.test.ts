// Many agents on one scripted model, in virtual time.
import { setMaxListeners } from "node:events";
import { expect, test } from "vitest";
import { type AllProgress, defineAgent, defineKind, ready, refuse } from "../../index.ts";
import { testMesh } from "../../testing/index.ts";

const voter = defineKind({
  state: () => ({ votes: 0 }),
  index: () => ({ town: "Oslo" }),
  idleMs: 86_400_000,
  actions: {
    join: (ctx) => (ctx.state.votes = 0),
    async vote(ctx) {
      await ctx.llm.complete(ctx.key);
      return ++ctx.state.votes;
    },
    async nap(ctx) {
      await ctx.sleep(100 * Number(ctx.key));
      if (ctx.key === "3") throw new Error("three");
    },
    poll: (ctx) => ctx.all(voter, { onProgress() {} }).join(),
    useTool: (ctx, fields) =>
      ctx.llm.complete({ prompt: "pay", tools: { pay: { run() {}, ...fields } } }),
  },
});

async function swarmOf(agents: number, llm: object) {
  const mesh = await testMesh({ kinds: { voter }, llm: { script: "yes", ...llm }, log: "silent" });
  await Promise.all(Array.from({ length: agents }, (_, i) => mesh.get("voter", `${i}`).join()));
  return mesh;
}

/** A model that works on `slots` requests at once, for `answerMs` each, and refuses the others. */
function limitedModel(slots: number, answerMs: number, nowMs: () => number) {
  const counts = { accepted: 0, refused: 0 };
  let endsMs: number[] = [];
  function script() {
    endsMs = endsMs.filter((endMs) => endMs > nowMs());
    if (endsMs.length >= slots) {
      counts.refused++;
      return { status: 429 };
    }
    counts.accepted++;
    endsMs.push(nowMs() + answerMs);
    return { text: "yes", delayMs: answerMs };
  }
  return { script, counts };
}

test("the threads share one limit, and waiting for it is no stall and no timeout", async () => {
  const { script, counts } = limitedModel(5, 6000, () => mesh.nowMs);
  const mesh = await swarmOf(300, { script, timeoutMs: 7000, attempts: 1 });
  const all = mesh.all("voter").vote();
  // A second call for each agent, which waits behind the first.
  const behind = Array.from({ length: 300 }, (_, i) => mesh.get("voter", `${i}`).join());
  const { ready, elapsedMs } = await all;
  await Promise.all(behind);
  expect([ready, counts.accepted]).toEqual([300, 300]);
  expect(elapsedMs).toBeLessThan(360_000 / 0.85);
  expect(counts.refused).toBeLessThan(30);
  expect(mesh.incidents()).toEqual([]);
});

test("the slots of a worker that dies are free again", async () => {
  const mesh = await swarmOf(200, { script: { text: "yes", delayMs: 500 } });
  const all = mesh.all("voter").vote();
  await mesh.advance(400);
  await mesh.kill("worker-1");
  const { values } = await all;
  expect([...values.values()]).toEqual(Array(200).fill(1));
});

test("calls that are cancelled while they wait send nothing, and keep no slot", async () => {
  let requests = 0;
  const mesh = await swarmOf(200, { script: () => ({ text: `${++requests}`, delayMs: 500 }) });
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  const calls = Array.from({ length: 200 }, (_, i) =>
    mesh.get("voter", `${i}`, { signal: stop.signal }).vote(),
  );
  await mesh.advance(400);
  stop.abort();
  await Promise.allSettled(calls);
  await mesh.advance(5000);
  // A few get the slots of cancelled requests before their own cancellations arrive.
  expect(requests).toBeLessThan(64);
  expect((await mesh.all("voter").vote()).ready).toBe(200);
});

test("a call with a higher priority passes the swarm", async () => {
  const { script } = limitedModel(2, 1000, () => mesh.nowMs);
  const mesh = await swarmOf(100, { script });
  const all = mesh.all("voter").vote();
  await mesh.advance(5000);
  const beganMs = mesh.nowMs;
  await mesh.get("voter", "urgent", { priority: 2 }).vote();
  expect(mesh.nowMs - beganMs).toBeLessThan(5000);
  await all;
});

test.each([{}, { where: { town: "Oslo" } }, { stored: true }])(
  "all(%j) reports its progress while agents work, and its result at the end",
  async (options) => {
    const mesh = await swarmOf(20, {});
    const reports: AllProgress[] = [];
    await mesh.all("voter", { ...options, onProgress: (now) => reports.push(now) }).nap();
    expect(reports[0]).toEqual({ selected: 20, ready: 3, failed: 0 });
    expect(reports[2]).toEqual({ selected: 20, ready: 7, failed: 1 });
    expect(reports.at(-1)).toEqual({ selected: 20, ready: 19, failed: 1 });
    await mesh.advance(5000);
    expect(reports).toHaveLength(8);
  },
);

test("broadcast reports its progress before any sector has finished", async () => {
  const agent = defineAgent({
    init: () => null,
    async receive(_state, _message, ctx) {
      await ctx.timers.sleep(100 * ctx.self + 1);
      return ctx.self === 3 ? refuse("BUSY", "three") : ready();
    },
  });
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 20 };
  const mesh = await testMesh({ agent, topology });
  const reports: AllProgress[] = [];
  await mesh.broadcast("nap", { onProgress: (now) => reports.push(now) });
  expect(reports[0]).toEqual({ selected: 20, ready: 3, failed: 0 });
  expect(reports.at(-1)).toEqual({ selected: 20, ready: 19, failed: 1 });
});

test("an error of onProgress rejects the call after the agents have finished", async () => {
  const mesh = await swarmOf(5, { script: { text: "yes", delayMs: 2000 } });
  const onProgress = () => expect.unreachable("the listener");
  await expect(mesh.all("voter", { onProgress }).vote()).rejects.toThrow("the listener");
  expect(await mesh.get("voter", "0").vote()).toBe(2);
  await expect(mesh.get("voter", "0").poll()).rejects.toThrow(/only mesh\.all/);
});

test.each([
  [{ needsApproval: true }, /tools\.pay\.needsApproval: .*mesh-30k\/ai/],
  [{ inputSchema: {} }, /tools\.pay: .*input, parameters, run.*inputSchema/],
])("a tool with %j is refused before the model is asked", async (fields, message) => {
  const mesh = await swarmOf(0, { script: [] });
  await expect(mesh.get("voter", "a").useTool(fields)).rejects.toThrow(message);
});

test("aborting all ends the open model requests, and sends no more", async () => {
  let requests = 0;
  const mesh = await swarmOf(200, { script: () => ({ text: `${++requests}`, delayMs: 5000 }) });
  const controller = new AbortController();
  const voting = mesh.all("voter", { signal: controller.signal }).vote();
  await mesh.advance(500);
  const sent = requests;
  controller.abort();
  await expect(voting).rejects.toMatchObject({ name: "AbortError" });
  await mesh.advance(60_000);
  expect(requests).toBe(sent);
  const { values } = await mesh.all("voter").vote();
  expect([...values.values()]).toEqual(Array(200).fill(1));
});

test("an async onProgress that throws rejects all", async () => {
  const mesh = await swarmOf(3, { script: { text: "yes", delayMs: 1000 } });
  const onProgress = () => Promise.reject(new Error("the display is gone"));
  await expect(mesh.all("voter", { onProgress }).vote()).rejects.toThrow("the display is gone");
});

test("a spent budget of tokens names no money, and causes no warning about its error's class", async () => {
  const llm = { script: "yes", budget: { mesh: { tokens: 5 } } };
  const mesh = await testMesh({ kinds: { voter }, llm, log: "warn" });
  await expect(mesh.get("voter", "1", { idempotencyKey: "once" }).vote()).rejects.toThrow(
    /^a call of up to \d+ tokens is not within/,
  );
  expect(JSON.stringify(await mesh.logs())).not.toContain("export the class");
});
