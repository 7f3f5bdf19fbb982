// Each command takes each name of an agent that runs on another node.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, call, until } from "../support/mesh.ts";
import { expectEachUse } from "../support/name-commands.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const tree = { depot: { clusters: 4, agents: { site: 1, sensor: 1 } } };
const DEPOTS = [1, 2, 3, 4].map((nth) => `depot-${nth}`);

async function twoNodes(more: object = {}) {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const start = (name: string) =>
    openMesh({
      ...{ agent: agentModule("depot"), tree, dataDir: newDirectory(), ...more },
      nodes: { join: server.url, name, expected: 2, secret: "what the nodes of this test share" },
    });
  const [a, b] = await Promise.all([start("a"), start("b")]);
  await until("all children", () => a.status().children?.active === 16);
  const depotOn = (node: string) =>
    until(`a depot on ${node}`, () => DEPOTS.find((each) => a.nodes.hostOf(each) === node));
  const [near, far] = [await depotOn("a"), await depotOn("b")];
  const json = async (line: string) =>
    JSON.parse((await commandLine(a.dataDir, `${line} --json`)).stdout);
  const path = `${far}/site/P1`;
  return { a, b, near, far, json, path, own: b.address(b.ref(path)) };
}

test("each command takes each name, or says why not", async () => {
  const database = await PostgresServer.start();
  onTestFinished(() => database.stop());
  const kinds = new URL("../agents/meter-kinds.mjs", import.meta.url);
  const { a, near, far, path, json } = await twoNodes({
    kinds,
    store: { url: database.url(), password: OWNER_PASSWORD },
  });
  const key = [..."abcdefgh"].find((each) => a.nodes.hostOf(`meter:${each}`) === "b");
  await json("keys init");
  const children = [`${far}/site/P2`, `${near}/site/P2`];
  const [remote, local] = await Promise.all(children.map((child) => a.resolveName(child)));
  for (const [name, sort] of [
    ["sensor", "role"],
    ["probe", "export"],
    [`${far}/sensor`, "fixed"],
    [path, "child"],
    [remote, "child"],
    [`a/${local}`, "child"],
    [`meter:${key}`, "named"],
  ] as const)
    await expectEachUse(a.dataDir, name, sort);
  await a.get("meter", key).read();
  expect((await json(`top --within meter:${key}`)).agents).toMatchObject([
    { agentId: `meter:${key}` },
  ]);
}, 300_000);

test("a child is not taken for the one with the same number on another node", async () => {
  const { a, b, far, json, path, own } = await twoNodes();
  const address = `b/${own}`;
  const avoided = async (mesh) =>
    (await mesh.listAgents({ children: true })).flatMap((row) =>
      row.isAvoided ? row.agentId : [],
    );
  expect(await json(`agents ${path}`)).toMatchObject([{ agentId: address }]);
  expect(await json(`agents ${own}`)).toMatchObject([{ agentId: own }]);
  expect(await json(`inspect ${path}`)).toMatchObject({ address });
  const found = await Array.fromAsync(a.find("probe"), (match) => match.address);
  expect(found).toEqual(expect.arrayContaining([own, address]));

  await json(`route avoid ${path}`);
  await until("the route", async () => (await avoided(b)).length > 0);
  expect([await avoided(a), await avoided(b)]).toEqual([[address], [own]]);
  expect(a.route.list()).toMatchObject([{ target: address }]);
  b.route.allow(own);
  await until("its end", () => a.route.list().length === 0);
  expect(await avoided(a)).toEqual([]);

  expect(await a.freeze(path)).toMatchObject({ scope: address, agents: 1 });
  await until("the freeze is known", () => a.status().frozen?.[0].scope === address);
  expect(await json(`status ${path}`)).toMatchObject({ frozen: 1, agents: { active: 0 } });
  const answer = call(a, address, 1);
  expect(await call(a, own, 1)).toBe(1);
  expect(await json(`inspect ${path}`)).toMatchObject({ handled: 0 });
  expect(await json(`thaw ${path}`)).toMatchObject({ scope: address, agents: 1 });
  expect(await answer).toBe(1);

  for (const mesh of [a, b]) mesh.tell(own, "stale");
  await until("both letters", () => a.deadLetters.list().length === 2);
  expect(a.deadLetters.list({ target: address })).toMatchObject([{ node: "b" }]);
  expect(a.deadLetters.list({ target: far })).toMatchObject([{ target: address }]);
  expect(await json(`dead-letters replay --target ${path} --dry-run`)).toMatchObject({
    agents: { touched: 1 },
    examples: [address],
  });
  expect(await json(`dead-letters discard --target ${path} --dry-run`)).toMatchObject({
    notes: ["At least 1 dead letter would be discarded"],
  });
  expect(await json(`dead-letters discard --target ${path}`)).toMatchObject({ discarded: 1 });
  expect(a.deadLetters.list({ target: own })).toMatchObject([{ node: "a" }]);
});

test.for(["a conflict log for each node", "one conflict log"])(
  "conflicts lists those of one child, with %s",
  async (logs) => {
    const database = logs.startsWith("one") ? await PostgresServer.start() : undefined;
    onTestFinished(() => database?.stop());
    const store = database && { url: database.url(), password: OWNER_PASSWORD };
    const { a, b, json, path, own } = await twoNodes(store && { store });
    for (const mesh of [a, b, b]) await mesh.ask(own, "disputed");
    await expect.poll(() => a.conflicts.total()).toBe(3);
    const remote = { elsewhere: "b" };
    expect(await json(`conflicts --agent ${path}`)).toMatchObject({ conflicts: [remote, remote] });
    expect(await json(`conflicts --agent ${path} --limit 1`)).toMatchObject({ total: 2 });
    expect(await json(`conflicts --agent ${own}`)).toMatchObject({ total: 1 });
    const { stdout } = await commandLine(a.dataDir, "conflicts");
    expect(stdout.match(/spawned-\d+ on /g)).toHaveLength(2);
  },
);

