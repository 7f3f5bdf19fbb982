// Watched queries, in virtual time. test/named/list-property.slow.test.ts plays them at random.
import { describe, expect, test, vi } from "vitest";
import { testMesh } from "../../dist/testing/index.js";
import { plain, thread } from "../agents/list-kinds.mjs";

const ada = { id: "ada" };
const keysOf = (watch) => watch.value.map(({ key }) => key).join("");
const codeOf = (promise) => promise.then(String, ({ code }) => code);

describe.each(["client", "mesh"])("a list of the %s", (where) => {
  async function start(options) {
    const mesh = await testMesh({ kinds: { thread, plain }, log: "silent", ...options });
    const peer = where === "mesh" ? mesh : await mesh.connect({ user: ada, latencyMs: 2 });
    const user = where === "mesh" && { user: ada };
    const list = (filter, more, kind = "thread") =>
      peer.watchFind(kind, filter, { ...user, ...more });
    const call = async (key, action, ...args) => {
      await mesh.get("thread", key)[action](...args);
      await mesh.advance(100);
    };
    return { mesh, list, call };
  }

  test("follows agents that are created, changed, moved and destroyed", async () => {
    const { mesh, list, call } = await start();
    await call("a", "set", { owner: "ada", rank: 1 });
    const own = await list({ owner: "ada" }, { orderBy: "rank", reverse: true });
    const seen = [];
    own.subscribe(() => seen.push(keysOf(own)));
    expect(own.value).toEqual([{ key: "a", fields: { owner: "ada", rank: 1, version: 0 } }]);
    const [first] = own.value;
    await call("b", "set", { owner: "ada", rank: 2 });
    expect(own.value[1]).toBe(first);
    await call("c", "set", { owner: "bob" });
    await call("b", "set", { text: "no field" });
    await mesh.advance(60_000);
    await call("a", "set", { rank: 3 });
    await call("b", "set", { owner: "bob" });
    await codeOf(mesh.get("thread", "c").slowly({ owner: "ada" }, true));
    await call("a", "remove");
    expect(seen).toEqual(["a", "ba", "ab", "a", ""]);
    expect(() => own.value.pop()).toThrow(TypeError);
    await own.close();
    await call("a", "set", { owner: "ada" });
    expect([own.value, own.status]).toEqual([[], "closed"]);
  });

  test("follows access that changes with the state or the time", async () => {
    const { mesh, list, call } = await start();
    for (const key of "ab") await call(key, "set", { owner: "ada" });
    const own = await list({ owner: "ada" });
    await call("a", "set", { banned: ["ada"] });
    expect(keysOf(own)).toBe("b");
    await call("a", "set", { banned: [] });
    await call("b", "expire", "ada", 30_000);
    await mesh.advance(25_000);
    expect(keysOf(own)).toBe("ab");
    await mesh.advance(8000);
    expect(keysOf(own)).toBe("a");
  });

  test("outlasts crashes", async () => {
    const { mesh, list, call } = await start();
    const ranked = await list({ rank: { gte: 1 } });
    for (const [i, restart] of [mesh.crashWorker, mesh.crash, mesh.redeploy].entries()) {
      await call("z", "set", { rank: 9 });
      await restart();
      await call("abc"[i], "set", { rank: 3 - i });
      await call("z", "set", { rank: 0 });
      await mesh.advance(3000);
      expect(keysOf(ranked)).toBe(["a", "ba", "cba"][i]);
    }
  });

  test("rejects a mistake", async () => {
    const { list } = await start();
    await expect(list({}, { limit: 1001 })).rejects.toThrow(/limit.* 0 to 1000/);
    await expect(list({ onwer: "ada" })).rejects.toThrow(/owner, rank, version/);
    await expect(list({ owner: undefined })).rejects.toThrow(/where\.owner/);
    expect(await codeOf(list({}, { partial: true }))).toBe("MESH_INVALID_OPTION");
    expect(await codeOf(list({}, {}, "plain"))).toBe("MESH_NO_INDEX");
    expect(await codeOf(list({}, {}, "none"))).toBe("MESH_UNKNOWN_KIND");
  });
});

test("a change runs the query again only when it opens a gap at the limit, and time does not", async () => {
  const mesh = await testMesh({ kinds: { thread }, log: "silent" });
  const set = (rank, fields) =>
    mesh.get("thread", `t${rank}`).set({ owner: "ada", rank, ...fields });
  for (let rank = 0; rank < 150; rank++) await set(rank);
  const ranks = (watch) => watch.value.map(({ fields }) => fields.rank);
  expect((await mesh.watchFind("thread", { owner: "ada" })).value).toHaveLength(100);
  const top = await mesh.watchFind("thread", { owner: "ada" }, { orderBy: "rank", limit: 3 });
  const after = top.value[2];
  const next = await mesh.watchFind("thread", {}, { orderBy: "rank", limit: 2, after });
  // Each worker scans for open runs soon after the start.
  await mesh.advance(1000);
  const scans = vi.spyOn(mesh.named.store, "scanIndex");
  await set(-1);
  await set(1, { owner: "bob" });
  await mesh.advance(3_600_000);
  expect([ranks(top), ranks(next), scans.mock.calls.length]).toEqual([[-1, 0, 2], [3, 4], 0]);
  for (let rank = -1; rank < 140; rank++) await mesh.get("thread", `t${rank}`).remove();
  await mesh.advance(100);
  expect(ranks(top)).toEqual([140, 141, 142]);
  expect(scans).toHaveBeenCalled();
});

test("the server's own rule is asked about the query and about each match", async () => {
  const allow = ({ type, key, where }) => (type === "find" ? where?.owner === "ada" : key !== "b");
  const mesh = await testMesh({ kinds: { thread }, log: "silent", clients: { allow } });
  const client = await mesh.connect({ user: ada });
  expect(await codeOf(client.watchFind("thread", { owner: "bob" }))).toBe("MESH_FORBIDDEN");
  const own = await client.watchFind("thread", { owner: "ada" });
  for (const key of "abc") await mesh.get("thread", key).set({ owner: "ada" });
  await mesh.advance(100);
  expect(keysOf(own)).toBe("ac");
  expect(keysOf(await client.watchFind("thread", { owner: "ada" }))).toBe("ac");
});
