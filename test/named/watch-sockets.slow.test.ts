// Watches, large results and the order of results and events, on real threads and sockets.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { WebSocket } from "ws";
import { createMesh, type MeshWithKinds } from "../../dist/index.js";
import { serve } from "../support/served-clients.ts";

const kinds = new URL("../agents/watch-kinds.mjs", import.meta.url);
const numbers = (length) => Array.from({ length }, (_, i) => i + 1);
const dataDir = mkdtempSync(join(tmpdir(), "mesh-30k-watch-"));
let mesh: MeshWithKinds;

beforeAll(async () => {
  mesh = await createMesh({ kinds, dataDir, workers: 2, log: "silent" });
});
afterAll(() => mesh.stop().finally(() => rmSync(dataDir, { recursive: true })));

/** A client without the library, which has sent these frames. */
async function rawClient(url, ...frames) {
  const socket = new WebSocket(url);
  const messages = [];
  await once(socket, "open");
  socket.send(JSON.stringify([["hello", 1, "0".repeat(32), "ada"]]));
  await once(socket, "message");
  socket.on("message", (data) => messages.push(String(data))).send(JSON.stringify(frames));
  await once(socket, "message");
  return { socket, messages };
}

test.each([0, 100])("results and events keep their order on a board of %i kB", async (kB) => {
  const { connect } = await serve(mesh);
  const key = `order-${kB}`;
  await mesh.get("board", key).fill(kB, 1000);
  const follow = async (peer) => {
    const seen = [];
    await peer.subscribe("board", key, { changed: (version) => seen.push(version) });
    return { seen, board: peer.get("board", key) };
  };
  const peers = [await follow(mesh), await follow(await connect()), await follow(await connect())];
  const loop = async ({ board, seen }, reads) => {
    for (const id of numbers(25))
      seen.push(reads ? (await board.all()).version : await board.put({ id }));
  };
  await Promise.all(peers.flatMap((peer) => [0, 1, 0, 1].map((reads) => loop(peer, reads))));
  for (const { seen } of peers) expect(seen).toEqual(seen.toSorted((a, b) => a - b));
});

test("a result of 16 MiB arrives whole, and lets the calls of other agents pass", async () => {
  const { connect, server } = await serve(mesh);
  const [[socket], client] = await Promise.all([once(server, "connection"), connect()]);
  const length = 16 * 2 ** 20 - 4;
  const order = [];
  const large = client.get("board", "large").text(length);
  const later = client.get("board", "large").version();
  // Nothing leaves the server after the first part, so it is within the large result when the small one is ready.
  const write = vi.spyOn(socket, "write").mockImplementation((bytes, done) => {
    if (bytes.length > 60_000) write.mockRestore(socket.cork());
    return Socket.prototype.write.call(socket, bytes, done);
  });
  await expect.poll(() => socket.writableLength, { timeout: 30_000 }).toBeGreaterThan(60_000);
  const written = socket.writableLength;
  const small = client.get("board", "small").version();
  await expect.poll(() => socket.writableLength, { timeout: 30_000 }).toBeGreaterThan(written);
  socket.uncork();
  for (const [name, result] of Object.entries({ large, later, small }))
    void result.then(() => order.push(name));
  expect((await large) === "é😀\n".repeat(length / 7)).toBe(true);
  await later;
  expect(order).toEqual(["small", "large", "later"]);
});

test("a changed card of a large board is a small patch, and a slow watcher gets no backlog", async () => {
  const { url, server } = await serve(mesh);
  const board = mesh.get("board", "patches");
  await board.fill(400, 1000);
  const [[stream], { socket, messages }] = await Promise.all([
    once(server, "connection"),
    rawClient(url, ["watch", 1, "board", "patches", "all", []]),
  ]);
  const hasVersion = (n) =>
    expect.poll(() => messages.at(-1), { timeout: 30_000 }).toContain(`[0,"version",${n}]`);
  await hasVersion(await board.put({ id: 7, text: "new", column: "todo" }));
  expect(messages.map(({ length }) => length > 400_000 || length < 100)).toEqual([true, true]);
  const own = await mesh.watch("board", "patches").version();
  stream.cork();
  for (const n of numbers(50)) await board.put({ id: 7, text: `${n}`.repeat(10_000) });
  expect(stream.writableLength).toBeLessThan(60_000);
  stream.uncork();
  await hasVersion(own.value);
  socket.terminate();
});

test("a client's volatile events write nothing", async () => {
  const client = await (await serve(mesh)).connect();
  const heard = [];
  await client.subscribe("board", "cursors", { cursor: (it) => heard.push(it) });
  const revision = async () => {
    await mesh.named.flush();
    return (await mesh.named.store.load(["board:cursors"]))[0].record.slice(8, 16);
  };
  const revisions = new Set();
  for (const n of numbers(20)) {
    await client.get("board", "cursors").point(n);
    revisions.add(Buffer.from(await revision()).readDoubleLE());
  }
  await expect.poll(() => heard).toEqual(numbers(20));
  // An agent with subscribers commits once in ten seconds.
  expect(revisions.size).toBeLessThan(8);
});

test("a server closes while its clients are connected, and they return when it listens again", async () => {
  const { connect, server, port } = await serve(mesh);
  const client = await connect();
  await new Promise((resolve) => server.close(resolve));
  server.listen(port, "127.0.0.1");
  expect(await client.get("board", "closing").version()).toBe(0);
});
