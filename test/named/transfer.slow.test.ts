// Export, import, destroy and compact, on a running mesh and on a stopped data directory.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as fc from "fast-check";
import { describe, expect, onTestFinished, test } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { blocksOf, consoleOf, fileOf } from "../support/snippets.ts";

const kinds = new URL("../agents/transfer-kinds.mjs", import.meta.url);
const jsonLines = (...lines: unknown[]): string =>
  lines.map((line) => `${typeof line === "string" ? line : JSON.stringify(line)}\n`).join("");
const room = (key: string, value: unknown = 1, more = {}) => ({
  kind: "room",
  key,
  state: { owner: "ada", value },
  ...more,
});
const row = (key: string, number: unknown, value: unknown = "x") => ({
  kind: "room",
  key,
  table: "lines",
  row: number,
  value,
});

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

function filesWith(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) => {
    const path = join(directory, name);
    return statSync(path).isFile() && readFileSync(path).includes(text);
  });
}

/** Runs the command line in a separate process, whose stdin stays open. `ended` has its exit code and signal. */
function spawnCommand(dataDir: string, ...words: string[]) {
  const child = spawn(process.execPath, [
    join(ROOT, "runtime/index.js"),
    ...words,
    "--data",
    dataDir,
  ]);
  onTestFinished(() => void child.kill("SIGKILL"));
  return { child, ended: once(child, "exit") };
}

test("random agents are equal after an export and an import into an empty mesh", async () => {
  const shared = { $: ["ref", 0] };
  const holes = Object.assign(new Array(3), { 1: "one", extra: true });
  const value = fc.oneof(
    fc.anything({
      maxDepth: 2,
      maxKeys: 4,
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
      withBoxedValues: true,
      withUnicodeString: true,
    }),
    fc.constantFrom(
      -0,
      Number.NaN,
      undefined,
      "\ud800\n\0",
      /a+/giu,
      Buffer.from("é"),
      new ArrayBuffer(3),
      new DataView(new ArrayBuffer(2)),
      new RangeError("far"),
      holes,
      [shared, shared],
      JSON.parse('{"__proto__":1}'),
      "long ".repeat(1000),
    ),
  );
  const text = fc.string({ unit: "binary", maxLength: 12 });
  const rows = fc.array(fc.tuple(fc.oneof(text, fc.double({ noNaN: true })), value), {
    maxLength: 5,
  });
  const call = fc.record({
    how: fc.constantFrom("at", "every", "cron", "cancelled"),
    args: fc.array(value, { maxLength: 2 }),
  });
  const agent = fc.record({
    key: text,
    owner: text,
    value,
    lines: rows,
    notes: rows,
    calls: fc.array(call, { maxLength: 14 }),
  });
  const agents = [
    ...new Map((await fc.sample(agent, { numRuns: 100 })).map((each) => [each.key, each])).values(),
  ];
  const [source, running] = [
    await openMesh({ kinds, dataDir: newDirectory() }),
    await openMesh({ kinds }),
  ];
  await Promise.all(agents.map((each) => source.get("room", each.key).fill(each)));
  const lines = await collect(source.named.export());
  expect(await running.named.import(lines)).toMatchObject({ agents: agents.length, replaced: 0 });
  const dataDir = newDirectory();
  const offline = await commandLine(dataDir, `import - --kinds ${fileURLToPath(kinds)}`, {
    input: lines.join(""),
  });
  expect(offline).toMatchObject({ code: 0 });
  const stopped = await openMesh({ kinds, dataDir });
  const withoutRevisions = (all: string[]) =>
    all.map((line) => line.replace(/"revision":\d+/, "")).sort();
  for (const target of [running, stopped])
    expect(withoutRevisions(await collect(target.named.export()))).toEqual(withoutRevisions(lines));
  for (const { key, owner } of agents) {
    const read = async (mesh) => [
      await mesh.get("room", key).contents(),
      await mesh.get("room", key).nextId(),
    ];
    const expected = await read(source);
    for (const target of [running, stopped]) {
      expect(await read(target)).toEqual(expected);
      expect(await collect(target.find("room", { owner }))).toContainEqual({
        key,
        fields: { owner },
      });
    }
  }
}, 240_000);

