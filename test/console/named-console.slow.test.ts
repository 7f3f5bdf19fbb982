// `kind:key` in the mesh's methods, the commands and the HTTP API.
import { afterAll, assert, beforeAll, describe, expect, test } from "vitest";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { COMMANDS } from "../../console/cli/commands.ts";
import { serveMesh } from "../../console/cli/serve-mesh.ts";
import { readConfig } from "../../console/cli/start/config.ts";
import { meshOptions } from "../../console/cli/start/mesh-options.ts";
import { localLine } from "../../console/command/line.ts";
import { readTyped } from "../../console/command/typed-line.ts";
import { wordsOf } from "../../console/command/words.ts";
import { readingOf } from "../../console/mcp/mcp-resources.ts";
import { Repl } from "../../console/repl.ts";
import { typedAddress } from "../../console/terminal/names.ts";
import { createStyle } from "../../console/terminal/style.ts";
import { createMesh, until } from "../support/mesh.ts";
import { unloaded } from "../support/named.ts";
import { Person } from "../support/person.ts";

const KINDS = new URL("../agents/console-kinds.mjs", import.meta.url);
const KEYS = [
  "two words ",
  "a/spawned-1",
  "a,b:c#1",
  `"it's" \\x1b <img src=x>`,
  "\u001b[31mred\nline\t\u0000\u009b\u202e",
  "é".repeat(256),
  "",
];

// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const RAW = /[\u0000\u001b\u009b\u202e]|^line/m;

let mesh: Mesh;
beforeAll(async () => {
  mesh = await createMesh({ kinds: KINDS, maxActive: 64, workers: 2, log: "silent" });
});
afterAll(() => mesh?.stop({ deadlineMs: 0 }));

/** Runs a line as the REPL does. */
async function type(line) {
  const { command, invocation } = readTyped(COMMANDS, line);
  const data = await localLine(mesh, COMMANDS).call(command.name, invocation.args);
  return { data, page: command.render(data, createStyle(false)) };
}

