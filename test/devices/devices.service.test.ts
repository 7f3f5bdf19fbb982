// The manual's walk-through, the example devices and the dashboard, each against a real mesh.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { Program } from "../support/program.ts";
import { devicePython, testWith } from "../support/programs.ts";
import { blocksOf, consoleOf, fileName } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const joinToken = "a-join-token-for-the-tests";

async function servedMesh() {
  const mesh = await createMesh({ remoteKinds: { lamp: { joinToken } }, log: "silent" });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const server = await serveMesh(mesh);
  onTestFinished(() => server.close());
  return { mesh, server };
}

function start(command, args, env, cwd = ROOT) {
  const child = spawn(command, args, { cwd, env: { ...process.env, ...env } });
  const program = { child, said: "", ended: once(child, "close") };
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (text) => (program.said += text));
  onTestFinished(() => void child.kill("SIGKILL"));
  const says = (pattern) => expect.poll(() => program.said, { timeout: 40_000 }).toMatch(pattern);
  return Object.assign(program, { says });
}

async function newPage(context, errors) {
  const page = await context.newPage();
  page.on("pageerror", ({ message }) => errors.push(message));
  return page;
}

test("by following the manual, a second terminal joins a running mesh and acts at T", async () => {
  const project = temporaryDirectory();
  mkdirSync(join(project, "node_modules"));
  symlinkSync(ROOT, join(project, "node_modules/mesh-30k"), "dir");
  writeFileSync(join(project, "package.json"), '{ "type": "module" }');
  const [line] = consoleOf("docs/devices.md", "npx mesh-30k start").typed;
  const mesh = new Program(project, [...line.split(" ").slice(2), "--http", "127.0.0.1:0"]);
  onTestFinished(() => void mesh.child.kill("SIGKILL"));
  const [, host] = await mesh.says(/ws:\/\/([\d.:]+)\/join/);

  const lamp = blocksOf("docs/devices.md").find((block) => fileName(block) === "lamp.js");
  writeFileSync(join(project, "lamp.js"), placed(lamp.text, { "127.0.0.1:7300": host }));
  await using device = new Terminal(project);
  device.type(...consoleOf("docs/devices.md", "JOIN_TOKEN=").typed);
  await device.says(/joined as lamp:porch/);

  mesh.child.stdin.write(`${consoleOf("docs/devices.md", "mesh> cascade").typed.join("\n")}\n`);
  await device.says(/porch flashes red at .*\nporch flashes blue at /);
  await mesh.says(/acting − T[\s\S]*lamp:porch.*online/);
  expect(mesh.out + mesh.talk).not.toContain("error: ");
});

testWith("python3-websockets")(
  "the Python lamp acts at T, reconnects, and keeps its key",
  async () => {
    const { mesh, server } = await servedMesh();
    const cable = await Cable.to(Number(new URL(server.origin).port));
    onTestFinished(() => cable.close());
    const args = [
      join(ROOT, "examples/python-device/lamp.py"),
      "gärten",
      `ws://127.0.0.1:${cable.port}/join`,
    ];
    const directory = temporaryDirectory();
    const python = (token) => start(devicePython(), args, { JOIN_TOKEN: token }, directory);
    const refused = python("not-the-join-token");
    expect([(await refused.ended)[0], refused.said]).toEqual([
      1,
      expect.stringContaining("wrong-token"),
    ]);

    const lamp = python(joinToken);
    await lamp.says(/joined as lamp:gärten/);
    const at = new Date(Date.now() + 2_000);
    const printedMs = once(lamp.child.stdout, "data").then(() => Date.now());
    const { values } = await mesh.all("lamp", { at }).flash("red");
    expect([...values]).toEqual([["gärten", "red"]]);
    expect(await printedMs).toBeGreaterThan(at.getTime() - 500);
    await expect(mesh.get("lamp", "gärten").dim()).rejects.toThrow(
      /expected one of lamp \(flash\)/,
    );

    cable.cut();
    cable.reconnect();
    expect(await mesh.get("lamp", "gärten").flash("blue")).toBe("blue");
    lamp.child.kill("SIGKILL");
    await lamp.ended;
    expect(lamp.said.match(/^flash .*/gm)).toEqual(['flash "red"', 'flash "blue"']);
    await python("").says(/joined as/);
  },
);