test("destroy keeps an agent that stops matching while the deletion waits for its turn", async () => {
  const mesh = await openMesh({ kinds });
  await mesh.named.import([jsonLines(room("kept"), room("gone"))]);
  const given = mesh.get("room", "kept").giveAfterDestroy("bob");
  await expect(mesh.named.destroy("room", { where: { owner: "ada" } })).resolves.toBe(1);
  await given;
  expect(await collect(mesh.find("room"))).toEqual([{ key: "kept", fields: { owner: "bob" } }]);
});

describe.each(["running", "stopped", "crashed"])("on a %s mesh", (condition) => {
  /** Fills a mesh. `reopen` gives the mesh that has the directory afterwards. */
  async function prepare(fill: (mesh) => Promise<unknown>) {
    let dataDir = newDirectory();
    const mesh = await openMesh({ kinds, dataDir });
    await fill(mesh);
    if (condition === "crashed") {
      const copy = newDirectory();
      for (const name of ["journal", "extent.json", "kinds.path"])
        cpSync(join(dataDir, name), join(copy, name), { recursive: true });
      dataDir = copy;
    }
    if (condition !== "running") await mesh.stop();
    return {
      dataDir,
      run: (line: string, input = "", isTTY = false) =>
        commandLine(dataDir, line, { input, isTTY }),
      reopen: async () => (condition === "running" ? mesh : openMesh({ kinds, dataDir })),
    };
  }

  test("an owner exports, repairs, renames, seeds and erases", async () => {
    const { run, reopen, dataDir } = await prepare(async (mesh) => {
      const calls = Array.from({ length: 20 }, () => ({ how: "at", args: [] }));
      await mesh.get("room", "lobby").fill({
        owner: "ada",
        value: "tea",
        lines: [
          [1, "hello"],
          [2, "bye"],
        ],
        calls,
      });
      await mesh
        .get("room", "diary")
        .fill({ owner: "bob", value: "SECRET-state", lines: [[1, "SECRET-row"]] });
      await mesh.get("room", "large").fill({ owner: "bob", value: "SECRET-large".repeat(400) });
      await mesh.named.flush();
      await mesh.get("room", "large").fill({ owner: "bob", value: "SECRET-large".repeat(401) });
      await mesh.get("room", "lobby").fill({ owner: "ada", value: "coffee" });
    });
    const { stdout, stderr } = await run("export room --where owner=ada");
    expect(stderr).toBe("Exported 1 agent and 2 rows\n");
    expect((await run("export room:lobby")).stdout).toBe(stdout);
    const [lobby, first] = stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(lobby).toMatchObject({
      kind: "room",
      key: "lobby",
      version: 1,
      revision: 2,
      state: { value: "coffee" },
    });
    expect(first).toEqual(row("lobby", 1, "hello"));
    expect((await run("export room:large")).stdout).toContain("SECRET-large".repeat(401));

    const fixed = jsonLines(
      { ...lobby, state: { owner: "eve", value: "fixed" }, schedule: [] },
      first,
    );
    expect((await run("import -", fixed)).stderr).toMatch(/line 1: room:lobby exists.*--replace/);
    expect((await run("import - --replace", fixed)).stdout).toContain("replacing 1");
    expect((await run("import - --replace", fixed)).stderr).toContain(
      "has changed since revision 2",
    );
    expect((await run("import - --replace --force", fixed)).code).toBe(0);
    expect((await run("import - --as channel", stdout)).code).toBe(0);
    const seed = jsonLines(
      { kind: "note", key: "old", version: 1, state: { text: "a b" } },
      "",
      room("due", 1, { schedule: [{ action: "ring", dueMs: 0 }] }),
    );
    expect((await run("import -", `\ufeff${seed.replaceAll("\n", "\r\n")}`)).code).toBe(0);

    expect((await run("destroy room --where owner=bob")).stderr).toContain("--yes");
    expect(await run("destroy room --where owner=bob", "no\n", true)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("Would destroy 2 agents"),
    });
    expect((await run("destroy room --where ownr=bob --yes")).stderr).toContain("ownr");
    expect((await run("destroy room --where owner=bob", "yes\n", true)).stdout).toContain(
      "Destroyed 2 agents",
    );
    expect((await run("destroy room:diary --yes")).stderr).toContain("does not exist");
    expect(filesWith(dataDir, "SECRET")).not.toEqual([]);
    mkdirSync(join(dataDir, "backups", "old"), { recursive: true });
    expect((await run("compact")).stdout).toContain("backups has earlier copies");
    expect(filesWith(dataDir, "SECRET")).toEqual([]);

    const mesh = await reopen();
    expect(await mesh.get("room", "lobby").contents()).toEqual({
      state: { owner: "eve", value: "fixed" },
      lines: [[1, "hello"]],
      notes: [],
      schedule: [],
    });
    expect((await mesh.get("channel", "lobby").contents()).schedule).toHaveLength(20);
    expect(await mesh.get("note", "old").words()).toEqual(["a", "b"]);
    expect(await collect(mesh.find("room", { owner: { in: ["eve", "bob"] } }))).toMatchObject([
      { key: "lobby" },
    ]);
    await expect.poll(() => mesh.get("room", "due").value(), { timeout: 30_000 }).toBe("rung");
  });

  if (condition !== "running")
    test("the waiting calls and the open run of a destroyed agent do not bring it back", async () => {
      const { run, reopen } = await prepare(async (mesh) => {
        for (const key of ["gone", "kept"]) {
          await mesh.get("room", key).fill({ owner: key });
          await mesh.get("room", key, { oneWay: true }).sleep();
          await mesh.get("room", key, { oneWay: true }).ring();
        }
        await expect.poll(() => mesh.named.runs.list(), { timeout: 30_000 }).toHaveLength(2);
      });
      expect((await run("destroy room:gone --yes")).stdout).toContain("Destroyed 1 agent");
      const mesh = await reopen();
      expect(mesh.deadLetters.list()).toEqual([]);
      expect((await run("runs cancel room:kept")).code).toBe(0);
      await expect.poll(() => mesh.get("room", "kept").value(), { timeout: 30_000 }).toBe("rung");
      expect(await collect(mesh.find("room", {}))).toMatchObject([{ key: "kept" }]);
    });

  if (condition !== "crashed")
    test("a mistake is named with its line, and nothing is imported", async () => {
      const { run } = await prepare(async () => {});
      const good = Array.from({ length: 300 }, (_, i) => room(`k${i}`));
      for (const [bad, problem] of [
        ["{", "not JSON"],
        ["1", "one object"],
        [[room("a")], "an array.*jq -c '\\.\\[]'"],
        [JSON.stringify([room("a")], undefined, 2), "not JSON.*jq -c '\\.\\[]'"],
        [jsonLines(room("a"), room("b")).replaceAll("\n", "\r"), "end in CR alone"],
        [
          '{"kind":"room","key":"\\"9007199254740995","state":[1e21,123456789012345670000,-9007199254740993]}',
          "-9007199254740993 would become",
        ],
        [{ kind: "rom", key: "a", state: 1 }, "rom"],
        [{ kind: "room", key: 1, state: 1 }, "key"],
        [{ kind: "room", key: "a" }, "state is missing"],
        [room("a", 1, { shedule: [] }), "schedule"],
        [room("a", 1, { version: 2 }), "version"],
        [room("a", { $: ["Nope", ""] }), "malformed"],
        [room("a", 1, { schedule: [{ action: "gone", dueMs: 1 }] }), "gone"],
        [room("a", 1, { schedule: [{ action: "ring", dueMs: 1, cron: "often" }] }), "cron"],
        [
          room("a", 1, { schedule: [{ action: "ring", dueMs: 1, everyMs: 9, cron: "* * * * *" }] }),
          "both",
        ],
        [room("k7"), "same agent or row as line 8"],
        [row("k1", 1), "must follow"],
        [{ ...row("k299", 1), table: "#runs" }, "a table of room"],
        [row("k299", null), "row"],
        [{ kind: "room", key: "a", state: null }, "cannot be indexed"],
        [{ kind: "note", key: "a", version: 1, state: {} }, "cannot be migrated"],
      ]) {
        const { code, stderr } = await run("import -", jsonLines(...good, bad));
        expect([code, stderr]).toEqual([
          1,
          expect.stringMatching(new RegExp(`line 301: .*${problem}.*Nothing was imported`)),
        ]);
      }
      expect((await run("import missing.jsonl")).stderr).toContain("ENOENT");
      expect((await run("export rom")).code).toBe(1);
      expect(await run("export")).toMatchObject({ code: 0, stdout: "" });
    });

  if (condition !== "crashed")
    test("an agent that is larger than a message and a commit arrives whole", async () => {
      const { run, reopen } = await prepare((mesh) =>
        mesh.get("room", "big").fill({ notes: [["old", 1]] }),
      );
      const rows = Array.from({ length: 90 }, (_, i) => row("big", i, `${i}😀`.repeat(20_000)));
      const input = jsonLines(room("big", "s".repeat(1_500_000)), ...rows);
      expect((await run("import - --replace", input)).stdout).toContain("1 agent and 90 rows");
      const [, ...exported] = (await run("export room")).stdout.split(/(?<=\n)/);
      expect(exported.join("") === jsonLines(...rows)).toBe(true);
      const mesh = await reopen();
      expect(await mesh.get("room", "big").value()).toHaveLength(1_500_000);
      expect(Object.keys(await mesh.named.store.counts()).sort()).toEqual([
        "#kinds.declared",
        "room",
      ]);
    });
});