describe("a mesh of kinds", () => {
  test("is healthy before any agent is active", async () => {
    const { data, page } = await type("status");
    expect(data).toMatchObject({
      mode: "FULL",
      agents: { total: 0 },
      kinds: { lamp: { active: 0, stored: 0 } },
    });
    expect(data.sectors.healthy).toBe(data.sectors.total);
    expect(page).toContain("Kind lamp: 0 active, 0 stored");
    expect((await type("agents")).data).toEqual([]);
    await expect(type("reload")).rejects.toThrow(/kinds cannot be reloaded/);
    await expect(type("cascade sync")).rejects.toThrow(/only named agents/);
    await expect(type("scale")).rejects.toThrow(/does not apply/);
    for (const line of ["keys revoke", "evidence", "tokens grant --capabilities pay"])
      await expect(type(`${line} lamp:porch`)).rejects.toThrow(/has no signing identity/);
    expect((await type("status sector-1")).data.agents.total).toBe(0);
    await type("incident sector-1");
  });

  test("ask calls an action with its arguments", async () => {
    expect((await type(`ask lamp:porch set "warm white" 40`)).data.value).toEqual([
      "warm white",
      40,
    ]);
    expect((await type(`ask lamp:porch ["set", "40", -1]`)).data.value).toEqual(["40", -1]);
    expect((await type("ask lamp:porch read")).data.value).toEqual({ color: "40" });
    await expect(type("ask lamp:porch fail")).rejects.toThrow("burnt out");
    await expect(type("ask lamp:porch raed")).rejects.toThrow(/set, read/);
    await expect(type("ask lamp:porch")).rejects.toThrow(/action is missing/);
  });

  test("a kind is a selection, and a stream is read to its end", async () => {
    await mesh.get("lamp", "porch").set("off");
    expect((await type("cascade set green --select lamp:*")).data.achieved).toBe(1);
    expect((await type("ask lamp:* read")).data.groups).toMatchObject([
      { outcome: { value: { color: "green" } }, agents: ["lamp:porch"] },
    ]);
    expect((await type("delegate read --to lamp:*")).data).toMatchObject({
      agent: "lamp:porch",
      answer: { value: { color: "green" } },
    });
    expect((await type("ask lamp:porch count 3")).data.value).toEqual([1, 2, 3]);
    await expect(type("scatter raed --select lamp:*")).rejects.toThrow(/expected an action/);
  });

  test("inspecting a key that does not exist creates nothing", async () => {
    const before = await mesh.named.counts();
    for (const command of ["inspect", "why", "restart", "kill"])
      await expect(type(`${command} lamp:nowhere`)).rejects.toMatchObject({
        code: "MESH_UNKNOWN_ACTOR",
      });
    await expect(type("trace lamp:nowhere")).rejects.toMatchObject({ code: "MESH_NOT_TRACED" });
    await expect(type("inspect lmap:porch")).rejects.toMatchObject({ code: "MESH_UNKNOWN_KIND" });
    expect((await mesh.named.counts()).lamp).toEqual(before.lamp);
  });

  test("a stored agent is inspected and listed without being activated", async () => {
    await mesh.get("note", "old").write("kept");
    await unloaded(mesh, "note:old");
    const { data, page } = await type("inspect note:old");
    expect(data.named).toMatchObject({
      kind: "note",
      key: "old",
      active: false,
      stored: { version: 1 },
    });
    expect(page).toContain("kept");
    expect((await type("why note:old")).page).toContain("unloaded");
    expect((await type("agents note:* --stored")).data.names).toContain("note:old");
    expect(mesh.named.rowOf("note:old")).toBe(-1);
  });

  test("the prompt lists stored agents", async () => {
    await mesh.get("note", "listed").write("kept");
    await mesh.named.flush();
    const person = new Person({ cwd: "/" });
    person.type("agents note:* --stored");
    person.stdin.end();
    const { failed } = await new Repl(person.face, localLine(mesh, COMMANDS)).run();
    expect(failed).toBe(0);
    expect(person.out).toContain("note:listed");
  });

  test("restart resets a state only by name, and can be undone", async () => {
    const lamp = mesh.get("lamp", "hall");
    await lamp.set("stored");
    await mesh.named.flush();
    await lamp.set("newer");
    await mesh.restart("orchestrator");
    await mesh.restart("lamp:*", { keepState: true });
    expect(await lamp.read()).toEqual({ color: "newer" });
    const { resetId } = await mesh.restart("lamp:hall", { keepState: false });
    expect(await lamp.read()).toEqual({ color: "off" });
    await mesh.restart("lamp:hall", { restore: resetId });
    expect(await lamp.read()).toEqual({ color: "newer" });
    await expect(mesh.restart("lamp:porch", { restore: resetId })).rejects.toMatchObject({
      code: "MESH_NO_RESET",
    });
  });

  test("an undo that skips its only agent does not say that the restart is undone", async () => {
    const lamp = mesh.get("lamp", "attic");
    await lamp.set("earlier");
    await type("restart lamp:attic --reset --yes");
    await lamp.set("later");
    expect((await type("undo")).page).toMatch(/^restart not undone: .*Not restored.*lamp:attic/s);
    expect(await lamp.read()).toEqual({ color: "later" });
  });

  test("a trace and a chain of waiting agents have names", async () => {
    await mesh.get("lamp", "first").relay("second", "read");
    const { hops } = await mesh.traces.of("lamp:second");
    expect(hops.map(({ from, to }) => [from, to])).toEqual([
      ["outside", "lamp:first"],
      ["lamp:first", "lamp:second"],
    ]);
    mesh
      .get("lamp", "first")
      .relay("stuck", "hang")
      .catch(() => {});
    await until(
      "it waits",
      async () => (await mesh.why("lamp:first")).current?.waitsOn[0] === "lamp:stuck",
    );
  });

  test("a dead letter names its agent, and is replayed to it after it was unloaded", async () => {
    await mesh.tell("note:late", "confirm");
    await until("it is dead", () => mesh.deadLetters.list({ target: "note:*" }).length === 1);
    const [letter] = mesh.deadLetters.list({ target: "note:late" });
    await mesh.get("note", "late").write("text");
    await unloaded(mesh, "note:late");
    assert.isTrue(await mesh.deadLetters.replay(letter.id));
    await until("it ran", async () =>
      /confirmed/.test((await mesh.inspect("note:late")).state.value),
    );
  });

  test("dead letters are replayed by a filter", async () => {
    const listed = (target) => mesh.deadLetters.list({ target }).length;
    for (const key of ["one", "two"]) await mesh.tell(`note:${key}`, "confirm");
    await mesh.tell("lamp:other", "fail");
    await until("they are dead", () => listed("note:*") === 2 && listed("lamp:other") === 1);
    for (const key of ["one", "two"]) await mesh.get("note", key).write("text");
    await expect(type("dead-letters replay")).rejects.toThrow(
      /a filter such as --target, or --all/,
    );
    const replay = async (flags) =>
      (await type(`dead-letters replay --target note:* ${flags}`)).page;
    expect(await replay("--reason expired")).toBe("0 dead letters replayed");
    expect(await replay("--limit 1")).toBe("1 dead letter replayed; 1 more in the list");
    expect(await replay("")).toBe("1 dead letter replayed");
    expect([listed("note:*"), listed("lamp:other")]).toEqual([0, 1]);
  });

  test.each(KEYS.map((key, i) => [i, key]))("key %i stays text", async (_, key) => {
    const name = `lamp:${key}`;
    const typed = typedAddress(name);
    expect(wordsOf(typed)).toEqual([name]);
    expect((await type(`ask ${typed} set blue`)).data.address).toBe(name);
    expect((await type(`inspect ${typed}`)).data.named.key).toBe(key);
    expect((await type(`why ${typed}`)).data.agents).toMatchObject([{ address: name }]);
    expect((await type(`trace ${typed}`)).data.hops.at(-1).to).toBe(name);
    expect((await type("agents lamp:*")).data.map(({ agentId }) => agentId)).toContain(name);
    expect(readingOf(`mesh://agent/${encodeURIComponent(name)}`).args.address).toBe(name);
    const lines = ["inspect", "why", "trace", "restart --keep-state", "kill"].map(
      (each) => `${each} ${typed}`,
    );
    for (const line of [...lines, "agents", "tree --depth 3", "health"])
      expect((await type(line)).page, line).not.toMatch(RAW);
  });

  test("HTTP calls actions, returns deep values whole, and has metrics by kind", async () => {
    const server = await serveMesh(mesh);
    try {
      const { origin } = new URL(server.url);
      const headers = {
        authorization: `Bearer ${server.token}`,
        "content-type": "application/json",
      };
      const body = JSON.stringify({
        address: "lamp:a/b c",
        message: { action: "set", args: ["red", 1] },
      });
      const asked = await fetch(`${origin}/v1/commands/ask`, { method: "POST", headers, body });
      expect(await asked.text()).toContain('["red",1]');
      let deep = "core";
      for (let level = 0; level < 990; level++) deep = { deep };
      const echo = JSON.stringify({ address: "lamp:deep", message: ["set", deep] });
      const echoed = await fetch(`${origin}/v1/commands/ask`, {
        method: "POST",
        headers,
        body: echo,
      });
      expect(JSON.stringify((await echoed.json()).value)).toBe(JSON.stringify([deep]));
      const metrics = await (await fetch(`${origin}/metrics`, { headers })).text();
      expect(metrics).toMatch(/^mesh_named_agents_active\{kind="lamp"\} [1-9]/m);
      expect(metrics).toMatch(/^mesh_named_agents_stored\{kind="note"\} [1-9]/m);
    } finally {
      await server.close();
    }
  });
});

test("--kinds starts no other agents, and refuses the size of a topology", () => {
  const read = (flags) => readConfig({ flags: { kinds: KINDS.href, ...flags }, env: {}, cwd: "/" });
  const options = meshOptions(read({ maxActive: "500" }).settings, {});
  expect(options).toMatchObject({ kinds: KINDS, maxActive: 500 });
  expect(options).not.toHaveProperty("agent");
  expect(() => read({ total: "300" })).toThrow(/total: requires --agent/);
});