test("logs finds the lines of an agent on another node", async () => {
  const logFile = join(newDirectory(), "log");
  const { a, b, far, json, path, own } = await twoNodes({ log: "warn", logFile });
  // More than one answer between nodes can have.
  const long = Array.from({ length: 200 }, (_, nth) => `${nth} ${"x".repeat(3000)}`);
  await call(a, own, { log: "here" });
  await call(b, own, { log: "there" });
  for (const log of long) await call(b, `${far}/sensor`, { log });
  const messages = async (name: string) =>
    (await json(`logs ${name} --limit 1000`)).map(({ message }) => message);

  expect(await json(`logs ${path}`)).toMatchObject([{ thread: "b/worker-1", message: "there" }]);
  expect(await messages(`b/${own}`)).toEqual(["there"]);
  expect(await messages(own)).toEqual(["here"]);
  expect(await messages(`${far}/sensor`)).toEqual(long);
  expect(await messages(`${far}/site`)).toEqual(["there"]);
  await b.stop();
  expect(await messages(`b/${own}`)).toEqual(["node b does not answer, so its lines are missing"]);
});

test("top lists another node's children", async () => {
  const { far, json, path, own } = await twoNodes();
  const row = { agentId: `b/${own}` };
  expect((await json(`top --within ${path}`)).agents).toMatchObject([row]);
  const { agents } = await json(`top --within ${far} --sort queue`);
  expect(agents).toHaveLength(6);
  expect(agents).toContainEqual(expect.objectContaining(row));
});

test("delegate and reassign reach another node's child, and no other with its number", async () => {
  const { a, b, json, path, own } = await twoNodes();
  const address = `b/${own.split("/")[0]}`;
  expect(await json(`delegate 1 --to ${path}`)).toMatchObject({
    agent: address,
    tried: [address],
    answer: { value: 1 },
  });
  expect(await json(`inspect ${own}`)).toMatchObject({ handled: 0 });

  const abort = new AbortController();
  const task = a.delegate("slow", { to: address, signal: abort.signal }).catch((error) => error);
  await expect.poll(() => a.tasks.list()).toMatchObject([{ agent: address }]);
  expect(await json(`reassign ${own}`)).toEqual({ tasks: [], released: [] });
  expect((await json(`reassign ${path} --dry-run`)).notes).toEqual([
    expect.stringContaining("may run twice"),
  ]);
  expect(await json(`reassign ${path}`)).toMatchObject({ tasks: [{ from: address }] });
  abort.abort("enough");
  expect(await task).toBe("enough");
  await expect.poll(() => b.tasks.list()).toEqual([]);
});

test("the route of another node's child ends with it on all nodes", async () => {
  const { a, b, far, json, path } = await twoNodes();
  await json(`route avoid ${path}`);
  await until("the route", () => b.route.list().length === 1);
  await a.restart(`${far}/site`);
  await until("its end", () => a.route.list().length === 0);
  expect(b.route.list()).toEqual([]);
});

test("the agents of a role called spawned are not taken for another node's children", async () => {
  const agent = join(newDirectory(), "agents.mjs");
  const depot = JSON.stringify(agentModule("depot"));
  writeFileSync(agent, `export { site, probe, sensor as spawned } from ${depot};`);
  const agents = { site: 1, spawned: 2 };
  const { a, b, far, json } = await twoNodes({ agent, tree: { depot: { clusters: 4, agents } } });
  const name = `${far}/spawned-1`;
  expect(await call(a, name, 1)).toBe(1);
  expect(await json(`inspect ${name}`)).toMatchObject({ address: name, kind: "agent" });
  expect(await json(`heal ${name}`)).toMatchObject({ target: name, healthy: true });
  await (await a.tap(name)).return();

  await json(`route avoid ${name}`);
  await until("the route", () => b.route.list().length === 1);
  expect(await b.listAgents({ within: name })).toMatchObject([{ agentId: name, isAvoided: true }]);
  expect(b.route.allow(name)).toBe(true);
  await until("its end", () => a.route.list().length === 0);
});

test("a tap follows another node's child until it ends", async () => {
  const { a, b, far, path, own } = await twoNodes();
  const tap = await a.tap(path);
  await call(a, own, "here");
  await call(b, own, "there");
  expect((await tap.next()).value).toMatchObject({ message: "'there'" });
  await a.restart(`${far}/site`);
  expect(await Array.fromAsync(tap)).toEqual([]);
});

test("repairs take the export of the children of all nodes", async () => {
  const { a, b, json, path } = await twoNodes({ supervision: { intensity: { maxRestarts: 0 } } });
  b.tell(path, "garbage");
  await until("the quarantine", () => a.status().children?.quarantined === 1);
  expect(await json("heal probe")).toMatchObject({ target: "probe", replaced: 1, healthy: true });
  expect((await json("restart probe --dry-run")).agents.touched).toBe(16);
  expect(await json("restart probe")).toMatchObject({ restarted: 16 });
  expect(await json("freeze probe")).toMatchObject({ scope: "probe", agents: 16 });
  expect(await b.thaw("probe")).toMatchObject({ agents: 16 });
});