test("an agent that keeps changing is exported as of one commit", async () => {
  const mesh = await openMesh({ kinds, dataDir: newDirectory() });
  const busy = mesh.get("room", "busy");
  await busy.append(3000);
  const { store } = mesh.named;
  const rows = store.rows;
  store.rows = async (...args) => {
    await busy.append(1);
    await mesh.named.flush();
    return rows(...args);
  };
  const [agent, ...lines] = await collect(mesh.named.export("room"));
  expect(lines.length).toBeGreaterThan(3000);
  expect(JSON.parse(agent).state.value).toBe(lines.length);
});

test("a watch follows an import, and a change after the check is not overwritten", async () => {
  const mesh = await openMesh({ kinds });
  await mesh.named.import([room("a", new Date(5)), room("b")]);
  const watch = await mesh.watch("room", "a").value();
  async function* source() {
    yield* [room("a", 2, { revision: 1 }), room("b", 2, { revision: 1 })];
  }
  let changed: unknown;
  const onProgress = (): unknown => (changed ??= mesh.get("room", "b").fill({ value: "newer" }));
  await expect(mesh.named.import(source(), { replace: true, onProgress })).rejects.toThrow(
    /line 2: room:b has changed.*imported: 1; failed: 1/,
  );
  expect(await mesh.get("room", "b").value()).toBe("newer");
  await expect.poll(() => watch.value, { timeout: 30_000 }).toBe(2);
  await expect(mesh.named.destroy("room", { where: undefined })).rejects.toThrow(/a condition/);
});

