import { dirname } from "node:path";
import { pathToFileURL } from "node:url";
import { compileFunction } from "node:vm";
import { attempt } from "../../base/coordination/primitives/values.ts";

/** What has to stay at the start of a source: its `#!` line, and a "use strict" with the comments before it. */
const PROLOGUE =
  /^\uFEFF?(?:#!.*\n)?(?:(?:\s|\/\/.*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(["'])use strict\1;?)?/;

/**
 * The source for a copy of the module `file`. It begins by setting `import.meta`, or `__dirname` and `__filename`, to
 * the place of that file, so the copy reads and writes the same files as the original. Its lines keep their numbers.
 */
export function withOwnPlace(source: string, file: string): string {
  const [url, filename, directory] = [pathToFileURL(file).href, file, dirname(file)].map((text) =>
    JSON.stringify(text),
  );
  // A script may have the words only in a comment or a string.
  const usesMeta = source.includes("import.meta") && !attempt(() => compileFunction(source));
  if (!usesMeta && !/\b__(dir|file)name\b/.test(source)) return source;
  const forModule =
    `{ const { resolve } = import.meta; Object.assign(import.meta, { url: ${url}, filename: ${filename}, dirname: ${directory}, ` +
    `resolve: (name) => (name.startsWith(".") ? new URL(name, ${url}).href : resolve(name)) }); }`;
  // An ES module has no such variables, and throws.
  const forScript = `try { __dirname = ${directory}; __filename = ${filename}; } catch {}`;
  return source.replace(PROLOGUE, (prologue) => `${prologue};${usesMeta ? forModule : forScript}`);
}
