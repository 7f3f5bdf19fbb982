// The commands of the command line reach a mesh that a program has made with createMesh.
import { spawnSync } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { existsSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { until } from "../support/mesh.ts";

const kinds = new URL("../agents/console-kinds.mjs", import.meta.url);

test("commands reach it through a private socket, are audited, and cannot stop it", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ kinds, dataDir });
  await mesh.get("lamp", "porch").set("gold", 40);
  expect(statSync(join(dataDir, "mesh.sock")).mode & 0o777).toBe(0o600);
  expect(existsSync(join(dataDir, "audit"))).toBe(false);
  expect((await commandLine(dataDir, "inspect lamp:porch")).stdout).toContain("gold");
  for (const line of ["runs", "dead-letters", "backup", "status"])
    expect(await commandLine(dataDir, line)).toMatchObject({ code: 0 });
  for (const line of ["stop", "backup --stop"]) {
    const { code, stderr } = await commandLine(dataDir, line);
    expect([code, stderr]).toEqual([1, expect.stringContaining(`kill ${process.pid}`)]);
  }
  expect(mesh.status().state).toBe("running");
  await mesh.stop();
  expect(readdirSync(dataDir).filter((name) => /^(mesh\.|s.{6}$)/.test(name))).toEqual([]);
  expect((await commandLine(dataDir, "status")).code).toBe(69);
  expect((await commandLine(dataDir, "audit")).stdout).toContain("backup");
});

test("a mesh that waits for the directory gets the socket of the one before", async () => {
  const dataDir = join(newDirectory(), "long-".repeat(30));
  const first = await openMesh({ kinds, dataDir });
  expect((await commandLine(dataDir, "ask lamp:porch set gold 1")).code).toBe(0);
  await expect(openMesh({ kinds, dataDir })).rejects.toMatchObject({ code: "MESH_DATA_IN_USE" });
  expect((await commandLine(dataDir, "status")).code).toBe(0);
  await Promise.all([openMesh({ kinds, dataDir, dataWaitMs: 60_000 }), first.stop()]);
  expect((await commandLine(dataDir, "ask lamp:porch set blue 1")).code).toBe(0);
  expect((await commandLine(dataDir, "audit verify")).code).toBe(0);
});

test("control: false makes no socket, and one that cannot be made is a warning", async () => {
  const [off, blocked] = [newDirectory(), newDirectory()];
  await openMesh({ kinds, dataDir: off, control: false });
  expect((await commandLine(off, "status")).code).toBe(69);
  mkdirSync(join(blocked, "mesh.sock", "in-the-way"), { recursive: true });
  const warned = once(process, "warning");
  const mesh = await openMesh({ kinds, dataDir: blocked, log: "error" });
  expect(await warned).toMatchObject([{ code: "MESH_NO_CONTROL" }]);
  expect(await mesh.get("lamp", "porch").set("gold", 1)).toEqual(["gold", 1]);
});

test("a connected console does not keep the program alive after its mesh has stopped", () => {
  const dataDir = newDirectory();
  const program = `
    import { once } from "node:events";
    import { connect } from "node:net";
    import { createMesh } from "mesh-30k";
    const mesh = await createMesh(${JSON.stringify({ kinds, dataDir, workers: 1, log: "silent" })});
    const socket = connect({ path: ${JSON.stringify(join(dataDir, "mesh.sock"))}, allowHalfOpen: true });
    while (!String(await once(socket, "data")).includes("hello"));
    socket.unref();
    await mesh.stop();`;
  const { status, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", program], {
    encoding: "utf8",
    timeout: 60_000,
  });
  expect([status, stderr]).toEqual([0, ""]);
});

test("dashboard serves on loopback until it is interrupted", async () => {
  const dataDir = newDirectory();
  await openMesh({ kinds, dataDir });
  const signals = new EventEmitter();
  let printed = "";
  const onOutput = (text: string): unknown => (printed += text);
  const ended = commandLine(dataDir, "dashboard --port 0", { signals, onOutput });
  await until("the URL", () => printed.includes("\n"));
  const { origin, search, hostname } = new URL(printed.split(" ")[1]);
  const statusOf = (path: string): Promise<unknown> =>
    fetch(origin + path).then(
      ({ status }) => status,
      () => "closed",
    );
  expect(hostname).toBe("127.0.0.1");
  expect(await statusOf(`/v1/commands/status${search}`)).toBe(200);
  expect(await statusOf("/v1/commands/status")).toBe(401);
  expect(await statusOf(`/v1/commands/dashboard${search}`)).toBe(400);
  signals.emit("SIGINT", "SIGINT");
  expect((await ended).code).toBe(0);
  await expect.poll(() => statusOf("/healthz"), { timeout: 20_000 }).toBe("closed");
});
