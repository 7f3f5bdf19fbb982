// Tests of the starters as a user gets them: written by an installed package, and then installed themselves.
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { editKinds, printedCommands, typeInShell } from "./first-commands.ts";
import { machineCertificates } from "./own-certificates.ts";

const env = {
  ...process.env,
  ...machineCertificates(),
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
};

/** Runs a command line and returns its stdout. If it fails, the error has all its output. */
export function shell(line: string, cwd: string, input = ""): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { cwd, env, timeout: 480_000 };
    const child = execFile("sh", ["-c", line], options, (error, stdout) =>
      error ? reject(new Error(`${error.message}\n${stdout}`)) : resolve(stdout),
    );
    if (input === "") child.stdin.destroy();
    else child.stdin.end(input);
  });
}

/** The package.json in a directory. */
export const manifestOf = (directory: string) =>
  JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));

interface Installed {
  /** The project in which the package is installed. */
  readonly installer: string;
  /** How a starter's package.json should name the package. */
  readonly dependency: string;
  /** The command that installs a starter's packages. Default: `npm install`. */
  readonly install?: string;
}

/** Defines a test for each starter, which it writes into a new directory in `base`. `installed` is called by the tests. */
export function testStarters(base: string, installed: () => Installed): void {
  test.each([
    ["init", "lamp"],
    ["init --typescript", "lamp"],
    ["init --react", "lamp"],
    ["init --chat", "thread"],
  ])(
    "`%s` writes a project that runs, and that attach reaches",
    async (command, kind) => {
      const { installer, dependency, install = "npm install" } = installed();
      // Outside the installer, so that the project finds only the packages that it lists.
      const app = mkdtempSync(join(base, "app-"));
      const said = await shell(`npx --no-install mesh-30k ${command} "${app}"`, installer);
      expect(manifestOf(app).dependencies["mesh-30k"]).toBe(dependency);
      expect(manifestOf(app).engines).toEqual({ node: ">=26" });
      const [first, ...others] = printedCommands(said).split(" && ");
      expect(first).toBe("npm install");
      await shell(install, app);
      const terminal = typeInShell(others.join(" && "), app);
      await terminal.started();
      expect(terminal.output()).toMatch(/pass [1-9]/);

      editKinds(app, "export const", 'console.log("edited");\nexport const');
      expect(await (await fetch(await terminal.started(2))).text()).toContain("<script");
      expect(terminal.output()).toContain("edited");
      const attached = await shell("npx --no-install mesh-30k attach", app, "status\n");
      expect(attached).toContain(`Kind ${kind}:`);
      await terminal.interrupt();

      const build = "npm run --if-present typecheck && npm run --if-present build";
      await shell(`${build} && npm prune --omit=dev --no-save`, app);
      const production = await typeInShell("npm start", app).started();
      expect(await (await fetch(production)).text()).toContain("<script");
    },
    300_000,
  );
}
