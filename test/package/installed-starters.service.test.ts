// The starters as a user gets them: written by a package that came from a tarball or from a git URL.
import { execFile } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { editKinds, printedCommands, typeInShell } from "../support/first-commands.ts";
import { machineCertificates } from "../support/own-certificates.ts";
import { ROOT } from "../support/project.ts";
import { IS_RELEASE_CHECK } from "../support/release-check.ts";

const base = mkdtempSync(join(realpathSync(tmpdir()), "mesh-30k-starters-"));
afterAll(() => rmSync(base, { recursive: true, force: true }), 600_000);

const env = {
  ...process.env,
  ...machineCertificates(),
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
};

/** Runs a command line and returns its stdout. If it fails, the error has all its output. */
function shell(line: string, cwd: string, input = ""): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { cwd, env, timeout: 480_000 };
    const child = execFile("sh", ["-c", line], options, (error, stdout) =>
      error ? reject(new Error(`${error.message}\n${stdout}`)) : resolve(stdout),
    );
    if (input === "") child.stdin.destroy();
    else child.stdin.end(input);
  });
}

const manifestOf = (directory: string) =>
  JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));

/** Packs a built package without its scripts, which would build it again. Returns the tarball's path. */
async function packBuilt(root: string): Promise<string> {
  const copy = mkdtempSync(join(base, "pack-"));
  const manifest = { ...manifestOf(root), scripts: {} };
  for (const path of manifest.files.filter((path: string) => existsSync(join(root, path))))
    cpSync(join(root, path), join(copy, path), { recursive: true });
  writeFileSync(join(copy, "package.json"), JSON.stringify(manifest));
  return join(copy, (await shell("npm pack --silent", copy)).trim());
}

/** Commits the work tree to a new repository, so that uncommitted changes are tested too. Returns its URL. */
async function commitWorkTree(): Promise<string> {
  const repository = join(base, "repository");
  const filter = (path: string): boolean =>
    ![".git", ".mesh-30k", "dist", "node_modules"].some((name) => path === join(ROOT, name));
  cpSync(ROOT, repository, { recursive: true, filter });
  const author = "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false";
  await shell(`git init -q && git add . && git ${author} commit -qm test`, repository);
  return `git+${pathToFileURL(repository)}`;
}

// The chat's AI SDK requires Node 22.
const isTooOld = Number.parseInt(process.versions.node, 10) < 22;

// To install from git, npm installs every development tool and builds the package.
const ORIGINS = IS_RELEASE_CHECK ? ["tarball", "git"] : ["tarball"];

describe.skipIf(isTooOld).each(ORIGINS)("installed from %s", (origin) => {
  const installer = join(base, origin);
  let dependency: string;
  let install = "npm install";

  beforeAll(async () => {
    mkdirSync(installer);
    const source = origin === "git" ? await commitWorkTree() : await packBuilt(ROOT);
    await shell(`npm init -y && npm install "${source}"`, installer);
    dependency = origin === "git" ? source : `file:..${source.slice(base.length)}`;
    // npm would build a git dependency again for each starter, so give them the build that it has just made.
    if (origin === "git")
      install += ` --no-save "${await packBuilt(join(installer, "node_modules/mesh-30k"))}"`;
  }, 600_000);

  test.each([
    ["init", "lamp"],
    ["init --typescript", "lamp"],
    ["init --react", "lamp"],
    ["init --chat", "thread"],
  ])(
    "`%s` writes a project that runs, and that attach reaches",
    async (command, kind) => {
      // Outside the installer, so that the project finds only the packages that it lists.
      const app = mkdtempSync(join(base, "app-"));
      const said = await shell(`npx --no-install mesh-30k ${command} "${app}"`, installer);
      expect(manifestOf(app).dependencies["mesh-30k"]).toBe(dependency);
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
});
