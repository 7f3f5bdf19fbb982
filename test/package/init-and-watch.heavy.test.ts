// The first minutes of a project: `init`, and `start --kinds --watch`.

import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";
import { Program } from "../support/program.ts";
import { MANIFEST, ROOT } from "../support/project.ts";
import { blocksOf, fileName } from "../support/snippets.ts";

const run = (cwd, ...words) => new Program(cwd, words, "nothing").ended;

test("init writes the kinds that the guide shows, and keeps an existing package.json", async () => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, "package.json"), MANIFEST);
  expect((await run(cwd, "init")).code).toBe(0);
  const shown = blocksOf("docs/first-mesh.md").find((block) => fileName(block) === "kinds.js");
  expect(`// kinds.js\n${readFileSync(join(cwd, "kinds.js"))}`).toBe(shown.text);
  expect(readFileSync(join(cwd, "package.json"), "utf8")).toBe(MANIFEST);
});

test("init points a coding assistant to llms.txt, and keeps an existing AGENTS.md", async () => {
  const cwd = temporaryDirectory();
  mkdirSync(join(cwd, "chat"));
  for (const directory of [".", "chat"])
    writeFileSync(join(cwd, directory, "package.json"), MANIFEST);
  expect((await run(cwd, "init", "chat", "--chat")).code).toBe(0);
  const notes = readFileSync(join(cwd, "chat/AGENTS.md"), "utf8");
  expect(notes).toContain("`node_modules/mesh-30k/llms.txt`");

  writeFileSync(join(cwd, "AGENTS.md"), "mine");
  expect((await run(cwd, "init")).code).toBe(0);
  expect(readFileSync(join(cwd, "AGENTS.md"), "utf8")).toBe("mine");
});

test.each([
  ["server.js", /already has server\.js/],
  ["package.json", /npm pkg set type=module/],
])("init writes nothing next to a conflicting %s", async (name, advice) => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, name), "{}");
  expect(await run(cwd, "init")).toMatchObject({ code: 1, talk: expect.stringMatching(advice) });
  expect(readdirSync(cwd)).toEqual([name]);
});

test("init refuses --typescript with --react, and writes nothing", async () => {
  const cwd = temporaryDirectory();
  const { code, talk } = await run(cwd, "init", "--typescript", "--react");
  expect([code, talk]).toEqual([2, expect.stringContaining("does not combine with --react")]);
  expect(readdirSync(cwd)).toEqual([]);
});

test("--watch keeps the states through a changed import, broken code and a new action", async () => {
  const cwd = temporaryDirectory();
  const write = (name, text) => writeFileSync(join(cwd, name), text);
  const kinds = (action) => `
    import { defineKind } from "mesh-30k";
    import { step } from "./step.mjs";
    export const counter = defineKind({
      state: () => ({ n: 0 }),
      actions: { ${action}: (ctx) => "count=" + (ctx.state.n += step) },
    });`;
  mkdirSync(join(cwd, "node_modules"));
  symlinkSync(ROOT, join(cwd, "node_modules/mesh-30k"));
  write("kinds.mjs", kinds("add"));
  write("step.mjs", "export const step = 1;");
  const words = "start --kinds kinds.mjs --watch --fresh --workers 1 --http 127.0.0.1:0";
  const mesh = new Program(cwd, words.split(" "));
  onTestFinished(() => void mesh.child.kill("SIGKILL"));
  const call = async (action) => {
    await mesh.says(/mesh ready/);
    mesh.talk = mesh.out = "";
    mesh.child.stdin.write(`ask counter:a ${action}\n`);
    return (await mesh.says(/count=(\d+)/))[1];
  };
  const breakCode = async () => {
    write("kinds.mjs", "export const = ;");
    await mesh.says(/kinds\.mjs.*waiting for the next change/s);
  };

  expect(await call("add")).toBe("1");
  write("step.mjs", "export const step = 10;");
  expect(await call("add")).toBe("11");
  await breakCode();
  write("kinds.mjs", kinds("increase"));
  expect(await call("increase")).toBe("21");
  await breakCode();
  mesh.child.kill("SIGINT");
  expect((await mesh.ended).code).toBe(0);
});
