// An image is shared more widely than the data, so no copy of the agents' states may enter it.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { COPIES_OF_STATES, isIgnored } from "../support/docker-ignore.ts";
import { projectWith, ROOT } from "../support/project.ts";

test("the image of mesh-30k takes in its source, and no backup", () => {
  const text = readFileSync(join(ROOT, "deploy/Dockerfile.dockerignore"), "utf8");
  expect(COPIES_OF_STATES.filter((path) => !isIgnored(text, path))).toEqual([]);
  expect(isIgnored(text, "runtime/backups/backup-files.ts")).toBe(false);
});

test("the image of a starter takes in its source, and no backup", async () => {
  const { directory, node } = projectWith({});
  expect(await node(join(ROOT, "runtime/index.js"), "init")).toMatchObject({ code: 0 });
  const text = readFileSync(join(directory, ".dockerignore"), "utf8");
  expect(COPIES_OF_STATES.filter((path) => !isIgnored(text, path))).toEqual([]);
  expect([".env", ".env.local"].filter((path) => !isIgnored(text, path))).toEqual([]);
  expect(["kinds.js", "env.js"].filter((path) => isIgnored(text, path))).toEqual([]);
});

test("init names an existing ignore file that would let .env through", async () => {
  const { node } = projectWith({ ".gitignore": "dist\n# .env\n", ".dockerignore": ".env\r\n" });
  const { stdout } = await node(join(ROOT, "runtime/index.js"), "init");
  expect(stdout).toContain(".gitignore does not list .env");
  expect(stdout).not.toContain(".dockerignore does not list");
});
