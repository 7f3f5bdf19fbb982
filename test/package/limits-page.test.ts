// docs/limits.md agrees with the source. limit-constants.json names the constant behind a row, by the row's first cell.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { readLimits } from "../../features/network/web/limits.ts";
import { ROOT } from "../support/project.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

const page = read("docs/limits.md").replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1");
const rows = [...page.matchAll(/^\| Limit \|.*\n.*\n((?:\|.*\n)+)/gm)]
  .flatMap(([, table]) => table.trimEnd().split("\n"))
  .map((line) => line.split("|").map((cell) => cell.trim()))
  .map(([, name, value, option, beyond]) => ({ name, value, option, beyond }));

/** Each unit in bytes or ms. */
const UNITS = { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, s: 1000, min: 60_000, h: 3_600_000 };

/** The quantity with which a cell begins. */
function quantityOf(cell: string): number {
  const [, digits, unit] = /^(\d[\d,]*)(?: (\w+))?/.exec(cell) ?? [];
  return Number(digits?.replaceAll(",", "")) * (UNITS[unit] ?? 1);
}

/** The value of a constant, which need not be exported. Seconds become ms. */
function constantOf(file: string, name: string): number {
  const [, expression] = new RegExp(`const ${name}(?:: number)? = ([^;]+);`).exec(read(file)) ?? [];
  if (expression === undefined) throw new Error(`${file} has no constant ${name}`);
  return runInNewContext(expression, { MIB: UNITS.MiB }) * (name.endsWith("_SECONDS") ? 1000 : 1);
}

test("each row has one limit, with a value, an option and what happens beyond it", () => {
  expect(rows.length).toBeGreaterThan(50);
  expect(
    rows.filter((row) => row.name.includes(";") || !Object.values(row).every(Boolean)),
  ).toEqual([]);
});

test("every error code on the page exists", () => {
  // Another test compares errors.md with the source.
  const known = read("docs/errors.md").match(/(?<=^\| `)\w+/gm) ?? [];
  const named = page.match(/\b(MESH|CONSOLE)_\w+/g) ?? [];
  expect(named).toContain("MESH_TIMEOUT");
  expect(named.filter((code) => !known.includes(code))).toEqual([]);
});

test("every option on the page is declared in the source", () => {
  const reference = [
    "base/api",
    "features/client",
    "features/network/web",
    "features/ai",
    "base/coordination/topology",
  ]
    .flatMap((directory) =>
      readdirSync(join(ROOT, directory), { recursive: true, encoding: "utf8" }).map((name) =>
        join(directory, name),
      ),
    )
    .filter((path) => /(?<!\.test)\.ts$/.test(path))
    .map(read)
    .join("");
  const unknown = rows
    .filter(({ option }) => option !== "fixed")
    .flatMap(({ option }) => (/^`([\w.]+)`/.exec(option)?.[1] ?? option).split("."))
    .filter((field) => !new RegExp(`\\b${field}\\??: |\`${field}\``).test(reference));
  expect(unknown).toEqual([]);
});

test("the page has every option of `limits`, with its default", () => {
  for (const [field, value] of Object.entries(readLimits({}, 30_000))) {
    const own = rows.filter(({ option }) => option.startsWith(`\`limits.${field}\``));
    expect(new Set(own.map((row) => quantityOf(row.value))), field).toEqual(new Set([value]));
  }
});

test("the values are those of the constants in the source", () => {
  const constants: Record<string, string> = JSON.parse(read("test/package/limit-constants.json"));
  for (const [limit, place] of Object.entries(constants)) {
    const [file, name] = place.split(" ");
    const values = rows.filter((row) => row.name === limit).map(({ value }) => quantityOf(value));
    expect.soft(values, `${limit}: ${place}`).toEqual([constantOf(file, name)]);
  }
});
