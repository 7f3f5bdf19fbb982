// Watched reads, volatile events and large results, in virtual time.
import { describe, expect, test, vi } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { board, runs } from "../agents/watch-kinds.mjs";

const card = (id, column = "todo", owner = "ada") => ({ id, column, owner });
const codeOf = (promise) => promise.then(String, ({ code }) => code);

async function start(options = {}) {
  const mesh = await testMesh({ kinds: { board }, log: "silent", ...options });
  const client = await mesh.connect({ user: { id: "ada" }, latencyMs: 5 });
  return { mesh, client, inside: mesh.get("board", "a") };
}

function record(watch) {
  const seen = [];
  watch.subscribe((value, error) => seen.push(error?.code ?? value));
  return seen;
}

describe.each(["client", "mesh"])("a watch of the %s", (where) => {
  async function open(options) {
    const started = await start(options);
    const user = where === "mesh" ? { user: { id: "ada" } } : {};
    const watch = (more) => started[where].watch("board", "a", { ...user, ...more });
    return { ...started, watch, own: started[where].get("board", "a") };
  }

  test("shows each call when it resolves, keeps what is unchanged, and creates nothing", async () => {
    const { mesh, watch, own } = await open();
    const [todo, notes] = [await watch().cards("todo"), await watch().notes()];
    const seen = record(todo);
    await mesh.named.flush();
    expect((await mesh.named.counts()).board).toEqual({ active: 0, stored: 0 });
    expect(await codeOf(mesh.get("board", "a", { create: false }).all())).toBe("MESH_NOT_FOUND");
    await own.put(card(1));
    const [first] = todo.value;
    await own.put(card(2, "done"));
    await own.put(card(3), 0);
    expect(seen).toEqual([[], [card(1)], [card(3), card(1)]]);
    expect(notes.value.map(([, id]) => id)).toEqual([3, 2, 1]);
    expect(todo.value[1]).toBe(first);
    expect(() => todo.value.pop()).toThrow(TypeError);
    await own.remove();
    expect([todo.value, notes.value]).toEqual([[], []]);
    await todo.close();
    await own.put(card(4));
    expect([seen.length, todo.status]).toEqual([4, "closed"]);
  });

  test("does not wait for a running action, and outlasts crashes and its agent's unloading", async () => {
    const { mesh, watch, inside } = await open();
    const slow = mesh.get("board", "a", { oneWay: true }).slowly(5000);
    const version = await watch().version();
    expect(version.value).toBe(0);
    await slow;
    await mesh.advance(200_000);
    expect([version.value, mesh.named.rowOf("board:a")]).toEqual([100, -1]);
    const all = await watch().all();
    for (const restart of [mesh.crashWorker, mesh.crash, mesh.redeploy]) {
      const [seen, { banned }] = [record(version), all.value];
      await restart();
      await mesh.advance(3000);
      const next = await inside.put(card(1));
      await mesh.advance(50);
      expect(seen).toEqual([next - 1, next]);
      expect(all.value.banned).toBe(banned);
    }
  });

  test("has the error of a read that fails, and recovers", async () => {
    const { watch, own } = await open();
    await expect(watch().first()).rejects.toMatchObject({ code: "EMPTY", data: { at: "a" } });
    const first = await watch({ allowError: true }).first();
    const seen = record(first);
    await own.ban([]);
    await own.put(card(1));
    await own.remove();
    expect([seen, first.value]).toEqual([["EMPTY", card(1), "EMPTY"], card(1)]);
  });

  test("ends with MESH_FORBIDDEN, before the change that removes its user", async () => {
    const { mesh, watch, inside } = await open();
    expect(await codeOf(watch().cards("secret"))).toBe("MESH_FORBIDDEN");
    const all = await watch().all();
    const seen = record(all);
    await inside.ban(["ada"]);
    await mesh.advance(50);
    await inside.ban([]);
    await mesh.advance(30_000);
    expect([seen, all.status]).toEqual([[all.value, "MESH_FORBIDDEN"], "closed"]);
    expect(all.value.banned).toEqual([]);
  });

  test("is refused clearly for what is no read", async () => {
    const { watch } = await open();
    await expect(watch().put(card(1))).rejects.toThrow(/board.put cannot be watched.*read:/);
    expect(await codeOf(watch().nothing())).toBe("MESH_UNKNOWN_ACTION");
    expect(await codeOf(watch().cards("x".repeat(20_000)))).toBe("MESH_WATCH_LIMIT");
    expect(() => watch({ oneWay: true })).toThrow(/one of timeoutMs/);
    await expect(watch({ signal: AbortSignal.abort("enough") }).all()).rejects.toBe("enough");
  });

  test("and a call, a stream and another agent get results that exceed a message", async () => {
    const { mesh, watch, own } = await open();
    const cards = await own.fill(400, 1000);
    const all = await watch().all();
    expect([cards.length, all.value.cards, (await own.all()).cards]).toEqual([400, cards, cards]);
    expect((await own.pages().next()).value).toEqual(cards);
    expect(await mesh.get("board", "b").copy("a")).toBe(400);
    expect(await codeOf(own.text(17 * 2 ** 20))).toBe("MESH_PAYLOAD_TOO_LARGE");
  });
});