test("the key * selects one agent in a program, and the kind in the console", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ kinds, dataDir });
  await mesh.named.import([room("*"), room("a"), room("b")]);
  expect(await collect(mesh.named.export("room:*"))).toHaveLength(1);
  expect(await mesh.named.destroy("room:*")).toBe(1);
  await expect(mesh.named.destroy("room:*")).rejects.toMatchObject({ code: "MESH_NOT_FOUND" });
  expect((await commandLine(dataDir, "export room:*")).stderr).toContain("2 agents");
  const { stdout } = await commandLine(dataDir, "destroy room:* --where owner=ada --yes");
  expect(stdout).toContain("Destroyed 2 agents");
});

test("the output of an export that fails cannot replace an agent", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ kinds, dataDir });
  await mesh.get("room", "big").append(20_000);
  const chunks: string[] = [];
  await commandLine(dataDir, "export room:big", { onOutput: (chunk) => chunks.push(chunk) });
  expect(chunks.length).toBeGreaterThan(3);
  // If the app stops or crashes meanwhile, only the first chunks arrive.
  for (const count of [1, 3]) {
    const input = chunks.slice(0, count).join("");
    const { stderr } = await commandLine(dataDir, "import - --replace", { input });
    expect(stderr).toMatch(/not JSON.*Nothing was imported/);
  }
  const whole = await commandLine(dataDir, "import - --replace", { input: chunks.join("") });
  expect(whole.stdout).toContain("20,000 rows");
});

