// A project with its own copy of the package, which a test may move or an isolated process may read.
import { cpSync, existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Project, projectWith, ROOT } from "./project.ts";

const SKIPPED = /\.(map|[cm]?ts)$|dist\/(test|bench)$/;

/** Like `projectWith`, but without links: the package and its dependencies are copied into `node_modules`. */
export function projectWithCopy(files: Readonly<Record<string, string>>): Project {
  const project = projectWith(files);
  const packages = join(project.directory, "node_modules");
  const options = { recursive: true, dereference: true, filter: (path) => !SKIPPED.test(path) };
  rmSync(join(packages, "mesh-30k"));
  for (const part of ["package.json", "dist"])
    cpSync(join(ROOT, part), join(packages, "mesh-30k", part), options);
  const names = new Set(dependenciesOf(ROOT));
  for (const name of names) {
    const installed = join(ROOT, "node_modules", name);
    if (!existsSync(installed)) continue;
    cpSync(installed, join(packages, name), options);
    for (const next of dependenciesOf(installed)) names.add(next);
  }
  return project;
}

function dependenciesOf(directory: string): string[] {
  const { dependencies } = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  return Object.keys(dependencies ?? {});
}