test("watchers share an evaluation, unless the read asks for its caller", async () => {
  const { mesh, inside } = await start();
  const watches = [];
  for (const id of ["ada", "bob", "bob", "eve"]) {
    const handle = (await mesh.connect({ user: { id } })).watch("board", "a");
    await handle.cards("todo");
    watches.push(await handle.mine());
  }
  Object.assign(runs, { cards: 0, mine: 0 });
  await inside.put(card(1, "todo", "bob"));
  await mesh.advance(30_000);
  expect(runs).toEqual({ cards: 1, mine: 3 });
  expect(watches.map(({ value }) => value.ids)).toEqual([[], [1], [1], []]);
});

test("a client's watch is a call to the server's rule, at each connection, within a limit", async () => {
  const allow = vi.fn(() => true);
  const { mesh, client } = await start({ clients: { allow, limits: { maxWatches: 1 } } });
  await (await client.watch("board", "a").all()).close();
  const onStatus = vi.fn();
  const version = await client.watch("board", "a", { onStatus }).version();
  expect(await codeOf(client.watch("board", "b").all())).toBe("MESH_WATCH_LIMIT");
  allow.mockReturnValue(false);
  client.cut();
  client.restore();
  await mesh.advance(10_000);
  const asked = { user: { id: "ada" }, type: "call", kind: "board", key: "a", action: "version" };
  expect(allow).toHaveBeenLastCalledWith(asked);
  expect(onStatus.mock.calls.flat()).toEqual(["live", "offline", "closed"]);
  expect(version.error.code).toBe("MESH_FORBIDDEN");
});

test("a watch has its agent's ctx.local, and reports a state that cannot be loaded until a deploy fixes it", async () => {
  const counter = (more) => ({
    counter: defineKind({
      state: () => ({ n: 0 }),
      onLoad: (ctx) => Object.assign(ctx.local, { unit: "kg" }),
      actions: {
        add: (ctx) => ++ctx.state.n,
        get: { read: (ctx) => ctx.state.n + ctx.local.unit },
      },
      ...more,
    }),
  });
  const mesh = await testMesh({ kinds: counter(), log: "silent" });
  const seen = record(await mesh.watch("counter", "a").get());
  await mesh.get("counter", "a").add();
  for (const more of [{}, { migrate: ({ n }) => ({ n: 10 * n }) }]) {
    await mesh.redeploy({ kinds: counter({ version: 2, ...more }) });
    await mesh.advance(10_000);
  }
  expect(seen).toEqual(["0kg", "1kg", "MESH_STATE_UNREADABLE", "10kg"]);
});

test("volatile events keep their place among the others, and are neither resumed nor leaked", async () => {
  const { mesh, client, inside } = await start();
  const heard = [];
  const onError = ({ code }) => heard.push(code);
  await client.subscribe("board", "a", { cursor: (it) => heard.push(it) }, { onError });
  await client.get("board", "a").point(1, "a", 2, "b", 3);
  await client.get("board", "a").point(4);
  expect(await codeOf(inside.point(-1))).toBe("OUTSIDE");
  await mesh.advance(50);
  client.cut();
  await inside.point(5, "c");
  client.restore();
  await mesh.advance(10_000);
  await inside.ban(["ada"]);
  await mesh.advance(50);
  expect(heard).toEqual([1, "a", 2, "b", 3, 4, "c", "MESH_FORBIDDEN"]);
});

test.each(["before", "after"])(
  "a call that was made %s a subscription resolves after the events that an outage withheld",
  async (when) => {
    for (let seed = 1; seed <= 5; seed++) {
      const { mesh, client, inside } = await start({ seed });
      const seen = [];
      const own = client.get("board", "a");
      const call = (action, arg) => own[action](arg).then(() => seen.push(action));
      if (when === "before") void call("slowly", 1000);
      await client.subscribe("board", "a", { changed: (version) => seen.push(version) });
      client.cut();
      const version = await inside.put(card(1));
      if (when === "after") void call("version");
      client.restore();
      await mesh.advance(10_000);
      // A result that was lost with the connection comes after all of them.
      expect(seen).toEqual([version, when === "before" ? "slowly" : "version"]);
      await mesh.stop();
    }
  },
);