testWith("chromium")(
  "every tab of the lamp page flashes at T, also after a reload and with slowed timers",
  async () => {
    const { mesh, server } = await servedMesh();
    const site = start(process.execPath, ["examples/browser-lamps/serve.js"], {
      JOIN_TOKEN: joinToken,
      MESH_URL: server.origin,
    });
    await site.says(/http\S+\n/);
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const context = await browser.newContext();
    const errors = [];
    const pages = await Promise.all([0, 1, 2].map(() => newPage(context, errors)));
    // As Chromium does in a tab that has been hidden for some minutes.
    await pages[2].addInitScript(() => {
      const { setTimeout: later } = window;
      window.setTimeout = (run) => later(run, 60_000);
    });
    const nameOf = async (page) => {
      await page.locator("#status", { hasText: "online" }).waitFor();
      return page.textContent("#name");
    };
    await Promise.all(pages.map((page) => page.goto(/http\S+/.exec(site.said)[0])));
    const names = await Promise.all(pages.map(nameOf));
    await pages[0].reload();
    expect(await nameOf(pages[0])).toBe(names[0]);

    const at = new Date(Date.now() + 3_000);
    const { values } = await mesh.all("lamp", { at }).flash("gold");
    expect(Date.now()).toBeGreaterThan(at.getTime() - 500);
    expect([...values.keys()].map((key) => `lamp:${key}`).sort()).toEqual(names.toSorted());
    for (const page of pages)
      expect(await page.textContent("#last")).toMatch(/^flash 1: gold, [\d.]+ ms after T$/);

    // Without a keyStore, the key is in localStorage.
    const joinByDefault = (token) =>
      pages[1].evaluate(`import("./client.js").then(async ({ joinMesh }) => {
      const link = await joinMesh({ url: "${server.origin}", kind: "lamp", key: "desk", joinToken: "${token}" });
      return link.publicKey;
    })`);
    const publicKey = await joinByDefault(joinToken);
    await pages[1].reload();
    expect(await joinByDefault("")).toBe(publicKey);

    const isOnline = () =>
      [...mesh.devices.endpoint.online()].some(({ address }) => address === names[0]);
    expect(isOnline()).toBe(true);
    await pages[0].close();
    await until("the closed tab is offline", () => !isOnline());
    expect(errors).toEqual([]);
  },
);

testWith("chromium")(
  "the dashboard lists devices with their presence, latency and clock, as text",
  async () => {
    const { server } = await servedMesh();
    const key = `<img src="x"> & 'more'`;
    const options = { url: server.origin, kind: "lamp", joinToken, keyStore: new Map() };
    await using _ = await joinMesh({ ...options, key, clock: { nowMs: () => Date.now() - 4_500 } });
    await using leaving = await joinMesh({ ...options, key: "hall" });
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const errors = [];
    const page = await newPage(browser, errors);
    await page.goto(server.url);
    await page.locator("#devices-title", { hasText: "2 of 2 online" }).waitFor();
    const cells = await page
      .locator("#devices tr", { hasText: "more" })
      .locator("td")
      .allTextContents();
    expect(cells).toEqual([
      `lamp:${key}`,
      "online",
      expect.stringMatching(/^[\d.]+ms$/),
      expect.stringMatching(/^−4\.\d+s$/),
    ]);
    expect(await page.locator("main img").count()).toBe(0);

    await leaving.close();
    await page.locator("#devices tr", { hasText: /lamp:hall\s*offline/ }).waitFor();
    await page.locator("#status", { hasText: "1 online, 1 offline" }).waitFor();
    await page.locator("#devices button", { hasText: "more" }).click();
    expect(await page.textContent("#agent-title")).toBe(`lamp:${key}`);
    await page.locator("#agent", { hasText: /clock offset\s*−4\./ }).waitFor();
    await page.locator("#devices").scrollIntoViewIfNeeded();
    if (process.env.SHOTS)
      await page.screenshot({ path: join(process.env.SHOTS, "devices.png"), fullPage: true });
    expect(errors).toEqual([]);
  },
);
