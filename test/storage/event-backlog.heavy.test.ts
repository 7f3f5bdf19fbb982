// A long outage of a listener, on real threads and files.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { readCut, refuse } from "../../dist/index.js";
import { joinCuts } from "../../storage/freeze/cut-join.ts";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { sizeOf } from "../support/release-check.ts";

const [ONE, TWO] = ["site/counter-1", "site/counter-2"];
const LONG = { timeoutMs: 120_000 };

const start = (options = {}) =>
  createMesh({
    agent: new URL("../agents/counting-emitters.mjs", import.meta.url),
    tree: { site: { agents: { counter: 2 } } },
    log: "silent",
    ...options,
  });

/** A listener that fails while `isDown`. `last` has each agent's latest number, and `gaps` those that did not follow it. */
function webhookOn(mesh, isDown = false) {
  const webhook = { isDown, count: 0, last: new Map(), gaps: [] };
  mesh.on("emit", async ({ agent, value: [number] }) => {
    if (webhook.isDown) throw new Error("the webhook is down");
    if (number !== (webhook.last.get(agent) ?? 0) + 1) webhook.gaps.push([agent, number]);
    webhook.last.set(agent, number);
    webhook.count++;
  });
  return webhook;
}

test("a backlog beyond memory outlasts kill -9, and arrives in order", async () => {
  const [agents, events] = [sizeOf({ usual: 3000, release: 30_000 }), 34];
  const dataDir = temporaryDirectory();
  const script = new URL("../support/failing-listener.mjs", import.meta.url).pathname;
  const child = spawn(process.execPath, [script, dataDir, agents, events], { stdio: "inherit" });
  expect(await once(child, "exit")).toEqual([null, "SIGKILL"]);
  const tree = { site: { clusters: agents / 30, agents: { counter: 30 } } };
  await using mesh = await start({ dataDir, tree });
  expect(mesh.status().events).toMatchObject({ waiting: agents * events, hasListener: false });
  const webhook = webhookOn(mesh);
  await until("all events", () => webhook.count >= agents * events, 240_000);
  expect([webhook.count, webhook.gaps]).toEqual([agents * events, []]);
}, 600_000);

test("a full backlog refuses the turns of its agents only, and loses nothing", async () => {
  await using mesh = await start();
  let isDown = true;
  const numbers = [];
  mesh.on("emit", async ({ agent, value: [number] }) => {
    if (agent === ONE && isDown) throw new Error("the webhook is down");
    if (agent === ONE) numbers.push(number);
  });
  let refusal: { code: string } | undefined;
  for (let i = 0; i < 1000 && refusal === undefined; i++)
    await mesh.ask(ONE, { count: 20, padding: 50_000 }, LONG).catch((error) => (refusal = error));
  expect(refusal).toMatchObject({ code: "MESH_TURN_LIMIT" });
  expect(mesh.status()).toMatchObject({ restarts: { agents: 0 }, events: { isFull: true } });
  expect((await mesh.ask(TWO, { count: 1 }, LONG)).value).toBe(1);
  const { value: accepted } = await mesh.ask(ONE, {}, LONG);
  isDown = false;
  await until("the backlog", () => mesh.status().events === undefined, 120_000);
  expect(numbers).toEqual(Array.from({ length: accepted }, (_, i) => i + 1));
  expect((await mesh.ask(ONE, { count: 1 }, LONG)).value).toBe(accepted + 1);
}, 300_000);

test("after a start from a full backlog, turns are accepted as soon as it has been delivered", async () => {
  const first = await start();
  webhookOn(first, true);
  const emit = (mesh) => mesh.ask(ONE, { count: 20, padding: 50_000 }, LONG);
  while (!first.status().events?.isFull) await emit(first);
  const { cut } = await first.liveCut();
  await first.stop();
  await using mesh = await start({ from: cut });
  const webhook = webhookOn(mesh, true);
  await until("a failure", () => mesh.status().events?.failing === 1, 120_000);
  webhook.isDown = false;
  await until("the backlog", () => mesh.status().events === undefined, 120_000);
  await emit(mesh);
  expect(webhook.gaps).toEqual([]);
}, 300_000);

