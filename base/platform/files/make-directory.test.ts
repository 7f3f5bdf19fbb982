import { mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { makeFolder } from "./make-directory.ts";

test("a directory is created with its parents, and creating it again succeeds", async () => {
  const folder = await mkdtemp(join(tmpdir(), "made-folder-"));
  const deep = join(folder, "a", "b", "c");
  await makeFolder(deep, 0o700);
  await makeFolder(deep);
  expect((await stat(deep)).mode & 0o777).toBe(0o700);
  await rm(folder, { recursive: true });
});

test("a directory that the system cannot create is an error", async () => {
  await expect(makeFolder("/proc/nope/frozen")).rejects.toThrow("ENOENT");
});
