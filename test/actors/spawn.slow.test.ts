// Many children: the default capacity, its limit, and what is stored of it.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { call, createMesh, until } from "../support/mesh.ts";

const directory = mkdtempSync(join(tmpdir(), "mesh-spawn-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const agent = join(directory, "agent.mjs");
writeFileSync(
  agent,
  `const ready = (value) => ({ state: 1, value });
  const hooks = [];
  export const child = {
    init: () => ({}),
    receive(state, { name, depth = 0, tell }, ctx) {
      state.name ??= name;
      if (depth > 0) ctx.tell(ctx.spawn(child), { name: name && name + "x", depth: depth - 1, tell });
      else if (tell !== undefined) ctx.tell(tell, { do: "note" });
      return ready(ctx.address);
    },
    stopped: ({ name }) => void (name && hooks.push("stopped " + name)),
    cleanup: ({ name }) => void (name && hooks.push("cleanup " + name)),
  };
  const verbs = {
    spawn: (_, { count = 1 }, ctx) => ready(Array.from({ length: count }, () => ctx.spawn(child)).at(-1)),
    fill(_, __, ctx) {
      for (let count = 0; ; count++)
        try { ctx.spawn(child); } catch ({ name, code, limit }) { return ready({ count, name, code, limit }); }
    },
    churn(_, { count }, ctx) { for (let i = 0; i < count; i++) ctx.stop(ctx.spawn(child)); },
    stop: (_, { ref }, ctx) => void ctx.stop(ref),
    note: (state) => void state.notes++,
    notes: (state) => ready(state.notes),
    hooks: () => ready(hooks),
  };
  export default {
    init: () => ({ notes: 0 }),
    receive: (state, message, ctx) => verbs[message.do](state, message, ctx),
    snapshot: (state) => state,
    restore: (state) => state,
  };`,
);
const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 1 };
// A turn that spawns 100,000 children must not look hung on a busy machine.
const options = { agent, topology, workers: 2, watchdogMs: 60_000, log: "silent" } as const;
const [FIRST, SECOND] = [0, 1];

test("a worker takes 100,000 children, and the next is an error that does not restart the parent", async () => {
  await using mesh = await createMesh(options);
  const one = await call(mesh, SECOND, { do: "spawn" });
  // The turn is rolled back, and its children with it.
  await expect(call(mesh, SECOND, { do: "spawn", count: 100_000 })).rejects.toMatchObject({
    code: "MESH_SPAWN_LIMIT",
    message: expect.stringContaining("topology.spawnCapacity"),
  });
  expect(await call(mesh, SECOND, { do: "fill" })).toEqual({
    count: 99_999,
    name: "SpawnLimitError",
    code: "MESH_SPAWN_LIMIT",
    limit: 100_000,
  });
  await call(mesh, FIRST, { do: "spawn" });
  await call(mesh, SECOND, { do: "stop", ref: one });
  expect(await call(mesh, SECOND, { do: "fill" })).toMatchObject({ count: 1 });
  expect(mesh.status().restarts.agents).toBe(0);
});

test("a chain of children of any depth stops completely, with its hooks in order", async () => {
  await using mesh = await createMesh(options);
  for (const [round, chain] of [{ name: "a", depth: 2 }, { depth: 20_000 }].entries()) {
    const ref = await call(mesh, FIRST, { do: "spawn" });
    mesh.tell(ref, { ...chain, tell: FIRST });
    await until("built", async () => (await call(mesh, FIRST, { do: "notes" })) === round + 1);
    await call(mesh, FIRST, { do: "stop", ref });
  }
  expect(await call(mesh, FIRST, { do: "hooks" })).toEqual([
    ...["stopped axx", "cleanup axx"],
    ...["stopped ax", "cleanup ax"],
    ...["stopped a", "cleanup a"],
  ]);
  expect(await call(mesh, FIRST, { do: "fill" })).toMatchObject({ count: 100_000 });
});

test("a snapshot holds only the rows in use, and its children keep their refs on fewer workers", async () => {
  await using first = await createMesh(options);
  await call(first, FIRST, { do: "churn", count: 20_000 });
  const ref = await call(first, SECOND, { do: "spawn", count: 3_000 });
  const address = await call(first, ref, {});
  await first.freeze();
  const from = first.cut();
  expect(from.registry.rows).toBeLessThan(10_000);
  const tooFew = { ...options, from, topology: { ...topology, spawnCapacity: 10 } };
  await expect(createMesh(tooFew)).rejects.toThrow(/spawnCapacity: expected at least \d+/);
  await using mesh = await createMesh({ ...options, from, workers: 1 });
  expect(await call(mesh, ref, {})).toBe(address);
  expect(await call(mesh, FIRST, { do: "fill" })).toMatchObject({ count: 97_000 });
});

test("a data directory opens with another capacity, and a ref from a larger mesh reaches no child", async () => {
  const durable = { ...options, dataDir: join(directory, "data") };
  let ref: unknown;
  {
    await using mesh = await createMesh(durable);
    ref = await call(mesh, SECOND, { do: "spawn" });
    await call(mesh, SECOND, { do: "note" });
  }
  await using mesh = await createMesh({ ...durable, topology: { ...topology, spawnCapacity: 2 } });
  expect(await call(mesh, SECOND, { do: "notes" })).toBe(1);
  for (const parent of [FIRST, SECOND]) await call(mesh, parent, { do: "spawn" });
  await expect(call(mesh, ref, {})).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
});
