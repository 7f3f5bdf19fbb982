// `init --tree` as a user runs it: its test, its program, and its prompt on a real terminal.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { BIN, environmentOf } from "../support/program.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { until } from "../support/waiting.ts";

async function plant(...flags) {
  const project = projectWith({});
  symlinkSync(join(ROOT, "node_modules/yaml"), join(project.directory, "node_modules/yaml"));
  expect(await project.node(BIN, "init", "--tree", ...flags)).toMatchObject({ code: 0 });
  return project;
}

function run({ directory }, program, ...args) {
  const child = spawn(program, args, { cwd: directory, env: environmentOf(directory) });
  onTestFinished(() => void child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk) => (output += chunk));
  const shows = (pattern) =>
    until(String(pattern), () => pattern.test(stripVTControlCharacters(output)), 50_000);
  return { child, shows, ended: once(child, "close") };
}

test.each([
  ["js", []],
  ["ts", ["--typescript"]],
])(
  "the plant in %s passes its test, and its program cascades and stops",
  async (extension, flags) => {
    const project = await plant(...flags);
    expect(await project.node("--test", `plant.test.${extension}`)).toMatchObject({
      code: 0,
    });
    if (extension === "ts")
      expect(
        await project.node(join(ROOT, "node_modules/typescript/bin/tsc"), "--noEmit"),
      ).toMatchObject({ code: 0, stdout: "" });
    const main = run(project, process.execPath, `main.${extension}`);
    await main.shows(/of 6 pumps have changed.*keeps running/s);
    main.child.kill("SIGINT");
    expect(await main.ended).toEqual([0, null]);
  },
);

test.each([
  ["speed: 5 }", 'speed: "5" }'],
  ['select: "pump"', 'select: "pumps"'],
])("the plant in ts does not compile if %s becomes %s", async (right, wrong) => {
  const project = await plant("--typescript");
  const main = join(project.directory, "main.ts");
  writeFileSync(main, readFileSync(main, "utf8").replace(right, wrong));
  const { stdout } = await project.node(join(ROOT, "node_modules/typescript/bin/tsc"), "--noEmit");
  expect(stdout).toMatch(/^main\.ts.* is not assignable/);
});

// `script` of util-linux provides the terminal.
test.runIf(process.platform === "linux")(
  "the prompt names the log, and redraws the input after a crash and an agent's output",
  async () => {
    const project = await plant();
    appendFileSync(
      join(project.directory, "plant.js"),
      'const { receive } = pump; pump.receive = (s, m, ctx) => m !== "soon" ? receive(s, m, ctx) : void setInterval(() => { console.log("paper is low"); ctx.tell(ctx.self, "oops"); }, 1000);',
    );
    const line = `"${process.execPath}" start.js --no-http --workers 1`;
    const { child, shows, ended } = run(project, "script", "-qec", line, "/dev/null");
    await shows(/log: \S+mesh\.log.*mesh> /s);
    child.stdin.write("tell line-1/pump-1 soon\rinspect li");
    await shows(/line-1\/pump-1: .*unknown message.* → restart\s+mesh> /);
    await shows(/paper is low\s+mesh> inspect li/);
    child.stdin.write("\x15.exit\r");
    expect(await ended).toEqual([0, null]);
  },
);
