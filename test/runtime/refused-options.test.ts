// The calls that only a real mesh has, or that it implements apart from the test kit.
import { createServer } from "node:http";
import { expect, test } from "vitest";
import { attachMesh, createMesh, serveMesh } from "../../dist/index.js";
import { KINDS } from "../support/named.ts";

test("a misspelled option is refused, and the mesh keeps running", async () => {
  await using mesh = await createMesh({
    kinds: KINDS,
    maxActive: 64,
    workers: 1,
    log: "silent",
    remoteKinds: { bulb: {} },
  });
  await using clients = await attachMesh(mesh, createServer(), { allow: () => true });
  const calls = [
    [() => mesh.stop({ deadline: 0 }), '"deadlineMs"'],
    [() => serveMesh(mesh, { tokenrole: "observe" }), '"tokenRole"'],
    [() => serveMesh(mesh, { tokenRole: "observer" }), "one of observe"],
    [() => clients.disconnect("ada", { reconect: true }), '"reconnect"'],
    [() => mesh.devices.keys.list("bulb", { limt: 1 }), '"limit"'],
    [() => mesh.devices.keys.rotate("bulb:a", { publickey: "00" }), '"publicKey"'],
  ];
  for (const [call, text] of calls)
    await expect(async () => call()).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
      message: expect.stringContaining(text),
    });
  expect(mesh.status().state).toBe("running");
});
