// The copies that a `restart` has left in a data directory.
import { cpSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";

test("erases one agent of a stored reset, and undoes the rest", async () => {
  const dataDir = newDirectory();
  cpSync(new URL("../fixtures/resets", import.meta.url), join(dataDir, "resets"), {
    recursive: true,
  });
  const kinds = new URL("../agents/balance-kinds.mjs", import.meta.url);
  const mesh = await openMesh({ kinds, dataDir, maxActive: 64 });
  await mesh.named.destroy("account", { where: { owner: "cy" } });
  expect(await commandLine(dataDir, "undo")).toMatchObject({ code: 0 });
  const balances = ["ada", "bob", "cy"].map((key) => mesh.get("account", key).add(0));
  expect(await Promise.all(balances)).toEqual([100, 100, 0]);
}, 60_000);
