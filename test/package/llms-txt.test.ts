// llms.txt and llms-full.txt follow the manual, and their links resolve inside the installed package.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { fullText } from "../../scripts/llms-full.mjs";
import { ROOT } from "../support/project.ts";
import { PAGES } from "../support/snippets.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const withoutCode = (text: string): string => text.replaceAll(/^```.*?^```/gms, "");
const linksOf = (text: string): string[] => text.match(/(?<=\]\()(?!https?:)[^)#]+/g) ?? [];

const index = read("llms.txt");
const [introduction, ...sections] = index.split(/^## /m);
const pagesOf = (text: string): string[] => linksOf(text).map((page) => `docs/${page}`);
const manual = read("docs/README.md");
/** The pages of each group of the guide. */
const groups = manual.split(/^## /m)[1].split(/^### /m).slice(1).map(pagesOf);
const guide = groups.flat();

test("the manual's index lists every page once", () => {
  expect(["README.md", "docs/README.md", ...pagesOf(manual)].sort()).toEqual([...PAGES].sort());
});

test("the README links to the first page of each group of the guide", () => {
  const table = /^\| Guide \|.*?\n\n/ms.exec(read("README.md"))?.[0] ?? "";
  expect(linksOf(table)).toEqual(groups.map(([first]) => first));
});

test("llms.txt has a title, a summary, and sections that are lists of links", () => {
  expect(introduction).toMatch(/^# mesh-30k\n\n> \S/);
  for (const section of sections) expect(section).toMatch(/^.+\n\n(- \[.+\]\(\S+\): .+\n)+\n?$/);
});

test("llms.txt lists the pages of the guide as the manual's index does", () => {
  expect(guide).toContain("docs/first-mesh.md");
  expect(linksOf(sections[0])).toEqual(guide);
});

test("each group of the guide has at most five pages", () => {
  expect(groups.filter((pages) => pages.length > 5)).toEqual([]);
});

test("llms-full.txt has every page of the guide with its code unchanged", () => {
  const full = fullText();
  for (const page of guide) {
    const text = read(page);
    for (const part of text.match(/^# .*?$|^```.*?^```/gms) ?? []) expect(full).toContain(part);
  }
});

test("both files are published, and so is every file that they link to", () => {
  // npm adds the README to the listed files.
  const published: string[] = ["README.md", ...JSON.parse(read("package.json")).files];
  expect(published).toEqual(expect.arrayContaining(["llms.txt", "llms-full.txt"]));
  const isPublished = (path: string): boolean =>
    existsSync(join(ROOT, path)) && published.some((each) => `${path}/`.startsWith(`${each}/`));
  const links = linksOf(index + withoutCode(fullText()));
  expect(links.filter((path) => !isPublished(path))).toEqual([]);
});
