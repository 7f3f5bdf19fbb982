// Arguments, and results of `all`, that do not fit a message.
import { once } from "node:events";
import { createServer } from "node:http";
import { connect, createServer as createTcpServer } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { connectMesh } from "../../dist/features/client/node.js";
import { attachMesh } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { bytesOf, folder } from "../agents/file-kinds.mjs";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const MIB = 1024 * 1024;
const PHOTO = bytesOf(600_000);
const codeOf = (promise) => promise.then(String, ({ code }) => code);
const isPhoto = (bytes) => Buffer.compare(bytes, PHOTO) === 0;
const start = (options) => testMesh({ kinds: { folder }, log: "silent", ...options });

async function storedParts(mesh) {
  await mesh.advance?.(1000);
  await mesh.named.flush();
  return (await mesh.named.store.counts())["#calls.arguments"] ?? 0;
}

test("every way in takes large arguments, and leaves none in the store", async () => {
  const mesh = await start();
  const client = await mesh.connect();
  const a = mesh.get("folder", "a");
  expect(await a.put("direct", PHOTO)).toBe(PHOTO.length);
  await client.get("folder", "a").put("client", PHOTO);
  await mesh.get("folder", "a", { oneWay: true }).put("one-way", PHOTO);
  for (const _ of [1, 2])
    await mesh.get("folder", "a", { idempotencyKey: "k" }).put("keyed", PHOTO);
  await mesh.get("folder", "b").copy("awaited", PHOTO, "a");
  await client.get("folder", "b").copy("child", PHOTO, "a");
  await mesh.get("folder", "b").post("posted", PHOTO, "a");
  await expect(mesh.get("folder", "b").post("fails", PHOTO, "a")).rejects.toThrow("it has failed");
  await mesh.settle();
  const names = ["direct", "client", "one-way", "keyed", "awaited", "child", "posted"];
  expect(await a.log()).toEqual([...names, "after"]);
  for (const name of names) expect(isPhoto(await a.file(name)), name).toBe(true);
  for await (const half of a.halves(PHOTO)) expect(half).toBe(300_000);
  const reused = mesh.get("folder", "a", { idempotencyKey: "k" }).put("keyed", bytesOf(600_000, 2));
  expect(await codeOf(reused)).toBe("MESH_KEY_REUSED");
  expect(await storedParts(mesh)).toBe(0);
});

test("the rule sees them, and a refused call leaves nothing", async () => {
  const mesh = await start();
  const [user, unlucky] = [{ id: "ada" }, bytesOf(100_000, 13)];
  await mesh.get("folder", "a").setOpen(true);
  expect(await codeOf(mesh.get("folder", "a", { user }).put("x", unlucky))).toBe("MESH_FORBIDDEN");
  await mesh.get("folder", "a", { user, oneWay: true }).put("x", unlucky);
  expect((await mesh.all("folder", { user }).put("x", unlucky)).selected).toBe(0);
  expect((await mesh.all("folder", { user }).put("y", PHOTO)).ready).toBe(1);
  expect([await mesh.get("folder", "a").log(), await storedParts(mesh)]).toEqual([["y"], 0]);
});

test("later calls of the agent stay behind a large one, and those of others pass it", async () => {
  const mesh = await start();
  const ended = [];
  const bytes = bytesOf(3 * MIB);
  const small = Uint8Array.of(1);
  const calls = [
    ["a", "large", bytes],
    ["a", "small", small],
    ["b", "other", small],
  ].map(([key, name, value]) =>
    mesh
      .get("folder", key)
      .put(name, value)
      .then(() => ended.push(name)),
  );
  small.fill(9);
  await Promise.all(calls);
  expect(await mesh.get("folder", "a").log()).toEqual(["large", "small"]);
  expect(await mesh.get("folder", "a").file("small")).toEqual(Uint8Array.of(1));
  expect(ended.indexOf("other")).toBeLessThan(ended.indexOf("large"));
});

