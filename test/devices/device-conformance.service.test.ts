// One suite for the JavaScript and the Python client, each in its own process, against a real mesh.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, onTestFinished } from "vitest";
import { serveMesh } from "../../dist/index.js";
import type { Mesh, MeshServer } from "../../index.ts";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { startNamed } from "../support/named.ts";
import { devicePython, testWith } from "../support/programs.ts";

const joinToken = "a-join-token-for-the-tests";
const pathOf = (relative) => fileURLToPath(new URL(relative, import.meta.url));
const directory = mkdtempSync(join(tmpdir(), "mesh-30k-conformance-"));
const site = join(directory, "site");
let mesh: Mesh;
let server: MeshServer;
let devices = 0;

beforeAll(async () => {
  const kinds = pathOf("../agents/twin-kinds.mjs");
  mesh = await startNamed({ kinds, maxActive: 1000, remoteKinds: { lamp: { joinToken } } });
  server = await serveMesh(mesh);
});

afterAll(async () => {
  await server.close();
  await mesh.stop({ deadlineMs: 0 });
  rmSync(directory, { recursive: true, force: true });
});

let python: string | undefined;

/** Installs the package with pip, from a copy because pip builds in place. */
function installedPython() {
  if (python !== undefined) return python;
  python = devicePython();
  const source = join(directory, "source");
  cpSync(pathOf("../../features/client/python"), source, { recursive: true });
  const offline = ["--no-index", "--no-deps", "--no-build-isolation"];
  execFileSync(python, ["-m", "pip", "install", ...offline, "--target", site, source], {
    stdio: "pipe",
  });
  expect(existsSync(join(site, "mesh30k/py.typed"))).toBe(true);
  return python;
}

