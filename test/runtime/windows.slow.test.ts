// The command line under Windows' rules for pipes and for syncing files, which Linux imitates here.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

test("a mesh starts, is reached by commands, freezes, and is restored from its backup", async () => {
  const { directory, node } = projectWith({
    "kinds.js": `import { defineKind } from "mesh-30k";
      export const meter = defineKind({ state: () => ({ total: 0 }), actions: { add: (ctx, n) => (ctx.state.total += Number(n)) } });`,
  });
  const windows = new URL("../support/like-windows.mjs", import.meta.url).href;
  const argsOf = (line: string): string[] => [
    "--import",
    windows,
    join(ROOT, "runtime/index.js"),
    ...line.split(" "),
  ];
  const run = (line: string) => node(...argsOf(line));
  const start = "start --kinds kinds.js --workers 1 --watchdog 30s --no-http --no-repl";
  const mesh = spawn(process.execPath, argsOf(start), {
    cwd: directory,
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(mesh, "close");
  onTestFinished(async () => void (mesh.kill("SIGKILL") && (await exited)));
  let said = "";
  mesh.stderr.on("data", (text) => (said += text));
  await expect.poll(() => said, { timeout: 40_000 }).toContain("mesh ready");
  expect((await run(start)).stderr).toContain("already running");
  for (const line of ["ask meter:gas add 7", "backup", "freeze", "thaw", "stop"])
    expect(await run(line), line).toMatchObject({ code: 0 });
  expect((await exited)[0]).toBe(0);
  expect(await run("status")).toMatchObject({ code: 69 });

  const [backup] = readdirSync(join(directory, ".mesh-30k/backups"));
  expect(await run(`restore .mesh-30k/backups/${backup} --data restored`)).toMatchObject({
    code: 0,
  });
}, 120_000);