test("an aborted export ends within an agent's rows", async () => {
  const mesh = await openMesh({ kinds });
  await mesh.get("room", "a").append(3);
  const controller = new AbortController();
  const lines = mesh.named.export("room", { signal: controller.signal })[Symbol.asyncIterator]();
  await lines.next();
  controller.abort(new Error("enough"));
  await expect(lines.next()).rejects.toThrow(/^enough$/);
});

test("an aborted import does not wait for a silent source, and imports nothing", async () => {
  const mesh = await openMesh({ kinds });
  const controller = new AbortController();
  async function* source() {
    yield room("a");
    setImmediate(() => controller.abort(new Error("enough")));
    await new Promise(() => {});
  }
  const { signal } = controller;
  await expect(mesh.named.import(source(), { signal })).rejects.toThrow(/^enough$/);
  expect(await collect(mesh.named.export())).toEqual([]);
});

test("a stop ends the imports of silent sources, and an export whose reader is busy", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ kinds, dataDir });
  await mesh.named.import([room("a"), room("b")]);
  const lines = mesh.named.export()[Symbol.asyncIterator]();
  await lines.next();
  let reading = 0;
  async function* silent() {
    yield room("c");
    reading++;
    await new Promise(() => {});
  }
  const stream = new PassThrough().once("newListener", () => reading++);
  const { signal } = new AbortController();
  const imports = Promise.allSettled([
    mesh.named.import(silent()),
    mesh.named.import(silent(), { signal }),
    mesh.named.import(stream),
  ]);
  await expect.poll(() => reading, { timeout: 30_000 }).toBe(3);
  await mesh.stop();
  expect(await imports).toMatchObject(new Array(3).fill({ reason: { code: "MESH_STOPPED" } }));
  await expect(lines.next()).rejects.toMatchObject({ code: "MESH_STOPPED" });
  expect((await commandLine(dataDir, "export")).stderr).toContain("2 agents");
});

const manyRooms = Array.from({ length: 3_000 }, (_, i) => room(`r${i}`, 1, { revision: 7 }));

test("an import that is aborted while it writes counts its agents, and its advice finishes it", async () => {
  const mesh = await openMesh({ kinds });
  const controller = new AbortController();
  const { signal } = controller;
  const error = await mesh.named
    .import(manyRooms, {
      signal,
      onProgress: ({ phase }) => phase === "writing" && controller.abort(),
    })
    .catch((thrown) => thrown);
  const { length } = await collect(mesh.named.export());
  expect(length).toBeLessThan(manyRooms.length);
  expect(error).toMatchObject({ code: "MESH_IMPORT", cause: signal.reason });
  expect(error.message).toMatch(new RegExp(`imported: ${length};.*--replace --force`));
  await mesh.named.import(manyRooms, { replace: true, force: true });
  expect(await collect(mesh.named.export())).toHaveLength(manyRooms.length);
});

