// `route avoid kind:key` holds until it is undone.
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createMesh } from "../support/mesh.ts";
import { temporaryDirectory, unloaded } from "../support/named.ts";

const kinds = new URL("../agents/pool-kinds.mjs", import.meta.url);
const start = (dataDir: string) =>
  createMesh({ kinds, maxActive: 64, workers: 1, watchdogMs: 60_000, log: "silent", dataDir });

async function reached(mesh): Promise<string[]> {
  const { values } = await mesh.all("temp", { stored: true }).work();
  return [...values.keys()].sort();
}

test("a name stays avoided after an unload and a restart, and its row does not", async () => {
  const dataDir = temporaryDirectory();
  const keys = Array.from({ length: 24 }, (_, i) => `key ${i}`).sort();
  const others = keys.filter((key) => key !== "key 3");
  {
    await using mesh = await start(dataDir);
    await mesh.get("temp", "key 3").behave({ calls: 1 });
    mesh.route.avoid("temp:key 3", { reason: "suspect" });
    await unloaded(mesh, "temp:key 3");
    await Promise.all(others.map((key) => mesh.get("temp", key).behave({ calls: 1 })));
    await mesh.named.flush();
    expect(await reached(mesh)).toEqual(others);
    expect(await mesh.get("temp", "key 3").work()).toBe("done");
    for (const target of ["nothing:*", "nothing:a"])
      expect(() => mesh.route.avoid(target)).toThrow("one agent of a kind (clerk, temp)");
  }
  {
    await using mesh = await start(dataDir);
    expect(mesh.route.list()).toMatchObject([{ target: "temp:key 3", reason: "suspect" }]);
    expect(await reached(mesh)).toEqual(others);
    expect(mesh.route.allow("temp:key 3")).toBe(true);
    expect(await reached(mesh)).toEqual(keys);
    mesh.route.avoid("temp:*");
  }
  {
    await using mesh = await start(dataDir);
    await expect(reached(mesh)).rejects.toThrow(/has none: \d+ avoided/);
    expect(mesh.route.allow("temp:*")).toBe(true);
    expect(await reached(mesh)).toEqual(keys);
  }
  await using mesh = await start(dataDir);
  expect(mesh.route.list()).toEqual([]);
}, 120_000);

test("a stored file opens, and a damaged one is not taken for an empty one", async () => {
  const dataDir = temporaryDirectory();
  const file = join(dataDir, "avoided.json");
  writeFileSync(file, '{"format":1,"rou');
  await expect(start(dataDir)).rejects.toThrow(`${file}: expected the avoided agents`);
  copyFileSync(new URL("../fixtures/avoided-1.json", import.meta.url), file);
  await using mesh = await start(dataDir);
  expect(mesh.route.list()).toMatchObject([{ target: "temp:key 3", reason: "suspect" }]);
}, 120_000);