test("a read and an interrupting call with large arguments do not wait for a running action", async () => {
  const mesh = await start();
  const busy = codeOf(mesh.get("folder", "a", { idempotencyKey: "busy" }).busy());
  await mesh.advance(10);
  const startedMs = mesh.nowMs;
  expect(await mesh.get("folder", "a").measure("", PHOTO)).toBe(PHOTO.length);
  expect(await mesh.get("folder", "a").stop(PHOTO)).toBe(PHOTO.length);
  expect(await busy).toBe("MESH_CANCELLED");
  expect(mesh.nowMs - startedMs).toBeLessThan(1000);
});

test("an accepted one-way call, its run and its dead letter keep their arguments through crashes", async () => {
  const mesh = await start();
  await mesh.get("folder", "closed").setOpen(false);
  await mesh.get("folder", "closed", { oneWay: true }).put("late", PHOTO);
  void mesh.get("folder", "a", { oneWay: true }).busy();
  await mesh.get("folder", "a", { oneWay: true }).slowly("run", PHOTO, "b");
  for (const restart of [mesh.crash, mesh.crashWorker, mesh.crash]) {
    await restart();
    await mesh.advance(40_000);
  }
  await mesh.advance(200_000);
  expect(await mesh.get("folder", "b").log()).toEqual(["run 1"]);
  await mesh.get("folder", "closed").setOpen(true);
  const [letter] = mesh.deadLetters.list();
  await mesh.deadLetters.replay(letter.id);
  await mesh.settle();
  expect(isPhoto(await mesh.get("folder", "closed").file("late"))).toBe(true);
  expect(await storedParts(mesh)).toBe(0);
});

test.each([{}, { where: { isOpen: true } }, { at: "in 1s" }])(
  "all(%o) takes large arguments and gives large results",
  async (options) => {
    const mesh = await start();
    for (const key of "abc") await mesh.get("folder", key).setOpen(true);
    const { ready, values } = await mesh.all("folder", options).echo(PHOTO);
    expect([ready, [...values.values()].map(isPhoto)]).toEqual([3, [true, true, true]]);
    expect(await storedParts(mesh)).toBe(0);
  },
);

test("16 MiB pass on real threads, from a client and by POST once the server allows it", async () => {
  const kinds = new URL("../agents/file-kinds.mjs", import.meta.url);
  const mesh = await startNamed({ kinds, dataDir: temporaryDirectory() });
  const server = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  await attachMesh(mesh, server, { limits: { maxMessageBytes: 24 * MIB } });
  const url = `http://127.0.0.1:${server.address().port}/mesh`;
  const client = await connectMesh({ url });
  onTestFinished(() => client.close());
  const largest = Buffer.alloc(16 * MIB, "ab");
  expect(await client.get("folder", "a").put("largest", largest)).toBe(16 * MIB);
  await mesh.named.flush();
  expect(largest.equals(await mesh.get("folder", "a").file("largest"))).toBe(true);
  const body = JSON.stringify(["text", "é".repeat(4 * MIB)]);
  const response = await fetch(`${url}/folder/a/put`, { method: "POST", body });
  expect(await response.json()).toBe(4 * MIB);
  await expect(mesh.get("folder", "a").put("x", new Uint8Array(17 * MIB))).rejects.toThrow(
    /the arguments are \d+ bytes, at most 16777216/,
  );
  expect(await storedParts(mesh)).toBe(0);

  // A failing store rejects the call, and holds up no later one.
  vi.spyOn(mesh.named.store, "swap").mockRejectedValueOnce(new Error("disk full"));
  const calls = [PHOTO, [1]].map((bytes) => codeOf(mesh.get("folder", "a").put("x", bytes)));
  expect(await Promise.all(calls)).toEqual(["MESH_STORE", "1"]);
}, 60_000);

test("a client's upload lets its calls of other agents pass, and holds those of the same", async () => {
  const mesh = await start();
  const client = await mesh.connect({ latencyMs: 50 });
  const ended = [];
  const put = (key, name, bytes) =>
    client
      .get("folder", key)
      .put(name, bytes)
      .then(() => ended.push(name));
  const text = '"😀\\'.repeat(100_000);
  await Promise.all([
    put("a", "photo", PHOTO),
    put("c", "text", text),
    put("a", "caption", [1]),
    put("b", "other", [1]),
  ]);
  expect(ended).toEqual(["other", "photo", "caption", "text"]);
  expect((await mesh.get("folder", "c").file("text")) === text).toBe(true);
});

