// The starters of a package that came from a git URL. npm then installs every development tool and builds the package,
// so only a release check runs this. package.service.test.ts has those of a tarball.
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe } from "vitest";
import { manifestOf, shell, testStarters } from "../support/installed-starters.ts";
import { ROOT } from "../support/project.ts";
import { IS_RELEASE_CHECK } from "../support/release-check.ts";

const base = mkdtempSync(join(realpathSync(tmpdir()), "mesh-30k-starters-"));
afterAll(() => rmSync(base, { recursive: true, force: true }), 600_000);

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

describe.runIf(IS_RELEASE_CHECK)("installed from git", () => {
  const installer = join(base, "git");
  let dependency: string;
  let install: string;

  beforeAll(async () => {
    mkdirSync(installer);
    dependency = await commitWorkTree();
    await shell(`npm init -y && npm install "${dependency}"`, installer);
    // npm would build a git dependency again for each starter, so give them the build that it has just made.
    install = `npm install --no-save "${await packBuilt(join(installer, "node_modules/mesh-30k"))}"`;
  }, 600_000);

  testStarters(base, () => ({ installer, dependency, install }));
});
