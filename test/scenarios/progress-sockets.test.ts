// ctx.progress on real threads and sockets.
import { once } from "node:events";
import { afterAll, beforeAll, expect, test } from "vitest";
import { WebSocket } from "ws";
import { applyEdits, EditType } from "../../api/protocol/edits.ts";
import { createMesh, type MeshWithKinds } from "../../dist/index.js";
import { serve } from "../support/served-clients.ts";

const kinds = new URL("../agents/progress-kinds.mjs", import.meta.url);
let mesh: MeshWithKinds;

beforeAll(async () => {
  mesh = await createMesh({ kinds, workers: 2, log: "silent" });
});
afterAll(() => mesh.stop());

test.each([
  ["a client that asks for it gets growing text as the added part", [true], true],
  ["a client of release 0.3.0 gets the whole text", [], false],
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
