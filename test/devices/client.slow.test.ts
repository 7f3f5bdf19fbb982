// `mesh-30k/client` against a real mesh, with default options.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { createGateway, fileKeyStore, joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import type { Mesh, MeshServer } from "../../index.ts";
import { Cable } from "../support/cable.ts";
import { selfSigned } from "../support/certificate.ts";
import { until } from "../support/mesh.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const joinToken = "a-join-token-for-the-tests";
const remoteKinds = { lamp: { joinToken }, bulb: { joinToken }, bell: { joinToken } };
const CLIENT = new URL("../../dist/features/client/node.js", import.meta.url);

let mesh: Mesh;
let server: MeshServer;

beforeAll(async () => {
  mesh = await startNamed({
    kinds: new URL("../agents/bank-kinds.mjs", import.meta.url),
    maxActive: 1_000,
    remoteKinds,
  });
  server = await serveMesh(mesh);
});

afterAll(async () => {
  await server.close();
  await mesh.stop({ deadlineMs: 0 });
});

async function joined(key, options = {}) {
  const link = await joinMesh({
    url: server.origin,
    kind: "lamp",
    key,
    joinToken,
    keyStore: new Map(),
    ...options,
  });
  onTestFinished(() => link.close());
  return link;
}

test("a device with a wrong clock acts at T, answers calls, and calls named agents", async () => {
  const clock = { nowMs: () => Date.now() - 3_600_000 };
  const flash = (ctx, color) => ({ color, wallMs: Date.now(), atMs: ctx.atMs });
  const link = await joined("porch", { clock, actions: { flash } });
  const at = new Date(Date.now() + 2_000);
  const { color, wallMs, atMs } = (await mesh.all("lamp", { at }).flash("red")).values.get("porch");
  expect(color).toBe("red");
  expect(Math.abs(atMs + 3_600_000 - at.getTime())).toBeLessThan(500);
  expect(wallMs - 3_600_000).toBeGreaterThanOrEqual(Math.floor(atMs));
  expect(await mesh.get("lamp", "porch").flash("blue")).toMatchObject({ color: "blue" });
  await expect(mesh.get("lamp", "porch").dim()).rejects.toThrow(/expected one of lamp \(flash\)/);
  await link.get("account", "ada").deposit(7);
  expect(await link.get("account", "ada").read()).toEqual({ sent: [], received: [7] });
  await expect(link.get("account", "ada").fly()).rejects.toMatchObject({
    code: "MESH_UNKNOWN_ACTION",
  });
});

test("a message whose connection is lost while it runs is handled once", async () => {
  const cable = await Cable.to(Number(new URL(server.origin).port));
  onTestFinished(() => cable.close());
  let runs = 0;
  const ring = () => {
    cable.cut();
    return ++runs;
  };
  const url = `ws://127.0.0.1:${cable.port}/join`;
  await joined("door", { url, kind: "bell", actions: { ring }, onStatus: () => cable.reconnect() });
  expect(await mesh.get("bell", "door").ring()).toBe(1);
});

test("a restarted program joins again from any directory, without the token", async () => {
  const home = temporaryDirectory();
  const run = async (options) => {
    const source = `import { joinMesh } from "${CLIENT}";
      const link = await joinMesh(${JSON.stringify({ url: server.origin, kind: "bell", key: "../a b", ...options })});
      console.log(link.publicKey);
      await link.close();`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", source], {
      cwd: temporaryDirectory(),
      env: { HOME: home },
    });
    let said = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (said += text));
    await once(child, "close");
    return said;
  };
  const publicKey = await run({ joinToken });
  expect(publicKey).toMatch(/^[0-9a-f]{64}\n$/);
  expect(await run({})).toBe(publicKey);
  const directory = join(home, ".local/state/mesh-30k/device-keys");
  expect(
    readdirSync(directory).map((name) => statSync(join(directory, name)).mode & 0o777),
  ).toEqual([0o600]);
});

test("a wrong URL, token, kind or key is refused with its reason", async () => {
  const closed = await Cable.to(Number(new URL(server.origin).port));
  const { port } = closed;
  await closed.close();
  await joined("taken", { kind: "bell" });
  const cases = [
    [
      { url: `ws://127.0.0.1:${port}`, connectTimeoutMs: 0 },
      "unreachable",
      /ECONNREFUSED.*check the URL/,
    ],
    [
      { url: `${server.origin}/jion?secret` },
      "unreachable",
      /\/jion: the server answered HTTP 404/,
    ],
    [{ joinToken: "not-the-join-token" }, "wrong-token", /"bell:new".*token/],
    [{ joinToken: undefined }, "wrong-token", /token/],
    [{ kind: "lump" }, "unknown-kind", /lump/],
    [{ key: "taken" }, "wrong-key", /bell:taken/],
  ];
  for (const [options, reason, message] of cases) {
    const error = await joined("new", { kind: "bell", ...options }).catch((thrown) => thrown);
    expect([error.name, error.reason, error.message]).toEqual([
      "JoinError",
      reason,
      expect.stringMatching(message),
    ]);
  }
});

test("a gateway's agents share a TLS connection, and a refusal or a leave affects only one", async () => {
  const tls = selfSigned("localhost");
  await using secure = await serveMesh(mesh, { tls });
  const url = `wss://localhost:${new URL(secure.origin).port}/join`;
  await until("no device is connected", () => mesh.devices.endpoint.status().connections === 0);
  await using gateway = createGateway({ url, ca: tls.cert, joinToken, keyStore: new Map() });
  const add = (key, options) =>
    gateway.join({ kind: "bulb", key, actions: { name: (ctx) => ctx.key }, ...options });
  const keys = Array.from({ length: 20 }, (_, i) => `b${i}`);
  const refused = [
    { joinToken: "not-the-join-token" },
    { key: "k".repeat(513) },
    { key: "é".repeat(300) },
  ].map((options, i) => add(`bad${i}`, options).catch(({ name }) => name));
  const [first] = await Promise.all(keys.map((key) => add(key)));
  expect(await Promise.all(refused)).toEqual(["JoinError", "InvalidOptionError", "JoinError"]);
  await first.close();
  await until("it has left", () => mesh.devices.endpoint.status().agents === 19);
  const { values } = await mesh.all("bulb").name();
  expect([...values.values()].sort()).toEqual(keys.slice(1).sort());
  expect(mesh.devices.endpoint.status().connections).toBe(1);
});

test("a device replaces its key when the mesh asks, and closes when it is revoked", async () => {
  const keyStore = new Map();
  const link = await joined("old", { kind: "bell", keyStore });
  const before = link.publicKey;
  await mesh.devices.keys.rotate("bell:old");
  await until("the key is replaced", () => link.publicKey !== before);
  await link.close();
  const again = await joined("old", {
    kind: "bell",
    keyStore,
    joinToken: undefined,
    onStatus() {},
  });
  expect((await mesh.devices.keys.revoke("bell:old")).publicKey).toBe(again.publicKey);
  expect(await again.closed).toMatchObject({ reason: "revoked" });
});

test("opens key files of format 1, also one in the middle of a rotation", async () => {
  const directory = temporaryDirectory();
  cpSync(new URL("../fixtures/client-keys/", import.meta.url), directory, { recursive: true });
  const keyStore = fileKeyStore(directory);
  const links = [await joined("stored", { keyStore }), await joined("Küche 1", { keyStore })];
  expect(links.map(({ publicKey }) => publicKey)).toEqual([
    "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
    "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c",
  ]);
});
