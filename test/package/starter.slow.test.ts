// The project that `init` writes, and what its server relies on.
import { appendFileSync, existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { callLamp, editKinds, printedCommands, typeInShell } from "../support/first-commands.ts";
import { startServer } from "../support/pages.ts";
import { projectWith, ROOT } from "../support/project.ts";

const CLI = join(ROOT, "runtime/index.js");

/** Links the repository's packages in place of `npm install`, which package.service.test.ts runs. */
async function initProject(...flags) {
  const project = projectWith({});
  symlinkSync(
    join(ROOT, "node_modules/typescript"),
    join(project.directory, "node_modules/typescript"),
  );
  const { stdout } = await project.node(CLI, "init", ...flags);
  return { ...project, commands: printedCommands(stdout).replace(/^(npm install.*? && )+/, "") };
}

test.each([[[]], [["--typescript"]]])(
  "the commands that init %j prints run the tests, and a server that follows an edited kind",
  async (flags) => {
    const { directory, commands } = await initProject(...flags);
    const shell = typeInShell(commands, directory);
    const url = await shell.started();
    expect(shell.output()).toMatch(/pass [1-9]/);
    expect(await (await fetch(url)).text()).toContain("<script");
    await callLamp(url, "set", "gold");

    editKinds(directory, "changes++", "changes += 10");
    const restarted = await shell.started(2);
    await callLamp(restarted, "set", "green");
    expect(await callLamp(restarted, "status")).toContain('"changes":11');
    expect(shell.output()).not.toMatch(/Error|Warning/);
  },
  300_000,
);

test("the TypeScript starter's build opens the data of its watch mode, and a wrong call does not compile", async () => {
  const { directory, node } = await initProject("--typescript");
  const development = await startServer(["server.ts"], directory);
  await callLamp(`http://127.0.0.1:${development.port}/`, "set", "gold");
  await development.kill();

  const tsc = (...flags) => node("node_modules/typescript/bin/tsc", ...flags);
  expect(await tsc()).toMatchObject({ code: 0, stdout: "" });
  const { port, stop } = await startServer(["dist/server.js"], directory);
  expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toContain("<script");
  expect(await callLamp(`http://127.0.0.1:${port}/`, "status")).toContain("gold");
  expect(await stop()).toBe(0);

  appendFileSync(join(directory, "server.ts"), 'await mesh.get("lamp", "hall").set("pink");\n');
  expect((await tsc("--noEmit")).stdout).toMatch(/server\.ts.*"pink"/);
}, 300_000);

test("the server and its kinds read .env as Windows saves it, and a variable that is set wins", async () => {
  const { directory } = await initProject();
  writeFileSync(
    join(directory, ".env"),
    '\uFEFFMESH_DATA=kept\r\nPORT=none\r\nROOM="the hall"\r\n',
  );
  editKinds(
    directory,
    "export const",
    "const room = process.env.ROOM.toUpperCase();\nexport const",
  );
  editKinds(directory, "changes: 0", "changes: 0, room");
  const { port, stop } = await startServer(["server.js"], directory);
  expect(await callLamp(`http://127.0.0.1:${port}/`, "status")).toContain("THE HALL");
  expect(await stop()).toBe(0);
  expect(existsSync(join(directory, "kept"))).toBe(true);
});

test.each([
  ["UTF-16", Buffer.from("\uFEFFFIRST=1\r\nLAST=é\r\n", "utf16le")],
  ["empty values", 'FIRST=1\nHOST=\nMESH_DATA=""\nLAST=é\n'],
  ["stray spaces", "HOST= \nFIRST=1\n  \n  # a note\nexport LAST='é' \n"],
])("both starters read a .env with %s", async (_name, content) => {
  const { directory, node } = projectWith({
    "env.js": readFileSync(join(ROOT, "examples/starter/env.js"), "utf8"),
    "typed.js": readFileSync(join(ROOT, "examples/starter-typescript/env.ts"), "utf8"),
    "show.js": `process.env = {};
      await import(process.argv[2]);
      console.log(JSON.stringify(process.env));`,
  });
  writeFileSync(join(directory, ".env"), content);
  for (const file of ["./env.js", "./typed.js"])
    expect(JSON.parse((await node("show.js", file)).stdout)).toEqual({ FIRST: "1", LAST: "é" });
});

test("a .env to which PowerShell has appended UTF-16 stops the start", async () => {
  const { directory, node } = await initProject();
  writeFileSync(join(directory, ".env"), "FIRST=1\n");
  appendFileSync(join(directory, ".env"), "LAST=2\r\n", "utf16le");
  expect(await node("env.js")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("save it as UTF-8"),
  });
});

test("a repeated Ctrl-C lets a running call finish", async () => {
  const { directory } = await initProject();
  editKinds(
    directory,
    "actions: {",
    `actions: {
      async interrupt() {
        for (let i = 0; i < 2; i++) {
          process.kill(process.pid, "SIGINT");
          await new Promise((resolve) => setTimeout(resolve, 500));
        }
        (await import("node:fs")).writeFileSync("finished", "");
      },`,
  );
  const shell = typeInShell('node server.js; echo "exit code $?"', directory);
  // The server may exit before it has answered.
  await Promise.allSettled([callLamp(await shell.started(), "interrupt")]);
  await expect.poll(shell.output, { timeout: 60_000 }).toContain("exit code");
  expect(shell.output()).toContain("exit code 0");
  expect(existsSync(join(directory, "finished"))).toBe(true);
}, 300_000);

test("init completes an existing package.json with the starter's versions, and tools as development packages", async () => {
  const { node } = projectWith({
    "package.json": JSON.stringify({
      type: "module",
      dependencies: { "mesh-30k": "file:mesh.tgz" },
      devDependencies: { typescript: "^5.9.0" },
    }),
  });
  const { stdout } = await node(CLI, "init", "--typescript");
  expect(printedCommands(stdout)).toMatch(
    /^npm install --save-dev "@types\/node@\^26[.\d]+" && node /,
  );
});

test("a mesh under node --watch writes its journal and conflict log, and takes a backup", async () => {
  const { directory } = projectWith({
    "kinds.js": `import { defineKind } from "mesh-30k";
      export const lamp = defineKind({ state: () => ({ n: 0 }), actions: { on: (ctx) => ++ctx.state.n } });`,
    "app.js": `import { createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", workers: 1, dataDir: "data", log: "warn" });
      await mesh.get("lamp", "porch").on();
      console.log(JSON.stringify(await mesh.backup({ to: "backups" })));
      await mesh.stop();`,
  });
  const shell = typeInShell("node --watch app.js", directory);
  await expect.poll(shell.output, { timeout: 100_000 }).toMatch(/(Completed|Failed) running/);
  expect(shell.output()).toContain("Completed running");
  expect(shell.output()).not.toContain("watch:");
});

test("a server that was told to listen has its address when attachMesh returns", async () => {
  const { node } = projectWith({
    "kinds.js": `import { defineKind } from "mesh-30k";
      export const lamp = defineKind({ state: () => ({}), actions: { on: () => true } });`,
    "app.js": `import { createServer } from "node:http";
      import { attachMesh, createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", workers: 1, log: "silent" });
      for (let i = 0; i < 2; i++) {
        const server = createServer().listen(0, "127.0.0.1");
        await attachMesh(mesh, server, { allow: () => true });
        console.log(server.address().address);
        server.close();
      }
      await mesh.stop();`,
  });
  expect(await node("app.js")).toMatchObject({ code: 0, stdout: "127.0.0.1\n127.0.0.1\n" });
});
