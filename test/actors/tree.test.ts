// A tree with names, in virtual time.
import { describe, expect, test } from "vitest";
import { createMesh, defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const started = [];

/** Runs the function that it is sent the name of. */
const role = (more = {}) =>
  defineAgent({
    init(ctx) {
      started.push(ctx.name);
      return {};
    },
    receive: (_, [step, ...args], ctx) => ready(STEPS[step](ctx, ...args)),
    ...more,
  });
const roles = {
  gateway: role(),
  pump: role({ capabilities: ["wet"] }),
  reader: role(),
  crunch: role(),
  spare: role(),
};
const STEPS = {
  who: (ctx) => [ctx.name, ctx.address, ctx.impedanceClass],
  find: (ctx, name) => ctx.find(name),
  findAll: (ctx, name) => ctx.findAll(roles[name] ?? name),
  findExport: (ctx, name) => ctx.find(roles[name] ?? role()),
  ref: (ctx, name) => ctx.ref(name),
  spawn: (ctx, name) => ctx.spawn(roles.crunch, { name }),
  spawnBroken: (ctx, name) => ctx.spawn(role({ init: STEPS.fail }), { name }),
  fail() {
    throw new Error("failed");
  },
};
const tree = {
  line: { clusters: 3, strategy: "rest-for-one", agents: { gateway: 1, pump: 2 } },
  office: { agents: { reader: { class: "CLASS_D_GPU" } } },
  pool: { clusters: 2, agents: { crunch: 1 } },
};
const start = (more = {}) => testMesh({ agent: roles, tree, log: "silent", ...more });
const run = async (mesh, agent, ...message) => (await mesh.ask(agent, message)).value;

test("only the declared agents run, and each has its name, its number and its class", async () => {
  const mesh = await start();
  expect(mesh.status().agents).toMatchObject({ total: 12, active: 12 });
  expect(await run(mesh, "line-2/pump-2", "who")).toEqual([
    "line-2/pump-2",
    "sector-2/cluster-1/agent-3",
    "CLASS_A_EDGE",
  ]);
  expect((await run(mesh, "sector-2/cluster-1/agent-3", "who"))[0]).toBe("line-2/pump-2");
  expect((await run(mesh, "office/reader", "who"))[2]).toBe("CLASS_D_GPU");
  expect(mesh.address(mesh.ref("pool-2/crunch"))).toBe("pool-2/crunch");
  await mesh.advance(20_000);
  expect(mesh.status()).toMatchObject({ mode: "FULL", sectors: { total: 3, healthy: 3 } });
  expect(mesh.incidents()).toEqual([]);
});

test.each([
  ["pump", 6],
  ["wet", 6],
  ["line", 9],
  ["line-2", 3],
  ["office", 1],
  ["pool-1/crunch", 1],
  ["all", 12],
])("the selection %s has %i agents", async (select, count) => {
  const mesh = await start();
  expect(mesh.select(select)).toHaveLength(count);
  const result = await mesh.cascade({ payload: ["who"] }, { select });
  expect(result).toMatchObject({ addressed: count, ready: count, skipped: 0 });
});

test("a group's policy follows the order of declaration, and incidents and listings have names", async () => {
  const mesh = await start({ supervision: { regions: { "line-3": { strategy: "one-for-one" } } } });
  started.length = 0;
  for (const agent of ["line-2/pump-1", "line-3/gateway"])
    await expect(run(mesh, agent, "fail")).rejects.toThrow(`${agent} failed`);
  await mesh.settle();
  expect(started).toEqual(["line-2/pump-1", "line-2/pump-2", "line-3/gateway"]);
  for (const place of ["line-2", "sector-2", "sector-2/cluster-1"])
    expect((await mesh.inspect(place)).incidents.map(({ subject }) => subject)).toEqual([
      "line-2/pump-1",
    ]);
  expect((await mesh.inspect("pool-1")).policy.strategy).toBe("one-for-one");
  expect(mesh.agents({ within: "line-1" }).map(({ agentId }) => agentId)).toEqual([
    "line-1/gateway",
    "line-1/pump-1",
    "line-1/pump-2",
  ]);
});

test("find takes the role's only agent in the cluster, or else in the mesh", async () => {
  const mesh = await start();
  const found = async (from, step, name) => mesh.address(await run(mesh, from, step, name));
  const child = await run(mesh, "line-3/pump-1", "spawn");
  for (const step of ["find", "findExport"]) {
    expect(await found("line-2/pump-1", step, "gateway")).toBe("line-2/gateway");
    expect(await found(child, step, "gateway")).toBe("line-3/gateway");
    expect(await found("line-2/pump-1", step, "reader")).toBe("office/reader");
  }
  expect(await found("office/reader", "ref", "line-3/pump-2")).toBe("line-3/pump-2");
});

test.each([
  [
    "office/reader",
    "find",
    "gateway",
    "it has line-1/gateway, line-2/gateway, line-3/gateway; name one",
  ],
  ["line-1/gateway", "find", "pump", "it has line-1/pump-1, line-1/pump-2; name one"],
  ["line-1/gateway", "find", "line", "a role of the tree: gateway, pump, reader, crunch"],
  ["line-1/gateway", "findExport", "spare", "the module exports spare, but no group has it"],
  ["line-1/gateway", "find", "spare", "add spare: 1 to the agents of a group"],
  ["line-1/gateway", "findExport", "other", "a role of the tree: gateway, pump, reader, crunch"],
  ["line-1/gateway", "ref", "line-2/pump", "line-2/gateway, line-2/pump-1, line-2/pump-2"],
  ["line-1/gateway", "ref", "reader", "one agent of the role reader: office/reader"],
  ["line-1/gateway", "ref", "line-4/gateway", "line-1 to line-3, office, pool-1 to pool-2"],
])("%s: %s of %s names the candidates", async (from, step, name, text) => {
  await expect(run(await start(), from, step, name)).rejects.toThrow(text);
});

test("a child keeps its name over a restart, listings show it as plain text, and the next child does not inherit it", async () => {
  const mesh = await start({ topology: { spawnCapacity: 2 } });
  const name = "10.0.0.7:80/\u001b[2J";
  const child = await run(mesh, "line-1/gateway", "spawn", name);
  const shown = mesh.address(child);
  expect(shown).toMatch(/^spawned-\d\/10.0.0.7_80___2J$/);
  await expect(run(mesh, shown, "fail")).rejects.toThrow(shown);
  await mesh.settle();
  expect((await run(mesh, child, "who"))[0]).toBe(name);
  expect(mesh.incidents()[0]).toMatchObject({ subject: shown, parents: ["line-1/gateway"] });
  expect((await mesh.inspect("line-1/gateway")).children.listed[0].address).toBe(shown);
  await mesh.restart("line-1/gateway");
  const next = await run(mesh, "line-1/gateway", "spawn");
  expect((await run(mesh, next, "who"))[0]).toBe(shown.split("/")[0]);
  expect(mesh.address(next)).toBe(shown.split("/")[0]);
});

test("a child is found by its name below its fixed ancestor, unless two have that name", async () => {
  const mesh = await start();
  await run(mesh, "line-2/gateway", "spawn", "boiler");
  const child = await run(mesh, "line-1/gateway", "spawn", "boiler");
  const path = "line-1/gateway/boiler";
  expect(mesh.ref(path)).toBe(child);
  expect(await run(mesh, "office/reader", "ref", path)).toBe(child);
  expect((await mesh.inspect(path)).address).toBe(mesh.address(child));
  await mesh.kill(path);
  await mesh.settle();
  expect((await mesh.inspect(child)).restarts).toBe(1);
  expect(() => mesh.ref("line-1/gateway/oven")).toThrow(
    `a child of line-1/gateway: ${mesh.address(child)}`,
  );
  const twin = await run(mesh, "line-1/gateway", "spawn", "boiler");
  expect(() => mesh.ref(path)).toThrow(mesh.address(twin));
});

test("a child whose start has failed leaves its path to its replacement", async () => {
  const mesh = await start();
  await run(mesh, "line-1/gateway", "spawnBroken", "boiler");
  const replacement = await run(mesh, "line-1/gateway", "spawn", "boiler");
  expect(mesh.ref("line-1/gateway/boiler")).toBe(replacement);
  await mesh.advance(600_000);
  expect(mesh.agents({ children: true, state: "quarantined" })).toHaveLength(1);
  expect(mesh.ref("line-1/gateway/boiler")).toBe(replacement);
});

test("a task for a pool that is all quarantined is rejected at once", async () => {
  const pool = { clusters: 2, agents: { crunch: 1 }, intensity: { maxRestarts: 0 } };
  const delegator = role({
    receive: (_, task, ctx) =>
      ctx.delegate(task, { to: "crunch" }).then(
        ({ answer }) => ready(answer.state),
        ({ code }) => ready(code),
      ),
  });
  const mesh = await start({ agent: { ...roles, reader: delegator }, tree: { ...tree, pool } });
  await run(mesh, "pool-1/crunch", "fail").catch(() => {});
  expect(await run(mesh, "office/reader", "who")).toBe(1);
  await run(mesh, "pool-2/crunch", "fail").catch(() => {});
  expect(await run(mesh, "office/reader", "who")).toBe("MESH_NO_CAPABLE_AGENT");
});

test("a tree outlasts its workers and its process, next to named agents, and does not scale", async () => {
  const counter = defineKind({ state: () => ({ n: 0 }), actions: { add: (ctx) => ++ctx.state.n } });
  const mesh = await start({ kinds: { counter } });
  await mesh.get("counter", "a").add();
  await mesh.crashWorker();
  await mesh.crash();
  expect(await mesh.get("counter", "a").add()).toBe(2);
  expect((await mesh.broadcast(["who"])).ready).toBe(12);
  for (const change of [mesh.scale.add(1), mesh.scale.remove(1)])
    await expect(change).rejects.toThrow("a tree has the agents that it declares");
});

describe("a role with keys", () => {
  const town = {
    cab07: { agents: { gateway: 1, pump: ["p18", "p17", "7"] } },
    cab08: { agents: { pump: { keys: ["p17"], class: "CLASS_D_GPU" } } },
  };

  test("gives each agent its key's name, also the only one", async () => {
    const mesh = await start({ tree: town });
    expect(
      mesh
        .select("pump")
        .map((ref) => mesh.address(ref))
        .sort(),
    ).toEqual(["cab07/pump-7", "cab07/pump-p17", "cab07/pump-p18", "cab08/pump-p17"]);
    expect(await run(mesh, "cab08/pump-p17", "who")).toEqual([
      "cab08/pump-p17",
      expect.any(String),
      "CLASS_D_GPU",
    ]);
    expect(() => mesh.ref("cab07/pump-1")).toThrow("cab07/pump-p18, cab07/pump-p17");
  });

  test("findAll lists those of the agent's cluster in their order, also after a change of the tree", async () => {
    const mesh = await start({ tree: town });
    const found = async (agent, role) =>
      (await run(mesh, agent, "findAll", role)).map((ref) => mesh.address(ref));
    expect(await found("cab07/gateway", "pump")).toEqual([
      "cab07/pump-p18",
      "cab07/pump-p17",
      "cab07/pump-7",
    ]);
    expect(await found("cab08/pump-p17", "gateway")).toEqual([]);
    const child = await run(mesh, "cab08/pump-p17", "spawn", "probe");
    expect(await found(child, "pump")).toEqual(["cab08/pump-p17"]);
    await expect(found("cab07/gateway", "pmup")).rejects.toThrow(
      "a role of the tree: gateway, pump",
    );
    await mesh.redeploy({
      tree: { ...town, cab07: { agents: { pump: ["7", "p18"], gateway: 1 } } },
    });
    expect(await found("cab07/gateway", "pump")).toEqual(["cab07/pump-7", "cab07/pump-p18"]);
  });
});

describe("a mistake gets its path and the fix", () => {
  const agents = { pump: 1 };
  test.each([
    [{}, "tree: expected groups by name"],
    [[{ agents }], "tree: expected groups by name"],
    [{ line: 3 }, "tree.line: expected a group, such as"],
    [
      { site: { line: { agents } } },
      'groups do not nest; declare tree.site.line as the group "site-line"',
    ],
    [
      { site: { agents: { line: { agents } } } },
      'declare tree.site.agents.line as the group "site-line"',
    ],
    [
      { site: { agents, groups: { line: { agents } } } },
      'declare tree.site.groups.line as the group "site-line"',
    ],
    [{ line: {} }, "tree.line.agents: expected counts by role"],
    [{ line: { agents: ["pump"] } }, "tree.line.agents: expected counts by role"],
    [
      { line: { agents, cluster: 2 } },
      'tree.line: unknown option "cluster"; did you mean "clusters"?',
    ],
    [{ line: { agents, clusters: 0 } }, "tree.line.clusters: expected a whole number from 1"],
    [{ line: { agents, strategy: "rest" } }, "tree.line.strategy: expected one of"],
    [
      { line: { agents, intensity: { maxRestarts: -1 } } },
      "tree.line.intensity.maxRestarts: expected",
    ],
    [{ line: { agents: { pump: 1.5 } } }, "tree.line.agents.pump: expected a whole number"],
    [{ line: { agents: { pump: "2" } } }, "tree.line.agents.pump: expected a count"],
    [{ line: { agents: { pump: roles.pump } } }, "export the behavior from the agent module"],
    [{ line: { agents: { pump: 5000 } } }, "for more, raise the group's clusters"],
    [{ line: { agents: { pump: 600, gateway: 600 } } }, "tree.line.agents: expected at most 1000"],
    [
      { line: { agents: { pump: { class: "GPU" } } } },
      "tree.line.agents.pump.class: expected one of",
    ],
    [
      { line: { agents: { pmup: 1 } } },
      /tree.line.agents.pmup: .*export const pmup.* exports gateway, pump/,
    ],
    [
      { line: { agents: { pump: [] } } },
      "tree.line.agents.pump: expected a list of at least one key",
    ],
    [{ line: { agents: { pump: { keys: "a" } } } }, "tree.line.agents.pump.keys: expected a list"],
    [{ line: { agents: { pump: { keys: ["a"], count: 1 } } } }, "pump.count: expected no count"],
    [
      { line: { agents: { pump: ["a", "b", "a"] } } },
      /pump\[2\]: expected each key once, but .*pump\[0\]/,
    ],
    [{ line: { agents: { pump: [7] } } }, "write a number in quotes"],
    ...["", "a/b", "a:b", "a,b", "a b", "a#1", "*", "a.b", "-a", "a-", "a\n", "x".repeat(65)].map(
      (key) => [
        { line: { agents: { pump: [key] } } },
        "tree.line.agents.pump[0]: expected a key of at most 64 characters",
      ],
    ),
    ...["big", "big-2"].map((key) => [
      { line: { agents: { pump: ["bigger", key] } }, yard: { agents: { "pump-big": 2 } } },
      `pump-${key} reads as an agent of the role pump-big`,
    ]),
    [{ "line-2": { agents } }, "no part begins with a digit"],
    [{ line: { agents: { "a/b": 1 } } }, "tree.line.agents: expected names of letters"],
    [{ worker: { agents } }, "the mesh uses this one itself"],
    [{ pump: { agents: { pump: 1, gateway: 1 } } }, "differs from the role tree.pump.agents.pump"],
  ])("%j", async (wrong, text) => {
    await expect(start({ tree: wrong })).rejects.toThrow(text);
  });

  test.each([
    [{ agent: "./plant.js", topology: { total: 3 } }, "topology: expected only spawnCapacity"],
    [{}, "agent: expected a module that exports gateway, for tree.line.agents.gateway"],
    [{ agent: { http: { url: "http://127.0.0.1" } } }, "is a role's own `agent`"],
    [
      { tree: { a: { agents: { b: { agent: 7 } } } } },
      "tree.a.agents.b.agent: expected the URL or path",
    ],
  ])("%j", async (options, text) => {
    await expect(createMesh({ tree, ...options })).rejects.toThrow(text);
  });
});