test("an upload begins again after a cut, and a cancelled one never arrives", async () => {
  const mesh = await start();
  const client = await mesh.connect({ latencyMs: 50 });
  const abort = new AbortController();
  const a = client.get("folder", "a");
  const outcomes = Promise.all([
    client.get("folder", "a", { signal: abort.signal }).put("no", PHOTO).catch(String),
    a.put("photo", PHOTO),
    a.halves(PHOTO).next(),
    a.put("caption", [1]),
  ]);
  await mesh.advance(60);
  abort.abort("enough");
  await mesh.advance(100);
  client.cut();
  client.restore();
  expect(await outcomes).toEqual(["enough", 600_000, { done: false, value: 300_000 }, 1]);
  expect(await mesh.get("folder", "a").log()).toEqual(["photo", "caption"]);
});

test("a stop drains the calls whose arguments are still being stored, and those behind them", async () => {
  const kinds = new URL("../agents/file-kinds.mjs", import.meta.url);
  const options = { kinds, dataDir: temporaryDirectory(), workers: 1 };
  const mesh = await startNamed(options);
  const calls = Promise.all([
    codeOf(mesh.get("folder", "a").put("awaited", bytesOf(4 * MIB))),
    codeOf(mesh.get("folder", "a", { oneWay: true }).put("one-way", PHOTO)),
    codeOf(mesh.get("folder", "a").put("small", bytesOf(1))),
  ]);
  const stopped = mesh.stop({ deadlineMs: Number.POSITIVE_INFINITY });
  expect(await codeOf(mesh.get("folder", "a").put("late", PHOTO))).toBe("MESH_STOPPED");
  await stopped;
  expect(await calls).toEqual([`${4 * MIB}`, "undefined", "1"]);
  await using next = await startNamed(options);
  expect(await next.get("folder", "a").log()).toEqual(["awaited", "one-way", "small"]);
}, 60_000);

test("a download stops when its call is aborted, and the agent's next long result is whole", async () => {
  const kinds = new URL("../agents/file-kinds.mjs", import.meta.url);
  await using mesh = await startNamed({ kinds, workers: 1 });
  await mesh.get("folder", "a").put("film", new Uint8Array(15 * MIB));
  await mesh.get("folder", "a").put("photo", PHOTO);
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  await attachMesh(mesh, server, { allow: () => true });
  const abort = new AbortController();
  let received = 0;
  // Holds the download from its first parts until the cancellation has passed.
  const proxy = createTcpServer((near) => {
    const far = connect(server.address().port, "127.0.0.1");
    for (const socket of [near, far]) socket.on("error", () => {});
    near.pipe(far);
    near.on("data", () => far.resume());
    far.on("end", () => near.end());
    far.on("data", (data) => {
      near.write(data);
      received += data.length;
      if (received < 300_000 || abort.signal.aborted) return;
      far.pause();
      abort.abort(new Error("no longer wanted"));
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    proxy.close();
    server.close();
  });
  await using client = await connectMesh({ url: `ws://127.0.0.1:${proxy.address().port}/mesh` });
  const film = client.get("folder", "a", { signal: abort.signal }).file("film");
  await expect(film).rejects.toThrow("no longer wanted");
  expect(isPhoto(await client.get("folder", "a").file("photo"))).toBe(true);
  // The film has 20 MiB as base64, of which the sockets' buffers hold less than 12.
  expect(received).toBeLessThan(15 * MIB);
}, 60_000);

test("operators see that a dead letter has large arguments, and a run's on one line", async () => {
  const mesh = await start();
  await mesh.get("folder", "a").setOpen(false);
  for (const bytes of [bytesOf(1), PHOTO])
    await mesh.get("folder", "a", { oneWay: true }).put("x", bytes);
  await mesh.get("folder", "b", { oneWay: true }).slowly("x", PHOTO, "c");
  await mesh.advance(100);
  const letters = mesh.deadLetters.list();
  expect(letters.map(({ hasLargeArguments }) => hasLargeArguments)).toEqual([true, undefined]);
  const [{ id }] = await mesh.named.runs.list();
  const { args } = await mesh.named.runs.show("folder:b", id);
  expect(args).toContain("[ 'x', Uint8Array(600000) [ ");
});
