// Joins the pages that llms.txt lists under "Guide" into llms-full.txt, for coding assistants. The build calls it.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { posix } from "node:path";

const ROOT = new URL("../", import.meta.url);
/** A block of code, or else the target of a relative link. */
const CODE_OR_LINK = /^```.*?^```|(?<=\]\()(?![a-z]+:)([^)\s]+)(?=\))/gms;

const read = (path) => readFileSync(new URL(path, ROOT), "utf8");

/** A page with its links made relative to the package's root. */
function withRootLinks(page) {
  return read(page).replaceAll(CODE_OR_LINK, (match, target) => {
    if (target === undefined) return match;
    return target.startsWith("#") ? page + target : posix.join(posix.dirname(page), target);
  });
}

/** The text of llms-full.txt: the introduction of llms.txt, and then each page of the guide. */
export function fullText() {
  const [introduction, ...sections] = read("llms.txt").split(/^## /m);
  const guide = sections.find((section) => section.startsWith("Guide\n"));
  const pages = guide.match(/(?<=\]\()[^)]+/g);
  const texts = pages.map((page) => `<!-- ${page} -->\n\n${withRootLinks(page)}`);
  return introduction + texts.join("\n");
}

/** Writes llms-full.txt, unless the tree has no manual, as in the build of the container image. */
export function writeFullText() {
  if (existsSync(new URL("docs", ROOT))) writeFileSync(new URL("llms-full.txt", ROOT), fullText());
}
