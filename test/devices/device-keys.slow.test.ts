// The keys of devices: enrolment, revocation, rotation, and how they are stored.

import { createPrivateKey } from "node:crypto";
import { cpSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { restoreBackup } from "../../dist/console/cli/data/restore.js";
import { readCut, serveMesh } from "../../dist/index.js";
import { writeBackup } from "../../dist/runtime/backups/backup-files.js";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import {
  JOIN_TOKEN,
  newIdentity,
  RawDevice,
  startJoinable,
  tryJoin,
} from "../support/raw-device.ts";

const NO_TOKEN = { joinToken: undefined };

test("of devices that enrol at once, one gets a name and one name gets a key", async () => {
  const { mesh, url } = await startJoinable({
    remoteKinds: { bulb: { joinToken: JOIN_TOKEN, maxDevices: 9 } },
  });
  const race = async (pairs) => {
    const gateway = await RawDevice.connect(url);
    gateway.send(
      pairs.map(([key, identity], agent) => gateway.joinFrame(key, identity, { agent })),
    );
    const answers = [];
    for (const _ of pairs) answers.push(await gateway.next("joined", "refused"));
    return answers.map(({ reason = "joined" }) => reason).sort();
  };
  const shared = newIdentity();
  expect(await race([1, 2, 3].map(() => ["a", newIdentity()]))).toEqual([
    "joined",
    "wrong-key",
    "wrong-key",
  ]);
  expect(await race([1, 2, 3].map((i) => [`b${i}`, shared]))).toEqual([
    "joined",
    "key-in-use",
    "key-in-use",
  ]);
  const many = await race(Array.from({ length: 10 }, (_, i) => [`c${i}`, newIdentity()]));
  expect(many).toEqual([...Array(7).fill("joined"), ...Array(3).fill("too-many-devices")]);
  expect(await mesh.devices.keys.counts()).toEqual({ bulb: 9 });
  expect(Object.keys(await mesh.named.counts()).filter((kind) => kind.startsWith("#"))).toEqual([]);
});

test("a revoked key is disconnected and never accepted again, and its name is blocked until it is forgotten", async () => {
  const { mesh, url } = await startJoinable();
  const device = await RawDevice.joined(url, "a");
  const { identity, instance, ticket } = device;
  expect(await mesh.devices.keys.revoke("bulb:a")).toMatchObject({ state: "revoked" });
  expect(await device.closed).toEqual({ code: 4008, reason: "revoked" });
  const again = await RawDevice.connect(url, { instance });
  expect(await again.join("a", undefined, { ticket })).toMatchObject({
    reason: "revoked",
    retry: false,
  });
  expect([await tryJoin(url, "a", identity), await tryJoin(url, "a", newIdentity())]).toEqual([
    "revoked",
    "revoked",
  ]);
  await mesh.devices.keys.forget("bulb:a");
  expect([await tryJoin(url, "a", identity), await tryJoin(url, "b", identity)]).toEqual([
    "revoked",
    "revoked",
  ]);
  expect(await tryJoin(url, "a", newIdentity(), NO_TOKEN)).toBe("wrong-token");
  expect(await tryJoin(url, "a", newIdentity())).toBe("joined");
  await expect(mesh.devices.keys.revoke("bulb:typo")).rejects.toMatchObject({
    code: "MESH_UNKNOWN_ACTOR",
  });
});

test("a rotation is asked for until the device has a new key, or sets one at once", async () => {
  const { mesh, url } = await startJoinable();
  const { keys } = mesh.devices;
  const [old, next, given] = [newIdentity(), newIdentity(), newIdentity()];
  const first = await RawDevice.joined(url, "a", old);
  await keys.rotate("bulb:a");
  await first.next("rotate");
  const second = await RawDevice.joined(url, "a", old);
  await second.next("rotate");
  second.send({ type: "rekey", agent: 0, ...second.proof("a", next) });
  await second.next("rekeyed");
  expect(await keys.get("bulb:a")).toMatchObject({ publicKey: next.publicKey, state: "valid" });
  expect(await tryJoin(url, "a", old)).toBe("wrong-key");

  await expect(keys.rotate("bulb:a", { publicKey: "00".repeat(32) })).rejects.toThrow(/^publicKey/);
  await keys.rotate("bulb:a", { publicKey: given.publicKey });
  expect(await second.closed).toEqual({ code: 4006, reason: "wrong-key" });
  expect(await tryJoin(url, "a", given, NO_TOKEN)).toBe("joined");
});

test("the command lists devices, and changes keys only for an admin", async () => {
  const { mesh, server, url } = await startJoinable();
  const run = async (args, { origin, token } = server) => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const request = { method: "POST", headers, body: JSON.stringify(args) };
    const response = await fetch(`${origin}/v1/commands/devices`, request);
    return response.ok ? response.json() : response.status;
  };
  const [, gone] = [await RawDevice.joined(url, "z"), await RawDevice.joined(url, "a")];
  await using operated = await serveMesh(mesh, { tokenRole: "operate" });
  expect(await run({ action: "revoke", device: "bulb:a" }, operated)).toBe(403);
  expect(await run({ action: "revoke", device: "bulb:z", dryRun: true })).toMatchObject({
    agents: { touched: 1 },
  });
  await run({ action: "revoke", device: "bulb:a" });
  await gone.closed;
  expect(await run({})).toMatchObject({
    total: 2,
    online: 1,
    devices: [
      { address: "bulb:z", presence: "online", latencyMs: expect.any(Number) },
      { address: "bulb:a", presence: "revoked", latencyMs: null },
    ],
    endpoint: { refusals: { revoked: 1 } },
  });
  expect((await run({ device: "bulb", limit: 1 })).devices).toHaveLength(1);
  const { address: device } = (await run({ device: "bulb" })).devices[0];
  const { tags } = await run({ action: "tag", device, set: "room=007,floor=2,old=" });
  expect(tags).toEqual({ room: "007", floor: 2 });
});

