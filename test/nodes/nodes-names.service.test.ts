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
    [path, "remoteChild"],
    [remote, "remoteChild"],
    [`a/${local}`, "child"],
    [`meter:${key}`, "named"],
  ] as const)
    await expectEachUse(a.dataDir, name, sort);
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
  expect(await json(`dead-letters discard --target ${path}`)).toMatchObject({ discarded: 1 });
  expect(a.deadLetters.list({ target: own })).toMatchObject([{ node: "a" }]);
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
