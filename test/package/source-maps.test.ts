// The bundler's plugins edit code without maps of their own, so they have to keep its lines.
import { readdirSync, readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { join } from "node:path";
import { expect, test } from "vitest";
import { ROOT } from "../support/project.ts";

const CHUNKS = join(ROOT, "dist/chunks");
const read = (path) => readFileSync(join(CHUNKS, path), "utf8");

test("each `throw new` in a chunk maps to a line of the source that has one", () => {
  const places = [];
  for (const name of readdirSync(CHUNKS).filter((each) => each.endsWith(".js"))) {
    // The bundler's own helpers have no source.
    if (/^(rolldown-runtime|usingCtx)-/.test(name)) continue;
    const code = read(name);
    if (!code.includes("throw new ")) continue;
    const [, mapName] = /^\/\/# sourceMappingURL=(.+)$/m.exec(code);
    const map = new SourceMap(JSON.parse(read(mapName)));
    for (const [line, text] of code.split("\n").entries()) {
      const column = text.search(/(?<=^\s*)throw new /);
      if (column >= 0) places.push(map.findEntry(line, column));
    }
  }
  const wrong = places.filter(
    ({ originalSource, originalLine }) =>
      !read(originalSource).split("\n")[originalLine]?.includes("throw new "),
  );
  expect(places).not.toEqual([]);
  expect(wrong).toEqual([]);
});