describe.skipIf(process.platform === "win32")("an import command that is interrupted", () => {
  test.each([
    ["writing", "SIGINT", true],
    ["writing", "a stop", true],
    ["checking", "SIGINT", false],
  ])("while %s, by %s, says whether agents may be written", async (when, by, isSaid) => {
    const dataDir = newDirectory();
    const mesh = await openMesh({ kinds, dataDir });
    const { child } = spawnCommand(dataDir, "import", "-");
    const stderr = collect(child.stderr);
    const reached = new Promise<void>((resolve) => {
      const original = mesh.named.import.bind(mesh.named);
      mesh.named.import = async (source, options) => {
        await original(source, {
          ...options,
          onProgress: ({ phase }) => phase === when && resolve(),
        }).catch(() => {});
        // The command gets no answer before it is interrupted.
        await stderr;
        throw new Error("interrupted");
      };
    });
    child.stdin.on("error", () => {}).write(jsonLines(...manyRooms));
    if (when === "writing") child.stdin.end();
    await reached;
    if (by === "SIGINT") child.kill(by);
    else await mesh.stop();
    expect(/may have been written.*--replace --force/.test((await stderr).join(""))).toBe(isSaid);
  });
});

test("an import command whose stdin is silent ends with the mesh", async () => {
  const dataDir = newDirectory();
  const mesh = await openMesh({ kinds, dataDir });
  const { child, ended } = spawnCommand(dataDir, "import", "-");
  // More than a pipe holds, so that the command is reading when this resolves.
  await new Promise((written) => child.stdin.write(" ".repeat(1024 * 1024), written));
  await mesh.stop();
  expect((await ended)[0]).toBeGreaterThan(0);
});

describe.skipIf(process.platform === "win32")("an export --to that is ended by", () => {
  /** Sends the signal to an export that has written a part of its file, and waits for the store. */
  async function interrupt(signal: NodeJS.Signals) {
    const [dataDir, directory] = [newDirectory(), newDirectory()];
    const mesh = await openMesh({ kinds, dataDir });
    await mesh.named.import([room("a", "x".repeat(300_000))]);
    const file = join(directory, "all.jsonl");
    writeFileSync(file, "earlier");
    const { store } = mesh.named;
    const { names } = store;
    const { child, ended } = spawnCommand(dataDir, "export", "--to", file);
    store.names = async (kind, after, limit) => {
      if (after !== undefined && child.kill(signal)) await ended;
      return names.call(store, kind, after, limit);
    };
    expect(await ended).toEqual([null, signal]);
    expect(readFileSync(file, "utf8")).toBe("earlier");
    return { dataDir, directory, file, pid: child.pid };
  }

  test.each(["SIGINT", "SIGTERM", "SIGHUP"] as const)("%s leaves no data", async (signal) => {
    expect(readdirSync((await interrupt(signal)).directory)).toEqual(["all.jsonl"]);
  });

  test("SIGKILL leaves its data only until the next export to that file", async () => {
    const { dataDir, directory, file, pid } = await interrupt("SIGKILL");
    expect(filesWith(directory, "xxx")).toEqual([`all.jsonl.${pid}.part`]);
    const kept = [`all.jsonl.${process.ppid}.part`, `other.${pid}.part`];
    for (const name of kept) writeFileSync(join(directory, name), "");
    expect((await commandLine(dataDir, `export --to ${file}`)).code).toBe(0);
    expect(readdirSync(directory).sort()).toEqual(["all.jsonl", ...kept]);
  });
});

test.skipIf(process.platform === "win32")("export --to keeps a link and a pipe", async () => {
  const [dataDir, directory] = [newDirectory(), newDirectory()];
  const mesh = await openMesh({ kinds, dataDir });
  await mesh.named.import([room("a")]);
  const [line] = await collect(mesh.named.export());
  const [file, link, pipe, pipeLink] = ["file", "link", "pipe", "pipe-link"].map((name) =>
    join(directory, name),
  );
  symlinkSync(file, link);
  for (const _ of ["without a file", "with one"]) {
    expect((await commandLine(dataDir, `export --to ${link}`)).code).toBe(0);
    expect([lstatSync(link).isSymbolicLink(), readFileSync(file, "utf8")]).toEqual([true, line]);
  }
  expect((await commandLine(dataDir, `export rom --to ${link}`)).code).toBe(1);
  expect(readFileSync(file, "utf8")).toBe(line);
  await promisify(execFile)("mkfifo", [pipe]);
  symlinkSync(pipe, pipeLink);
  for (const path of [pipe, pipeLink]) {
    const read = readFile(pipe, "utf8");
    expect((await commandLine(dataDir, `export --to ${path}`)).code).toBe(0);
    expect([statSync(path).isFIFO(), await read]).toEqual([true, line]);
  }
  expect(readdirSync(directory).sort()).toEqual(["file", "link", "pipe", "pipe-link"]);
});

