// What libraries in an agent module rely on: one run of their code, their files, their connections and their output.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { call, createMesh, until } from "../support/mesh.ts";
import { projectWith } from "../support/project.ts";
import { fileOf } from "../support/snippets.ts";

const TREE = { office: { agents: { clerk: 1 } } };
const QUICK = { windowMs: 0 };

async function start(source: string, options = {}) {
  const { directory } = projectWith({ "agent.js": source });
  const file = join(directory, "agent.js");
  const mesh = await createMesh({ agent: file, tree: TREE, log: "warn", ...options });
  onTestFinished(() => mesh.stop());
  return { mesh, file };
}

const mainWith = (agents: string): string => `
  import { createMesh } from "mesh-30k";
  const mesh = await createMesh({ agent: "./agent.js", tree: { office: { agents: ${agents} } }, log: "silent" });
  await mesh.stop();`;

test("the spare thread does not import the module", async () => {
  const { directory, node } = projectWith({
    "agent.js": `
      import { mkdirSync, appendFileSync } from "node:fs";
      appendFileSync("imports", "x");
      export const clerk = { init: () => ({}), receive() {} };`,
    "main.js": `
      import { mkdirSync, readFileSync } from "node:fs";
      import { createMesh } from "mesh-30k";
      const spare = new Promise((resolve) => process.on("worker", ({ threadId }) => threadId > 2 && resolve()));
      const tree = { office: { clusters: 10, agents: { clerk: 100 } } };
      const mesh = await createMesh({ agent: "./agent.js", tree, workers: 1, log: "silent" });
      await spare;
      // A stop waits until the spare has loaded.
      await mesh.stop();`,
  });
  expect(await node("main.js")).toMatchObject({ code: 0, stderr: "" });
  // The thread that tries the module, and the worker.
  expect(readFileSync(join(directory, "imports"), "utf8")).toBe("xx");
});

test("workers get the program's arguments, and all that their hooks print appears", async () => {
  const { node } = projectWith({
    "agent.js": `
      const [word] = process.argv.slice(2);
      if (word === undefined) throw new Error("no argument");
      const stopped = () => { for (let i = 0; i < 50; i++) console.log(word), console.error(word); };
      export const clerk = { init: () => ({}), receive() {}, stopped };`,
    // Blocking, as a terminal is. Otherwise Node's exit drops what a slow reader has not taken from the socket.
    "main.js": `
      for (const stream of [process.stdout, process.stderr]) stream._handle.setBlocking(true);
      ${mainWith("{ clerk: 20 }")}
      process.exit();`,
  });
  const all = "hi\n".repeat(1000);
  expect(await node("main.js", "hi")).toEqual({ code: 0, stdout: all, stderr: all });
});

