import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { MemoryStore } from "../../named/memory-store.ts";
import { SqliteStore } from "../../named/stores/sqlite-store.ts";
import { recordsOf, storeContract, stored } from "../support/store-contract.ts";

const root = mkdtempSync(join(tmpdir(), "mesh-stores-"));
let files = 0;
const newPath = () => join(root, `${files++}.sqlite`);
afterAll(() => rmSync(root, { recursive: true }));

describe("the memory store", () => storeContract(async () => new MemoryStore()));

describe("the SQLite store", () => {
  storeContract(() => SqliteStore.open(newPath()));

  test("keeps its agents in a private file", async () => {
    const path = newPath();
    const first = await SqliteStore.open(path);
    await Promise.all([first.save([stored("a:1", 1, "kept")]), first.close()]);
    await expect(first.counts()).rejects.toMatchObject({ code: "MESH_STORE" });
    const second = await SqliteStore.open(path);
    expect(await recordsOf(second, "a:1")).toEqual(["kept"]);
    await second.close();
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  test("refuses a damaged file, and leaves it as it is", async () => {
    const path = newPath();
    const damage = "not a database ".repeat(100);
    writeFileSync(path, damage);
    await expect(SqliteStore.open(path)).rejects.toThrow(path);
    expect(readFileSync(path, "utf8")).toBe(damage);
  });
});
