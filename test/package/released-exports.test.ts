// A program written against a release keeps working, so nothing that a release exported may go.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

const released: Record<string, string[]> = JSON.parse(
  readFileSync(new URL("../fixtures/exports-0.2.0.json", import.meta.url), "utf8"),
);

function has(value: object, [name, ...rest]: string[]): boolean {
  return name in value && (rest.length === 0 || has(Reflect.get(value, name), rest));
}

test.each(Object.entries(released))(
  "%s has every export and member of 0.2.0",
  async (entry, paths) => {
    const now = await import(new URL(`../../dist/${entry}`, import.meta.url).href);
    expect(paths.filter((path) => !has(now, path.split(".")))).toEqual([]);
  },
);