test("a native add-on that cannot load on a worker points to the guide", async () => {
  const source = `throw new Error("Module did not self-register: 'i2c.node'.");`;
  await expect(start(source)).rejects.toThrow(/main thread: see docs\/raspberry-pi.md#hardware/);
});

test("a file among the copies of modules outlasts a start, and is named", async () => {
  const dataDir = join(projectWith({}).directory, "data");
  const saved = join(dataDir, ".reloaded", "1", "saved.txt");
  mkdirSync(dirname(saved), { recursive: true, mode: 0o700 });
  writeFileSync(saved, "monday");
  const { mesh } = await start("export const clerk = { init: () => ({}), receive() {} };", {
    dataDir,
  });
  expect(await mesh.reload(undefined, QUICK)).toMatchObject([{ outcome: "reloaded" }]);
  await mesh.stop();
  expect(mesh.logs().flatMap(({ fields }) => fields.files ?? [])).toEqual([saved]);
  expect(readFileSync(saved, "utf8")).toBe("monday");
});

test.each([
  [
    "agent.mjs",
    "#!/usr/bin/env node\nexport const clerk = CLERK;",
    '[import.meta.url, import.meta.dirname, import.meta.resolve("./new")]',
  ],
  ["agent.mts", "export const clerk: object = CLERK;", "[import.meta.url]"],
  [
    "agent.cjs",
    '// no import.meta\n"use strict";\nexports.clerk = CLERK;',
    "[__dirname, __filename, (function () { return !this; })()]",
  ],
])("a reloaded %s is still in its own place", async (name, source, place) => {
  const clerk = `{ init: () => ({}), receive: () => ({ state: 1, value: ${place} }) }`;
  const { directory } = projectWith({ [name]: source.replace("CLERK", clerk) });
  await using mesh = await createMesh({ agent: join(directory, name), tree: TREE, log: "silent" });
  const before = await call(mesh, "office/clerk", "where");
  expect(await mesh.reload(undefined, QUICK)).toMatchObject([{ outcome: "reloaded" }]);
  expect(await call(mesh, "office/clerk", "where")).toEqual(before);
});

test("a file that a reloaded module replaces by a rename is the real one", async () => {
  const { mesh, file } = await start(
    `import { mkdirSync, renameSync, writeFileSync } from "node:fs";
    const [draft, saved] = ["cfg.tmp", "cfg.json"].map((name) => new URL(name, import.meta.url));
    export const clerk = { init: () => ({}), receive(_, text) { writeFileSync(draft, text); renameSync(draft, saved); } };`,
    { dataDir: join(projectWith({}).directory, "data") },
  );
  await call(mesh, "office/clerk", "one");
  await mesh.reload(undefined, QUICK);
  await call(mesh, "office/clerk", "two");
  await mesh.stop();
  expect(readFileSync(join(file, "../cfg.json"), "utf8")).toBe("two");
});

const versioned = (name: string, { configure = "", restore = "" } = {}): string => `
  import { mkdirSync, appendFileSync } from "node:fs";
  export function configure({ events }, { signal }) {
    appendFileSync(events, "+${name} ");
    signal.addEventListener("abort", () => appendFileSync(events, "-${name} "));
    ${configure}
  }
  export const clerk = {
    init: () => ({}),
    receive(_, message) {
      if (message === "fail") throw new Error("failed");
      return { state: 1, value: "${name}" };
    },
    snapshot: () => 1,
    restore() { ${restore}; return {}; },
  };`;

test("the signal of configure aborts when its version is replaced, rolled back or stopped", async () => {
  const events = join(projectWith({}).directory, "events");
  const { mesh, file } = await start(versioned("a"), { agentOptions: { events } });
  const fails = "throw new Error('no')";
  const reload = async (source: string, options = QUICK) => {
    writeFileSync(file, source);
    return (await mesh.reload(undefined, options))[0].outcome;
  };
  expect(await reload(versioned("b", { restore: fails }))).toBe("reverted");
  expect(await reload(versioned("c", { configure: fails }))).toBe("reverted");
  const failing = reload(versioned("d"), { windowMs: 600_000 });
  await until("d runs", async () => (await call(mesh, "office/clerk", {})) === "d");
  mesh.tell("office/clerk", "fail");
  expect([await failing, await call(mesh, "office/clerk", {})]).toEqual(["reverted", "a"]);
  expect(await reload(versioned("e"))).toBe("reloaded");
  await mesh.stop();
  expect(readFileSync(events, "utf8")).toBe("+a +b -b +c -c +d -d +e -a -e ");
});

const NEVER = "return new Promise(() => {})";

test("a reload whose configure never settles is refused, and the old version is untouched", async () => {
  const events = join(projectWith({}).directory, "events");
  const { mesh, file } = await start(versioned("a"), { agentOptions: { events } });
  writeFileSync(file, versioned("b", { configure: NEVER }));
  const [{ module, outcome, why }] = await mesh.reload(undefined, QUICK);
  expect(outcome).toBe("refused");
  expect(why).toContain(`configure of ${module} has not finished`);
  expect(readFileSync(events, "utf8")).toBe("+a +b -b ");
  expect([await call(mesh, "office/clerk", {}), mesh.incidents()]).toEqual(["a", []]);
  writeFileSync(file, versioned("c"));
  expect(await mesh.reload(undefined, QUICK)).toMatchObject([{ outcome: "reloaded" }]);
});

test("a start names a slow configure and waits for it, until the stop command ends it", async () => {
  const { directory, node } = projectWith({
    "agent.js": `
      import { mkdirSync, existsSync } from "node:fs";
      export const configure = ({ gate }) =>
        new Promise((resolve) => setInterval(() => existsSync(gate) && resolve(), 20));
      export const clerk = { init: () => ({}), receive() {} };`,
  });
  const cli = (data: string, ...args: string[]) =>
    node("node_modules/mesh-30k/runtime/index.js", ...args, "--data", data);
  const run = async (data: string, opens: boolean) => {
    const [log, gate] = [join(directory, `${data}.log`), join(directory, `${data}.gate`)];
    const ended = cli(
      data,
      ...["start", "--agent", "./agent.js", "--tree", JSON.stringify(TREE), "--log-file", log],
      ...["--agent-options", JSON.stringify({ gate }), "--no-http", "--no-repl"],
    );
    const warning = /configure of \S*agent\.js has not finished/;
    const isNamed = () => existsSync(log) && warning.test(readFileSync(log, "utf8"));
    await expect.poll(isNamed, { timeout: 40_000 }).toBe(true);
    if (opens) {
      writeFileSync(gate, "");
      expect(await cli(data, "status")).toMatchObject({ code: 0 });
    }
    expect(await cli(data, "stop")).toMatchObject({ code: 0 });
    return ended;
  };
  expect(await Promise.all([run("slow", true), run("never", false)])).toMatchObject([
    { code: 0, stderr: expect.stringContaining("mesh ready") },
    { code: 0, stderr: expect.stringContaining("stopped before the mesh was ready") },
  ]);
});

test("an agent that listens reloads with the recipe, and is told of it otherwise", async () => {
  const { text } = fileOf("docs/fixed-reference.md", "listener.js");
  const path = join(projectWith({}).directory, "socket");
  const source = text.replace("listen(7000)", `listen(${JSON.stringify(path)})`);
  const { mesh, file } = await start(source, { tree: { office: { agents: { listener: 1 } } } });
  await until("it listens", () => existsSync(path));
  expect(await mesh.reload()).toMatchObject([{ outcome: "reloaded" }]);
  await until("it listens again", () => existsSync(path));
  expect(mesh.incidents()).toEqual([]);
  writeFileSync(
    file,
    `import { once } from "node:events";
    import { createServer } from "node:net";
    const restore = () => once(createServer().listen(${JSON.stringify(`${path}-taken`)}), "listening");
    createServer().on("error", () => {}).listen(${JSON.stringify(`${path}-taken`)});
    export const listener = { init: () => ({}), receive() {}, snapshot: () => 0, restore };`,
  );
  const [{ why }] = await mesh.reload(undefined, { windowMs: 600_000 });
  expect(why).toMatch(/EADDRINUSE.*docs\/fixed-reference.md#reload/s);
});

/** Stands in for the package: a port is a duplex stream, and only the main thread can load it. */
const SERIALPORT = `
  import { Duplex } from "node:stream";
  import { isMainThread } from "node:worker_threads";
  if (!isMainThread) process.abort();
  export class SerialPort extends Duplex {
    constructor() { super(); this.push("\\r\\nnoise\\r\\n21.5\\r\\n"); }
    isOpen = true;
    _read() {}
    _write(chunk, _, done) { process.stdout.write(chunk); done(); this.finish(process.argv[3]); }
    finish(how) { if (how === "unplug") this.close(new Error("unplugged")); else process.kill(process.pid, how); }
    close(error = null) {
      if (!this.isOpen) throw new Error("Port is not open");
      this.isOpen = false;
      this.emit("close", error);
    }
  }`;

test.for([
  ["SIGINT", 0, ""],
  ["SIGTERM", 0, ""],
  ["unplug", 1, "serial port: unplugged\n"],
])(
  "the guide's hardware recipe passes only readings in, and ends at %s",
  async ([how, code, stderr]) => {
    const files = [
      fileOf("docs/raspberry-pi.md", "thermostat.js"),
      fileOf("docs/raspberry-pi.md", "serial.js"),
    ];
    const { node } = projectWith({
      ...Object.fromEntries(files.map(({ name, text }) => [name, text])),
      "node_modules/serialport/package.json": '{ "type": "module", "main": "index.js" }',
      "node_modules/serialport/index.js": SERIALPORT,
    });
    expect(await node("serial.js", "/dev/mock", how)).toEqual({
      code,
      stdout: "heater off\n",
      stderr,
    });
  },
);
