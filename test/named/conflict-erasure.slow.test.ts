// `destroy` erases a named agent's conflicting values from the quarantine, and the conflict log stays valid.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { withStoppedDirectory } from "../../dist/runtime/named/stopped-directory.js";
import { createMesh, until } from "../support/mesh.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";

const PACKAGE = new URL("../../dist/index.js", import.meta.url);

test("in a running mesh and in a stopped directory", async () => {
  const dataDir = temporaryDirectory();
  const kinds = kindsModule(`import { conflict } from "${PACKAGE}";
export const user = defineKind({ state: () => ({}), actions: {
  open: (ctx) => void (ctx.state.isOpen = true),
  check: (ctx) => conflict({ type: "DATA_CONTRADICTION", expected: "secret of " + ctx.key }),
} });`);
  const start = () => createMesh({ kinds, dataDir, workers: 1, maxActive: 64, log: "silent" });
  const keys = ["ada", "bob", "eve"];
  const onDisk = (): string[] => {
    const files = readdirSync(dataDir).filter((name) => name.startsWith("conflicts."));
    const bytes = files.map((name) => readFileSync(join(dataDir, name), "latin1")).join("");
    return keys.filter((key) => bytes.includes(`secret of ${key}`));
  };
  {
    await using mesh = await start();
    for (const key of keys) {
      await mesh.get("user", key).open();
      await expect(mesh.get("user", key).check()).rejects.toMatchObject({ code: "MESH_CONFLICT" });
    }
    await until("all are logged", async () => (await mesh.quarantine.list()).length === 3);
    await mesh.named.destroy("user:ada");
    expect(await mesh.quarantine.list()).toHaveLength(2);
  }
  expect(onDisk()).toEqual(["bob", "eve"]);
  await withStoppedDirectory(dataDir, undefined, (directory) => directory.destroy("user:bob"));
  expect(onDisk()).toEqual(["eve"]);
  await using mesh = await start();
  expect(await mesh.conflicts.list()).toHaveLength(3);
  expect(await mesh.conflicts.verify()).toMatchObject({ ok: true });
});