test("while their dead letters are full, refused events stay in the backlog", async () => {
  await using mesh = await start();
  mesh.on("emit", () => Promise.reject(refuse("INVALID")));
  for (let i = 0; i < 70; i++) await mesh.ask(ONE, { count: 20, padding: 50_000 }, LONG);
  await until("the limit", () => mesh.status().events?.error?.includes("full"), 120_000);
  const letters = () => mesh.deadLetters.list({ limit: 10_000 });
  const { length } = letters();
  expect(letters().at(-1).message.value[0]).toBe(1);
  expect(length + mesh.status().events.waiting).toBe(1400);
  await mesh.deadLetters.discard({ reason: "listener-failed" });
  await until("the other letters", () => letters().length === 1400 - length, 120_000);
}, 300_000);

test("a frozen file has the events of the states in it, and a start from it stores them", async () => {
  const file = join(temporaryDirectory(), "frozen.mesh");
  const first = await start({ dataDir: temporaryDirectory() });
  webhookOn(first, true);
  await first.ask(ONE, { count: 3 }, LONG);
  // These are under way, and some wait for the disk.
  for (let i = 0; i < 500; i++) first.tell(TWO, { count: 20 });
  await first.freeze("all", { file });
  await first.stop();

  const dataDir = temporaryDirectory();
  const unheard = await start({ dataDir, from: await readCut(file) });
  await unheard.stop();
  expect(unheard.status().events).toBeUndefined();
  await using mesh = await start({ dataDir });
  const webhook = webhookOn(mesh);
  await until("all events", () => webhook.count >= 10_003, 120_000);
  expect([webhook.count, webhook.gaps]).toEqual([10_003, []]);
}, 300_000);

test("the events in a data directory follow their agent's new name, and stay ahead of its later ones", async () => {
  const dataDir = temporaryDirectory();
  const first = await start({ dataDir });
  webhookOn(first, true);
  await first.ask(ONE, { count: 3 }, LONG);
  await first.stop();
  const renamed = {
    dataDir,
    tree: { plant: { agents: { counter: 2 } } },
    treeChanges: { renamed: { site: "plant" } },
  };
  await (await start(renamed)).stop();
  await using mesh = await start(renamed);
  await mesh.ask("plant/counter-1", { count: 1 }, LONG);
  const webhook = webhookOn(mesh);
  await until("all events", () => webhook.count === 4, 120_000);
  expect([[...webhook.last], webhook.gaps]).toEqual([[["plant/counter-1", 4]], []]);
});

test("a rename also takes the events and letters of a snapshot that lacks their shapes", async () => {
  const first = await start({ dataDir: temporaryDirectory() });
  first.on("emit", ({ agent }) => Promise.reject(agent === ONE ? new Error() : refuse("INVALID")));
  for (const agent of [ONE, TWO]) await first.ask(agent, { count: 1 }, LONG);
  await until("the letter", () => first.deadLetters.list().length === 1);
  const { cut } = await first.liveCut();
  await first.stop();
  await using mesh = await start({
    // As in a snapshot of several nodes.
    from: joinCuts([{ cut, sectors: [0] }]),
    tree: { plant: { agents: { counter: 2 } } },
    treeChanges: { renamed: { site: "plant" } },
  });
  expect(mesh.status().events.oldest.agent).toBe("plant/counter-1");
  expect(mesh.deadLetters.list()).toMatchObject([{ target: "plant/counter-2" }]);
});

test("a stop without a data directory counts the events that it drops", async () => {
  const mesh = await start({ log: "warn" });
  webhookOn(mesh, true);
  await mesh.ask(ONE, { count: 3 }, LONG);
  await until("the failure", () => mesh.status().events?.failing === 1);
  await mesh.stop({ deadlineMs: 600_000 });
  const drops = mesh.logs().filter(({ message }) => message.includes("dropped at the stop"));
  expect(drops.reduce((sum, { fields }) => sum + fields.dropped, 0)).toBe(3);
});

test.each([
  ["at once", (stop) => () => stop()],
  ["after an await", (stop) => async () => stop(await sleep(1))],
  ["in a `then`", (stop) => () => sleep(1).then(stop)],
])("a listener that stops the mesh %s has finished its event", async (_, listenerOf) => {
  const dataDir = temporaryDirectory();
  const first = await start({ dataDir });
  const stopped = Promise.withResolvers();
  const stop = () => first.stop({ deadlineMs: 600_000 }).then(stopped.resolve);
  first.on("emit", listenerOf(stop));
  first.tell(ONE, { count: 1 });
  await stopped.promise;
  await using mesh = await start({ dataDir });
  expect(mesh.status().events).toBeUndefined();
});