test("a destroy and an import that wait too long for a run say what to do", async () => {
  const mesh = await openMesh({ kinds });
  await mesh.get("room", "a", { oneWay: true }).sleep();
  await expect.poll(() => mesh.named.runs.list(), { timeout: 30_000 }).toHaveLength(1);
  await Promise.all([
    expect(mesh.named.destroy("room:a")).rejects.toThrow(
      /may not have been destroyed.*runs cancel/,
    ),
    expect(mesh.named.import([room("a")], { replace: true })).rejects.toThrow(
      /may not have been imported.*runs cancel/,
    ),
  ]);
}, 120_000);

test("a running mesh that exports both kinds moves the agents to the new one", async () => {
  const [dataDir, project] = [newDirectory(), newDirectory()];
  const renamed = join(project, "kinds.mjs");
  writeFileSync(renamed, `export { channel } from "${kinds}";`);
  const first = await openMesh({ kinds, dataDir });
  await first.get("room", "a").fill({ value: 7, lines: [[1, 1]] });
  await first.stop();
  await expect(openMesh({ kinds: renamed, dataDir })).rejects.toThrow(/export room/);
  const both = await openMesh({ kinds, dataDir });
  await both.named.import(both.named.export("room"), { as: "channel" });
  expect(await both.named.destroy("room")).toBe(1);
  await both.stop();
  const mesh = await openMesh({ kinds: renamed, dataDir });
  expect(await mesh.get("channel", "a").value()).toBe(7);
  expect(Object.keys(await mesh.named.counts())).toEqual(["channel"]);
});

test("the commands of the guide page do what it says", async () => {
  const page = "docs/changing-an-app.md";
  const [source, seed] = blocksOf(page).map(({ text }) => text);
  const { directory, node } = projectWith({ "kinds.js": source, "seed.js": seed });
  const shell = async ({ typed }): Promise<string> => {
    const script = typed
      .join("\n")
      .replaceAll("npx mesh-30k", `"${process.execPath}" "${join(ROOT, "runtime/index.js")}"`);
    return (await promisify(execFile)("sh", ["-ec", script], { cwd: directory })).stdout;
  };
  await node("seed.js");
  expect(await shell(consoleOf("docs/changing-an-app.md", "npx mesh-30k export --to"))).toContain(
    "Would import 1 agent",
  );
  writeFileSync(join(directory, "kinds.js"), source.replace("const room", "const channel"));
  await shell(consoleOf("docs/changing-an-app.md", "npx mesh-30k export room"));
  await shell(consoleOf("docs/changing-an-app.md", "npx mesh-30k export channel:lobby"));
  await shell(consoleOf("docs/changing-an-app.md", "npx mesh-30k export channel --where"));
  expect(readFileSync(join(directory, "ada.jsonl"), "utf8")).toMatch(
    /"channel".*coffee.*\n.*hello/,
  );
  expect(filesWith(join(directory, ".mesh-30k"), "hello")).toEqual([]);
}, 180_000);

