// `mesh.find` reads the live states of a role.
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import * as agent from "../agents/inspected-agent.mjs";

const tree = {
  depot: { clusters: 2, agents: { hub: 1, sensor: 2 } },
  site: { max: 3, agents: { sensor: { max: 4 } } },
};

async function fleet(options = {}) {
  const mesh = await testMesh({ agent, tree, ...options });
  await mesh.add("site", "oslo");
  for (const key of ["SN1", "SN2"]) await mesh.add("site-oslo/sensor", key);
  await mesh.ask("depot-2/hub", { spawn: "sensor", names: ["c1", "c2"] });
  const find = async (...query) => {
    const matches = [];
    for await (const match of mesh.find(...query)) matches.push(match);
    return matches;
  };
  const keys = async (...query) => (await find("sensor", ...query)).map(({ key }) => key);
  return { mesh, find, keys };
}

test("it finds fixed agents, members and children, under names that take messages", async () => {
  const { mesh, find } = await fleet();
  expect(await find("sensor")).toHaveLength(8);
  for (const name of ["depot-1/sensor-2", "sensor-SN2", "depot-2/hub/c1"])
    await mesh.ask(name, { set: { status: "silent" } });
  const silent = await find("sensor", { status: "silent" });
  expect(silent.map(({ key }) => key).sort()).toEqual(["2", "SN2", "c1"]);
  expect(silent).toContainEqual({
    address: "site-oslo/sensor-SN2",
    key: "SN2",
    fields: { status: "silent", celsius: 4 },
  });
  for (const { address } of silent) await mesh.ask(address, { set: { status: "ok" } });
  expect(await find("sensor", { status: "silent" })).toEqual([]);
});

test("a removed member and a child that has ended are not found", async () => {
  const { mesh, keys } = await fleet();
  await mesh.remove("sensor-SN1");
  await mesh.ask("depot-2/hub/c1", { stop: true });
  expect((await keys()).sort()).toEqual(["1", "1", "2", "2", "SN2", "c2"]);
});

test("it compares, sorts, limits and pages as for a kind", async () => {
  const { mesh, find, keys } = await fleet();
  const warm = { "sensor-SN1": 12, "sensor-SN2": 9, "depot-2/hub/c1": 30, "depot-2/hub/c2": "40" };
  for (const [name, celsius] of Object.entries(warm)) await mesh.ask(name, { set: { celsius } });
  const where = { celsius: { gt: 4 } };
  expect(await keys(where, { orderBy: "celsius" })).toEqual(["SN2", "SN1", "c1"]);
  const options = { orderBy: "celsius", reverse: true, limit: 2 };
  const first = await find("sensor", where, options);
  expect(first.map(({ key }) => key)).toEqual(["c1", "SN1"]);
  expect(await keys(where, { ...options, after: first[1] })).toEqual(["SN2"]);
  expect(await keys({ celsius: { in: [9, "40"] } }, { orderBy: "celsius" })).toEqual(["SN2", "c2"]);
  expect(await keys({}, { limit: 3 })).toHaveLength(3);
  expect(await keys({}, { limit: 0 })).toEqual([]);
});

test("it reads nested fields and dates, and counts a missing field as null", async () => {
  const { mesh, keys } = await fleet();
  await mesh.ask("sensor-SN1", { high: 2, push: [1, 2], set: { since: new Date(5000) } });
  expect(await keys({ "limits.high": { lt: 8 }, "window.length": 2 })).toEqual(["SN1"]);
  expect(await keys({ since: { lt: new Date(6000) } })).toEqual(["SN1"]);
  expect(await keys({ since: null })).toHaveLength(7);
});

