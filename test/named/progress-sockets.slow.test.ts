// ctx.progress on real threads and sockets.
import { once } from "node:events";
import { afterAll, beforeAll, expect, test } from "vitest";
import { WebSocket } from "ws";
import { applyEdits, EditType } from "../../base/api/protocol/edits.ts";
import { createMesh, type MeshWithKinds } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { serve } from "../support/served-clients.ts";

const kinds = new URL("../agents/progress-kinds.mjs", import.meta.url);
let mesh: MeshWithKinds;

beforeAll(async () => {
  mesh = await createMesh({ kinds, workers: 2, log: "silent" });
});
afterAll(() => mesh.stop());

test.each([
  ["a client that asks for it gets growing text as the added part", [null, true], true],
  ["a client without readsAppends gets the whole text", [{}], false],
])("%s", async (key, more, getsAppends) => {
  const { url } = await serve(mesh);
  const socket = new WebSocket(url);
  await once(socket, "open");
  socket.send(JSON.stringify([["hello", 1, "0".repeat(32), "ada"]]));
  await once(socket, "message");
  const edits = [];
  socket.on("message", (data) => edits.push(...JSON.parse(String(data)).flatMap((it) => it[2])));
  socket.send(JSON.stringify([["watch", 1, "report", key, "view", [], ...more]]));
  await once(socket, "message");
  const words = Array.from({ length: 50 }, (_, i) => `word${i} `);
  await mesh.get("report", key).write(words, 20);
  await expect.poll(() => applyEdits(undefined, edits).text).toBe(words.join(""));
  expect(edits.some(([type]) => type === EditType.APPEND)).toBe(getsAppends);
  expect(JSON.stringify(edits).split("word0 ").length - 1 === 2).toBe(getsAppends);
  socket.close();
});

test("the library's client asks for the added parts", async () => {
  const { connect, server } = await serve(mesh);
  const [[socket], client] = await Promise.all([once(server, "connection"), connect()]);
  const watch = await client.watch("report", "library").view();
  const words = ["x".repeat(100_000), ..."abcdefghijklmnopqrst"];
  await client.get("report", "library").write(words, 20);
  expect(watch.value.text).toBe(words.join(""));
  // Once as the draft, and once as the text.
  expect(socket.bytesWritten).toBeLessThan(210_000);
});

test("ask shows it on a terminal, and inspect and runs show print it", async () => {
  const dataDir = newDirectory();
  const own = await openMesh({ kinds, dataDir });
  await own.get("report", "a", { oneWay: true }).write(["half\u001b[2J done"], 600_000);
  await expect.poll(() => own.named.runs.list()).toHaveLength(1);
  for (const line of ["inspect report:a", "runs show report:a"]) {
    const { stdout } = await commandLine(dataDir, line);
    expect([/progress:? +half.* done/.test(stdout), stdout.includes("\u001b")]).toEqual([
      true,
      false,
    ]);
  }
  // It waits behind that run, and so shows the same for as long as the test needs.
  const ask = (showsProgress) =>
    commandLine(dataDir, "ask report:a changeLater --timeout 2s", { showsProgress });
  const [terminal, pipe] = await Promise.all([ask(true), ask(false)]);
  expect([terminal.stderr, pipe.stderr]).toEqual([expect.stringMatching(/\rhalf.* done/), ""]);
  await own.get("report", "a").stop();
});