describe.each([
  ["JavaScript", () => process.execPath, "mjs", testWith()],
  ["Python", installedPython, "py", testWith("python3-websockets")],
])("the %s client", (_, interpreter, extension, test) => {
  async function start({ key = `lämp ${++devices}`, token = joinToken } = {}) {
    const program = interpreter();
    const cable = await Cable.to(Number(new URL(server.origin).port));
    const script = pathOf(`../support/conformance-device.${extension}`);
    const child = spawn(program, [script, `ws://127.0.0.1:${cable.port}`, key, token, directory], {
      env: { ...process.env, PYTHONPATH: site, PYTHONUTF8: "1" },
    });
    const ended = once(child, "close");
    onTestFinished(async () => {
      child.kill("SIGKILL");
      await cable.close();
    });
    const lines = [];
    for (const input of [child.stdout, child.stderr])
      createInterface(input).on("line", (line) => lines.push(line));
    const says = (line) => expect.poll(() => lines, { timeout: 40_000 }).toContain(line);
    const lamp = (options = {}) => mesh.get("lamp", key, options);
    return { key, child, cable, ended, lines, says, lamp, twin: mesh.get("twin", key) };
  }

  test("keeps values as they are, and a bad one fails only its message", async () => {
    const { lamp, lines } = await start();
    const value = {
      plain: [null, true, 1.5, "é😀\ud800", { $type: "Date" }],
      numbers: [Number.NaN, -Infinity, -0, 2n ** 70n],
      binary: [Buffer.from([0, 255]), new Float32Array([1, 2, 3]).subarray(1)],
      others: [new Date(1234), new Map([[1, new Set(["a"])]])],
    };
    expect(await lamp().echo(value)).toStrictEqual(value);
    expect(await lamp().ask("echo", value)).toStrictEqual(value);
    expect(await lamp().echo(null)).toBe(null);
    await expect(lamp().echo({ a: /x/ })).rejects.toThrow("args.0.a is of the type RegExp");
    await expect(lamp().unsendable()).rejects.toThrow("value.inner is of the type");
    const codes = ["large", "fail", "fly"].map((name) =>
      lamp()
        [name]()
        .catch(({ code }) => code),
    );
    expect(await Promise.all(codes)).toEqual([
      "MESH_PAYLOAD_TOO_LARGE",
      "TOO_HOT",
      "MESH_UNKNOWN_ACTION",
    ]);
    expect(lines).toEqual(["online"]);
  });

  if (extension === "py")
    test("reports tracebacks, survives a CancelledError, and blocks in one thread", async () => {
      const { lamp, lines, says } = await start();
      const { stack } = await lamp()
        .crash()
        .catch((error) => error);
      expect(stack).toMatch(/^KeyError: 'celsius'\n {4}at crash \(.*conformance-device\.py:\d+\)/);
      await says("KeyError: 'celsius'");
      await expect(lamp().give_up()).rejects.toMatchObject({ name: "CancelledError" });
      const abort = new AbortController();
      const blocked = lamp({ signal: abort.signal }).block().catch(String);
      await says("blocking");
      abort.abort();
      await Promise.all([blocked, lamp().note("next"), says("end next")]);
      const notes = lines.filter((line) => /^(begin|end) /.test(line));
      expect(notes).toEqual(["begin late", "end late", "begin next", "end next"]);
    });

  test("answers CONFLICT", async () => {
    const { lamp, says } = await start();
    await says("online");
    await expect(lamp().disagree(2)).rejects.toMatchObject({
      code: "MESH_CONFLICT",
      data: { type: "DATA_CONTRADICTION", expected: 1, received: 2 },
    });
  });

  test("prepares, and then acts at T", async () => {
    const { key, says } = await start();
    await says("online");
    const at = new Date(Date.now() + 2000);
    const [to, preparedMs, actedMs] = (await mesh.all("lamp", { at }).fade(7)).values.get(key);
    expect(to).toBe(7);
    expect(preparedMs).toBeLessThanOrEqual(actedMs);
    expect(actedMs).toBeGreaterThan(at.getTime() - 500);
  });

  test("runs one-way calls once and one at a time, through a lost connection", async () => {
    const { lamp, cable, lines, says } = await start();
    const numbers = Array.from({ length: 150 }, (_, i) => i);
    for (const i of numbers) await lamp({ oneWay: true }).note(i, i % 5);
    await says("begin 5");
    cable.cut();
    cable.reconnect();
    await lamp().echo(1);
    await says("end 149");
    expect(lines.filter((line) => /\d/.test(line))).toEqual(
      numbers.flatMap((i) => [`begin ${i}`, `end ${i}`]),
    );
  });

  test("takes an urgent call while it is busy, and cancels at an abort or a timeout", async () => {
    const { lamp, says, lines } = await start();
    const abort = new AbortController();
    const hanging = lamp({ signal: abort.signal }).hang("a").catch(String);
    await says("hanging a");
    expect(await lamp({ priority: 3 }).echo("stop")).toBe("stop");
    expect(lines).not.toContain("cancelled a");
    abort.abort();
    await Promise.all([hanging, says("cancelled a")]);
    await expect(lamp({ timeoutMs: 2000 }).hang("b")).rejects.toMatchObject({
      code: "MESH_TIMEOUT",
    });
    await says("cancelled b");
  });

  test("is known to the agents that it calls, and a cycle through it is refused", async () => {
    const { lamp, twin, key, child, says } = await start();
    expect(await lamp().ask("caller")).toBe(`lamp:${key}`);
    expect(await mesh.devices.tags.get(`lamp:${key}`)).toEqual({ floor: 2 });
    const cycle = { code: "MESH_ASK_CYCLE" };
    await expect(twin.command("ask", "report", "refused")).rejects.toMatchObject(cycle);
    await expect(lamp().ask("command", "echo", 1)).rejects.toMatchObject(cycle);
    const waiting = twin.command("note", "slow", 500);
    await says("begin slow");
    child.stdin.write("not by the handler\n");
    await Promise.all([waiting, says("reported not by the handler")]);
    expect(await twin.log()).toEqual(["not by the handler"]);
  });

  test("replaces a half-open link, and delivers the readings of that time in order", async () => {
    const { twin, child, cable, says, ended } = await start();
    await says("online");
    cable.blackHole();
    const readings = ["one-way 1", "one-way 2", "awaited", "one-way 3"];
    child.stdin.end(`${readings.join("\n")}\n`);
    expect((await ended)[0]).toBe(0);
    expect(await twin.log()).toEqual(readings);
  });

  test("stays below the rate limit in a burst of large calls", async () => {
    const { lamp, lines } = await start();
    expect(await lamp().burst(140)).toEqual(Array(140).fill(50_000));
    expect(lines).toEqual(["online"]);
  });

  test("begins a message that ends its program three times, and loses no other", async () => {
    const key = `rebooting ${extension}`;
    const lamp = mesh.get("lamp", key, { oneWay: true });
    await Promise.all([lamp.reboot(), lamp.note("after")]);
    for (let run = 0; run < 3; run++) expect((await (await start({ key })).ended)[0]).toBe(10);
    await (await start({ key })).says("end after");
  });

  test("needs the token once, replaces its key when asked, and closes when revoked", async () => {
    await (await start({ token: "wrong" })).says("closed wrong-token");
    const { key, says, child, ended } = await start();
    await says("online");
    const { keys } = mesh.devices;
    const { publicKey, address } = await keys.rotate(`lamp:${key}`);
    await until("it has a new key", async () => (await keys.get(address)).publicKey !== publicKey);
    child.kill("SIGKILL");
    await ended;
    const again = await start({ key, token: "" });
    await again.says("online");
    await keys.revoke(address);
    await again.says("closed revoked");
  });
});
