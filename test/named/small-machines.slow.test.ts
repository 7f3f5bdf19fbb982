// A mesh stays inside its container's memory and its limit of open files without being told, and spares an SD card.
import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import { projectWith, ROOT } from "../support/project.ts";
import { connectTo } from "../support/served-clients.ts";
import { blocksOf } from "../support/snippets.ts";

const KINDS = `import { defineKind } from "mesh-30k";
  export const note = defineKind({
    state: () => ({ text: "" }),
    actions: {
      write: (ctx, length) => void (ctx.state.text = ctx.key.padEnd(length, ".")),
      read: (ctx) => [ctx.state.text.replace(/[.]+$/, ""), ctx.state.text.length],
    },
  });`;

test.each([
  { length: 200_000, count: 160, dataDir: "data" },
  { length: 30_000, count: 800, dataDir: "data" },
  { length: 200_000, count: 160, dataDir: undefined },
])("agents are unloaded by their bytes, and keep their states: %j", async (given) => {
  const { node } = projectWith({
    // Leaves active agents the least: 16 MiB.
    "limit.cjs": "process.constrainedMemory = () => 200 * 2 ** 20;",
    "kinds.js": KINDS,
    "app.js": `import { createMesh } from "mesh-30k";
      const { length, count, dataDir } = ${JSON.stringify(given)};
      const mesh = await createMesh({ kinds: "./kinds.js", dataDir, workers: 1, watchdogMs: 30_000, log: "warn" });
      const keys = Array.from({ length: count }, (_, i) => "n" + i);
      const settled = async () => {
        while (mesh.status().agents.active * 2 * length > 16 * 2 ** 20) await new Promise((go) => setTimeout(go, 20));
      };
      await Promise.all(keys.map((key) => mesh.get("note", key).write(length)));
      await settled();
      const read = await Promise.all(keys.map((key) => mesh.get("note", key).read()));
      await settled();
      console.log(read.filter(([key, size], i) => key === keys[i] && size === length).length);
      await mesh.stop();`,
  });
  const ended = await node("--require", "./limit.cjs", "app.js");
  expect(ended).toEqual({ code: 0, stdout: `${given.count}\n`, stderr: "" });
});

test("a burst of calls, and all of the stored agents, keep only some of them in memory", async () => {
  const { node } = projectWith({
    "limit.cjs": "process.constrainedMemory = () => 200 * 2 ** 20;",
    "kinds.js": `import { defineKind } from "mesh-30k";
      const large = new Set();
      let most = 0;
      const noteLarge = (ctx) => (most = Math.max(most, large.add(ctx.key).size));
      export const note = defineKind({
        state: () => ({ text: "", calls: 0 }),
        onLoad: (ctx) => void (ctx.state.text && noteLarge(ctx)),
        onUnload: (ctx) => void large.delete(ctx.key),
        actions: {
          write(ctx) {
            ctx.state.text = ctx.key.padEnd(200_000, ".");
            noteLarge(ctx);
          },
          count: (ctx) => ++ctx.state.calls,
        },
      });
      export const probe = defineKind({
        state: () => ({}),
        actions: {
          measure() {
            gc();
            gc();
            return { most, mib: process.memoryUsage().arrayBuffers / 2 ** 20 };
          },
        },
      });`,
    "app.js": `import { createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", dataDir: "data", workers: 1, watchdogMs: 30_000, log: "warn" });
      const notes = Array.from({ length: 400 }, (_, i) => mesh.get("note", "n" + i));
      await Promise.all(notes.map((note) => note.write()));
      await Promise.all(notes.map((note) => note.count()));
      const { values } = await mesh.all("note", { stored: true }).count();
      const twice = [...values.values()].filter((calls) => calls === 2).length;
      console.log(JSON.stringify({ twice, ...(await mesh.get("probe", "p").measure()) }));
      await mesh.stop();`,
  });
  const ended = await node("--expose-gc", "--require", "./limit.cjs", "app.js");
  expect(ended).toMatchObject({ code: 0, stderr: "" });
  // The budget of 16 MiB is about 40 agents. All 400 states would take 76 MiB.
  const { twice, most, mib } = JSON.parse(ended.stdout);
  expect(twice).toBe(400);
  expect(most).toBeLessThan(150);
  expect(mib).toBeLessThan(50);
});

