import { execFileSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, parse, relative } from "node:path";
import { afterAll, assert, test } from "vitest";
import { mirrorFile } from "./mirrored-file.ts";

const folder = mkdtempSync(join(tmpdir(), "mesh-mirrored-"));
afterAll(() => rmSync(folder, { recursive: true }));

const run = (file: string): string => execFileSync(process.execPath, [file], { encoding: "utf8" });

test("a mirrored module belongs to the same package as its original, and to no other", async () => {
  const [alone, project] = ["alone", "project"].map((name) => join(folder, name));
  for (const made of [alone, project]) mkdirSync(made);
  writeFileSync(join(project, "package.json"), '{ "type": "module" }');
  const text = "console.log(typeof require);";
  const roots = [1, 2].map((count) => join(project, `copies-${count}`));
  assert.equal(run(await mirrorFile(roots[0], join(alone, "a.js"), text)), "function\n");
  assert.equal(run(await mirrorFile(roots[1], join(project, "a.js"), text)), "undefined\n");
});

/** Mirrors a module of a new project into its data directory. Returns the copy, and the links' targets. */
async function mirrored(text: string) {
  const top = realpathSync(mkdtempSync(join(folder, "top-")));
  const files = "app/src/near app/lib/util app/data/journal shared/far private/key".split(" ");
  for (const file of files) {
    mkdirSync(dirname(join(top, file)), { recursive: true });
    writeFileSync(join(top, `${file}.mjs`), `export default "${basename(file)}";`);
  }
  writeFileSync(
    join(top, "app/package.json"),
    '{ "imports": { "#journal": "./data/journal.mjs" } }',
  );
  const root = join(top, "app/data/.reloaded/1");
  const copy = await mirrorFile(root, join(top, "app/src/a.mjs"), text);
  const linksIn = (directory: string): string[] =>
    readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return linksIn(path);
      return entry.isSymbolicLink() ? relative(top, readlinkSync(path)) : [];
    });
  const isForNode = (link: string) => /(node_modules|package\.json)$/.test(link);
  return {
    copy,
    links: linksIn(root)
      .filter((link) => !isForNode(link))
      .sort(),
  };
}

test("a mirror links to the module's package, but to nothing above it, nor to its own directory", async () => {
  const { copy, links } = await mirrored(`
    const name = "near";
    console.log((await import(\`./\${name}.mjs\`)).default, "/etc/hosts");`);
  assert.equal(run(copy), "near /etc/hosts\n");
  assert.deepEqual(links, ["app/lib", "app/src/near.mjs"]);
});

test.each([
  '"#journal"',
  'import.meta.url.replace(/src.a.mjs$/, "DATA/journal.mjs".toLowerCase())',
])("a mirror links to the directory that contains it if the module imports %s", async (path) => {
  const { copy } = await mirrored(`console.log((await import(${path})).default);`);
  assert.equal(run(copy), "journal\n");
});

test.each([
  ['"../../shared/far.mjs"', "far", ["shared"]],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: it is the module's source
  ['`../../shared/${"far"}.mjs`', "far", ["shared"]],
  ['["..", "..", "shared", "far.mjs"].join("/")', "far", ["shared"]],
  ['"../../" + "shared/far.mjs"', "far", ["private", "shared"]],
  ['"../data/journal.mjs"', "journal", ["app/data"]],
])("a mirror also links to what the path %s names", async (path, value, further) => {
  const { copy, links } = await mirrored(`console.log((await import(${path})).default);`);
  assert.equal(run(copy), `${value}\n`);
  assert.sameMembers(links, ["app/lib", "app/src/near.mjs", ...further]);
});

test("a mirror links to what a module names after climbing from its own place", async () => {
  const { copy, links } = await mirrored(`
    import { dirname as up } from "node:path";
    console.log((await import(up(up(up(import.meta.url))) + "/shared/far.mjs")).default);`);
  assert.equal(run(copy), "far\n");
  assert.sameMembers(links, ["app/data", "app/lib", "app/src/near.mjs", "shared"]);
});

test("a module in the root of the file system gets no link to the rest of the machine", async () => {
  const root = join(folder, "of-root");
  await mirrorFile(root, join(parse(folder).root, "a.mjs"), 'new URL("./", import.meta.url);');
  assert.includeMembers(["a.mjs", "node_modules", "package.json"], readdirSync(root));
});