test.each([
  ["commas", 'email,name,credit\nada@a.test,"Löve; Ada, Lady",12.50\n\n'],
  ["a BOM and semicolons", '\ufeffemail;name;credit\r\nada@a.test;"Löve; Ada, Lady";12,50\r\n'],
  ["mixed line ends", 'email;name;credit\r\nAda@A.test;"Löve; Ada, Lady";12,50\n;;\r'],
  ["capitals and spaces", 'Email;Name ; Credit\n ada@a.test ;"Löve; Ada, Lady"; 12,50\n'],
  [
    "a title above the header",
    'Members, May\n\nemail;name;credit\nada@a.test;"Löve; Ada, Lady";12,50\n;;\n',
  ],
])(
  "the guide's recipe imports a spreadsheet with %s",
  async (_, csv) => {
    const { directory } = projectWith({
      "kinds.js": `import { defineKind } from "mesh-30k";
      export const member = defineKind({ state: () => ({ name: "", creditCents: 0 }), actions: { none() {} } });`,
      "convert.js": fileOf("docs/changing-an-app.md", "convert.js").text,
      "members.csv": csv,
      "short.jsonl": '{"kind":"member","key":"bob","state":{"name":"Bob"}}',
    });
    symlinkSync(join(ROOT, "node_modules/papaparse"), join(directory, "node_modules/papaparse"));
    const shell = async (script: string): Promise<string> => {
      const line = script.replaceAll("npx mesh-30k", `node "${join(ROOT, "runtime/index.js")}"`);
      return (await promisify(execFile)("sh", ["-ec", line], { cwd: directory })).stdout;
    };
    const { typed } = consoleOf("docs/changing-an-app.md", "node convert.js");
    expect(await shell(typed.join("\n"))).toBe("Imported 1 agent and 0 rows\n");
    expect(JSON.parse(await shell("npx mesh-30k export member"))).toMatchObject({
      key: "ada@a.test",
      state: { name: "Löve; Ada, Lady", creditCents: 1250 },
    });
    expect(await shell(": > empty.jsonl; npx mesh-30k import empty.jsonl")).toContain(
      "Warning: the file has no agents",
    );
    await expect(shell("npx mesh-30k import members.csv")).rejects.toThrow(/looks like CSV/);
    await expect(shell("npx mesh-30k import short.jsonl --dry-run")).rejects.toThrow(
      /lacks creditCents/,
    );
    writeFileSync(join(directory, "members.csv"), csv.replace("\ufeff", ""), "latin1");
    await expect(shell("node convert.js")).rejects.toThrow(/it is not UTF-8; save it again/);
    writeFileSync(join(directory, "members.csv"), csv.replace(/ada@a.test/i, ""));
    await expect(shell("node convert.js")).rejects.toThrow(
      /row \d: Löve; Ada, Lady, .* has no email/,
    );
    writeFileSync(join(directory, "members.csv"), "email;name;credit\na;A;1\nb;B;1.200,00\n");
    await expect(shell("node convert.js")).rejects.toMatchObject({ stdout: "" });
  },
  180_000,
);

test.each([
  ["email;name;credit\na@a.test;A;1\n\nTotal;;1\n", 'row 4: "Total" is no email address'],
  ["email;name;credit\na@a.test;A;1\n;Total;1\n", "row 3: Total, 1 has no email"],
  ["Members\nemail;credit\na@a.test;1\n", "row 2: the column name is missing"],
  [
    "a@x.de,Ada,1\nb@x.de,Bob,2\nEmail,Name,Credit\nz@x.de,Zed,5\n",
    "row 1: it is above the header in row 3",
  ],
  ["email,name,credit,Credit\na@x.de,A,1,2\n", "row 1: the column credit is there twice"],
  ["email,name,credit\na@x.de,A,1\nA@x.de,B,2\n", "row 3: A@x.de is also in row 2"],
  ["mail;name;credit\na@a.test;A;1\n", "no row has the column email"],
  ["email,name,credit\na@a.test,A,12,50\n", "row 2: it has 4 cells instead of 3"],
  ["email;name;credit\na@a.test;A;1.200,00\n", 'row 2: a@a.test has the credit "1.200,00"'],
  ['email;name;credit\na@a.test;"A;1\n', "row 2: Quoted field unterminated"],
])("the guide's recipe refuses the spreadsheet %j", async (csv, error) => {
  const { directory, node } = projectWith({
    "convert.js": fileOf("docs/changing-an-app.md", "convert.js").text,
    "members.csv": csv,
  });
  symlinkSync(join(ROOT, "node_modules/papaparse"), join(directory, "node_modules/papaparse"));
  const stderr = expect.stringMatching(`^members.csv: ${error}.*\n$`);
  expect(await node("convert.js")).toEqual({ code: 1, stdout: "", stderr });
});