test("surplus connections are refused, and the journal can still open its next file", async () => {
  const { directory } = projectWith({
    "kinds.js": KINDS,
    "app.js": `import { createServer } from "node:http";
      import { attachMesh, createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", dataDir: "data", workers: 1, watchdogMs: 30_000, log: "warn" });
      const server = createServer().listen(0, "127.0.0.1");
      await attachMesh(mesh, server, { allow: () => true });
      console.log(server.address().port);`,
  });
  const child = spawn("sh", ["-c", 'ulimit -n 256 && exec "$0" app.js', process.execPath], {
    cwd: directory,
  });
  const exited = once(child, "close");
  onTestFinished(async () => void (child.kill("SIGKILL") && (await exited)));
  let warnings = "";
  child.stderr.on("data", (text) => (warnings += text));
  const port = Number((await once(child.stdout, "data"))[0]);
  const url = `ws://127.0.0.1:${port}/mesh`;
  const writer = await connectTo(url);

  // Clients are told why.
  const hello = async (): Promise<unknown[]> => {
    const socket = new WebSocket(url);
    onTestFinished(() => socket.terminate());
    socket.on("open", () =>
      socket.send(JSON.stringify([["hello", 1, randomUUID().replaceAll("-", ""), "ada"]])),
    );
    return JSON.parse((await once(socket, "message"))[0])[0];
  };
  let answer = await hello();
  while (answer[0] === "welcome") answer = await hello();
  expect(JSON.stringify(answer)).toContain("MESH_BUSY");

  // Connections that say nothing are closed.
  const silent = Array.from({ length: 200 }, () =>
    connect(port, "127.0.0.1")
      .on("error", () => {})
      .resume(),
  );
  onTestFinished(() => void silent.map((socket) => socket.destroy()));
  await expect.poll(() => warnings, { timeout: 30_000 }).toContain("MESH_OPEN_FILES");

  for (let round = 0; round < 20; round++)
    await Promise.all(
      Array.from({ length: 50 }, (_, i) => writer.get("note", `n${round}-${i}`).write(50_000)),
    );
  expect(warnings).not.toContain("EMFILE");
});

test("the manual's service for SD cards keeps its data through a restart and a reboot", async () => {
  const { directory } = projectWith({
    "kinds.js": KINDS,
    "mesh.yaml": "kinds: kinds.js\nworkers: 1\nhttp: 'off'\n",
  });
  const recipe = blocksOf("docs/raspberry-pi.md").find(({ text }) =>
    text.includes("RuntimeDirectory="),
  )?.text;
  expect(recipe).toMatch(/^RuntimeDirectoryPreserve=yes$/m);
  const wordsOf = (setting: string): string[] =>
    (new RegExp(`^${setting}=-?(.+)$`, "m").exec(recipe as string) as string[])[1]
      .replace("/usr/bin/node", process.execPath)
      .replaceAll(/\/var\/lib\/mesh-30k|\/opt\/mesh/g, directory)
      .split(" ");
  const data = join(directory, "run/data");
  const options = {
    cwd: directory,
    env: { ...process.env, MESH_DATA: data },
    encoding: "utf8",
  } as const;

  /** Starts the service, makes one call, and stops it as systemd does. */
  async function serveOnce(...call: string[]): Promise<string> {
    const [program, ...words] = wordsOf("ExecStart");
    const service = spawn(program, words, { ...options, stdio: ["ignore", "ignore", "pipe"] });
    const exited = once(service, "close");
    onTestFinished(async () => void (service.kill("SIGKILL") && (await exited)));
    let said = "";
    service.stderr.on("data", (text) => (said += text));
    await expect.poll(() => said, { timeout: 30_000 }).toContain("mesh ready");
    const answer = execFileSync(
      process.execPath,
      [join(ROOT, "runtime/index.js"), "ask", "note:a", ...call],
      options,
    );
    const [stopper, ...stop] = wordsOf("ExecStop");
    execFileSync(stopper, stop, options);
    expect((await exited)[0]).toBe(0);
    return answer;
  }

  await serveOnce("write", "7700");
  await serveOnce("write", "7701");
  rmSync(data, { recursive: true });
  expect(await serveOnce("read")).toContain("7701");
  await serveOnce("write", "7702");
  expect(await serveOnce("read")).toContain("7702");
}, 120_000);

test.each([
  { cores: 32, mib: 200, workers: undefined, expected: 1 },
  { cores: 32, mib: 512, workers: undefined, expected: 2 },
  { cores: 1, mib: 512, workers: undefined, expected: 1 },
  { cores: 32, mib: 200, workers: 2, expected: 2 },
])("the default number of workers suits the cores and the memory: %j", async (given) => {
  const { node } = projectWith({
    "container.cjs": `require("node:os").availableParallelism = () => ${given.cores};
      process.constrainedMemory = () => ${given.mib} * 2 ** 20;
      require("node:module").syncBuiltinESMExports();`,
    "kinds.js": KINDS,
    "app.js": `import { createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", workers: ${given.workers}, log: "silent" });
      console.log(String(mesh.status().workers.length));
      await mesh.stop();`,
  });
  const ended = await node("--require", "./container.cjs", "app.js");
  expect(ended).toEqual({ code: 0, stdout: `${given.expected}\n`, stderr: "" });
});