test("a misspelt role, field or option is refused", async () => {
  const { find } = await fleet({ kinds: { room: defineKind({ state: () => ({}), actions: {} }) } });
  await expect(find("sensr")).rejects.toThrow(/sensr.*hub, sensor, .*probe.* room/);
  await expect(find("sensor", { stauts: "ok" })).rejects.toThrow(/stauts.*status, celsius/);
  await expect(find("sensor", { stauts: null }, { limit: 1 })).rejects.toThrow("stauts");
  await expect(find("sensor", { limits: 8 })).rejects.toThrow("limits");
  await expect(find("sensor", {}, { orderBy: "celcius" })).rejects.toThrow("celcius");
  await expect(find("sensor", { status: undefined })).rejects.toThrow("where.status");
  await expect(find("sensor", {}, { user: "ada" })).rejects.toThrow("user");
  await expect(find("room")).rejects.toMatchObject({ code: "MESH_NO_INDEX" });
});

test("it calls no getter, and hides what inspect hides", async () => {
  const { mesh, find } = await fleet();
  expect(await find("probe", { depth: 1 })).toEqual([]);
  await mesh.ask("depot-1/hub", { spawn: "probe", names: ["p1"] });
  const [{ fields }] = await find("probe", { depth: 1 });
  expect(fields).toEqual({ login: "Login", depth: 1 });
  await expect(find("probe", { "login.password": "hunter2" })).rejects.toThrow("login.password");
});

test("a search in many slices finds each agent once", async () => {
  const mesh = await testMesh({
    agent,
    tree: { hall: { clusters: 3, agents: { hub: 1, sensor: 900 } } },
  });
  const names = Array.from({ length: 500 }, (_, n) => `c${n}`);
  await mesh.ask("hall-2/hub", { spawn: "sensor", names });
  const found = [];
  for await (const { address } of mesh.find("sensor", { status: "ok" })) found.push(address);
  expect([found.length, new Set(found).size]).toEqual([3200, 3200]);
  for (const [nth, name] of found.entries())
    mesh.tell(name, { set: { celsius: (nth * 7) % 1000 } });
  await mesh.settle();
  for (const reverse of [false, true]) {
    const [all, first] = [{}, { limit: 50 }].map((options) =>
      Array.fromAsync(mesh.find("sensor", {}, { orderBy: "celsius", reverse, ...options })),
    );
    expect((await first)[0].fields.celsius).toBe(reverse ? 999 : 0);
    expect(await first).toEqual((await all).slice(0, 50));
  }
});

test("it works while the mesh is frozen, and rejects after an abort or a stop", async () => {
  const { mesh, keys } = await fleet();
  await mesh.freeze();
  expect(await keys()).toHaveLength(8);
  await mesh.thaw();
  await expect(keys({}, { signal: AbortSignal.abort() })).rejects.toThrow("abort");
  await mesh.stop();
  await expect(keys()).rejects.toMatchObject({ code: "MESH_STOPPED" });
});

test("an agent that is down has its last snapshot, also after its worker was replaced", async () => {
  const { mesh, find } = await fleet({ workers: 1 });
  await mesh.ask("sensor-SN1", { set: { celsius: 9 } });
  while ((await mesh.inspect("sensor-SN1")).impedance.operationalState !== "quarantined") {
    mesh.tell("sensor-SN1", { set: { celsius: -999 }, crash: true });
    await mesh.advance(3000);
  }
  const expected = [{ key: "SN1", isDown: true, fields: { celsius: 9 } }];
  expect(await find("sensor", { celsius: { in: [9, -999] } })).toMatchObject(expected);
  await mesh.kill("worker-1");
  await mesh.advance(3000);
  expect(await find("sensor", { celsius: { in: [9, -999] } })).toMatchObject(expected);
});

test("browse hides what inspect hides", async () => {
  const { mesh } = await fleet();
  await mesh.ask("depot-1/hub", { spawn: "probe", names: ["p1"] });
  const browse = (...path) => mesh.browse("depot-1/hub/p1", { path });
  expect(await browse("login")).toMatchObject({ value: "'Login'", entries: [] });
  await expect(browse("login", "password")).rejects.toThrow("path");
});
