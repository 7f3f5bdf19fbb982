import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { ENTRY_POINTS } from "../../scripts/shipped-files.mjs";

const ROOT = new URL("../../", import.meta.url);
const read = (path: string | URL): string => readFileSync(new URL(path, ROOT), "utf8");
const matches = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, group]) => group);

/** The names of the top-level functions and classes in a folder's source. */
function declaredIn(folder: string): string[] {
  return readdirSync(new URL(folder, ROOT), { recursive: true, encoding: "utf8" })
    .filter((path) => /(?<!\.test)\.ts$/.test(path))
    .flatMap((path) =>
      matches(read(`${folder}/${path}`), /^(?:export )?(?:async )?(?:function|class) (\w+)/gm),
    );
}

/** Those in built files and in all that they can import, also on demand, until it is served, a console connects or an alert is wanted. */
function reachableFrom(entries: string[]): string[] {
  const files = new Set(entries.map((path) => new URL(path, ROOT).href));
  const names: string[] = [];
  for (const file of files) {
    const text = read(file);
    names.push(...matches(text, /^(?:(?:async )?function|var(?= \S+ = class\b)) (\w+)/gm));
    for (const path of matches(text, /(?:^import |from |import\()"(\.[^"]+\.js)"/gm))
      if (!/\/(embedded-server|embedded-console|metrics|alert-checks)-/.test(path))
        files.add(new URL(path, file).href);
  }
  return names;
}

test("no entry point or thread loads the console until it is used", () => {
  const folders = matches(read("tsconfig.json"), /^ {4}"(?!console|bench)(\w+)",?$/gm);
  const elsewhere = new Set(folders.flatMap(declaredIn));
  const own = new Set(declaredIn("console").filter((name) => !elsewhere.has(name)));
  const loadedBy = (entries: string[]) => reachableFrom(entries).filter((name) => own.has(name));
  const entries = ENTRY_POINTS.filter((name) => !name.startsWith("console/")).map(
    (name) => `dist/${name}.js`,
  );
  const listening = ["console/control", "console/process", "console/terminal"].flatMap(declaredIn);
  const loaded = loadedBy(entries);
  expect(loaded.filter((name) => !listening.includes(name)).sort()).toEqual([
    "meshMetrics",
    "serveControl",
    "serveMesh",
    "withConsole",
    "withHealthAlerts",
  ]);
  for (const name of ["serveConnection", "ControlClient", "tableOf"])
    expect(loaded).not.toContain(name);
  expect(loadedBy(["dist/console/cli/main.js"])).toEqual(
    expect.arrayContaining(["HttpServer", "isLoopback"]),
  );
});