test("an ask without an answer says whether the device is offline or unknown", async () => {
  const { mesh, server, url } = await startJoinable();
  const [, gone] = [await RawDevice.joined(url, "mute"), await RawDevice.joined(url, "gone")];
  gone.socket.close();
  await until("it is offline", async () => (await mesh.named.counts()).bulb.offline === 1);
  const ask = async (address) => {
    const headers = { authorization: `Bearer ${server.token}`, "content-type": "application/json" };
    const body = JSON.stringify({ address, message: "read", timeout: 200 });
    const response = await fetch(`${server.origin}/v1/commands/ask`, {
      method: "POST",
      headers,
      body,
    });
    const { state, device } = await response.json();
    return [state, device];
  };
  expect(await Promise.all(["bulb:mute", "bulb:gone", "bulb:typo"].map(ask))).toEqual([
    [0, undefined],
    [0, "offline"],
    [0, "unknown"],
  ]);
});

test("keys and revocations survive a restart, and are part of a backup", async () => {
  const dataDir = temporaryDirectory();
  const first = await startJoinable({ dataDir });
  const [kept, revoked] = [
    await RawDevice.joined(first.url, "a"),
    await RawDevice.joined(first.url, "b"),
  ];
  await first.mesh.devices.keys.revoke("bulb:b");
  const { cut } = await first.mesh.liveCut();
  await first.stop();
  const { path } = await writeBackup(temporaryDirectory(), { cut, dataDir: undefined });
  const { data, state } = await restoreBackup(path, temporaryDirectory(), { env: {} });
  for (const options of [{ dataDir }, { dataDir: data, from: await readCut(state) }]) {
    const { url, stop } = await startJoinable(options);
    expect(await tryJoin(url, "a", newIdentity())).toBe("wrong-key");
    expect(await tryJoin(url, "a", kept.identity, NO_TOKEN)).toBe("joined");
    expect(await tryJoin(url, "b", revoked.identity)).toBe("revoked");
    await stop();
  }
});

test("opens the keys of format 1", async () => {
  const fixture = new URL("../fixtures/device-keys/", import.meta.url);
  const dataDir = temporaryDirectory();
  cpSync(new URL("agents.sqlite", fixture), `${dataDir}/journal/agents.sqlite`);
  const identities = JSON.parse(readFileSync(new URL("identities.json", fixture), "utf8"));
  const identity = (name) => ({
    publicKey: Buffer.from(identities[name].x, "base64url").toString("hex"),
    privateKey: createPrivateKey({ key: identities[name], format: "jwk" }),
  });
  const { mesh, url } = await startJoinable({ dataDir });
  const states = (await mesh.devices.keys.list("bulb")).map(
    ({ address, state }) => `${address} ${state}`,
  );
  expect(states).toEqual(["bulb:revoked revoked", "bulb:rotating rotating", "bulb:valid valid"]);
  expect(await tryJoin(url, "valid", identity("valid"), NO_TOKEN)).toBe("joined");
  expect(await tryJoin(url, "other", identity("valid"))).toBe("key-in-use");
  expect(await tryJoin(url, "forgotten", identity("forgotten"))).toBe("revoked");
});
